package rqlitepp;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayInputStream;
import java.io.InputStream;
import java.io.Reader;
import java.io.StringReader;
import java.io.UncheckedIOException;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.sql.Blob;
import java.sql.Clob;
import java.sql.Date;
import java.sql.ResultSetMetaData;
import java.sql.SQLDataException;
import java.sql.SQLException;
import java.sql.Statement;
import java.sql.Time;
import java.sql.Timestamp;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.time.OffsetTime;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import java.time.temporal.TemporalAdjuster;
import java.util.Calendar;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import javax.sql.rowset.serial.SerialBlob;
import javax.sql.rowset.serial.SerialClob;

/** The client has all rows, so it is scrollable and outlasts its transaction. */
final class JdbcResultSet extends ResultSetDefaults {
    private interface Getter {
        Object get(JdbcResultSet set, int column) throws SQLException;
    }

    private static final Map<Class<?>, Getter> GETTERS = Map.ofEntries(
            Map.entry(Object.class, JdbcResultSet::getObject),
            Map.entry(String.class, JdbcResultSet::getString),
            Map.entry(Boolean.class, JdbcResultSet::getBoolean),
            Map.entry(Byte.class, JdbcResultSet::getByte),
            Map.entry(Short.class, JdbcResultSet::getShort),
            Map.entry(Integer.class, JdbcResultSet::getInt),
            Map.entry(Long.class, JdbcResultSet::getLong),
            Map.entry(Float.class, JdbcResultSet::getFloat),
            Map.entry(Double.class, JdbcResultSet::getDouble),
            Map.entry(BigDecimal.class, (set, column) -> set.getBigDecimal(column)),
            Map.entry(BigInteger.class, (set, column) -> set.getBigDecimal(column).toBigInteger()),
            Map.entry(byte[].class, JdbcResultSet::getBytes),
            Map.entry(UUID.class, (set, column) -> UUID.fromString(set.getString(column))),
            Map.entry(Date.class, (set, column) -> set.getDate(column)),
            Map.entry(Time.class, (set, column) -> set.getTime(column)),
            Map.entry(Timestamp.class, (set, column) -> set.getTimestamp(column)),
            Map.entry(Instant.class, (set, column) -> set.meansPostgresql ? set.getZoned(column).toInstant()
                    : set.getTimestamp(column).toInstant()),
            Map.entry(LocalDateTime.class, JdbcResultSet::getLocal),
            Map.entry(LocalDate.class, (set, column) -> set.getLocal(column).toLocalDate()),
            Map.entry(LocalTime.class, (set, column) -> set.getLocal(column).toLocalTime()),
            Map.entry(OffsetTime.class, (set, column) -> OffsetTime.parse(set.getString(column))),
            Map.entry(OffsetDateTime.class, (set, column) -> set.getZoned(column).toOffsetDateTime()),
            Map.entry(ZonedDateTime.class, JdbcResultSet::getZoned));

    private final JdbcStatement statement;
    private final List<String> columns;
    private final Rows rows;
    private final boolean holdsRowids;
    private final boolean meansPostgresql;
    private final int rowCount;
    private final JdbcResultSetMetaData metaData;
    /** From 0, before the first row, to one after the last. */
    private int position;
    private boolean wasNull;
    private boolean closed;

    /** `maxRows` is 0 for all. */
    JdbcResultSet(JdbcStatement statement, Result result, Rows rows, int maxRows) {
        this.statement = statement;
        columns = result.columns;
        holdsRowids = result.holdsRowids;
        meansPostgresql = statement != null && statement.connection.settings.meansPostgresql;
        this.rows = rows;
        rowCount = maxRows > 0 ? Math.min(maxRows, rows.size()) : rows.size();
        metaData = new JdbcResultSetMetaData(result, rows);
    }

