import jakarta.persistence.Column;
import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.math.MathContext;
import java.sql.Timestamp;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.time.ZoneId;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.TimeZone;
import java.util.function.Function;
import java.util.stream.Stream;
import org.hibernate.SessionFactory;
import org.hibernate.annotations.TimeZoneStorage;
import org.hibernate.annotations.TimeZoneStorageType;
import org.hibernate.cfg.Configuration;

/**
 * Runs fixed and generated HQL over amounts and times on PostgreSQL and with our dialect, and prints each difference.
 * usage: java Expressions POSTGRESQL_URL URL ZONE SEED COUNT
 */
public class Expressions {
    static final Map<String, Object> PARAMETERS = Map.of("amount", new BigDecimal("0.20"), "ten", BigDecimal.TEN,
            "day", LocalDate.of(2024, 2, 29), "moment", LocalDateTime.of(2024, 3, 30, 23, 30), "n", 3,
            "clock", LocalTime.of(12, 0), "point", Instant.parse("2024-03-30T22:30:00Z"), "span", Duration.ofHours(30));
    static final List<String> QUERIES = List.of(
            "select id from Account where balance - reserved >= :amount order by id",
            "select id from Account where balance - reserved = :amount or :ten < balance * 2 order by id",
            "select id from Account where balance + reserved not in (:amount, 0.4bd) order by id",
            "select id from Account where balance = :ten or reserved <> :amount order by id",
            "select id % 3, sum(balance) from Account group by 1 having sum(balance - reserved) > :ten order by 1",
            "select avg(reserved) from Account where id < 3 group by sign(id) having sum(reserved) = 0.3bd",
            "select sum(balance) over (order by id), sum(balance) filter (where id > 2) over () from Account "
                    + "order by id",
            "select t.id from (select id id, balance - reserved free from Account) t where t.free = :amount order by 1",
            "select id from Account where reserved <= all (select :ten / 2 from Account a where a.id < 3) order by id",
            "select id from Account where :amount in (select a.balance - a.reserved from Account a) order by id",
            "select id from Account where balance - reserved > any (select a.reserved from Account a) order by id",
            "select id from Account where balance >= :ten and due + 1 month > local date - 1 year order by id",
            "select case balance - reserved when :amount then 1 end, cast(balance as Integer) from Account order by id",
            "select concat('on ', due), due is not distinct from due + 0 day from Account order by id",
            "select id from Account where balance >= :ten and (created + 1 month) - due > :span order by id",
            "select id from Account order by coalesce(balance, :ten), id",
            "select round(balance * 1.5bd, 2), nullif(balance - reserved, :amount) from Account order by id",
            "select id from Account where expires < current_timestamp order by id",
            "select id from Account where instant > expires and seen < offset datetime + 1 day order by id",
            "select id from Account where due between current_date - 10 day and local date order by id",
            "select id from Account where due < local datetime or due in (:day, date 2024-01-31) order by id",
            "select id from Account where created > {ts '2024-03-01 00:00:00'} and opens < time 12:00 order by id",
            "select id from Account where seen > instant - 30 hour or created - due < :span order by id",
            "select id from Account where created < :moment order by id desc limit 2",
            "select id from Account where created >= all (select b.created from Account b where b.id = 3) order by id",
            "select id from Account where coalesce(expires, instant) < instant - 1 minute order by id",
            "select (local date - due) by year, cast(created as String), str(due) from Account order by id",
            "select year(due), count(*) from Account where due is not null group by year(due) order by 1",
            "select extract(hour from local datetime), extract(hour from local time), local date, current_date",
            "select coalesce(due, :day), case when id = 1 then :moment else created end from Account order by id",
            "select year(max(due)), max(created) + 1 day, (max(due) - min(due)) by day, min(created) + count(*) day "
                    + "from Account",
            "select extract(offset from signed) from Account",
            "select id from Account group by id having max(due) < local datetime order by id",
            "select (created - lag(created) over (order by id)) by day from Account order by id",
            "select hour(expires + 100 year), created + 7000 year from Account where due < local date + 100 year "
                    + "order by id",
            "select cast('2024-02-29' as LocalDate), cast('2024-02-29 10:00:00' as LocalDateTime) + 1 year");
    static final List<String> UPDATES = List.of(
            "insert into Account(id, due, created, reserved) select 50, date 2020-01-02, :moment, :amount",
            "update Account set created = created + :n day, due = due - 1 month, opens = opens + 5 hour",
            "update Account set reserved = greatest(reserved / 4, :amount) where balance - reserved >= :amount",
            "update Account set expires = instant, due = local date + 7 day where expires < current_timestamp");
    /** These also run on a mixture of encodings. */
    static final List<String> MIXED = List.of(
            "select id from Account where (expires, id) < (instant - 1 minute, 2) order by id",
            "select case due when date 2024-01-31 then 1 end, nullif(due, date 2024-01-31) from Account order by id",
            "select id from Account order by coalesce(due, local date + 1 day), id");
    /** Without the option, SQLite's dialect must give or store the same for times that are text. */
    static final List<String> AS_RELEASED = List.of("select (seen - due) by month, (seen - created) by year",
            "select function('date', current_date) in (current_date)",
            "select function('date', current_date) between current_date and current_date",
            "select abs(extract(epoch from current_timestamp) - extract(epoch from instant)) < 9",
            "set created = created + 6 month", "set created = greatest(created, seen)",
            "set due = nullif(due, :day)",
            "set note = concat(year(due), '-', month(due), ' ', created)",
            "set whole = whole / 2", "set whole = extract(epoch from created)",
            "set whole = (seen - created) by hour", "select whole / 2");

