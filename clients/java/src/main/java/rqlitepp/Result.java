package rqlitepp;

import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/** The result of one statement. A value is null, Long, Double, String or byte[]. */
final class Result {
    final List<String> columns = new ArrayList<>();
    /** As declared, in lower case. */
    final List<String> types = new ArrayList<>();
    final List<Object[]> rows = new ArrayList<>();
    long affected;
    /** Empty: it has succeeded. */
    String code = "";
    String error = "";
    boolean hadNoEffect;
    /** Its transaction is. */
    boolean isConcurrent;

    private long insertId;
    private boolean insertIdWasRead;

    /** Adds an element of "results" or of "statements". */
    void add(JsonObject part) {
        array(part, "columns").forEach(name -> columns.add(name.getAsString()));
        array(part, "types").forEach(type -> types.add(type.getAsString()));
        for (JsonElement row : array(part, "values")) {
            rows.add(row.getAsJsonArray().asList().stream().map(Values::fromJson).toArray());
        }
        affected += part.has("rows_affected") ? part.get("rows_affected").getAsLong() : 0;
        insertId = part.has("last_insert_id") ? part.get("last_insert_id").getAsLong() : insertId;
        code = part.has("code") ? part.get("code").getAsString() : code;
        error = part.has("error") ? part.get("error").getAsString() : error;
        hadNoEffect |= part.has("effect") && part.get("effect").getAsString().equals("none");
    }

    /** From now on, a replay of the transaction must produce the same ID. */
    long readInsertId() throws SQLException {
        if (insertId == 0 && isConcurrent) {
            throw new SQLException("a concurrent transaction assigns rowids at COMMIT; name the key columns", "HY000");
        }
        insertIdWasRead = true;
        return insertId;
    }

    /** Whether the application could not tell the two apart. It then gets the new insert ID. */
    boolean adopt(Result replayed, boolean countsRows) {
        boolean same = code.equals(replayed.code) && error.equals(replayed.error) && columns.equals(replayed.columns)
                && Arrays.deepEquals(rows.toArray(), replayed.rows.toArray())
                && (!countsRows || affected == replayed.affected)
                && (!insertIdWasRead || insertId == replayed.insertId);
        insertId = same ? replayed.insertId : insertId;
        return same;
    }

    private static JsonArray array(JsonObject part, String name) {
        return part.get(name) instanceof JsonArray array ? array : new JsonArray();
    }
}