    /** The value as {@link Rows} has it. */
    Object value(int column) throws SQLException {
        if (closed || getRow() == 0) {
            throw new SQLException(closed ? "the result set is closed" : "the result set is not on a row", "24000");
        }
        try {
            Object value = rows.get(position - 1)[metaData.indexOf(column)];
            if (value == null && holdsRowids) { // only now, because libraries fetch keys that they do not use
                throw new SQLException("a concurrent transaction assigns rowids at COMMIT; name the key columns",
                        "HY000");
            }
            wasNull = value == null;
            return value;
        } catch (UncheckedIOException e) {
            throw Failure.outOfSpace(e).toSqlException();
        }
    }

    private long integer(int column, int bits) throws SQLException {
        Object value = value(column);
        return value == null ? 0 : Values.integer(value, bits);
    }

    /** Whether pgjdbc would return a BigDecimal. */
    private boolean isAmount(int column) throws SQLException {
        return meansPostgresql && value(column) instanceof Number number && Double.isFinite(number.doubleValue())
                && metaData.declared(column).matches("(numeric|decimal|real\\s*\\().*");
    }

    private LocalDateTime getLocal(int column) throws SQLException {
        Object value = value(column);
        if (meansPostgresql) {
            return CompatibleValues.readLocal(value, null);
        } else if (value instanceof String text && !text.matches("-?\\d+|.*[T ].*[Z+-].*")) {
            return Values.local(text);
        }
        return LocalDateTime.ofInstant(Values.instant(value, null), ZoneId.systemDefault());
    }

    private ZonedDateTime getZoned(int column) throws SQLException {
        if (meansPostgresql) {
            return CompatibleValues.readInstant(value(column)).atZone(ZoneOffset.UTC);
        } else if (value(column) instanceof String text && text.matches(".*[T ].*[Z+-].*")) {
            return ZonedDateTime.parse(text.replace(' ', 'T'));
        }
        return Values.instant(value(column), null).atZone(ZoneOffset.UTC);
    }

    @Override
    public int findColumn(String label) throws SQLException {
        for (int i = 0; i < columns.size(); i++) {
            if (columns.get(i).equalsIgnoreCase(label)) {
                return i + 1;
            }
        }
        throw new SQLException("the result has no column " + label, "42S22");
    }

    @Override
    public Object getObject(int column) throws SQLException {
        Object value = value(column);
        String type = meansPostgresql && value != null ? metaData.declared(column) : "";
        if (type.startsWith("date") || type.startsWith("time")) {
            return type.equals("date") ? getDate(column)
                    : type.matches("time\\b.*") ? getTime(column) : getTimestamp(column);
        } else if (isAmount(column)) {
            return getBigDecimal(column);
        } else if (value instanceof Long number && number == number.intValue()) {
            return number.intValue();
        }
        return value instanceof byte[] bytes ? bytes.clone() : value;
    }

    @Override
    public <T> T getObject(int column, Class<T> type) throws SQLException {
        if (type != null && type.isEnum()) {
            return value(column) == null ? null : constantOf(type, getString(column));
        }
        if (type == null || !GETTERS.containsKey(type)) {
            throw Failure.unsupported("a conversion to " + type);
        }
        try {
            return value(column) == null ? null : type.cast(GETTERS.get(type).get(this, column));
        } catch (RuntimeException e) {
            throw new SQLDataException("the value cannot be converted to " + type, "22018", e);
        }
    }

    private static <T> T constantOf(Class<T> type, String name) throws SQLException {
        for (T constant : type.getEnumConstants()) {
            if (((Enum<?>) constant).name().equals(name)) {
                return constant;
            }
        }
        throw new SQLDataException("the value is not the name of a constant of " + type, "22018");
    }

    @Override
    public String getString(int column) throws SQLException {
        Object value = value(column);
        return value == null ? null : isAmount(column) ? getBigDecimal(column).toPlainString() : Values.text(value);
    }

    @Override
    public boolean getBoolean(int column) throws SQLException {
        return value(column) != null && !"false".equalsIgnoreCase(getString(column))
                && ("true".equalsIgnoreCase(getString(column)) || getDouble(column) != 0);
    }

    @Override
    public byte getByte(int column) throws SQLException {
        return (byte) integer(column, Byte.SIZE);
    }

