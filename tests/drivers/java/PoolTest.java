import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.LockSupport;

/** What one user of a pooled connection leaves for the next. usage: PoolTest URL, of a node that has -fk */
public final class PoolTest {
    private static final String ORPHAN = "INSERT INTO t(parent) VALUES(404)";
    private static final String DUMP = "PRAGMA foreign_keys=OFF; BEGIN TRANSACTION; " + ORPHAN + "; COMMIT;";
    private static final String OFF = "PRAGMA foreign_keys=OFF";
    private static final String ON = "PRAGMA foreign_keys=ON";
    private static final String PREPARE =
            OFF + "; CREATE TABLE copy(id INTEGER PRIMARY KEY); INSERT INTO copy SELECT 1";
    private static final String SWAP = "DROP TABLE users; ALTER TABLE copy RENAME TO users";
    private static final String ORDERS = "SELECT count(*) FROM orders WHERE user = 1";
    private static final String CREATE = OFF + """
            ; DROP TABLE IF EXISTS orders; DROP TABLE IF EXISTS users; DROP TABLE IF EXISTS copy;
            CREATE TABLE users(id INTEGER PRIMARY KEY);
            CREATE TABLE orders(id INTEGER PRIMARY KEY, user REFERENCES users ON DELETE CASCADE ON UPDATE SET NULL,
                previous REFERENCES orders ON DELETE RESTRICT);
            INSERT INTO users VALUES(1); INSERT INTO orders(user) VALUES(1), (1);
            """ + ON;

    private PoolTest() {
    }

    public static void main(String[] arguments) throws SQLException {
        try (Connection db = DriverManager.getConnection(arguments[0]);
                Connection single = DriverManager.getConnection(arguments[0] + "?single_connection=on")) {
            expect(db, "CREATE TABLE t(id INTEGER PRIMARY KEY, parent REFERENCES t); INSERT INTO t(id) SELECT 1", "ok");
            transactions(db, single);
            foreignKeys(db);
        }
        try (Connection db = DriverManager.getConnection(arguments[0]);
                Connection other = DriverManager.getConnection(arguments[0] + "?transaction_mode=read_committed");
                Connection keep = DriverManager.getConnection(arguments[0] + "?foreign_keys_after_script=keep");
                Connection restore = DriverManager.getConnection(arguments[0] + "?foreign_keys_after_script=restore")) {
            actions(db, other);
            migration(db, PREPARE, "UPDATE copy SET id = id", SWAP + "; " + ON);
            migration(db, PREPARE, OFF + "; " + SWAP, ON);
            migration(db, PREPARE, OFF + "; BEGIN; " + SWAP + "; " + ON + "; COMMIT");
            migration(keep, PREPARE, SWAP, ON);
            otherConnection(db, OFF, other);
            otherConnection(db, PREPARE, other);
            otherConnection(keep, PREPARE, other);
            migration(restore, PREPARE);
            threads(db, other);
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

    /** The thread that sent BEGIN may never send ROLLBACK. */
    private static void threads(Connection db, Connection other) throws SQLException {
        expect(db, "BEGIN", "ok");
        long deadline = System.nanoTime() + 120_000_000_000L;
        while (!CompletableFuture.supplyAsync(() -> run(db, "DELETE FROM t WHERE 0"), task -> new Thread(task).start())
                .join().equals("ok")) {
            if (System.nanoTime() > deadline) {
                throw new AssertionError("other threads cannot write");
            }
            LockSupport.parkNanos(100_000_000);
        }
        for (Connection pooled : List.of(db, other)) {
            expect(pooled, "DELETE FROM t", "send ROLLBACK");
        }
        expect(other, "ROLLBACK", "ok");
        expect(db, "DELETE FROM t", "ok");
    }

    private static void actions(Connection db, Connection other) throws SQLException {
        for (String script : List.of(PREPARE, "pragma main.'FOREIGN_KEYS'(no); BEGIN; SELECT typo; COMMIT; " + ON)) {
            expect(db, CREATE, "ok");
            expect(db, script, script.contains("typo") ? "typo" : "ok");
            for (boolean autoCommit : List.of(false, true)) {
                db.setAutoCommit(autoCommit);
                for (String sql : List.of(SWAP, "DELETE FROM users", "REPLACE INTO users VALUES(1)",
                        "INSERT INTO orders(id) VALUES(8); DELETE FROM orders WHERE id = 8; UPDATE users SET id = 2")) {
                    expect(db, sql, "foreign_keys_after_script");
                }
            }
            try (PreparedStatement insert = db.prepareStatement("INSERT INTO orders(id) VALUES(?)")) {
                insert.setInt(1, 9);
                insert.executeUpdate();
            }
            expect(db, "DELETE FROM orders WHERE id = 9", "ok");
            expect(db, ORDERS, "2");
            expect(other, ON, "ok");
            expect(db, "DELETE FROM users", "ok");
            expect(db, ORDERS, "0");
        }
    }

    private static void otherConnection(Connection db, String script, Connection other) throws SQLException {
        expect(db, CREATE, "ok");
        expect(db, script, "ok");
        expect(other, "DELETE FROM users", "ok");
        expect(other, ORDERS, "0");
    }

    private static void migration(Connection db, String... scripts) throws SQLException {
        expect(db, CREATE, "ok");
        for (String script : scripts) {
            expect(db, script, "ok");
        }
        expect(db, ORDERS, "2");
        expect(db, "DELETE FROM users", "ok");
        expect(db, ORDERS, "0");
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
