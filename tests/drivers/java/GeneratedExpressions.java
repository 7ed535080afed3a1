import java.math.BigDecimal;
import java.math.RoundingMode;
import java.sql.Connection;
import java.sql.Date;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Time;
import java.sql.Timestamp;
import java.sql.Types;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Calendar;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.TimeZone;
import java.util.TreeMap;
import java.util.function.Supplier;

/**
 * Runs random statements over amounts and times through our driver and pgjdbc. Each must give the same result, or be
 * one of those that are meant to fail. usage: GeneratedExpressions URL POSTGRESQL_URL SEED STATEMENTS_PER_ZONE
 */
public final class GeneratedExpressions {
    private static final List<String> ZONES =
            List.of("UTC", "America/New_York", "Pacific/Kiritimati", "Asia/Kathmandu");
    private static final int ROWS = 12;

    private static final Map<String, Integer> COUNTS = new TreeMap<>();
    private static final List<Instant> MOMENTS = new ArrayList<>();
    private static Random dice;
    private static Connection ours;
    private static Connection judge;

    private interface Setter {
        void set(PreparedStatement statement, int index) throws SQLException;
    }

    private interface Getter {
        Object get(ResultSet row) throws SQLException;
    }

    private record Parameter(Object shown, Setter setter) {
        @Override
        public String toString() {
            return String.valueOf(shown);
        }
    }

    private record Code(String text, List<Parameter> parameters) {
    }

    private GeneratedExpressions() {
    }

    public static void main(String[] arguments) throws SQLException {
        dice = new Random(Long.parseLong(arguments[2]));
        for (String zone : ZONES) {
            TimeZone.setDefault(TimeZone.getTimeZone(zone));
            try (Connection first = DriverManager.getConnection(arguments[0]);
                    Connection second = DriverManager.getConnection(arguments[1])) {
                ours = first;
                judge = second;
                for (int i = 0; i < Integer.parseInt(arguments[3]); i++) {
                    if (i % 100 == 0) {
                        fill();
                    }
                    step();
                }
            }
        }
        COUNTS.forEach((name, count) -> System.out.println(count + " " + name));
    }

    private static void step() throws SQLException {
        Getter first = row -> row.getObject(1).toString();
        switch (dice.nextInt(12)) {
            case 0, 1, 2 -> compare("amounts", where(amountCondition()), first);
            case 3, 4, 5 -> compare("times", where(timeCondition()), first);
            case 6 -> compare("both", where(code(pick("", "NOT "), "(", amountCondition(), pick(" AND ", " OR "),
                    timeCondition(), ")")), first);
            case 7 -> {
                Code term = pick(sum(0), code("CASE WHEN id % 2 = 0 THEN ", sum(0), " ELSE -a END"));
                Code total = code(pick("sum(", "sum(DISTINCT ", "max("), term, pick(")", ") FILTER (WHERE id <> 3)"));
                compare("totals", code("SELECT q FROM t GROUP BY q HAVING ", total, operator(),
                        near(code("SELECT ", total, " FROM t GROUP BY q")), " ORDER BY q"), first);
            }
            case 8 -> {
                Code condition = pick(amountCondition(), code("tz", operator(), timestamp(true)));
                compare("writes", code("UPDATE t SET a = ", pick("a", "coalesce(b, 0)"), pick(" + ", " - "), amount(),
                        ", ts = ", timestamp(false), " WHERE ", condition), first);
                compare("reads", code("SELECT a FROM t ORDER BY a, id"), row -> row.getBigDecimal(1));
            }
            case 9 -> read();
            case 10 -> compare("results", code("SELECT coalesce(", sum(1), " + ", amount(), ", 0) FROM t ORDER BY id"),
                    row -> row.getBigDecimal(1).stripTrailingZeros());
            default -> compare("refusable", where(refusable()), first);
        }
    }

