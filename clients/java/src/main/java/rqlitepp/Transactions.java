package rqlitepp;

import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;

/** Transactions that continue through a failover even if their replay gives other results. */
public final class Transactions {
    private Transactions() {
    }

    /** It may run several times, so it must have no effect outside of the database. */
    @FunctionalInterface
    public interface Work<T> {
        T run(Connection connection) throws SQLException;
    }

    /**
     * Runs the work in a transaction that has the write lock, and commits it. After a retryable error it does so again,
     * until failover_timeout has passed. The connection may be from a pool, and must have no open transaction.
     */
    public static <T> T run(Connection connection, Work<T> work) throws SQLException {
        JdbcConnection own = connection.unwrap(JdbcConnection.class);
        if (own.inTransaction()) {
            throw new SQLException("Transactions.run() cannot run inside a transaction", "25001");
        }
        Deadline deadline = new Deadline(own.settings.failoverTimeout, Duration.ZERO);
        boolean autoCommit = connection.getAutoCommit();
        connection.setAutoCommit(false);
        try {
            while (true) {
                try {
                    own.run("BEGIN IMMEDIATE");
                    T value = work.run(connection);
                    connection.commit();
                    return value;
                } catch (SQLException | RuntimeException e) {
                    own.end("ROLLBACK");
                    if (!isRetryable(e) || !hasTime(deadline)) {
                        throw e;
                    }
                }
            }
        } finally {
            own.end("ROLLBACK");
            if (!connection.isClosed()) { // a pool closes it after an unknown outcome
                connection.setAutoCommit(autoCommit);
            }
        }
    }

    /** Whether nothing was committed, and running the whole transaction again can succeed. It looks at all causes. */
    public static boolean isRetryable(Throwable error) {
        return error != null && (error instanceof SQLException sql && Failure.RETRYABLE_STATE.equals(sql.getSQLState())
                || isRetryable(error.getCause()));
    }

    private static boolean hasTime(Deadline deadline) {
        try {
            deadline.waitAfter("");
            return true;
        } catch (Failure e) {
            return false;
        }
    }
}