    static SessionFactory reference;
    static SessionFactory ours;
    static Random random;
    static int differences;

    @Entity(name = "Account")
    public static class Account {
        @Id int id;
        BigDecimal balance;
        @Column(precision = 12, scale = 4) BigDecimal reserved;
        LocalDate due;
        LocalTime opens;
        LocalDateTime created;
        Timestamp seen;
        Instant expires;
        BigInteger whole;
        String note;
        Duration term = Duration.ofMinutes(90);
        @TimeZoneStorage(TimeZoneStorageType.COLUMN)
        OffsetDateTime signed = OffsetDateTime.parse("2024-01-01T10:00+05:00");
    }

    public static void main(String[] arguments) {
        TimeZone.setDefault(TimeZone.getTimeZone(ZoneId.of(arguments[2])));
        random = new Random(Long.parseLong(arguments[3]));
        boolean hasOption = arguments[1].contains("compatibility");
        reference = open(arguments[0], "org.hibernate.dialect.PostgreSQLDialect");
        ours = open(arguments[1], "rqlitepp.hibernate.RqliteDialect");
        List<Account> accounts = accounts(hasOption ? ChronoUnit.MICROS : ChronoUnit.MILLIS);
        reference.inStatelessTransaction(session -> accounts.forEach(session::insert));
        ours.inStatelessTransaction(session -> accounts.forEach(session::insert));
        QUERIES.forEach(Expressions::compare);
        compareCriteria();
        expect(run(ours, "select format(created as 'yyyy') from Account").contains("lacks"), "format() was accepted");
        String term = "select (created + term) = (created + 90 minute) from Account where id = 1";
        expect(run(ours, term).equals("[[true]]"), term + " gives " + run(ours, term)); // PostgreSQL's SQL overflows
        if (!hasOption) { // as DEFAULT CURRENT_TIMESTAMP and DEFAULT CURRENT_DATE store them
            execute("update Account set created = datetime(created / 1000, 'unixepoch'), due = '2024-01-31', "
                    + "expires = datetime(expires / 1000, 'unixepoch') where id = 1");
        }
        MIXED.forEach(Expressions::compare);
        for (int i = Integer.parseInt(arguments[4]); i > 0; i--) {
            compare("select " + pick(amount(2), number(), "(" + moment(1) + " + 1 day)", "(" + day(1) + " - 1 week)",
                    "(opens + " + duration("hour", "minute") + ")") + " from Account order by id");
            compare("select id from Account where " + pick("", "not ") + "(" + predicate() + ") order by id");
        }
        for (String update : UPDATES) {
            compare(update);
            compare("select reserved, due, opens, created + 0 day, (instant - expires) by day from Account "
                    + "order by id");
        }
        checkStoredValues(hasOption);
        if (!hasOption) {
            compareWithStockDialect(arguments[1].replace("read_committed", "immediate"));
        }
        System.exit(differences == 0 ? 0 : 1);
    }

    static SessionFactory open(String url, String dialect) {
        return new Configuration().addAnnotatedClass(Account.class).setProperty("hibernate.connection.url", url)
                .setProperty("hibernate.dialect", dialect).setProperty("hibernate.hbm2ddl.auto", "create")
                .buildSessionFactory();
    }

