import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.List;

/** What one user of a pooled connection leaves for the next. usage: PoolTest URL, of a node that has -fk */
public final class PoolTest {
    private static final String ORPHAN = "INSERT INTO t(parent) VALUES(404)";
    private static final String DUMP = "PRAGMA foreign_keys=OFF; BEGIN TRANSACTION; " + ORPHAN + "; COMMIT;";

    private PoolTest() {
    }

    public static void main(String[] arguments) throws SQLException {
        try (Connection db = DriverManager.getConnection(arguments[0]);
                Connection single = DriverManager.getConnection(arguments[0] + "?single_connection=on")) {
            expect(db, "CREATE TABLE t(id INTEGER PRIMARY KEY, parent REFERENCES t); INSERT INTO t(id) SELECT 1", "ok");
            transactions(db, single);
            foreignKeys(db);
        }
    }

    /** Returns the first value, "ok" or the error. */
    private static String run(Connection db, String sql) {
        try (Statement statement = db.createStatement()) {
            ResultSet rows = statement.execute(sql) ? statement.getResultSet() : null;
            return rows != null && rows.next() ? rows.getString(1) : "ok";
        } catch (SQLException e) {
            return e.getMessage();
        }
    }

    /** Borrows the connection for one call, as JdbcTemplate does. */
    private static void expect(Connection db, String sql, String expected) throws SQLException {
        db.beginRequest();
        String actual = run(db, sql);
        db.endRequest();
        if (expected.length() > 2 ? !actual.contains(expected) : !actual.equals(expected)) {
            throw new AssertionError(sql + ": " + actual + " instead of " + expected);
        }
    }

    private static void transactions(Connection db, Connection single) throws SQLException {
        for (String begin : List.of("BEGIN", "BEGIN IMMEDIATE; DELETE FROM t", "SAVEPOINT a")) {
            for (Connection pooled : List.of(db, single)) {
                expect(pooled, begin, "ok");
                expect(pooled, "DELETE FROM t", pooled == single ? "ok" : "single_connection=on");
                expect(pooled, "DELETE FROM t", pooled == single ? "ok" : "setAutoCommit(false)");
                expect(pooled, "ROLLBACK", "ok");
                expect(pooled, "SELECT count(*) FROM t", "1");
            }
        }
        for (Connection pooled : List.of(db, single)) { // its user has abandoned this transaction
            run(pooled, "BEGIN");
            expect(pooled, "DELETE FROM t", "ok");
            expect(pooled, "SELECT count(*) FROM t", "1");
        }
    }

    private static void foreignKeys(Connection db) throws SQLException {
        run(db, "PRAGMA recursive_triggers=ON; " + DUMP);
        expect(db, ORPHAN, "ok"); // the same user
        expect(db, ORPHAN, "FOREIGN KEY");
        expect(db, "PRAGMA recursive_triggers", "1");
        expect(db, "pragma main.FOREIGN_KEYS(0); CREATE TABLE t(v); PRAGMA foreign_keys=ON", "already exists");
        db.setAutoCommit(false);
        expect(db, ORPHAN, "FOREIGN KEY");
        db.setAutoCommit(true);
        expect(db, "PRAGMA foreign_keys=OFF; PRAGMA recursive_triggers=OFF", "ok");
        expect(db, DUMP, "ok");
        expect(db, "PRAGMA foreign_keys", "0");
    }
}
