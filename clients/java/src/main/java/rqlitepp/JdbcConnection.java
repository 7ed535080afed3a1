package rqlitepp;

import java.sql.DatabaseMetaData;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.SQLNonTransientConnectionException;
import java.sql.Savepoint;
import java.sql.Statement;
import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.concurrent.Executor;

/** Threads may share it, but then also share its transaction. The monitor guards the session. */
final class JdbcConnection extends ConnectionDefaults {
    private static final List<String> WITHOUT_BEGIN = List.of("BEGIN", "COMMIT", "ROLLBACK", "VACUUM");
    private static final String LOST = "the transaction was rolled back, because its connection returned to the pool "
            + "after BEGIN or SAVEPOINT; send ROLLBACK, and use setAutoCommit(false) on one Connection, or a pool of "
            + "one connection with single_connection=on";

    final Settings settings;
    final Compatibility compatibility = new Compatibility(this);

    private final Session session;
    private final ForeignKeys foreignKeys;
    /** Null until a pool has marked the beginning or the end of a request. */
    private Pool pool;
    private boolean autoCommit = true;
    private boolean readOnly;
    private int isolation;
    private int savepoints;
    /** The latest call found no transaction, in auto-commit mode. */
    private boolean lastCallWasOutside;
    /** Such a call has begun the transaction, and the connection has then returned to a pool. */
    private boolean spansRequests;
    private volatile Duration networkTimeout = Duration.ZERO;
    private volatile boolean closed;
    private volatile Deadline running;

    private record NamedSavepoint(int getSavepointId, String getSavepointName) implements Savepoint {
    }

    JdbcConnection(Settings settings, int loginSeconds) throws SQLException {
        this.settings = settings;
        if (settings.isReadCommitted()) {
            Frameworks.checkHibernate();
        }
        isolation = settings.defaultIsolation();
        session = new Session(settings);
        foreignKeys = new ForeignKeys(session, settings);
        settings.unknownProperties.forEach(name -> warnings.add(
                "the property " + name + " has no effect; the options are " + String.join(", ", Settings.OPTIONS)));
        try {
            session.open(deadline(shorter(Duration.ofSeconds(Math.max(loginSeconds, 0)), settings.statementTimeout)));
        } catch (Failure e) {
            throw e.toSqlException();
        }
    }

    /** Zero: that of the URL. */
    Deadline deadline(Duration timeout) {
        Duration limit = timeout.isZero() ? settings.statementTimeout : timeout;
        return new Deadline(settings.failoverTimeout, shorter(limit, networkTimeout));
    }

    /** Zero means no limit. */
    private static Duration shorter(Duration first, Duration second) {
        return second.isZero() || !first.isZero() && first.compareTo(second) < 0 ? first : second;
    }

    synchronized boolean inTransaction() {
        return session.inTransaction();
    }

    /** Whether the statement will be part of a transaction. */
    synchronized boolean isTransactional(Sql sql) {
        // SQLite would ignore that PRAGMA in a transaction.
        boolean needsNone = WITHOUT_BEGIN.contains(sql.verb())
                || sql.verb().equals("PRAGMA") && sql.subject().equals("FOREIGN_KEYS");
        return session.inTransaction() || !autoCommit && !needsNone;
    }

    /** Precedes the statements of one call. If it returns true, {@link #afterScript} must follow them. */
    synchronized boolean beforeScript(Deadline deadline, List<Sql> script) throws SQLException {
        running = deadline;
        lastCallWasOutside = autoCommit && !session.inTransaction();
        spansRequests &= session.inTransaction();
        try {
            return foreignKeys.beforeScript(deadline, script);
        } catch (Failure e) {
            throw report(deadline, e);
        }
    }

    synchronized void afterScript(List<Sql> script, boolean hasFailed) {
        foreignKeys.afterScript(script, hasFailed);
    }

    /** Precedes the executions of one statement. Returns false for the ROLLBACK of a transaction that was lost. */
    synchronized boolean admit(Deadline deadline, JdbcStatement.Call call) throws SQLException {
        try {
            if (pool != null && autoCommit && !session.inTransaction() && pool.intercepts(call.sql())) {
                if (call.sql().verb().equals("ROLLBACK")) {
                    return false;
                }
                throw Failure.aborted("other", LOST);
            }
            foreignKeys.checkForActions(deadline, call);
            return true;
        } catch (Failure e) {
            throw report(deadline, e);
        }
    }

    /** As {@link Session#executeBatch}. */
    synchronized Reply executeBatch(Deadline deadline, Sql sql, String body) throws SQLException {
        start(deadline, sql);
        try {
            return session.executeBatch(deadline, sql, body);
        } catch (Failure e) {
            throw report(deadline, e);
        }
    }