    @Override
    public short getShort(int column) throws SQLException {
        return (short) integer(column, Short.SIZE);
    }

    @Override
    public int getInt(int column) throws SQLException {
        return (int) integer(column, Integer.SIZE);
    }

    @Override
    public long getLong(int column) throws SQLException {
        return integer(column, Long.SIZE);
    }

    @Override
    public float getFloat(int column) throws SQLException {
        return (float) getDouble(column);
    }

    @Override
    public double getDouble(int column) throws SQLException {
        return value(column) instanceof Number number ? number.doubleValue()
                : wasNull ? 0 : getBigDecimal(column).doubleValue();
    }

    @Override
    public BigDecimal getBigDecimal(int column) throws SQLException {
        return value(column) == null ? null : meansPostgresql
                ? CompatibleValues.amount(value(column), metaData.declared(column)) : Values.decimal(value(column));
    }

    @Override
    public byte[] getBytes(int column) throws SQLException {
        return value(column) instanceof byte[] bytes ? bytes.clone()
                : wasNull ? null : getString(column).getBytes(UTF_8);
    }

    @Override
    public Timestamp getTimestamp(int column, Calendar calendar) throws SQLException {
        return value(column) == null ? null : meansPostgresql ? CompatibleValues.readTimestamp(value(column), calendar)
                : Timestamp.from(Values.instant(value(column), calendar));
    }

    @Override
    public Date getDate(int column, Calendar calendar) throws SQLException {
        return value(column) == null ? null : new Date(millis(column, calendar, LocalTime.MIDNIGHT));
    }

    @Override
    public Time getTime(int column, Calendar calendar) throws SQLException {
        return value(column) == null ? null : new Time(millis(column, calendar, LocalDate.EPOCH));
    }

    /** With compatibility=postgresql, `unused` replaces the part of the value that a Date or a Time lacks. */
    private long millis(int column, Calendar calendar, TemporalAdjuster unused) throws SQLException {
        return !meansPostgresql ? getTimestamp(column, calendar).getTime() : CompatibleValues.timestamp(
                CompatibleValues.readLocal(value(column), calendar).with(unused), CompatibleValues.zone(calendar))
                .getTime();
    }

    @Override
    public InputStream getBinaryStream(int column) throws SQLException {
        return value(column) == null ? null : new ByteArrayInputStream(getBytes(column));
    }

    @Override
    public Reader getCharacterStream(int column) throws SQLException {
        return value(column) == null ? null : new StringReader(getString(column));
    }

    @Override
    public Blob getBlob(int column) throws SQLException {
        return value(column) == null ? null : new SerialBlob(getBytes(column));
    }

    @Override
    public Clob getClob(int column) throws SQLException {
        return value(column) == null ? null : new SerialClob(getString(column).toCharArray());
    }

    @Override
    public boolean wasNull() {
        return wasNull;
    }

    @Override
    public boolean relative(int count) {
        position = (int) Math.max(0, Math.min((long) position + count, rowCount + 1));
        return getRow() != 0;
    }

    @Override
    public boolean absolute(int row) {
        position = row < 0 ? rowCount + 1 : 0;
        return relative(row);
    }

    @Override
    public void afterLast() {
        position = rowCount + 1;
    }

    @Override
    public int getRow() {
        return position <= rowCount ? position : 0;
    }

    @Override
    public boolean isBeforeFirst() {
        return position == 0 && rowCount > 0;
    }

    @Override
    public boolean isAfterLast() {
        return position > rowCount && rowCount > 0;
    }

    @Override
    public boolean isLast() {
        return position == rowCount && rowCount > 0;
    }

    @Override
    public ResultSetMetaData getMetaData() {
        return metaData;
    }

    @Override
    public Statement getStatement() {
        return statement;
    }

    @Override
    public void close() {
        if (!closed) {
            release();
            if (statement != null) {
                statement.onClose(this);
            }
        }
    }

    /** Closes it without notifying the statement. */
    void release() {
        closed = true;
        rows.close();
    }

    @Override
    public boolean isClosed() {
        return closed;
    }
}
