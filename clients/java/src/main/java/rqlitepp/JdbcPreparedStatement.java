package rqlitepp;

import java.sql.ResultSet;
import java.sql.ResultSetMetaData;
import java.sql.SQLException;
import java.util.Arrays;
import java.util.Calendar;
import java.util.List;
import rqlitepp.CompatibleValues.Encoded;

/** The server compiles the statement when it is executed, so that is also when a syntax error is reported. */
final class JdbcPreparedStatement extends JdbcStatement implements ParameterSetters {
    private final List<Call> unbound;
    /** As JSON; null: it has no value. */
    private final String[] parameters;
    /** As in {@link Expressions}. */
    private final char[] kinds;

    JdbcPreparedStatement(JdbcConnection connection, String sql, String[] keyColumns) throws SQLException {
        super(connection);
        unbound = Call.of(sql, keyColumns);
        int count = 0;
        for (Call call : unbound) {
            count += call.sql().parameterCount();
        }
        parameters = new String[count];
        kinds = new char[count];
    }

    @Override
    public void setObject(int index, Object value) throws SQLException {
        bind(index, value, null);
    }

    @Override
    public void setObject(int index, Object value, int type, int scale) throws SQLException {
        setObject(index, connection.settings.meansPostgresql ? CompatibleValues.converted(value, type, scale) : value);
    }

    @Override
    public void bind(int index, Object value, Calendar calendar) throws SQLException {
        getParameterMetaData().check(index);
        Encoded encoded = connection.settings.meansPostgresql ? CompatibleValues.encode(value, calendar)
                : new Encoded('n', value);
        parameters[index - 1] = Values.toJson(encoded.value());
        kinds[index - 1] = encoded.kind();
    }

    @Override
    public void clearParameters() {
        Arrays.fill(parameters, null);
    }

    private List<Call> bound() throws SQLException {
        Call[] calls = new Call[unbound.size()];
        for (int i = 0, next = 0; i < calls.length; i++) {
            Call call = unbound.get(i);
            StringBuilder values = new StringBuilder();
            String kindsOfCall = new String(kinds, next, call.sql().parameterCount());
            for (int end = next + call.sql().parameterCount(); next < end; next++) {
                if (parameters[next] == null) {
                    throw new SQLException("parameter " + (next + 1) + " has no value", "07001");
                }
                values.append(',').append(parameters[next]);
            }
            calls[i] = new Call(call.sql(), call.text(), values.toString(), call.keyCount(), kindsOfCall);
        }
        return List.of(calls);
    }

    /** For {@link JdbcDatabaseMetaData}, whose queries must not begin a transaction. */
    ResultSet executeQueryWithoutBegin() throws SQLException {
        run(bound(), false);
        return getResultSet();
    }

    @Override
    public boolean execute() throws SQLException {
        return run(bound(), true);
    }

    @Override
    public ResultSet executeQuery() throws SQLException {
        return query(bound());
    }

    @Override
    public int executeUpdate() throws SQLException {
        return Math.toIntExact(executeLargeUpdate());
    }

    @Override
    public long executeLargeUpdate() throws SQLException {
        return update(bound());
    }

    @Override
    public void addBatch() throws SQLException {
        batch.addAll(bound());
    }

    /** Null before the statement has been executed, as JDBC permits. */
    @Override
    public ResultSetMetaData getMetaData() throws SQLException {
        return getResultSet() == null ? null : getResultSet().getMetaData();
    }

    @Override
    public JdbcParameterMetaData getParameterMetaData() {
        return new JdbcParameterMetaData(parameters.length);
    }
}