    private static void fill() throws SQLException {
        MOMENTS.clear();
        Instant now = Instant.now().truncatedTo(ChronoUnit.HOURS);
        for (int i = 0; i < 3; i++) { // hours from the clock, so that a wrong zone matters but a slow run does not
            Instant base = i == 0 ? Instant.ofEpochSecond(dice.nextLong(-600_000_000L, 4_000_000_000L))
                    : now.plus(pick(-11, -4, -2, 3, 5, 12), ChronoUnit.HOURS);
            // PostgreSQL's timestamp cannot tell the two passes of a repeated hour apart.
            Instant moment = base.atZone(ZoneId.systemDefault()).withLaterOffsetAtOverlap().toInstant();
            for (int nanos : new int[] {0, 1000, 250_000_000, dice.nextInt(1_000_000_000), 999_999_900}) {
                MOMENTS.add(moment.plusNanos(nanos));
            }
        }
        List<Code> rows = new ArrayList<>();
        for (int id = 0; id < ROWS; id++) {
            Code none = parameter(null, (statement, i) -> statement.setNull(i, Types.NUMERIC));
            rows.add(code("INSERT INTO t VALUES(", object(id), ",", amount(), ",", id == 0 ? none : amount(), ",",
                    object(dice.nextInt(1, 5)), ",", timestamp(false), ",", timestamp(true), ",", date(), ",", time(),
                    ")"));
        }
        String indexed = pick("a", "ts", "tz", "d", "c");
        for (Connection db : List.of(ours, judge)) {
            db.createStatement().execute("DROP TABLE IF EXISTS t; CREATE TABLE t(id INTEGER PRIMARY KEY, "
                    + "a NUMERIC(14,2), b DECIMAL(14,2), q INTEGER, ts TIMESTAMP, tz TIMESTAMPTZ, d DATE, c TIME);"
                    + "CREATE INDEX i ON t(" + indexed + ")");
            try (PreparedStatement insert = db.prepareStatement(rows.get(0).text())) {
                for (Code row : rows) {
                    bind(insert, row).addBatch();
                }
                insert.executeBatch();
            }
        }
    }

    private static void read() throws SQLException {
        Calendar calendar = calendar();
        Map<String, Getter> getters = new TreeMap<>(Map.of(
                "a, b", row -> Arrays.asList(row.getObject(1), row.getBigDecimal(2), row.getString(1),
                        row.getDouble(2)),
                "ts, tz", row -> List.of(row.getObject(1), row.getObject(2), row.getTimestamp(1), row.getDate(1),
                        row.getObject(1, LocalDateTime.class), row.getObject(2, OffsetDateTime.class),
                        row.getTimestamp(2, calendar), row.getDate(2, calendar)),
                "d, c", row -> List.of(row.getObject(1), row.getObject(2), row.getDate(1, calendar), row.getString(1),
                        row.getTime(2, calendar), row.getObject(1, LocalDate.class), row.getTimestamp(1),
                        row.getObject(2, LocalTime.class), row.getString(2))));
        String columns = pick(getters.keySet().toArray(String[]::new));
        compare("reads", code("SELECT " + columns + " FROM t ORDER BY " + pick("ts", "tz", "d", "c") + ", id"),
                getters.get(columns));
    }

    // Amounts.

    private static Code amountCondition() throws SQLException {
        Code value = dice.nextInt(6) > 0 ? sum(1) : code("(", sum(0), ") / ", decimal(pick("2", "3", "0.4", "100")));
        Code bound = near(code("SELECT ", value, " FROM t"));
        return switch (dice.nextInt(6)) {
            case 0 -> code(bound, operator(), value);
            case 1 -> code(value, pick(" ", " NOT "), "BETWEEN ", bound, " AND ", amount());
            case 2 -> code(value, pick(" ", " NOT "), "IN (", bound, ", ", amount(), ")");
            default -> code(value, operator(), bound);
        };
    }

    private static Code sum(int depth) {
        Code sum = term(depth);
        for (int i = dice.nextInt(3); i > 0; i--) {
            sum = code(sum, pick(" + ", " - ", " - /* less */ "), term(depth));
        }
        return sum;
    }

    private static Code term(int depth) {
        return switch (dice.nextInt(depth > 0 ? 11 : 6)) {
            case 0, 1 -> code(pick("a", "t.a", "\"a\""));
            case 2 -> code(pick("b", "coalesce(b, 0)", "-b"));
            case 3 -> amount();
            case 4 -> code(pick("0.1", "19.99", "1e-2", ".5", "7"));
            case 5 -> code(pick("a", "b"), " * q");
            case 6 -> code("(", sum(0), ")");
            case 7 -> code("(", sum(0), ") * ", decimal(pick("1.19", "0.07", "3")));
            case 8 -> code("abs(", sum(0), ")");
            case 9 -> code("CASE WHEN a - b + b >= a + ", decimal(pick(0, 1)), " THEN ", sum(0), " ELSE a END");
            default -> code("(SELECT sum(u.a) FROM t u WHERE u.q = t.q)");
        };
    }

