package rqlitepp;

import java.util.List;

/**
 * A call can leave foreign keys off by accident, as a dump does, or because the next call continues a migration. The
 * driver cannot tell which, so it enforces them again, but runs none of their actions until the application has sent
 * PRAGMA foreign_keys=ON. docs/reference/drivers.md has the rules, and docs/design/0028-drivers.md the reasons.
 * The monitor of the connection guards this object.
 */
final class ForeignKeys {
    private static final Sql QUERY = Sql.split("PRAGMA foreign_keys").get(0);
    private static final Sql EXPLAIN = Sql.split("EXPLAIN").get(0);
    private static final String ACTIONS_REFUSED = "the statement was not executed, because it can run an ON DELETE or "
            + "ON UPDATE action, and an earlier call has left foreign keys off; send PRAGMA foreign_keys=ON to allow "
            + "the actions, or PRAGMA foreign_keys=OFF to continue a migration, or add "
            + "foreign_keys_after_script=restore or keep to the URL";

    private final Session session;
    private final Settings settings;
    /** Null until the connection is known to be in a pool. */
    private Pool pool;
    /** As the latest PRAGMA has set them. It is empty again once the pool has got them back on. */
    private String value = "";
    /** They were on before, and the pool does not know yet. */
    private boolean guardsPool;
    private boolean willRestore;
    /** The connection has returned to the pool since. */
    private boolean mustRestore;

    ForeignKeys(Session session, Settings settings) {
        this.session = session;
        this.settings = settings;
    }

    /** "ON" or "OFF" for a PRAGMA that sets foreign_keys, and otherwise empty. */
    private static String setBy(Sql sql) {
        if (!sql.verb().equals("PRAGMA")) {
            return "";
        }
        List<String> tokens = Sql.tokens(sql.text());
        int name = tokens.size() > 2 && tokens.get(2).equals(".") ? 3 : 1;
        if (tokens.size() < name + 3 || !Sql.unquote(tokens.get(name)).equalsIgnoreCase("foreign_keys")) {
            return "";
        }
        return Sql.unquote(tokens.get(name + 2)).matches("(?i)on|true|yes|1") ? "ON" : "OFF";
    }

    /**
     * Returns whether they are on, and these statements may turn them off. It restores them here, because pools reuse a
     * connection whose endRequest() has failed.
     */
    boolean beforeScript(Deadline deadline, List<Sql> script) throws Failure {
        if (session.inTransaction()) {
            return false;
        }
        if (mustRestore) {
            session.run(deadline, "PRAGMA foreign_keys=ON");
            value = "";
            willRestore = false;
            mustRestore = false;
        }
        if (script.stream().noneMatch(sql -> sql.verb().equals("PRAGMA"))) {
            return false;
        }
        List<String> values = script.stream().map(ForeignKeys::setBy).toList();
        int on = values.indexOf("ON");
        boolean resumes = isGuarded() && on > 0 && !values.subList(0, on).contains("OFF");
        if (!resumes && !values.contains("OFF")) {
            return false;
        }
        Rows rows = query(deadline, QUERY, "[" + QUERY.json() + "]"); // none without the permission query
        boolean areOn = rows.size() == 0 ? Boolean.TRUE.equals(settings.foreignKeys) : rows.get(0)[0].equals(1L);
        if (areOn && resumes) { // it turns them on later, so it expects them to be off until then
            session.run(deadline, "PRAGMA foreign_keys=OFF");
            value = "OFF";
        }
        return areOn;
    }

    /** Follows a script that was at risk. PRAGMAs alone are the application's settings, and stay unless they fail. */
    void afterScript(List<Sql> script, boolean hasFailed) {
        boolean isDeliberate = !hasFailed && script.stream().allMatch(sql -> sql.verb().equals("PRAGMA"));
        guardsPool = value.equals("OFF") && !settings.foreignKeysAfterScript.equals("restore");
        willRestore = value.equals("OFF") && !settings.foreignKeysAfterScript.equals("keep") && !isDeliberate;
    }

    private boolean isGuarded() {
        return pool != null && pool.refusesActions && value.isEmpty()
                && !settings.foreignKeysAfterScript.equals("restore");
    }

    /**
     * Looks for a subprogram that writes and has no name, which is how SQLite compiles an action. A node applies all
     * settings of the session to a query only if its text has the word PRAGMA.
     */
    void checkForActions(Deadline deadline, JdbcStatement.Call call) throws Failure {
        if (!isGuarded() || !call.sql().changesRows() && !call.sql().verb().equals("DROP")) {
            return;
        }
        String body = "[[\"EXPLAIN /* PRAGMA */ " + call.text().substring(1) + call.parameters() + "]]";
        try (Rows program = query(deadline, EXPLAIN, body)) {
            boolean isRefused = program.size() == 0; // a user without the permission query gets no rows
            boolean inAction = false;
            for (int i = 1; i < program.size(); i++) {
                Object[] row = program.get(i);
                inAction = row[1].equals("Init") ? row[5] == null : inAction;
                isRefused |= inAction && row[1].equals("OpenWrite");
            }
            if (isRefused) {
                throw Failure.named("SQLITE_MISUSE", ACTIONS_REFUSED);
            }
        }
    }

    /** Follows a statement that has succeeded outside of a transaction. */
    void observe(Sql sql) {
        String set = setBy(sql);
        value = set.isEmpty() ? value : set;
        if (set.equals("ON")) {
            guardsPool = false;
            willRestore = false;
            if (pool != null) {
                pool.refusesActions = false;
            }
        }
    }

    /** Earlier statements were the pool's own setup. */
    void takeFrom(Pool owner) {
        pool = owner;
        value = value.equals("ON") ? "" : value;
        guardsPool = false;
    }

    void returnTo(Pool owner) {
        if (guardsPool) {
            owner.refusesActions = true;
        }
        mustRestore = willRestore;
        takeFrom(owner);
    }

    private Rows query(Deadline deadline, Sql sql, String body) throws Failure {
        Reply reply = session.execute(deadline, sql, body);
        reply.check();
        return reply.last().takeRows();
    }
}
