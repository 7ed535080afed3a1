package rqlitepp;

import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;

/** Transactions that continue through a failover even if their replay gives other results. */
public final class Transactions {
    private Transactions() {
    }

    /** The body of a transaction. It may run several times, so it must have no effect outside of the database. */
    @FunctionalInterface
    public interface Work<T> {
        /** Runs the statements on this connection, without committing them. */
        T run(Connection connection) throws SQLException;
    }

    /**
     * Runs the work in a transaction that has the write lock, and commits it. After a retryable error it does so again,
     * until failover_timeout has passed.
     *
     * @param <T> the type of the result
     * @param connection a connection without an open transaction, which may be from a pool
     * @param work the body of the transaction, which is rolled back if it throws
     * @return the result of the attempt that has committed
     * @throws SQLException the error of the last attempt; with SQLSTATE 08007, that attempt may have committed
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