    /** The ends of months, the days on which clocks change, times before 1970, the present, and a row of NULL. */
    static List<Account> accounts(ChronoUnit precision) {
        List<LocalDateTime> times = Stream.of("2024-01-31T23:30", "2024-02-29T00:00", "2024-03-30T23:30",
                "2024-10-26T12:00:59.999999", "1969-12-31T23:59:59.25", "1954-07-04T05:06:07.123456",
                "2021-01-03T00:10", "2024-03-09T12:00", "2024-11-02T22:00", "2071-07-01T08:00")
                .map(LocalDateTime::parse).toList();
        List<Duration> fromNow = List.of(Duration.ofMillis(-1), Duration.ofHours(-51), Duration.ofHours(173));
        String[] balances = {"0.30", "100.00", "1000000.30", "10.00", "-5.00", "0.00", "2.67", "19.99", "7.00", "0.70"};
        String[] reserves = {"0.1", "0.2", "1000000.1", "9.8", "-5.2", "0.2", "0.0001", "20", "2", "0.1"};
        List<Account> accounts = new ArrayList<>(List.of(new Account()));
        for (int i = 0; i < times.size(); i++) {
            Account account = new Account();
            account.id = i + 1;
            account.balance = new BigDecimal(balances[i]);
            account.reserved = new BigDecimal(reserves[i]);
            account.created = times.get(i).truncatedTo(precision);
            account.due = account.created.toLocalDate();
            account.opens = account.created.toLocalTime().withNano(0);
            account.seen = Timestamp.valueOf(times.get((i + 1) % times.size()).truncatedTo(precision));
            account.expires = account.created.atZone(ZoneId.systemDefault()).toInstant();
            if (i >= times.size() - fromNow.size()) {
                account.expires = Instant.now().plus(fromNow.get(times.size() - 1 - i)).truncatedTo(precision);
                account.due = LocalDate.ofInstant(account.expires, ZoneId.systemDefault());
            }
            accounts.add(account);
        }
        return accounts;
    }

    static String pick(String... choices) {
        return choices[random.nextInt(choices.length)];
    }

    static String amount(int depth) {
        String column = pick("balance", "reserved");
        return depth == 0 ? column : pick(column,
                "(" + amount(depth - 1) + pick(" + ", " - ") + amount(depth - 1) + ")",
                "(" + amount(depth - 1) + pick(" * 3", " / 4", " * 1.1bd", " - :amount", " + -2") + ")",
                pick("least(", "greatest(", "coalesce(") + amount(depth - 1) + ", " + pick(":amount", column) + ")",
                "abs(" + amount(depth - 1) + ")");
    }

    static String duration(String... units) {
        return pick("1", "13", ":n", "(id - 3)") + " " + pick(units);
    }

    static String day(int depth) {
        return depth == 0 ? pick("due", "due", "local date", "date 2024-03-31") : pick(day(0),
                "(" + day(depth - 1) + pick(" + ", " - ") + duration("day", "week", "month", "quarter", "year") + ")",
                "cast(" + moment(depth - 1) + " as LocalDate)", "greatest(due, :day)");
    }

    static String moment(int depth) {
        return depth == 0 ? "created" : pick(moment(0), "cast(" + day(depth - 1) + " as LocalDateTime)",
                "(" + moment(depth - 1) + pick(" + ", " - ") + duration("second", "minute", "day", "month") + ")",
                "least(created, :moment)");
    }

    static String number() {
        String dateField = pick("year", "quarter", "month", "week", "day", "day of week", "day of year");
        return pick("extract(" + dateField + " from " + pick(day(1), moment(1), "expires", "seen") + ")",
                "extract(" + pick("hour", "minute", "second") + " from " + pick(moment(1), "expires", "opens") + ")",
                "extract(epoch from " + pick("created", "expires", "due") + ")",
                "((due - " + day(1) + ") by " + pick("week", "day", "hour") + ")",
                "((" + pick(moment(1) + " - seen", "expires - :point") + ") by "
                        + pick("week", "day", "hour", "minute", "second") + ")");
    }

    static String predicate() {
        String operator = pick(" < ", " <= ", " = ", " <> ", " >= ", " > ");
        String clock = pick("current_timestamp", "local datetime", "instant", "current_date")
                + pick("", " - 2 day", " + 1 week");
        return pick(amount(2) + operator + pick(":amount", ":ten", amount(1)),
                amount(1) + " between :amount and :ten", number() + operator + pick("1", "3", "2024"),
                pick("created", "seen", "expires", "due") + operator + clock,
                clock + operator + pick("created", "due"),
                moment(2) + operator + pick(":moment", "(seen + 0 day)", day(1)),
                day(2) + operator + pick(":day", "(due + 0 day)"), "opens" + operator + pick(":clock", "time 23:30"),
                pick("expires", "expires + 1 day", "expires - 25 hour") + operator + ":point",
                "created between " + moment(1) + " and :moment", day(1) + " in (:day, " + day(1) + ")");
    }