    /** One of the query's values in PostgreSQL, or its neighbor, since that is where a binary error matters. */
    private static Code near(Code query) throws SQLException {
        List<Object> values = run(judge, code(query, " ORDER BY 1"), row -> row.getBigDecimal(1));
        BigDecimal value = values.get(dice.nextInt(values.size())) instanceof BigDecimal some ? some : BigDecimal.ONE;
        return decimal(value.setScale(4, RoundingMode.HALF_UP).add(BigDecimal.valueOf(pick(0, 0, 0, 1, -1), 2)));
    }

    private static Code amount() {
        long cents = dice.nextLong(pick(50L, 20_000L, 2_000_000_000L)) * pick(1, 1, 1, -1);
        return decimal(BigDecimal.valueOf(dice.nextInt(4) == 0 ? cents / 100 * 100 : cents, 2));
    }

    private static Code decimal(Object digits) {
        BigDecimal value = new BigDecimal(digits.toString());
        boolean isWhole = value.stripTrailingZeros().scale() <= 0;
        return parameter(value, GeneratedExpressions.<Setter>pick(
                (statement, i) -> statement.setBigDecimal(i, value),
                (statement, i) -> statement.setObject(i, isWhole ? value.toBigInteger() : value),
                (statement, i) -> statement.setObject(i, value.toString(), Types.NUMERIC, value.scale()),
                (statement, i) -> statement.setObject(i, value.add(new BigDecimal("0.00000004")), Types.DECIMAL, 4)));
    }

    // Times.

    private static Code timeCondition() {
        String column = pick("ts", "tz", "t.ts", "coalesce(tz, tz)", "d", "c");
        Supplier<Code> value = () -> column.equals("d") ? pick(date(), date(), code("CURRENT_DATE"))
                : column.equals("c") ? time()
                : dice.nextInt(3) == 0 ? code("current_timestamp") : timestamp(column.contains("tz"));
        return switch (dice.nextInt(7)) {
            case 0 -> code(value.get(), operator(), column);
            case 1 -> code(column, pick(" ", " NOT "), "BETWEEN ", value.get(), " AND ", value.get());
            case 2 -> code(column, pick(" ", " NOT "), "IN (", value.get(), ", ", value.get(), ")");
            case 3 -> code("ts", operator(), "tz");
            case 4 -> code(timestamp(true), operator(), "CURRENT_TIMESTAMP");
            default -> code(column, operator(), value.get());
        };
    }

    /** What SQLite would get wrong. */
    private static Code refusable() {
        return switch (dice.nextInt(6)) {
            case 0 -> code("d", operator(), pick(timestamp(false), code("CURRENT_TIMESTAMP")));
            case 1 -> code("ts", operator(), pick(date(), code("CURRENT_DATE")));
            case 2 -> code("d", operator(), "CURRENT_DATE - 7");
            case 3 -> code("d + 7", operator(), date());
            case 4 -> code("CAST(ts AS DATE)", operator(), "d");
            default -> code("a", operator(), object(new BigDecimal(pick("0.10000000000000001", "1e400", "1e-400"))));
        };
    }

    /** With a calendar, pgjdbc stores another local time in a column without a zone. */
    private static Code timestamp(boolean hasZone) {
        Instant moment = MOMENTS.get(dice.nextInt(MOMENTS.size()));
        Timestamp stamp = Timestamp.from(moment);
        Calendar calendar = hasZone ? calendar() : null;
        OffsetDateTime offset = moment.atOffset(ZoneOffset.ofHours(dice.nextInt(-12, 13)));
        Object modern = pick(offset, offset.toZonedDateTime(), moment); // pgjdbc takes only the first
        return parameter(moment, GeneratedExpressions.<Setter>pick(
                (statement, i) -> statement.setTimestamp(i, stamp),
                (statement, i) -> statement.setTimestamp(i, stamp, calendar),
                (statement, i) -> statement.setObject(i, stamp.toLocalDateTime()),
                (statement, i) -> statement.setObject(i, statement.getConnection() == ours ? modern : offset),
                (statement, i) -> statement.setObject(i, stamp.toString(), Types.TIMESTAMP),
                (statement, i) -> statement.setObject(i, new java.util.Date(stamp.getTime()), Types.TIMESTAMP)));
    }

