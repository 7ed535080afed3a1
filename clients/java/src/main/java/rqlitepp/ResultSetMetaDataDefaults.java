package rqlitepp;

import java.sql.ResultSetMetaData;

/** What is the same for every column. */
abstract class ResultSetMetaDataDefaults implements ResultSetMetaData, Unwrappable {
    // Constants.
    @Override public boolean isAutoIncrement(int column) { return false; }
    @Override public boolean isCaseSensitive(int column) { return true; }
    @Override public boolean isSearchable(int column) { return true; }
    @Override public boolean isCurrency(int column) { return false; }
    @Override public int isNullable(int column) { return columnNullableUnknown; }
    @Override public boolean isSigned(int column) { return true; }
    @Override public int getColumnDisplaySize(int column) { return Integer.MAX_VALUE; }
    @Override public String getSchemaName(int column) { return ""; }
    @Override public String getTableName(int column) { return ""; }
    @Override public String getCatalogName(int column) { return ""; }
    @Override public boolean isReadOnly(int column) { return true; }
    @Override public boolean isWritable(int column) { return false; }
    @Override public boolean isDefinitelyWritable(int column) { return false; }
}
