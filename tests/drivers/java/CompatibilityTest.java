import java.math.BigDecimal;
import java.sql.Connection;
import java.sql.Date;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Time;
import java.sql.Timestamp;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetTime;
import java.time.ZoneOffset;
import java.util.ArrayList;
import java.util.List;
import java.util.TimeZone;

/** What random statements do not reach. usage: CompatibilityTest URL POSTGRESQL_URL CASE [SQL] */
public final class CompatibilityTest {
    private static final BigDecimal TENTH = new BigDecimal("0.10");
    private static String url;

    private CompatibilityTest() {
    }

    public static void main(String[] arguments) throws SQLException {
        TimeZone.setDefault(TimeZone.getTimeZone("Europe/Berlin"));
        url = arguments[0];
        try (Connection db = DriverManager.getConnection(url);
                Connection plain = DriverManager.getConnection(url.replace("=postgresql", "=sqlite"));
                Connection judge = DriverManager.getConnection(arguments[1])) {
            if (arguments[2].equals("imported")) {
                imported(db, judge);
                return;
            } else if (arguments[2].equals("grants")) { // an alias has the name of a table without a grant
                assert run(db, "SELECT count(*) AS orders FROM sales WHERE at < CURRENT_TIMESTAMP").equals("0");
                fails(db, "permission denied", "SELECT 1 FROM orders WHERE at < CURRENT_TIMESTAMP");
                return;
            }
            conversion(db, plain, arguments[3]);
            lateWriter(db, plain);
            limits(db);
            clock(db);
            syntax(db);
            sums(db);
            claims(db);
            String reals = "SELECT CAST(column1 AS DOUBLE PRECISION) FROM (VALUES(12345678.90), (-0.00025), "
                    + "(123456789012345.5)) v";
            assert run(plain, reals).equals(run(judge, reals)) : run(plain, reals);
        }
    }

    private static void conversion(Connection db, Connection plain, String manual) throws SQLException {
        run(plain, "CREATE TABLE login(expires TIMESTAMP, day DATE, clock TIME); CREATE INDEX i ON login(expires)");
        List<Object[]> rows = new ArrayList<>();
        for (String text : List.of("2100-07-01 00:00:00", "1969-12-31 23:59:59.999", "1947-06-01 10:20:30.25")) {
            Timestamp stamp = Timestamp.valueOf(text);
            LocalDateTime local = stamp.toLocalDateTime();
            Time time = new Time(Timestamp.valueOf("1970-01-01" + text.substring(10)).getTime());
            rows.add(new Object[] {stamp, Date.valueOf(local.toLocalDate()), time});
            rows.add(new Object[] {stamp.toInstant(), local.toLocalDate(), local.toLocalTime()});
            rows.add(new Object[] {stamp.toInstant().atOffset(ZoneOffset.ofHours(-5)), null, null});
        }
        rows.add(new Object[3]);
        for (Object[] row : rows) {
            run(plain, "INSERT INTO login VALUES(?, ?, ?)", row);
        }
        fails(db, "has times of another", "DELETE FROM login WHERE expires < CURRENT_TIMESTAMP");
        fails(db, "has times of another", "SELECT 1 FROM \"LOGIN\" WHERE expires > ?", Instant.EPOCH);
        fails(db, "has times of another", "INSERT INTO login(expires) VALUES(?)", Instant.EPOCH);
        for (ResultSet old = db.createStatement().executeQuery("SELECT * FROM login LIMIT 3"); old.next();) {
            for (Class<?> type : List.of(Object.class, Timestamp.class, Date.class, Instant.class, LocalDate.class)) {
                try {
                    throw new AssertionError(old.getObject(1, type));
                } catch (SQLException e) {
                    assert e.getSQLState().equals("22007") : e;
                }
            }
        }
        run(plain, "INSERT INTO login VALUES(NULL, 'today', 'noon')");
        run(db, manual + manual);
        assert run(db, "DELETE FROM login WHERE day = 'today' AND clock = 'noon'").equals("1");
        for (int i = 0; i < rows.size(); i++) {
            String same = "SELECT count(*) FROM login WHERE expires IS ? AND day IS ? AND clock IS ? AND rowid = ";
            assert run(db, same + (i + 1), rows.get(i)).equals("1") : i;
        }
        assert run(db, "DELETE FROM login WHERE expires < CURRENT_TIMESTAMP").equals("6");
        String plan = run(db, "EXPLAIN QUERY PLAN SELECT 1 FROM login WHERE expires > ? ORDER BY expires",
                Instant.EPOCH);
        assert plan.contains("INDEX i (expires>?)") && !plan.contains("B-TREE") : plan;
    }

