import java.io.IOException;
import java.io.InputStream;
import java.math.BigDecimal;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.sql.BatchUpdateException;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.sql.Statement;
import java.sql.Timestamp;
import java.time.LocalDateTime;
import java.time.OffsetDateTime;
import java.time.ZonedDateTime;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;
import java.util.Random;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import rqlitepp.Transactions;

/** The JDBC interface of the driver. usage: JdbcTest URL, of an empty database that enforces foreign keys */
public final class JdbcTest {
    private static final String ENDLESS =
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n";
    private static String url;
    private static Connection db;
    private static Connection other;

    private interface Action {
        void run() throws SQLException;
    }

    public static void main(String[] arguments) throws SQLException {
        url = arguments[0];
        db = DriverManager.getConnection(url);
        other = DriverManager.getConnection(url);
        for (Action test : List.<Action>of(JdbcTest::valuesKeepTheirType, JdbcTest::scripts, JdbcTest::batchesAndKeys,
                JdbcTest::transactions, JdbcTest::cancellation, JdbcTest::retries, JdbcTest::anyTextCanBePrepared,
                JdbcTest::settings, JdbcTest::statements, JdbcTest::constraintNames, JdbcTest::isolation)) {
            db.setAutoCommit(true);
            run("DROP TABLE IF EXISTS t; CREATE TABLE t(id INTEGER PRIMARY KEY, v UNIQUE)");
            test.run();
        }
    }

    private static void run(String sql) throws SQLException {
        db.createStatement().execute(sql);
    }

    private static void equal(Object actual, Object expected) {
        if (!Objects.deepEquals(actual, expected)) {
            throw new AssertionError(Arrays.deepToString(new Object[] {actual, "instead of", expected}));
        }
    }

    private static SQLException fails(String state, Action action) {
        try {
            action.run();
        } catch (SQLException e) {
            equal(e.getSQLState(), state);
            return e;
        }
        throw new AssertionError("it has succeeded");
    }

    private static List<Object> column(ResultSet rows) throws SQLException {
        List<Object> values = new ArrayList<>();
        while (rows.next()) {
            values.add(rows.getObject(1));
        }
        return values;
    }

    private static List<Object> committed() throws SQLException {
        return column(other.createStatement().executeQuery("SELECT v FROM t ORDER BY id"));
    }

    private static ResultSet echo(Object value) throws SQLException {
        PreparedStatement statement = db.prepareStatement("SELECT :v, typeof(:v), '?' /* ? */");
        statement.setObject(1, value);
        ResultSet row = statement.executeQuery();
        row.next();
        return row;
    }

    private static void valuesKeepTheirType() throws SQLException {
        for (Object value : Arrays.asList(null, 1, Long.MIN_VALUE, Long.MAX_VALUE, 1.0, -0.0, 1e22, Double.MIN_VALUE,
                Double.NEGATIVE_INFINITY, "", "x'41'", "ž\0🦀\\\"", new byte[0], new byte[] {0, -1})) {
            equal(echo(value).getObject(1), value);
        }
        for (Object value : List.of(true, new BigDecimal("12345678901234567890.10"), UUID.randomUUID(),
                LocalDateTime.parse("2026-03-29T02:30:00.123456789"), OffsetDateTime.parse("2026-01-02T03:04+05:45"),
                new Timestamp(1_700_000_000_123L), TimeUnit.DAYS,
                ZonedDateTime.parse("2026-01-02T03:04+01:00[Europe/Prague]"))) {
            equal(echo(value).getObject(1, value.getClass()), value);
        }
        for (double real = 0x1p63; real < 1e30; real *= 10) { // Gson's integer scanner overflows to zero on these
            equal(echo(real).getObject(1), real);
        }
        equal(echo(1.0).getString(2), "real");
        fails("22003", () -> echo(1L << 31).getInt(1));
        fails("22003", () -> echo(-129).getByte(1));
        equal(List.of(echo(-128).getByte(1), echo(127).getByte(1)), List.of(Byte.MIN_VALUE, Byte.MAX_VALUE));
        fails("22018", () -> echo("one").getLong(1));
        fails("22021", () -> echo("\ud83e"));
        fails("07001", () -> db.prepareStatement("SELECT ?").executeQuery());
    }

