package rqlitepp;

import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.SQLWarning;
import java.sql.Statement;

/** The methods of a statement that need no state. */
abstract class StatementDefaults implements Statement, Unwrappable {
    // Constants.
    @Override public int getMaxFieldSize() { return 0; }
    @Override public SQLWarning getWarnings() { return null; }
    @Override public int getFetchDirection() { return ResultSet.FETCH_FORWARD; }
    @Override public int getFetchSize() { return 0; }
    @Override public int getResultSetConcurrency() { return ResultSet.CONCUR_READ_ONLY; }
    @Override public int getResultSetType() { return ResultSet.TYPE_SCROLL_INSENSITIVE; }
    @Override public int getResultSetHoldability() { return ResultSet.HOLD_CURSORS_OVER_COMMIT; }
    @Override public boolean isPoolable() { return false; }
    @Override public boolean isCloseOnCompletion() { return false; }

    // Hints and settings without an effect.
    @Override public void setEscapeProcessing(boolean value) { }
    @Override public void clearWarnings() { }
    @Override public void setFetchDirection(int value) { }
    @Override public void setFetchSize(int value) { }
    @Override public void setPoolable(boolean value) { }
    @Override public void closeOnCompletion() { }

    // Not supported.
    @Override public void setMaxFieldSize(int value) throws SQLException {
        throw Failure.unsupported("setMaxFieldSize");
    }
    @Override public void setCursorName(String value) throws SQLException {
        throw Failure.unsupported("setCursorName");
    }
    @Override public int executeUpdate(String sql, int[] keyColumns) throws SQLException {
        throw Failure.unsupported("executeUpdate with column numbers");
    }
    @Override public boolean execute(String sql, int[] keyColumns) throws SQLException {
        throw Failure.unsupported("execute with column numbers");
    }
}