    /** As {@link Session#execute}. */
    synchronized Reply execute(Deadline deadline, Sql sql, String body, boolean mayBegin) throws SQLException {
        start(deadline, sql);
        try {
            if (mayBegin && !session.inTransaction() && isTransactional(sql)) {
                session.run(deadline, "BEGIN " + nextMode(sql));
            }
            Reply reply = session.execute(deadline, sql, body);
            if (sql.verb().equals("PRAGMA") && reply.last().code.isEmpty()) {
                foreignKeys.observe(sql, pool);
            }
            return reply;
        } catch (Failure e) {
            throw report(deadline, e);
        }
    }

    private String nextMode(Sql first) {
        if (readOnly) {
            return "TRANSACTION READONLY";
        }
        if (!settings.isReadCommitted()) {
            return settings.transactionMode.toUpperCase(Locale.ROOT);
        }
        boolean isEnough = isolation == TRANSACTION_READ_COMMITTED && !Frameworks.callerNeedsWriteLock(first.text());
        return isEnough ? "READ COMMITTED" : "IMMEDIATE";
    }

    private void start(Deadline deadline, Sql sql) throws SQLException {
        checkOpen();
        running = deadline;
        if (readOnly && autoCommit && !sql.onlyReads() && !sql.controlsTransaction() && !sql.verb().equals("PRAGMA")) {
            warnings.add("setReadOnly() does not prevent writes in auto-commit mode; use PRAGMA query_only=ON");
        }
    }

    /** JDBC requires that an expired network timeout closes the connection. */
    private SQLException report(Deadline deadline, Failure failure) {
        SQLException error = failure.toSqlException();
        if (!deadline.hasExceeded(networkTimeout)) {
            return error;
        }
        try {
            close();
        } catch (SQLException e) {
            error.addSuppressed(e);
        }
        return failure.name.equals(Failure.UNKNOWN) ? error : new SQLNonTransientConnectionException(
                error.getMessage() + "; the network timeout has closed the connection", "08006", error);
    }

    void run(String text) throws SQLException {
        try (Statement statement = createStatement()) {
            statement.execute(text);
        }
    }

    synchronized void end(String verb) throws SQLException {
        if (session.inTransaction()) {
            run(verb);
        }
    }

    void checkOpen() throws SQLException {
        if (closed) {
            throw new SQLNonTransientConnectionException("the connection is closed", "08003");
        }
    }

    @Override
    public Statement createStatement() throws SQLException {
        checkOpen();
        return new JdbcStatement(this);
    }

    @Override
    public Statement createStatement(int type, int concurrency) throws SQLException {
        checkCursor(type, concurrency);
        return createStatement();
    }

    @Override
    public Statement createStatement(int type, int concurrency, int holdability) throws SQLException {
        setHoldability(holdability);
        return createStatement(type, concurrency);
    }

    @Override
    public PreparedStatement prepareStatement(String sql) throws SQLException {
        return prepareStatement(sql, (String[]) null);
    }

    @Override
    public PreparedStatement prepareStatement(String sql, int autoGeneratedKeys) throws SQLException {
        return prepareStatement(sql);
    }

    @Override
    public PreparedStatement prepareStatement(String sql, String[] keyColumns) throws SQLException {
        checkOpen();
        return new JdbcPreparedStatement(this, sql, keyColumns);
    }

    @Override
    public PreparedStatement prepareStatement(String sql, int type, int concurrency) throws SQLException {
        checkCursor(type, concurrency);
        return prepareStatement(sql);
    }

    @Override
    public PreparedStatement prepareStatement(String sql, int type, int concurrency, int holdability)
            throws SQLException {
        setHoldability(holdability);
        return prepareStatement(sql, type, concurrency);
    }

    private static void checkCursor(int type, int concurrency) throws SQLException {
        if (type == ResultSet.TYPE_SCROLL_SENSITIVE || concurrency != ResultSet.CONCUR_READ_ONLY) {
            throw Failure.unsupported("a sensitive or updatable result set");
        }
    }

    @Override
    public synchronized void setAutoCommit(boolean on) throws SQLException {
        checkOpen();
        if (on && !autoCommit) {
            commit();
        }
        autoCommit = on;
    }

    @Override
    public synchronized boolean getAutoCommit() {
        return autoCommit;
    }

    @Override
    public void commit() throws SQLException {
        checkManualCommit();
        end("COMMIT");
    }

