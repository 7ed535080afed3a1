package rqlitepp;

import java.sql.SQLException;

/**
 * A framework's SQLite dialect assumes serializable transactions, so it omits FOR UPDATE. In READ COMMITTED, that would
 * lose updates without an error. These checks use only names, so the driver does not depend on any framework.
 */
final class Frameworks {
    /** Enough for the driver, a pool and a few wrappers. */
    private static final int FRAMES_MAX = 40;
    /** The statements with which other callers than Flyway have begun a transaction. */
    private static final TextCache<Boolean> KNOWN_STATEMENTS = new TextCache<>();

    private Frameworks() {
    }

    /** With our module on the class path, that module checks which dialect Hibernate has chosen. */
    static void checkHibernate() throws SQLException {
        if (isPresent("org.hibernate.community.dialect.SQLiteDialect")
                && !isPresent("rqlitepp.hibernate.RqliteDialect")) {
            throw Settings.invalid("Hibernate's SQLite dialect drops FOR UPDATE, which transaction_mode=read_committed "
                    + "depends on; add the dependency rqlitepp:rqlitepp-hibernate, or use transaction_mode=immediate");
        }
    }

    /**
     * Whether the first statement of a transaction comes from Flyway, which relies on that transaction to exclude other
     * migrations. It begins with a query of its own, so the stack is examined only once for each statement.
     */
    static boolean callerNeedsWriteLock(String statement) {
        if (KNOWN_STATEMENTS.get(statement) != null) {
            return false;
        }
        boolean isFlyway = StackWalker.getInstance().walk(frames -> frames.limit(FRAMES_MAX)
                .anyMatch(frame -> frame.getClassName().startsWith("org.flywaydb.")));
        if (!isFlyway) {
            KNOWN_STATEMENTS.put(statement, true);
        }
        return isFlyway;
    }

    private static boolean isPresent(String className) {
        String file = className.replace('.', '/') + ".class";
        ClassLoader application = Thread.currentThread().getContextClassLoader();
        return Frameworks.class.getResource("/" + file) != null
                || application != null && application.getResource(file) != null;
    }
}
