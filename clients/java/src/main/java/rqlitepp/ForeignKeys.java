package rqlitepp;

import java.util.List;
import java.util.function.BooleanSupplier;

/**
 * A script can leave foreign keys off by accident, as a dump does, or because the next call continues a migration. The
 * driver cannot tell which, so its connection enforces them again, but runs none of their actions until the application
 * has sent PRAGMA foreign_keys=ON. See "Scripts and pools" in docs/develop/drivers.md.
 * The monitor of the connection guards this object.
 */
final class ForeignKeys {
    private static final Sql QUERY = Sql.split("PRAGMA foreign_keys").get(0);
    private static final Sql EXPLAIN = Sql.split("EXPLAIN").get(0);
    private static final String ACTIONS_REFUSED = "the statement was not executed, because it can run an ON DELETE or "
            + "ON UPDATE action, and an earlier call has left foreign keys off; send PRAGMA foreign_keys=ON to allow "
            + "the actions, or PRAGMA foreign_keys=OFF to continue a migration, or add "
            + "foreign_keys_after_script=restore or keep to the URL";

    /** LEFT_OFF follows a script, and OWED the return to the pool after that. */
    private enum Phase { UNCHANGED, TURNED_OFF, LEFT_OFF, OWED, RESTORED }

    private final Session session;
    private final Settings settings;
    private Phase phase = Phase.UNCHANGED;
    /** By the latest PRAGMA, even if SQLite has ignored it in a transaction. */
    private String requested = "";
    /** Whether the application has not turned them on since the connection returned to the pool. */
    private BooleanSupplier guard = () -> false;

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
        if (phase == Phase.OWED) {
            session.run(deadline, "PRAGMA foreign_keys=ON");
            phase = Phase.RESTORED;
        }
        if (script.size() < 2 || settings.foreignKeysAfterScript.equals("keep")) {
            return false;
        }
        String first = script.stream().map(ForeignKeys::setBy).filter(set -> !set.isEmpty()).findFirst().orElse("");
        if (first.isEmpty()) {
            return false;
        }
        if (first.equals("ON") && setBy(script.get(0)).isEmpty() && isGuarded()) { // it expects them off until then
            session.run(deadline, "PRAGMA foreign_keys=OFF");
            phase = Phase.TURNED_OFF;
            return true;
        }
        Rows rows = query(deadline, QUERY, "[" + QUERY.json() + "]"); // none without the permission query
        return rows.size() == 0 ? Boolean.TRUE.equals(settings.foreignKeys) : rows.get(0)[0].equals(1L);
    }

    /** Follows a script that was at risk. PRAGMAs alone are the application's settings, and stay unless they fail. */
    void afterScript(List<Sql> script, boolean hasFailed) {
        if (phase == Phase.TURNED_OFF && (hasFailed || !script.stream().allMatch(sql -> sql.verb().equals("PRAGMA")))) {
            phase = Phase.LEFT_OFF;
        }
    }

    private boolean isGuarded() {
        return phase == Phase.RESTORED && guard.getAsBoolean();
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

    /** Follows a PRAGMA that has succeeded. The pool is null during its own setup of the connection. */
    void observe(Sql sql, Pool pool) {
        String set = setBy(sql);
        requested = set.isEmpty() ? requested : set;
        if (set.isEmpty() || session.inTransaction()) {
            return;
        }
        if (set.equals("ON")) {
            phase = Phase.UNCHANGED;
            if (pool != null) {
                pool.keysTurnedOn.incrementAndGet();
            }
        } else if (phase != Phase.LEFT_OFF) {
            phase = Phase.TURNED_OFF;
        }
    }

    void returnTo(Pool pool) {
        if (phase == Phase.LEFT_OFF) {
            phase = Phase.OWED;
            boolean guards = !requested.equals("ON") && !settings.foreignKeysAfterScript.equals("restore");
            long count = pool.keysTurnedOn.get();
            guard = () -> guards && pool.keysTurnedOn.get() == count;
        }
    }

    private Rows query(Deadline deadline, Sql sql, String body) throws Failure {
        Reply reply = session.execute(deadline, sql, body);
        reply.check();
        return reply.last().takeRows();
    }
}
