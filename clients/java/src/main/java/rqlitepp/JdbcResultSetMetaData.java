package rqlitepp;

import java.sql.SQLException;
import java.sql.Types;
import java.util.Locale;
import java.util.Objects;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A response has the names and the declared types of its columns, but not their tables. */
final class JdbcResultSetMetaData extends ResultSetMetaDataDefaults {
    private static final Pattern SIZE = Pattern.compile("\\(\\s*(\\d{1,9})\\s*(?:,\\s*(\\d{1,9}))?");

    private final Result result;
    private final Rows rows;

    JdbcResultSetMetaData(Result result, Rows rows) {
        this.result = result;
        this.rows = rows;
    }

    /** The first or the second number in a type such as DECIMAL(10, 2), or 0. */
    static int sizeIn(String declared, int which) {
        Matcher size = SIZE.matcher(declared);
        return size.find() ? Integer.parseInt(Objects.toString(size.group(which), "0")) : 0;
    }

    static String nameOf(String declared) {
        return declared.replaceAll("\\s*\\(.*", "").toUpperCase(Locale.ROOT);
    }

    int indexOf(int column) throws SQLException {
        if (column < 1 || column > getColumnCount()) {
            throw new SQLException("there is no column " + column + "; the result has " + getColumnCount(), "07009");
        }
        return column - 1;
    }

    String declared(int column) throws SQLException {
        return result.types.get(indexOf(column));
    }

    @Override
    public int getColumnCount() {
        return result.columns.size();
    }

    @Override
    public String getColumnLabel(int column) throws SQLException {
        return result.columns.get(indexOf(column));
    }

    @Override
    public String getColumnName(int column) throws SQLException {
        return getColumnLabel(column);
    }

    @Override
    public int getColumnType(int column) throws SQLException {
        int type = Values.jdbcType(declared(column));
        return type == Types.INTEGER && rows.needsLong(indexOf(column)) ? Types.BIGINT : type;
    }

    @Override
    public String getColumnTypeName(int column) throws SQLException {
        return nameOf(declared(column));
    }

    @Override
    public String getColumnClassName(int column) {
        return Object.class.getName(); // each row may have another storage class
    }

    @Override
    public int getPrecision(int column) throws SQLException {
        return sizeIn(declared(column), 1);
    }

    @Override
    public int getScale(int column) throws SQLException {
        return sizeIn(declared(column), 2);
    }
}
