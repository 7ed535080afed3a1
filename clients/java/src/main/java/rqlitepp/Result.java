package rqlitepp;

import com.google.gson.stream.JsonReader;
import com.google.gson.stream.JsonToken;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/** The result of one statement. */
final class Result {
    final List<String> columns = new ArrayList<>();
    /** As declared, in lower case. */
    final List<String> types = new ArrayList<>();
    /** Null after {@link #takeRows}. */
    Rows rows = new Rows();
    /** Of the rows, if a replay may have to compare them. */
    byte[] digest;
    long affected;
    /** Empty: it has succeeded. */
    String code = "";
    String error = "";
    boolean hadNoEffect;
    /** Its transaction is. */
    boolean isConcurrent;
    /** Whether the rows are generated keys, in which null stands for a rowid that is assigned at COMMIT. */
    boolean holdsRowids;

    private long insertId;
    private boolean insertIdWasRead;

    /** Adds an element of "results" or of "statements". */
    void read(JsonReader json) throws IOException {
        json.beginObject();
        while (json.hasNext()) {
            switch (json.nextName()) {
                case "columns" -> readArray(json, index -> columns.add(json.nextString()));
                case "types" -> readArray(json, index -> types.add(json.nextString()));
                case "values" -> readArray(json, index -> readRow(json));
                case "rows_affected" -> affected += json.nextLong();
                case "last_insert_id" -> insertId = json.nextLong();
                case "code" -> code = json.nextString();
                case "error" -> error = json.nextString();
                case "effect" -> hadNoEffect |= json.nextString().equals("none");
                default -> json.skipValue();
            }
        }
        json.endObject();
    }

    private void readRow(JsonReader json) throws IOException {
        List<Object> row = new ArrayList<>(columns.size());
        readArray(json, index -> row.add(Values.read(json)));
        rows.add(row.toArray());
    }

    /** Passes the rows to the caller, so that the history of a transaction does not keep them in memory. */
    Rows takeRows() {
        Rows taken = rows;
        rows = null;
        return taken;
    }

    /** From now on, a replay of the transaction must produce the same ID. */
    Long readInsertId() {
        if (insertId == 0 && isConcurrent) {
            return null;
        }
        insertIdWasRead = true;
        return insertId;
    }

    /** Whether the application could not tell the two apart. It then gets the new insert ID. */
    boolean adopt(Result replayed, boolean countsRows) {
        boolean same = code.equals(replayed.code) && error.equals(replayed.error) && columns.equals(replayed.columns)
                && Arrays.equals(digest, replayed.digest)
                && (!countsRows || affected == replayed.affected)
                && (!insertIdWasRead || insertId == replayed.insertId);
        insertId = same ? replayed.insertId : insertId;
        return same;
    }

    interface ElementReader {
        void read(int index) throws IOException;
    }

    /** Returns the number of elements. Null counts as an empty array. */
    static int readArray(JsonReader json, ElementReader element) throws IOException {
        if (json.peek() == JsonToken.NULL) {
            json.nextNull();
            return 0;
        }
        int count = 0;
        json.beginArray();
        while (json.hasNext()) {
            element.read(count++);
        }
        json.endArray();
        return count;
    }
}
