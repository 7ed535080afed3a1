package rqlitepp;

import java.io.UncheckedIOException;
import java.sql.BatchUpdateException;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Deque;
import java.util.List;
import java.util.stream.Collectors;

/** A string may have several statements. They run in turn until one fails, and each has a result. */
class JdbcStatement extends StatementDefaults {
    private static final int ELEMENTS_PER_REQUEST = 1000;
    private static final int CHARACTERS_PER_REQUEST = 1 << 20;
    /** Their results must fit into an idempotency record of 16 KiB. One without rows has at most 76 bytes. */
    private static final int ELEMENTS_IN_AUTOCOMMIT = 200;
    private static final int ELEMENTS_WITH_ROWS_IN_AUTOCOMMIT = 100;

    final JdbcConnection connection;
    final List<Call> batch = new ArrayList<>();

    private final Deque<Outcome> outcomes = new ArrayDeque<>();
    private final List<Outcome> withKeys = new ArrayList<>();
    private final List<JdbcResultSet> openResultSets = new ArrayList<>();
    private JdbcResultSet resultSet;
    private Duration timeout = Duration.ZERO;
    private int maxRows;
    private boolean closesOnCompletion;
    private boolean closed;
    private volatile Deadline running;

    /**
     * A statement with its parameters.
     *
     * @param text as a JSON string; the driver has added `keyCount` columns to its RETURNING clause
     * @param parameters as JSON, each after a comma
     * @param kinds of the parameters, for {@link Expressions}
     */
    record Call(Sql sql, String text, String parameters, int keyCount, String kinds) {
        Call(Sql sql, String text, String parameters, int keyCount) {
            this(sql, text, parameters, keyCount, "");
        }

        boolean returnsKeys() {
            return keyCount > 0;
        }

        /** As an element of a request. */
        StringBuilder appendTo(StringBuilder body) {
            return body.append('[').append(text).append(parameters).append(']');
        }

        /** Without parameters. */
        static List<Call> of(String script, String[] keyColumns) throws SQLException {
            List<Call> calls = new ArrayList<>();
            for (Sql sql : Sql.split(Values.checkedText(script))) {
                boolean returnsKeys = keyColumns != null && keyColumns.length > 0 && sql.changesRows();
                calls.add(returnsKeys ? returning(sql, keyColumns) : new Call(sql, sql.json(), "", 0));
            }
            if (calls.size() > 1 && calls.stream().anyMatch(call -> call.sql().setsEdition())) { // it is sent alone
                throw Failure.unsupported("changing the edition in a script");
            }
            return calls;
        }

        private static Call returning(Sql sql, String[] keyColumns) {
            String text = sql.text() + (sql.hasReturning() ? ", " : " RETURNING ")
                    + Arrays.stream(keyColumns).map(Call::column).collect(Collectors.joining(", "));
            return new Call(sql, Values.quote(text), "", keyColumns.length);
        }

        /** In double quotes, the name of a missing column could be taken for a string. */
        private static String column(String name) {
            return '`' + name.replace("`", "``") + '`';
        }
    }

    private record Outcome(Call call, Result result, Rows rows) {
        boolean hasRows() {
            return !result.columns.isEmpty() && !call.returnsKeys();
        }

        long count() {
            return call.sql().changesRows() ? result.affected : 0;
        }
    }

    JdbcStatement(JdbcConnection connection) {
        this.connection = connection;
    }

    /** Adds an outcome for each call that succeeds. */
    final boolean run(List<Call> calls, boolean mayBegin) throws SQLException {
        checkOpen();
        discardResults();
        withKeys.clear();
        running = connection.deadline(timeout);
        boolean isOutside = connection.getAutoCommit() && !connection.inTransaction();
        List<Sql> script = new ArrayList<>(calls.size());
        calls.forEach(call -> script.add(call.sql()));
        boolean risksForeignKeys = connection.beforeScript(running, script);
        boolean hasFailed = true;
        try {
            send(connection.compatibility.adapt(running, calls), mayBegin);
            hasFailed = false;
        } catch (SQLException e) {
            if (isOutside) { // or a pool's next user would continue a transaction that the script began
                connection.end("ROLLBACK");
            }
            throw e;
        } finally {
            if (risksForeignKeys) {
                connection.afterScript(script, hasFailed);
            }
        }
        return !outcomes.isEmpty() && outcomes.peek().hasRows();
    }