    private static Code date() {
        Timestamp stamp = Timestamp.from(MOMENTS.get(dice.nextInt(MOMENTS.size())));
        LocalDate day = stamp.toLocalDateTime().toLocalDate();
        Calendar calendar = calendar();
        return parameter(stamp, GeneratedExpressions.<Setter>pick(
                (statement, i) -> statement.setDate(i, Date.valueOf(day)),
                (statement, i) -> statement.setDate(i, new Date(stamp.getTime()), calendar),
                (statement, i) -> statement.setObject(i, day),
                (statement, i) -> statement.setObject(i, day.toString(), Types.DATE),
                (statement, i) -> statement.setObject(i, stamp, Types.DATE)));
    }

    private static Code time() {
        LocalTime clock = LocalTime.of(pick(0, 9, 23), pick(0, 30), pick(0, 10), pick(0, 250_000_000, 1000));
        Time legacy = new Time(Time.valueOf(clock).getTime() + clock.getNano() / 1_000_000);
        Calendar calendar = calendar();
        return parameter(clock, GeneratedExpressions.<Setter>pick(
                (statement, i) -> statement.setTime(i, legacy),
                (statement, i) -> statement.setTime(i, legacy, calendar),
                (statement, i) -> statement.setObject(i, clock),
                (statement, i) -> statement.setObject(i, clock, Types.TIME)));
    }

    private static Calendar calendar() {
        return Calendar.getInstance(TimeZone.getTimeZone(pick("UTC", "Asia/Tokyo", "America/Los_Angeles")));
    }

    // Building and running statements.

    private static void compare(String family, Code code, Getter getter) throws SQLException {
        List<Object> expected = run(judge, code, getter);
        String context = code + " in " + ZoneId.systemDefault();
        List<Object> actual;
        try {
            actual = run(ours, code, getter);
        } catch (SQLException e) {
            boolean isRefusal = e.getMessage().matches("(?s).*(Amounts and times|compatibility=|has no number).*");
            if (!family.equals("refusable") || !isRefusal) {
                throw new AssertionError(context, e);
            }
            COUNTS.merge("refused", 1, Integer::sum);
            return;
        }
        // Midnight can pass between the two.
        if (!actual.equals(expected) && !(code.text().matches("SELECT.*CURRENT_DATE.*")
                && actual.equals(run(judge, code, getter)))) {
            throw new AssertionError(context + "\nPostgreSQL: " + expected + "\nours:       " + actual);
        }
        COUNTS.merge("agreed: " + family, 1, Integer::sum);
        if (code.text().startsWith("SELECT id") && !actual.isEmpty() && actual.size() < ROWS) {
            COUNTS.merge("conditions chose some rows, but not all", 1, Integer::sum);
        }
    }

    private static List<Object> run(Connection db, Code code, Getter getter) throws SQLException {
        try (PreparedStatement statement = bind(db.prepareStatement(code.text()), code)) {
            if (!statement.execute()) {
                return List.of(statement.getUpdateCount());
            }
            List<Object> values = new ArrayList<>();
            for (ResultSet rows = statement.getResultSet(); rows.next();) {
                values.add(getter.get(rows));
            }
            return values;
        }
    }

    private static PreparedStatement bind(PreparedStatement statement, Code code) throws SQLException {
        for (int i = 0; i < code.parameters().size(); i++) {
            code.parameters().get(i).setter().set(statement, i + 1);
        }
        return statement;
    }

    private static Code where(Code condition) {
        return code("SELECT id FROM t WHERE ", condition, " ORDER BY id");
    }

    private static String operator() {
        return pick(" < ", " <= ", " = ", " <> ", " >= ", " > ");
    }

    private static Code object(Object value) {
        return parameter(value, (statement, i) -> statement.setObject(i, value));
    }

    private static Code parameter(Object shown, Setter setter) {
        return new Code("?", List.of(new Parameter(shown, setter)));
    }

    private static Code code(Object... pieces) {
        StringBuilder text = new StringBuilder();
        List<Parameter> parameters = new ArrayList<>();
        for (Object piece : pieces) {
            text.append(piece instanceof Code code ? code.text() : piece);
            parameters.addAll(piece instanceof Code code ? code.parameters() : List.of());
        }
        return new Code(text.toString(), parameters);
    }

    @SafeVarargs
    private static <T> T pick(T... choices) {
        return choices[dice.nextInt(choices.length)];
    }
}