    private static boolean isLocked() {
        try (InputStream activity = URI.create(url.replace("jdbc:rqlite", "http") + "/activity").toURL().openStream()) {
            return new String(activity.readAllBytes(), StandardCharsets.UTF_8).contains("\"write_lock\":true");
        } catch (IOException e) {
            throw new AssertionError(e);
        }
    }

    /** Lets another connection write between two reads of a transaction, and reports what happens. */
    private static String observeIsolation(Connection own) throws SQLException {
        own.setAutoCommit(false);
        try {
            Object before = column(own.createStatement().executeQuery("SELECT id FROM t"));
            if (isLocked()) {
                return "locked";
            }
            other.createStatement().execute("INSERT INTO t DEFAULT VALUES");
            Object after = column(own.createStatement().executeQuery("SELECT id FROM t"));
            return before.equals(after) ? "snapshot" : "latest";
        } finally {
            own.rollback();
        }
    }

    private static void isolation() throws SQLException {
        db.setTransactionIsolation(Connection.TRANSACTION_READ_COMMITTED);
        equal(db.getTransactionIsolation(), Connection.TRANSACTION_SERIALIZABLE);
        equal(observeIsolation(db), "snapshot");
        try (Connection own = DriverManager.getConnection(url + "?transaction_mode=read_committed")) {
            equal(own.getTransactionIsolation(), Connection.TRANSACTION_READ_COMMITTED);
            equal(observeIsolation(own), "latest");
            own.setTransactionIsolation(Connection.TRANSACTION_REPEATABLE_READ);
            equal(observeIsolation(own), "locked");
            own.setTransactionIsolation(Connection.TRANSACTION_READ_COMMITTED);
            own.createStatement().execute("SELECT 1");
            fails("25001", () -> own.setTransactionIsolation(Connection.TRANSACTION_SERIALIZABLE));
            equal(observeIsolation(own), "latest");
            own.setReadOnly(true);
            equal(observeIsolation(own), "snapshot");
        }
    }

    private static void settings() throws SQLException {
        java.sql.Driver driver = DriverManager.getDriver(url);
        equal(db.getMetaData().getDriverVersion(), driver.getMajorVersion() + "." + driver.getMinorVersion() + ".0");
        fails("HYC00", () -> db.createStatement().execute("SELECT 1; pragma main.'edition'(2)"));
        db.createStatement().execute("PRAGMA edition; PRAGMA table_info(edition)");
        Properties properties = new Properties();
        properties.putAll(Map.of("foreign_keys", false, "date_class", "text", "edition", 1));
        try (Connection own = DriverManager.getConnection(url + "?foreign_keys=on&edition=2", properties)) {
            equal(column(own.createStatement().executeQuery("PRAGMA foreign_keys")), List.of(0));
            equal(column(db.createStatement().executeQuery("PRAGMA foreign_keys")), List.of(1));
            equal(own.getWarnings().getMessage().contains("date_class"), true);
            own.setReadOnly(true);
            for (Action ignored : List.<Action>of(() -> own.setSchema("shop"), () -> own.setClientInfo("a", "b"),
                    () -> own.setHoldability(ResultSet.CLOSE_CURSORS_AT_COMMIT),
                    () -> own.setTransactionIsolation(Connection.TRANSACTION_NONE),
                    () -> own.createStatement().execute("DELETE FROM t"))) {
                own.clearWarnings();
                equal(own.getWarnings(), null);
                ignored.run();
                equal(own.getWarnings().getSQLState(), "01000");
            }
        }
        fails("08001", () -> DriverManager.getConnection(url + "?foreign_keys=maybe"));
        for (String bad : List.of(url.replace("//", "//app:12?secret@"), url + "?password=a&secret")) {
            equal(fails("08001", () -> DriverManager.getConnection(bad)).getMessage().contains("secret"), false);
        }
    }