    private void send(List<Call> calls, boolean mayBegin) throws SQLException {
        for (int begin = 0, end = 0; begin < calls.size(); begin = end) {
            Call first = calls.get(begin);
            if (first.parameters().isEmpty() && first.sql().parameterCount() > 0) {
                throw new SQLException("a statement with parameters needs prepareStatement()", "07001");
            }
            int most = elementsPerRequest(first);
            StringBuilder body = new StringBuilder();
            for (; end < calls.size() && end - begin < most && body.length() < CHARACTERS_PER_REQUEST
                    && calls.get(end).sql() == first.sql(); end++) {
                calls.get(end).appendTo(body.append(end == begin ? '[' : ','));
            }
            sendTogether(calls.subList(begin, end), body.append(']').toString(), mayBegin);
        }
    }

    private int elementsPerRequest(Call call) {
        if (!call.sql().changesRows()) {
            return 1;
        }
        if (connection.isTransactional(call.sql())) {
            return ELEMENTS_PER_REQUEST;
        }
        return call.returnsKeys() || call.sql().hasReturning() ? ELEMENTS_WITH_ROWS_IN_AUTOCOMMIT
                : ELEMENTS_IN_AUTOCOMMIT;
    }

    /** The calls are executions of the same statement. */
    private void sendTogether(List<Call> calls, String body, boolean mayBegin) throws SQLException {
        Sql sql = calls.get(0).sql();
        if (!connection.admit(running, calls.get(0))) {
            take(calls.get(0), Reply.NONE);
            return;
        }
        Reply reply = calls.size() == 1 || connection.isTransactional(sql)
                ? connection.execute(running, sql, body, mayBegin) : connection.executeBatch(running, sql, body);
        if (reply != null) {
            take(calls.get(0), reply);
            return;
        }
        for (Call call : calls) {
            String single = call.appendTo(new StringBuilder("[")).append(']').toString();
            take(call, connection.execute(running, sql, single, mayBegin));
        }
    }

    private void take(Call call, Reply reply) throws SQLException {
        for (Result result : reply.results().isEmpty() ? List.of(new Result()) : reply.results()) {
            if (!result.code.isEmpty()) {
                throw Failure.named(result.code, result.error).toSqlException();
            }
            outcomes.add(new Outcome(call, result, result.takeRows()));
            boolean inserts = call.sql().verb().equals("INSERT") || call.sql().verb().equals("REPLACE");
            if (call.returnsKeys() || inserts && result.affected > 0) {
                withKeys.add(outcomes.getLast());
            }
        }
    }

    final ResultSet query(List<Call> calls) throws SQLException {
        if (!run(calls, true)) {
            throw new SQLException("the statement was executed, but has returned no result set", "02000");
        }
        return getResultSet();
    }

    final long update(List<Call> calls) throws SQLException {
        run(calls, true);
        long total = 0;
        for (Outcome outcome : outcomes) {
            total += outcome.count();
        }
        return total;
    }

    final void checkOpen() throws SQLException {
        connection.checkOpen();
        if (closed) {
            throw new SQLException("the statement is closed", "HY010");
        }
    }

    @Override
    public boolean execute(String sql) throws SQLException {
        return execute(sql, (String[]) null);
    }

    @Override
    public boolean execute(String sql, int autoGeneratedKeys) throws SQLException {
        return execute(sql);
    }

    @Override
    public boolean execute(String sql, String[] keyColumns) throws SQLException {
        return run(Call.of(sql, keyColumns), true);
    }

    @Override
    public ResultSet executeQuery(String sql) throws SQLException {
        return query(Call.of(sql, null));
    }

    @Override
    public int executeUpdate(String sql) throws SQLException {
        return Math.toIntExact(executeLargeUpdate(sql));
    }

    @Override
    public int executeUpdate(String sql, int autoGeneratedKeys) throws SQLException {
        return executeUpdate(sql);
    }

    @Override
    public int executeUpdate(String sql, String[] keyColumns) throws SQLException {
        return Math.toIntExact(executeLargeUpdate(sql, keyColumns));
    }

    @Override
    public long executeLargeUpdate(String sql, String[] keyColumns) throws SQLException {
        return update(Call.of(sql, keyColumns));
    }

    @Override
    public long executeLargeUpdate(String sql) throws SQLException {
        return update(Call.of(sql, null));
    }

    @Override
    public void addBatch(String sql) throws SQLException {
        batch.addAll(Call.of(sql, null));
    }

    @Override
    public void clearBatch() {
        batch.clear();
    }

    @Override
    public int[] executeBatch() throws SQLException {
        return Arrays.stream(executeLargeBatch()).mapToInt(Math::toIntExact).toArray();
    }

    @Override
    public long[] executeLargeBatch() throws SQLException {
        try {
            run(batch, true);
            return counts();
        } catch (SQLException e) {
            throw new BatchUpdateException(e.getMessage(), e.getSQLState(), e.getErrorCode(), counts(), e);
        } finally {
            batch.clear();
            outcomes.clear();
        }
    }

