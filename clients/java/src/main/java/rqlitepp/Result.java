package rqlitepp;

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
    void read(JsonInput json) throws IOException {
        for (boolean more = json.beginObject(); more; more = json.nextMember()) {
            switch (json.name()) {
                case "columns" -> readStrings(json, columns);
                case "types" -> readStrings(json, types);
                case "values" -> readRows(json);
                case "rows_affected" -> affected += json.integer();
                case "last_insert_id" -> insertId = json.integer();
                case "code" -> code = json.string();
                case "error" -> error = json.string();
                case "effect" -> hadNoEffect |= json.string().equals("none");
                default -> json.skipValue();
            }
        }
    }

    private static void readStrings(JsonInput json, List<String> strings) throws IOException {
        for (boolean more = json.beginArray(); more; more = json.nextElement()) {
            strings.add(json.string());
        }
    }

    private void readRows(JsonInput json) throws IOException {
        for (boolean more = json.beginArray(); more; more = json.nextElement()) {
            rows.add(readRow(json, columns.size()));
        }
    }

    private static Object[] readRow(JsonInput json, int expectedSize) throws IOException {
        Object[] row = new Object[expectedSize];
        int size = 0;
        for (boolean more = json.beginArray(); more; more = json.nextElement()) {
            row = size < row.length ? row : Arrays.copyOf(row, 2 * size + 1);
            row[size++] = json.cell();
        }
        return size == row.length ? row : Arrays.copyOf(row, size);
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
}