    /** The connection examines the table before the other encoding arrives. */
    private static void lateWriter(Connection db, Connection plain) throws SQLException {
        Timestamp future = Timestamp.valueOf("2100-01-01 00:00:00");
        List<String> cleanups = List.of("DELETE FROM login WHERE expires < CURRENT_TIMESTAMP OR 0 = length(expires)",
                "DELETE FROM login WHERE (SELECT expires) < datetime('now', '-1 day')",
                "DELETE FROM login AS l WHERE l.expires NOT BETWEEN CURRENT_TIMESTAMP AND datetime('9999-01-01')");
        for (String cleanup : cleanups) {
            assert run(db, cleanup).equals("0");
        }
        for (Object other : List.of(future, future.toInstant(), "2100-01-01 00:00:00.000", 2488070.5)) {
            run(plain, "INSERT INTO login(expires) VALUES(?)", other);
            cleanups.forEach(cleanup -> fails(db, "is compared with a time", cleanup));
            assert run(plain, "DELETE FROM login WHERE expires = ?", other).equals("1");
        }
    }

    private static void limits(Connection db) throws SQLException {
        run(db, "CREATE TABLE amount(n NUMERIC, t TEXT)");
        for (String digits : List.of("9223372036854775807", "9007199254740993", "1234567890123.45", "2E+23", "1E-20")) {
            BigDecimal amount = new BigDecimal(digits);
            try (PreparedStatement insert = prepare(db, "INSERT INTO amount VALUES(?1, ?1) RETURNING *", amount)) {
                ResultSet row = insert.executeQuery();
                assert row.next() && row.getBigDecimal(1).compareTo(amount) == 0 : digits;
                assert row.getBigDecimal(2).compareTo(amount) == 0 : row.getString(2);
            }
        }
        for (String digits : List.of("9223372036854775809", "12345678901234.56", "1E+400", "1E-400")) {
            fails(db, "has no number", "SELECT ?", new BigDecimal(digits));
        }
        for (Object time : List.of(LocalDateTime.of(2024, 3, 31, 2, 30), LocalDate.MAX, LocalDate.of(0, 1, 1),
                Instant.MAX, LocalDateTime.MAX, LocalTime.MAX, OffsetTime.MIN, new Timestamp(Long.MIN_VALUE / 2))) {
            fails(db, "cannot store the time", "SELECT ?", time);
        }
        assert run(db, "SELECT ?", LocalDateTime.of(2024, 10, 27, 2, 30)).equals("2024-10-27 01:30:00");
        assert run(db, "SELECT ?", Date.valueOf("0001-01-01")).equals("0001-01-01");
        // The binary errors of a long expression add up.
        assert run(db, "SELECT -566.4 * 0.07 + ? * 3 - 566.4 - 151.72 = 17830344.332", new BigDecimal("5943700.70"))
                .equals("1");
        // What is not a binary error stays.
        assert run(db, "SELECT 9007199254740993 + 2, 7 / 2, 12345678901234.56 + ?, ? / 7 = 0.1 / 7", TENTH, TENTH)
                .equals("9007199254740995 3 12345678901234.66 1");
    }

    private static void clock(Connection db) throws SQLException {
        for (int i = 0; i < 5; i++) {
            Timestamp past = new Timestamp(System.currentTimeMillis() - 1);
            assert run(db, "SELECT ? <= CURRENT_TIMESTAMP", past).equals("1");
        }
    }