    private long[] counts() {
        return outcomes.stream().mapToLong(Outcome::count).toArray();
    }

    /** The columns that were asked for by name, or else the last rowid of each INSERT. */
    @Override
    public ResultSet getGeneratedKeys() throws SQLException {
        try {
            Result keys = collectKeys();
            return new JdbcResultSet(this, keys, keys.rows, 0);
        } catch (UncheckedIOException e) {
            throw Failure.outOfSpace(e).toSqlException();
        }
    }

    private Result collectKeys() throws SQLException {
        Result keys = new Result();
        boolean byName = !withKeys.isEmpty() && withKeys.get(0).call().returnsKeys();
        keys.holdsRowids = !byName;
        int count = byName ? withKeys.get(0).call().keyCount() : 1;
        keys.columns.addAll(byName ? last(count, withKeys.get(0).result().columns) : List.of("last_insert_rowid()"));
        keys.types.addAll(byName ? last(count, withKeys.get(0).result().types) : List.of("bigint"));
        for (Outcome outcome : withKeys) {
            if (byName) {
                for (int i = 0; i < outcome.rows().size(); i++) {
                    keys.rows.add(last(count, Arrays.asList(outcome.rows().get(i))).toArray());
                }
            } else if (outcome.call().sql().isUpsert()) { // SQLite would report the rowid of an earlier INSERT
                throw Failure.unsupported("getGeneratedKeys() of an upsert without column names");
            } else {
                keys.rows.add(new Object[] {outcome.result().readInsertId()});
            }
        }
        return keys;
    }

    private static <T> List<T> last(int count, List<T> list) {
        return list.subList(list.size() - count, list.size());
    }

    @Override
    public ResultSet getResultSet() {
        if (resultSet == null && !outcomes.isEmpty() && outcomes.peek().hasRows()) {
            resultSet = new JdbcResultSet(this, outcomes.peek().result(), outcomes.peek().rows(), maxRows);
            openResultSets.add(resultSet);
        }
        return resultSet;
    }

    @Override
    public int getUpdateCount() {
        return Math.toIntExact(getLargeUpdateCount());
    }

    @Override
    public long getLargeUpdateCount() {
        return outcomes.isEmpty() || outcomes.peek().hasRows() ? -1 : outcomes.peek().count();
    }

    @Override
    public boolean getMoreResults() {
        return getMoreResults(CLOSE_CURRENT_RESULT);
    }

    @Override
    public boolean getMoreResults(int current) {
        if (current == CLOSE_ALL_RESULTS) {
            openResultSets.forEach(JdbcResultSet::release);
            openResultSets.clear();
        }
        if (current != KEEP_CURRENT_RESULT && getResultSet() != null) {
            resultSet.release();
            openResultSets.remove(resultSet);
        }
        resultSet = null;
        outcomes.poll();
        return getResultSet() != null;
    }

    private void discardResults() {
        while (!outcomes.isEmpty()) {
            getMoreResults();
        }
        openResultSets.clear(); // those that the application has kept stay readable
    }

    /** The application has closed that result set. */
    final void onClose(JdbcResultSet set) {
        openResultSets.remove(set);
        if (closesOnCompletion && openResultSets.isEmpty() && outcomes.size() <= 1) {
            close();
        }
    }

    @Override
    public void closeOnCompletion() {
        closesOnCompletion = true;
    }

    @Override
    public boolean isCloseOnCompletion() {
        return closesOnCompletion;
    }

    @Override
    public void setEscapeProcessing(boolean on) {
        if (on) {
            connection.warnings.add("setEscapeProcessing() has no effect; use SQLite's syntax instead of JDBC escapes");
        }
    }

    /** From another thread: ends the statement as its timeout would. */
    @Override
    public void cancel() {
        Deadline deadline = running;
        if (deadline != null) {
            deadline.cancel();
        }
    }

    @Override
    public void setQueryTimeout(int seconds) throws SQLException {
        timeout = Duration.ofSeconds(notNegative(seconds));
    }

    @Override
    public int getQueryTimeout() {
        return (int) timeout.toSeconds();
    }

    @Override
    public void setMaxRows(int rows) throws SQLException {
        maxRows = notNegative(rows);
    }

    @Override
    public int getMaxRows() {
        return maxRows;
    }

    private static int notNegative(int limit) throws SQLException {
        if (limit < 0) {
            throw new SQLException("the limit must not be negative", "HY024");
        }
        return limit;
    }

    @Override
    public Connection getConnection() {
        return connection;
    }

    @Override
    public void close() {
        discardResults();
        closed = true;
    }

    @Override
    public boolean isClosed() {
        return closed || connection.isClosed();
    }
}
