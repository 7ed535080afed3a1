package rqlitepp;

import java.sql.ParameterMetaData;
import java.sql.SQLException;
import java.sql.Types;

/** SQLite's parameters accept any type. They are reported as nullable text. */
record JdbcParameterMetaData(int getParameterCount) implements ParameterMetaData, Unwrappable {
    @Override public int isNullable(int index) throws SQLException { return of(index, parameterNullable); }
    @Override public boolean isSigned(int index) throws SQLException { return of(index, true); }
    @Override public int getPrecision(int index) throws SQLException { return of(index, 0); }
    @Override public int getScale(int index) throws SQLException { return of(index, 0); }
    @Override public int getParameterType(int index) throws SQLException { return of(index, Types.VARCHAR); }
    @Override public String getParameterTypeName(int index) throws SQLException { return of(index, "VARCHAR"); }
    @Override public int getParameterMode(int index) throws SQLException { return of(index, parameterModeIn); }
    @Override public String getParameterClassName(int index) throws SQLException {
        return of(index, String.class.getName());
    }

    void check(int index) throws SQLException {
        if (index < 1 || index > getParameterCount) {
            throw new SQLException("there is no parameter " + index + "; the statement has " + getParameterCount,
                    "07009");
        }
    }

    private <T> T of(int index, T property) throws SQLException {
        check(index);
        return property;
    }
}