    /** Each has a result that the rewriting must keep. */
    private static void syntax(Connection db) throws SQLException {
        Instant epoch = Instant.EPOCH;
        run(db, "CREATE TABLE s(id INTEGER PRIMARY KEY, v NUMERIC, at TIMESTAMP DEFAULT CURRENT_TIMESTAMP, \"end\")");
        String upsert = "INSERT INTO s(id, v) VALUES(1, :v + 0.2) ON CONFLICT(id) DO UPDATE "
                + "SET (\"end\") = (1 IS DISTINCT FROM 2), at = :at, v = v - :v WHERE at >= :at RETURNING v";
        assert run(db, upsert, TENTH, epoch).equals("0.3") && run(db, upsert, TENTH, epoch).equals("0.2");
        try (PreparedStatement insert = db.prepareStatement("INSERT INTO s(at) VALUES(CURRENT_TIMESTAMP) -- ?",
                new String[] {"id"})) {
            ResultSet keys = insert.executeUpdate() == 1 ? insert.getGeneratedKeys() : null;
            assert keys.next() && keys.getInt("id") == 2;
        }
        assert run(db, "SELECT 'CURRENT_DATE ?' || ?, hex(x'41'), 0x10 + 1, 1 << 1 + 1, 7 % 4 + 1, '[5]' ->> 0 + 1, "
                + "CASE 1 WHEN 1 THEN 2 END - 1 + 1, sum(v) OVER w, sum(v) FILTER (WHERE 0) OVER () -- )\n"
                + "FROM s WINDOW w AS (ROWS BETWEEN 1 PRECEDING AND CURRENT ROW) ORDER BY id LIMIT 2 - 1", TENTH)
                .equals("CURRENT_DATE ?0.1 41 17 4 4 6 2 0.2 null");
        assert run(db, "SELECT s.*, count(*) FROM s WHERE (at, id) < (?, ?)", epoch, TENTH.add(BigDecimal.ONE))
                .equals("1 0.2 1970-01-01 00:00:00 1 1");
        assert run(db, "SELECT sum(DISTINCT v) + ?, avg(v) FROM s", TENTH).equals("0.3 0.2");
        assert run(db, "SELECT 1 NOT BETWEEN 1 AND at = ?1, 1 IS NOT at = ?1, 1 IS DISTINCT FROM at = ?1, "
                + "?1 IN (at, NULL), ?1 IN (), id IN (1) * ?2 FROM s WHERE id = 1", epoch, TENTH)
                .equals("0 0 0 1 0 0.1");
        fails(db, "nested calls", "SELECT " + "abs(1 + ".repeat(20) + "?" + ")".repeat(20), TENTH);
        fails(db, "incomplete input", "SELECT (CURRENT_DATE");
        fails(db, "syntax error", "DELETE FROM s WHERE at < CURRENT_TIMESTAMP) AND id = 5");
    }

    /** The binary error of a sum is proportional to its terms, which may be much larger than its result. */
    private static void sums(Connection db) throws SQLException {
        run(db, "CREATE TABLE entries(is_credit, v NUMERIC)");
        run(db, "INSERT INTO entries VALUES(1, 19876543.21), (0, -19876543.11), (0, 0)");
        for (String sum : new String[] {"sum(v)", "-sum(-v)", "sum(DISTINCT v)", "sum(ALL +v ORDER BY v DESC)",
            "sum(CASE WHEN is_credit THEN abs(v) ELSE -abs(v) END)", "avg(/* */ DISTINCT -v) * -3",
            "sum(v) FILTER (WHERE v <> 0)", "sum(v) OVER ()", "sum(v) FILTER (WHERE v <> 0) OVER w",
            "max(v) OVER w + min(v) OVER ()", "CASE (1) WHEN 1 THEN (0.3) END - 0.2",
            "(SELECT end + CASE WHEN end > 0 THEN CASE WHEN 1 THEN -0.2 END ELSE t.end END FROM (SELECT 0.3 end) t)",
            "(SELECT CASE WHEN 2 IS end AND 2 LIKE end AND 3 % end || end THEN filter END - 0.2 FROM (SELECT 2 end, "
                    + "0.3 filter))",
            "(SELECT CASE WHEN 1 THEN t.like END - 0.2 FROM (SELECT 0.3 \"like\") t)",
            "(SELECT CASE WHEN 1 THEN like END - 0.2 FROM (SELECT 0.3 \"like\"))",
            "(SELECT CASE WHEN 2 GLOB end AND 3 NOT LIKE end THEN glob END - 0.2 FROM (SELECT 2 end, 0.3 AS glob))"}) {
            assert run(db, "SELECT " + sum + " = ? FROM entries WINDOW w AS () LIMIT 1", TENTH).equals("1") : sum;
        }
    }

