package rqlitepp;

import java.util.List;
import java.util.Locale;

/**
 * A dump begins with PRAGMA foreign_keys=OFF, and a migration can fail before it turns them on again. The next user of
 * a pooled connection must not inherit that. PRAGMAs alone are the application's settings, and stay unless they fail.
 * The monitor of the connection guards this object.
 */
final class ForeignKeys {
    private static final Sql QUERY = Sql.split("PRAGMA foreign_keys").get(0);

    private final Session session;
    /** For a user without the permission query, who cannot read the setting. */
    private final boolean fallback;
    private boolean wereOnBeforeScript;
    private boolean areOwed;

    ForeignKeys(Session session, Settings settings) {
        this.session = session;
        fallback = Boolean.TRUE.equals(settings.foreignKeys);
    }

    /** Whether they are on, and these statements may turn them off. */
    boolean areAtRisk(Deadline deadline, List<Sql> script) throws Failure {
        if (script.size() < 2 || session.inTransaction() || script.stream().noneMatch(ForeignKeys::maySet)) {
            return false;
        }
        Reply reply = session.execute(deadline, QUERY, "[\"" + QUERY.text() + "\"]");
        reply.check();
        Rows rows = reply.last().rows;
        return rows.size() == 0 ? fallback : rows.get(0)[0].equals(1L);
    }

    private static boolean maySet(Sql sql) {
        return sql.verb().equals("PRAGMA") && sql.text().toLowerCase(Locale.ROOT).contains("foreign_keys");
    }

    /** After a script for which {@link #areAtRisk} was true. */
    void afterScript(List<Sql> script, boolean hasFailed) {
        wereOnBeforeScript |= hasFailed || !script.stream().allMatch(sql -> sql.verb().equals("PRAGMA"));
    }

    void returnToPool() {
        areOwed = wereOnBeforeScript;
    }

    /** It precedes the next statement, because pools reuse a connection whose endRequest() has failed. */
    void restore(Deadline deadline) throws Failure {
        if (areOwed && !session.inTransaction()) {
            session.run(deadline, "PRAGMA foreign_keys=ON");
            areOwed = false;
            wereOnBeforeScript = false;
        }
    }
}
