import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Types;
import java.util.Arrays;
import java.util.Random;
import java.util.stream.Stream;
import rqlitepp.DataSource;

/** The checks for which java_test.py prepares a JVM or a cluster. usage: java -ea EnvironmentTest CHECK URL [PID] */
public final class EnvironmentTest {
    private static final String ROWS = """
            WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d)
            SELECT i, i + 0.5, 'ž🦀 ' || i, CAST(i AS BLOB), NULL, iif(i = 9, 1 << 40, 0) FROM n""";
    private static Connection db;

    public static void main(String[] arguments) throws Exception {
        db = new DataSource(arguments[1]).getConnection();
        switch (arguments[0]) {
            case "large" -> largeResults();
            case "no-disk" -> read(50_000, 0);
            case "full-disk" -> read(50_000, 1);
            case "no-memory" -> lackOfMemory();
            case "negative" -> negativeTimeouts();
            case "quorum" -> lossOfQuorum(ProcessHandle.of(Long.parseLong(arguments[2])).orElseThrow());
            case "replay" -> replay(arguments[1], ProcessHandle.of(Long.parseLong(arguments[2])).orElseThrow());
            default -> query("SELECT 1");
        }
    }

    private static ResultSet query(String sql) throws SQLException {
        return db.createStatement().executeQuery(sql);
    }

    private static SQLException failureOf(String sql) {
        try {
            db.createStatement().execute(sql);
        } catch (SQLException e) {
            return e;
        }
        throw new AssertionError("it has succeeded: " + sql);
    }

    private static void largeResults() throws Exception {
        read(50_000, 1);
        db.setAutoCommit(false);
        db.createStatement().execute("CREATE TABLE t(v)");
        for (int i = 0; i < 100; i++) { // the history of the transaction must not keep these
            query(ROWS.formatted(2000));
        }
        read(1_000_000, 1);
        db.commit();
    }

    private static void read(int count, int files) throws Exception {
        try (ResultSet rows = query(ROWS.formatted(count))) {
            for (int i = 1; i <= count; i++) {
                assert rows.next() && isRow(rows, i) : i;
            }
            assert !rows.next();
            for (int i : new Random(1).ints(20, 1, count).toArray()) {
                assert rows.absolute(i) && isRow(rows, i) : i;
            }
            assert rows.getMetaData().getColumnType(6) == Types.BIGINT;
            assert openSpools() == files;
        }
        assert openSpools() == 0;
    }

    private static boolean isRow(ResultSet row, int i) throws SQLException {
        return row.getObject(1).equals(i) && row.getObject(2).equals(i + 0.5) && row.getObject(3).equals("ž🦀 " + i)
                && Arrays.equals((byte[]) row.getObject(4), String.valueOf(i).getBytes()) && row.getObject(5) == null;
    }

    private static int openSpools() throws Exception {
        int count = 0;
        try (Stream<Path> descriptors = Files.list(Path.of("/proc/self/fd"))) {
            for (Path link : descriptors.filter(Files::isRegularFile).toList()) {
                count += Files.getAttribute(link, "unix:nlink").equals(0) ? 1 : 0;
            }
        }
        return count;
    }

    /** Two transactions read many pages. Only the first row of one of them differs in the replay. */
    private static void replay(String url, ProcessHandle leader) throws SQLException {
        Connection unchanged = new DataSource(url).getConnection();
        db.createStatement().execute("CREATE TABLE t AS SELECT 1 AS v");
        db.setAutoCommit(false);
        query("SELECT iif(i = 1, v, 0), n.* FROM t, (" + ROWS.formatted(30_000) + ") n").close();
        unchanged.createStatement().execute("UPDATE t SET v = 2; BEGIN; SELECT * FROM t");
        unchanged.createStatement().executeQuery(ROWS.formatted(30_000)).close();
        leader.destroyForcibly();
        unchanged.createStatement().execute("CREATE TABLE later(v); COMMIT");
        SQLException error = failureOf("SELECT * FROM t");
        assert error.getMessage().contains("its replay gave other results") : error;
    }

    private static void negativeTimeouts() throws SQLException {
        db.setNetworkTimeout(Runnable::run, -1);
        assert db.getNetworkTimeout() == 0 && db.isValid(-1) && db.getWarnings() != null;
    }

    private static void lackOfMemory() throws SQLException {
        String large = "SELECT hex(zeroblob(12000000))";
        db.createStatement().execute("DROP TABLE IF EXISTS t; CREATE TABLE t(v)");
        SQLException error = failureOf(large);
        assert error.getMessage().startsWith("[SQLITE_NOMEM") : error;
        db.createStatement().execute("BEGIN; INSERT INTO t VALUES(1)");
        assert failureOf(large).getMessage().startsWith("[SQLITE_NOMEM");
        assert failureOf("COMMIT").getSQLState().equals("40000");
        assert !query("SELECT * FROM t").next();
    }

    private static void lossOfQuorum(ProcessHandle follower) throws Exception {
        db.createStatement().execute("BEGIN; CREATE TABLE t(v)");
        assert db.isValid(60);
        db.createStatement().execute("INSERT INTO t VALUES(1); COMMIT");
        follower.destroyForcibly();
        while (db.isValid(1)) { // the signal is asynchronous
            Thread.yield();
        }
        assert !db.isClosed();
        db.setNetworkTimeout(Runnable::run, 300);
        assert failureOf("SELECT * FROM t").getSQLState().equals("08006") && db.isClosed();
    }
}