    @Override
    public void rollback() throws SQLException {
        checkManualCommit();
        end("ROLLBACK");
    }

    private synchronized void checkManualCommit() throws SQLException {
        checkOpen();
        if (autoCommit && !session.inTransaction()) {
            throw new SQLException("the connection is in auto-commit mode", "25000");
        }
    }

    @Override
    public synchronized void beginRequest() {
        pool = pool == null ? Pool.of(settings) : pool;
    }

    /**
     * A pool calls this when it gets the connection back. If that directly follows BEGIN, the application borrows a
     * connection for each statement, and the later ones must not commit by themselves.
     */
    @Override
    public synchronized void endRequest() throws SQLException {
        pool = pool == null ? Pool.of(settings) : pool;
        foreignKeys.returnTo(pool);
        spansRequests = session.inTransaction() && (spansRequests || lastCallWasOutside);
        if (spansRequests && settings.singleConnection) {
            return;
        }
        if (spansRequests) {
            pool.loseTransaction();
        }
        end("ROLLBACK");
    }

    @Override
    public Savepoint setSavepoint() throws SQLException {
        return setSavepoint(null);
    }

    @Override
    public synchronized Savepoint setSavepoint(String name) throws SQLException {
        checkManualCommit();
        Savepoint savepoint = new NamedSavepoint(++savepoints, name);
        run("SAVEPOINT " + nameOf(savepoint));
        return savepoint;
    }

    @Override
    public void rollback(Savepoint savepoint) throws SQLException {
        run("ROLLBACK TO " + nameOf(savepoint));
    }

    @Override
    public void releaseSavepoint(Savepoint savepoint) throws SQLException {
        run("RELEASE " + nameOf(savepoint));
    }

    private static String nameOf(Savepoint savepoint) throws SQLException {
        String name = savepoint.getSavepointName();
        return Sql.quote(name == null ? "jdbc savepoint " + savepoint.getSavepointId() : name);
    }

    /** It applies to the transactions that begin later. */
    @Override
    public synchronized void setReadOnly(boolean on) {
        readOnly = on;
    }

    @Override
    public synchronized boolean isReadOnly() {
        return readOnly;
    }

    /** JDBC permits a stricter level than the requested one. */
    @Override
    public synchronized void setTransactionIsolation(int level) throws SQLException {
        int granted = switch (level) {
            case TRANSACTION_READ_UNCOMMITTED, TRANSACTION_READ_COMMITTED -> settings.defaultIsolation();
            case TRANSACTION_REPEATABLE_READ, TRANSACTION_SERIALIZABLE -> TRANSACTION_SERIALIZABLE;
            default -> {
                warnings.add("the isolation level " + level + " is not supported, and has no effect");
                yield isolation;
            }
        };
        if (granted > isolation && session.inTransaction()) {
            throw new SQLException("cannot raise the isolation level of an open transaction; call "
                    + "setTransactionIsolation() before its first statement", "25001");
        }
        isolation = granted;
    }

    @Override
    public synchronized int getTransactionIsolation() {
        return isolation;
    }

    /** Whether some node serves a read in time. A separate session leaves an open transaction undisturbed. */
    @Override
    public boolean isValid(int seconds) throws SQLException {
        Deadline deadline = deadline(Duration.ofSeconds(zeroIfNegative(seconds)));
        if (closed) {
            return false;
        }
        try {
            new Session(settings).run(deadline, "SELECT 1");
            return true;
        } catch (Failure e) {
            return false;
        }
    }

    @Override
    public void setNetworkTimeout(Executor executor, int millis) {
        networkTimeout = Duration.ofMillis(zeroIfNegative(millis));
    }

    /** JDBC specifies an exception, but Release 4 accepts a negative timeout. */
    private int zeroIfNegative(int timeout) {
        if (timeout < 0) {
            warnings.add("a negative timeout counts as 0, which means no limit");
        }
        return Math.max(timeout, 0);
    }

    @Override
    public int getNetworkTimeout() {
        return (int) networkTimeout.toMillis();
    }

    @Override
    public DatabaseMetaData getMetaData() throws SQLException {
        checkOpen();
        return new JdbcDatabaseMetaData(this);
    }

    /** Rolls back an open transaction. */
    @Override
    public synchronized void close() throws SQLException {
        try {
            end("ROLLBACK");
        } finally {
            closed = true;
        }
    }

    @Override
    public void abort(Executor executor) throws SQLException {
        Deadline deadline = running;
        if (deadline != null) {
            deadline.cancel();
        }
        close();
    }

    @Override
    public boolean isClosed() {
        return closed;
    }
}