    /** The guard of a comparison must not cost a job queue its row locks. */
    private static void claims(Connection db) throws SQLException {
        run(db, "PRAGMA row_locks=ON");
        String queue = url + "&transaction_mode=read_committed";
        try (Connection first = DriverManager.getConnection(queue);
                Connection second = DriverManager.getConnection(queue)) {
            String claim = "UPDATE s SET v = coalesce(v, 0) + ? WHERE id IN (SELECT id FROM s "
                    + "WHERE at <= CURRENT_TIMESTAMP ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED) RETURNING id";
            first.setAutoCommit(false);
            second.setAutoCommit(false);
            assert run(first, claim, TENTH).equals("1") && run(second, claim, TENTH).equals("2");
            first.commit();
            second.commit();
        }
    }

    /** Both have the table of the Python test. Each value that pgjdbc reads must be read, and must find its row. */
    private static void imported(Connection db, Connection judge) throws SQLException {
        ResultSet expected = judge.createStatement().executeQuery("SELECT * FROM moved ORDER BY id");
        ResultSet actual = db.createStatement().executeQuery("SELECT * FROM moved ORDER BY id");
        while (expected.next()) {
            assert actual.next();
            for (int i = 2; i <= expected.getMetaData().getColumnCount(); i++) {
                Object value = expected.getObject(i);
                assert value.equals(actual.getObject(i)) : value + " is read as " + actual.getObject(i);
                String search = "SELECT id FROM moved WHERE " + expected.getMetaData().getColumnName(i) + " = ?";
                assert run(db, search, value).equals(expected.getString(1)) : value;
            }
        }
        assert actual.isLast();
        assert run(db, "INSERT INTO moved(id) VALUES(9) RETURNING zoned BETWEEN ? AND CURRENT_TIMESTAMP",
                Instant.now().minusSeconds(1)).equals("1");
        fails(db, "CHECK", "UPDATE moved SET local = ?", LocalDateTime.of(1949, 12, 31, 23, 59));
    }

    private static void fails(Connection db, String message, String sql, Object... parameters) {
        try {
            throw new AssertionError(sql + " gave " + run(db, sql, parameters));
        } catch (SQLException e) {
            assert e.getMessage().contains(message) : sql + ": " + e;
        }
    }

    /** Returns the number of changed rows, or all cells. */
    private static String run(Connection db, String sql, Object... parameters) throws SQLException {
        try (PreparedStatement statement = prepare(db, sql, parameters)) {
            if (!statement.execute()) {
                return Integer.toString(statement.getUpdateCount());
            }
            List<String> cells = new ArrayList<>();
            for (ResultSet rows = statement.getResultSet(); rows.next();) {
                for (int i = 1; i <= rows.getMetaData().getColumnCount(); i++) {
                    cells.add(rows.getString(i));
                }
            }
            return String.join(" ", cells);
        }
    }

    private static PreparedStatement prepare(Connection db, String sql, Object... parameters) throws SQLException {
        PreparedStatement statement = db.prepareStatement(sql);
        for (int i = 0; i < parameters.length; i++) {
            statement.setObject(i + 1, parameters[i]);
        }
        return statement;
    }
}