    private static void statements() throws SQLException {
        PreparedStatement insert = db.prepareStatement("INSERT INTO t VALUES(7, ?) RETURNING v", new String[] {"id"});
        insert.setNull(1, insert.getParameterMetaData().getParameterType(1));
        equal(insert.executeUpdate(), 1);
        equal(column(insert.getGeneratedKeys()), List.of(7));
        fails("HY000", () -> run("\uFEFFBEGIN; DELETE FROM t; DELETE FROM typo; COMMIT"));
        Statement statement = db.createStatement();
        statement.closeOnCompletion();
        ResultSet first = statement.executeQuery("SELECT id FROM t; SELECT 2; SELECT 3");
        statement.getMoreResults(Statement.KEEP_CURRENT_RESULT);
        equal(column(first), List.of(7));
        statement.getMoreResults(Statement.CLOSE_ALL_RESULTS);
        equal(List.of(first.isClosed(), statement.isClosed()), List.of(true, false));
        statement.getResultSet().close();
        equal(statement.isClosed(), true);
    }

    private static void constraintNames() throws SQLException {
        run("""
                CREATE TABLE c(a CONSTRAINT "of a" REFERENCES t, "references" DEFAULT 'PRIMARY', /* REFERENCES */ b,
                    constraint [Key] primary key(a), CONSTRAINT of_b FOREIGN KEY(b) REFERENCES t);
                ALTER TABLE c ADD d CONSTRAINT positive CHECK(d > 0) REFERENCES t""");
        List<String> names = new ArrayList<>();
        for (ResultSet key = db.getMetaData().getImportedKeys(null, null, "c"); key.next();) {
            names.add(key.getString("FKCOLUMN_NAME") + " " + key.getString("FK_NAME"));
        }
        equal(names, List.of("b of_b", "d c_fk1", "a of a"));
        ResultSet key = db.getMetaData().getPrimaryKeys(null, null, "c");
        equal(List.of(key.next(), key.getString(6), key.getMetaData().getColumnCount()), List.of(true, "Key", 6));
    }

    private static void scripts() throws SQLException {
        Statement statement = db.createStatement();
        equal(statement.execute("""
                CREATE TRIGGER twice AFTER INSERT ON t WHEN new.v = ';' BEGIN
                    INSERT INTO t(v) VALUES(CASE WHEN 1 THEN 'end' END); -- a comment; with a semicolon
                END;;
                INSERT INTO t(v) VALUES(';'); SELECT v FROM t ORDER BY id; -- the end"""), false);
        equal(List.of(statement.getMoreResults(), statement.getUpdateCount()), List.of(false, 1));
        equal(statement.getMoreResults(), true);
        equal(column(statement.getResultSet()), List.of(";", "end"));
        equal(List.of(statement.getMoreResults(), statement.getUpdateCount()), List.of(false, -1));
        fails("HY000", () -> run("BEGIN; DELETE FROM t; DELETE FROM typo; COMMIT"));
        statement.execute("INSERT INTO t VALUES(1, 'upserted') ON CONFLICT(id) DO UPDATE SET v = excluded.v");
        fails("HYC00", statement::getGeneratedKeys);
        equal(committed(), List.of("upserted", "end"));
        statement.execute("BEGIN CONCURRENT");
        statement.execute("INSERT INTO t(v) VALUES('concurrent')");
        ResultSet keys = statement.getGeneratedKeys();
        equal(keys.next(), true);
        fails("HY000", () -> keys.getLong(1));
        statement.execute("ROLLBACK");
    }