    static void compare(String query) {
        compare(query, factory -> run(factory, query));
    }

    /** The second run on PostgreSQL is for a date or an hour that has changed in the meantime. */
    static void compare(String name, Function<SessionFactory, String> query) {
        String wanted = query.apply(reference);
        String actual = query.apply(ours);
        expect(!wanted.contains("Exception")
                && (actual.equals(wanted) || name.startsWith("select") && actual.equals(query.apply(reference))),
                name + "\n  PostgreSQL: " + wanted + "\n  ours:       " + actual);
    }

    static void compareCriteria() {
        compare("select with Criteria", factory -> factory.fromSession(session -> {
            var builder = session.getCriteriaBuilder();
            var query = builder.createQuery(Integer.class);
            var account = query.from(Account.class);
            query.select(account.get("id")).orderBy(builder.asc(account.get("id"))).where(
                    builder.ge(builder.diff(account.get("balance"), account.<BigDecimal>get("reserved")),
                            new BigDecimal("0.20")),
                    builder.lessThan(account.get("seen"), builder.currentTimestamp()),
                    builder.greaterThan(account.get("due"), builder.literal(LocalDate.of(2024, 2, 1))));
            return session.createQuery(query).list().toString();
        }));
    }

    static String run(SessionFactory factory, String hql) {
        try {
            return factory.fromTransaction(session -> {
                var query = session.createQuery(hql, !hql.startsWith("select") ? null : Object[].class);
                query.getParameterMetadata().getNamedParameterNames()
                        .forEach(name -> query.setParameter(name, PARAMETERS.get(name)));
                return !hql.startsWith("select") ? "" + query.executeUpdate() : query.list().stream()
                        .map(row -> Arrays.stream(row).map(Expressions::show).toList()).toList().toString();
            });
        } catch (RuntimeException e) {
            return e.toString().substring(0, Math.min(300, e.toString().length()));
        }
    }

    /** SQLite keeps no scale, and an average is a double. */
    static String show(Object value) {
        MathContext digits = new MathContext(value instanceof Double ? 14 : 0);
        return value instanceof Number ? new BigDecimal(value.toString(), digits).stripTrailingZeros().toPlainString()
                : String.valueOf(value);
    }

    static void execute(String sql) {
        ours.inTransaction(session -> session.createNativeMutationQuery(sql).executeUpdate());
    }

    /** Without the option, these are the values that Release 6 stores. */
    static void checkStoredValues(boolean hasOption) {
        execute("update Account set balance = 0.3, reserved = 0.1, expires = null");
        run(ours, "update Account set balance = balance - reserved, expires = current_timestamp + 1 day");
        String stored = ours.fromSession(session -> session.createNativeQuery(
                "select format('%!.17g', balance) || ' ' || expires || ' ' || typeof(seen) from Account where id = 2",
                String.class).getSingleResult());
        expect(stored.matches(hasOption ? "0.2(0*1)? [-\\d]{10} [:.\\d]+ text"
                : "0.19999999999999998 [-\\d]{10} [:\\d]{8} integer"), "the stored values are " + stored);
        String own = "select function('date', current_timestamp) = function('date', 'now')";
        expect(run(ours, own).equals("[[true]]"), own + " gives " + run(ours, own));
        if (hasOption) {
            execute("update Account set expires = 4e12 where id = 2");
            String result = run(ours, "select id from Account where expires < instant - 1 day");
            expect(result.contains("stored as text"), "a time in milliseconds gives " + result);
        }
    }

    /** Release 6 rendered expressions with the stock dialect. Opening it empties the table. */
    static void compareWithStockDialect(String url) {
        SessionFactory stock = open(url, "org.hibernate.community.dialect.SQLiteDialect");
        for (String hql : AS_RELEASED) {
            List<String> results = Stream.of(stock, ours).map(factory -> {
                execute("replace into Account(id, due, created, seen, whole) "
                        + "values(1, '2024-01-31', '2024-01-31 10:20:30', '2025-07-01 00:00:00', 7)");
                return run(factory, hql.startsWith("set") ? "update Account " + hql : hql + " from Account")
                        + ours.fromSession(session -> session.createNativeQuery(
                                "select json_array(due, created, whole, note) from Account", String.class).list());
            }).toList();
            expect(results.get(0).equals(results.get(1)) && !results.get(0).contains("Exception"), hql + results);
        }
    }

    static void expect(boolean isTrue, String message) {
        if (!isTrue) {
            System.out.println(message);
            differences++;
        }
    }
}