    private static void batchesAndKeys() throws SQLException {
        db.setAutoCommit(false);
        PreparedStatement insert = db.prepareStatement("INSERT INTO t(v) VALUES(?); -- one row", new String[] {"id"});
        for (int value = 0; value < 2500; value++) {
            insert.setInt(1, value);
            insert.addBatch();
        }
        equal(Arrays.stream(insert.executeBatch()).sum(), 2500);
        equal(column(insert.getGeneratedKeys()).subList(2498, 2500), List.of(2499, 2500));
        for (int value : new int[] {-1, 7, -2}) {
            insert.setInt(1, value);
            insert.addBatch();
        }
        equal(((BatchUpdateException) fails("23505", insert::executeBatch)).getUpdateCounts(), new int[] {1});
        db.commit();
        equal(committed().subList(2499, committed().size()), List.of(2499, -1));
        db.setAutoCommit(true);
        for (int value = 1; value <= 1010; value++) {
            insert.setInt(1, value == 1006 ? 7 : 10_000 + value);
            insert.addBatch();
        }
        equal(((BatchUpdateException) fails("23505", insert::executeBatch)).getUpdateCounts().length, 1005);
        equal(committed().subList(3504, committed().size()), List.of(11_004, 11_005));
        PreparedStatement withoutKeys = db.prepareStatement("INSERT INTO t(id) VALUES(?)");
        for (int row = 1; row <= 500; row++) {
            withoutKeys.setLong(1, row == 400 ? 7 : Long.MIN_VALUE + row); // the longest results
            withoutKeys.addBatch();
        }
        equal(((BatchUpdateException) fails("23505", withoutKeys::executeBatch)).getUpdateCounts().length, 399);
        equal(column(other.createStatement().executeQuery("SELECT count(*) FROM t WHERE id < 0")), List.of(399));
    }

    private static void transactions() throws SQLException {
        db.setAutoCommit(false);
        run("INSERT INTO t(v) VALUES('kept')");
        Savepoint savepoint = db.setSavepoint("a \"name\"");
        run("INSERT INTO t(v) VALUES('undone')");
        db.rollback(savepoint);
        db.releaseSavepoint(savepoint);
        equal(committed(), List.of());
        db.setAutoCommit(true);
        equal(committed(), List.of("kept"));
        db.setAutoCommit(false);
        db.setReadOnly(true);
        equal(fails("HY000", () -> run("DELETE FROM t")).getErrorCode(), 8);
        db.rollback();
        db.setReadOnly(false);
    }

    private static void cancellation() throws SQLException {
        Statement statement = db.createStatement();
        statement.setQueryTimeout(1);
        fails("57014", () -> statement.executeQuery(ENDLESS));
        statement.setQueryTimeout(0);
        db.setAutoCommit(false);
        for (Runnable stop : List.<Runnable>of(() -> cancel(statement), Thread.currentThread()::interrupt)) {
            run("INSERT INTO t(v) VALUES('canceled')");
            CompletableFuture.delayedExecutor(500, TimeUnit.MILLISECONDS).execute(stop);
            fails("40000", () -> statement.executeQuery(ENDLESS));
            Thread.interrupted();
            fails("40000", db::commit);
        }
        other.createStatement().execute("INSERT INTO t(v) VALUES('later')");
        equal(committed(), List.of("later"));
    }

    private static void cancel(Statement statement) {
        try {
            statement.cancel();
        } catch (SQLException e) {
            throw new AssertionError(e);
        }
    }

    private static void retries() throws SQLException {
        List<String> states = new ArrayList<>(List.of("40001", "40001", "08007"));
        Transactions.Work<Integer> work = connection -> {
            run("INSERT INTO t(v) VALUES(" + states.size() + ")");
            if (!states.isEmpty()) {
                throw new SQLException("planted", states.remove(0));
            }
            return 7;
        };
        fails("08007", () -> Transactions.run(db, work));
        equal(List.of(states, Transactions.run(db, work), db.getAutoCommit()), List.of(List.of(), 7, true));
        equal(committed(), List.of(0));
    }

    private static void anyTextCanBePrepared() throws SQLException {
        String[] parts = "'|\"|`|[|]|?|:|$|;|(|)|-|/|*|\n| |9|é|WITH |RELEASE |CREATE TRIGGER |END".split("\\|");
        Random dice = new Random(1);
        for (int i = 0; i < 20_000; i++) {
            db.prepareStatement(String.join("", dice.ints(8, 0, parts.length).mapToObj(at -> parts[at]).toList()));
        }
        db.prepareStatement("SELECT '" + "''".repeat(200_000) + "' /*" + " ".repeat(200_000));
    }
}
