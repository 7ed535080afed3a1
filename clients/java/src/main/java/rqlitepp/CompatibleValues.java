package rqlitepp;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.math.MathContext;
import java.math.RoundingMode;
import java.sql.SQLDataException;
import java.sql.SQLException;
import java.sql.Time;
import java.sql.Timestamp;
import java.sql.Types;
import java.time.DateTimeException;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import java.time.format.DateTimeFormatter;
import java.time.temporal.ChronoUnit;
import java.time.temporal.Temporal;
import java.util.Calendar;
import java.util.Date;
import java.util.GregorianCalendar;
import java.util.TimeZone;
import java.util.regex.Pattern;

/**
 * The encodings of compatibility=postgresql. An amount is a number. A timestamp is text in UTC that sorts like that of
 * CURRENT_TIMESTAMP; a date and a time of day are local. Each has one spelling, so equal values have equal text.
 */
final class CompatibleValues {
    /** These patterns also serve in SQL. */
    static final String DATE = "\\d{4}-\\d\\d-\\d\\d";
    static final String TIME = "\\d\\d:\\d\\d:\\d\\d(\\.\\d{0,5}[1-9])?";
    static final String TIMESTAMP = DATE + " " + TIME;
    static final String ADVICE = "; see \"Amounts and times\" in the manual's page on Java";

    /** The %f of strftime() has trailing zeros, which do no harm in a result. */
    static final Pattern READABLE = Pattern.compile(DATE + "|(" + DATE + " )?" + TIME + "\\.?0*");
    private static final MathContext DIGITS_OF_REAL = new MathContext(15);
    private static final TimeZone UTC = TimeZone.getTimeZone("UTC");

    private CompatibleValues() {
    }

    /** A value for {@link Values#toJson}, and its kind for {@link Expressions}. */
    record Encoded(char kind, Object value) {
    }

    /** Null as the calendar means the JVM's zone. */
    static Encoded encode(Object value, Calendar calendar) throws SQLException {
        if (value instanceof BigDecimal || value instanceof BigInteger) {
            return new Encoded('a', number(Values.decimal(value)));
        } else if (!(value instanceof Date || value instanceof Calendar || value instanceof Temporal)) {
            return new Encoded('n', value);
        }
        try {
            Object time = value instanceof Calendar moment ? moment.getTime() : value;
            if (time instanceof java.sql.Date day) {
                time = fields(day, zone(calendar)).toLocalDate();
            } else if (time instanceof Time clock) {
                time = fields(clock, zone(calendar)).toLocalTime();
            } else if (time instanceof Date moment) {
                time = fields(moment, UTC).toInstant(ZoneOffset.UTC);
            } else if (time instanceof LocalDateTime local) {
                time = zoned(local);
                if (!((ZonedDateTime) time).toLocalDateTime().equals(local)) {
                    throw new DateTimeException("daylight saving time skips it");
                }
            }
            if (time instanceof LocalDate day) {
                return checked('D', DATE, text(day.atStartOfDay()).split(" ")[0]);
            } else if (time instanceof LocalTime clock) { // LocalTime.MAX rounds to the next day, and is refused
                return checked('C', TIME, text(clock.atDate(LocalDate.EPOCH)).replace("1970-01-01 ", ""));
            }
            Instant instant = Instant.from((Temporal) time);
            return checked('T', TIMESTAMP, text(LocalDateTime.ofInstant(instant, ZoneOffset.UTC)));
        } catch (DateTimeException e) {
            throw new SQLDataException("cannot store the time " + value + ": " + e.getMessage(), "22008", e);
        }
    }

    private static Encoded checked(char kind, String pattern, String text) {
        if (!text.matches(pattern) || text.startsWith("0000")) {
            throw new DateTimeException("it is out of range");
        }
        return new Encoded(kind, text);
    }

    /** Rounded to microseconds, as by PostgreSQL. */
    private static String text(LocalDateTime time) {
        return DateTimeFormatter.ISO_LOCAL_DATE_TIME.format(time.plusNanos(500).truncatedTo(ChronoUnit.MICROS))
                .replace('T', ' ');
    }

    /** A real if possible, because SQLite drops the remainder when it divides by an integer. */
    private static Number number(BigDecimal amount) throws SQLException {
        double real = amount.doubleValue();
        if (Math.abs(real) >= 1e15 && amount.compareTo(BigDecimal.valueOf(amount.longValue())) == 0) {
            return amount.longValue();
        } else if (Double.isFinite(real) && amount.compareTo(BigDecimal.valueOf(real).round(DIGITS_OF_REAL)) == 0) {
            return real;
        }
        throw new SQLDataException("SQLite has no number for " + amount + "; round it to 15 digits", "22003");
    }

    /** What setObject() binds for a constant of {@link Types}. A negative scale means none. */
    static Object converted(Object value, int type, int scale) throws SQLException {
        try {
            return value == null ? null : switch (type) {
                case Types.NUMERIC, Types.DECIMAL -> scale < 0 ? Values.decimal(value)
                        : Values.decimal(value).setScale(scale, RoundingMode.HALF_UP);
                case Types.TINYINT, Types.SMALLINT, Types.INTEGER, Types.BIGINT ->
                        value instanceof Boolean || value instanceof Enum ? value : Values.integer(value, Long.SIZE);
                case Types.CHAR, Types.VARCHAR, Types.LONGVARCHAR ->
                        value instanceof Number || value instanceof Date || value instanceof Temporal
                                ? value.toString() : value;
                case Types.DATE -> local(value).toLocalDate();
                case Types.TIME -> local(value).toLocalTime();
                case Types.TIMESTAMP, Types.TIMESTAMP_WITH_TIMEZONE ->
                        encode(value, null).kind() == 'T' ? value : local(value);
                default -> value;
            };
        } catch (DateTimeException e) {
            throw new SQLDataException("the parameter is not a local date or time in ISO 8601 format", "22007", e);
        }
    }

    private static LocalDateTime local(Object value) {
        return value instanceof Date time ? fields(time, zone(null)) : Values.local(value.toString());
    }

    // The stored value is not null in the following.

    /** Gives an amount its column's scale, or removes the error in the last bits of a calculated one. */
    static BigDecimal amount(Object stored, String declared) throws SQLException {
        BigDecimal amount = Values.decimal(stored);
        if (stored instanceof Number && declared.matches("(numeric|decimal|real)\\s*\\(.*")) {
            return amount.setScale(JdbcResultSetMetaData.sizeIn(declared, 2), RoundingMode.HALF_UP);
        } else if (stored instanceof Double real) {
            BigDecimal rounded = amount.round(DIGITS_OF_REAL);
            double error = declared.matches("real|") ? 2 * Math.ulp(real) : 0;
            amount = Math.abs(rounded.doubleValue() - real) <= error ? rounded : amount;
            return new BigDecimal(amount.stripTrailingZeros().toPlainString());
        }
        return amount;
    }

    /** In the zone of the calendar. A time of day is on the first day of 1970, and a date at midnight. */
    static LocalDateTime readLocal(Object stored, Calendar calendar) throws SQLException {
        if (!(stored instanceof String text && READABLE.matcher(text).matches())) {
            throw new SQLDataException("the time is not in the encoding of compatibility=postgresql" + ADVICE, "22007");
        }
        try {
            return !text.contains(" ") ? Values.local(text)
                    : LocalDateTime.ofInstant(Values.local(text).toInstant(ZoneOffset.UTC), zone(calendar).toZoneId());
        } catch (DateTimeException e) {
            throw new SQLDataException("the value is not a valid time", "22007", e);
        }
    }

    static Instant readInstant(Object stored) throws SQLException {
        LocalDateTime local = readLocal(stored, null);
        return stored.toString().contains(" ") ? Values.local(stored.toString()).toInstant(ZoneOffset.UTC)
                : zoned(local).toInstant();
    }

    static Timestamp readTimestamp(Object stored, Calendar calendar) throws SQLException {
        LocalDateTime local = readLocal(stored, calendar);
        return stored.toString().contains(" ") ? timestamp(Values.local(stored.toString()), UTC)
                : timestamp(local, zone(calendar));
    }

    /** Through a calendar, because the classes of java.sql are Julian before 1582. */
    static Timestamp timestamp(LocalDateTime time, TimeZone zone) {
        Timestamp result = new Timestamp(new Calendar.Builder().setCalendarType("gregory").setTimeZone(zone)
                .setDate(time.getYear(), time.getMonthValue() - 1, time.getDayOfMonth())
                .setTimeOfDay(time.getHour(), time.getMinute(), time.getSecond()).build().getTimeInMillis());
        result.setNanos(time.getNano());
        return result;
    }

    /** The inverse of {@link #timestamp}. */
    private static LocalDateTime fields(Date time, TimeZone zone) {
        Calendar c = new GregorianCalendar(zone);
        c.setTime(time);
        return LocalDateTime.of(c.get(Calendar.ERA) * c.get(Calendar.YEAR), c.get(Calendar.MONTH) + 1, // BC: year 0
                c.get(Calendar.DATE), c.get(Calendar.HOUR_OF_DAY), c.get(Calendar.MINUTE), c.get(Calendar.SECOND),
                time instanceof Timestamp exact ? exact.getNanos() : c.get(Calendar.MILLISECOND) * 1_000_000);
    }

    /** Of two equal local times, PostgreSQL and Timestamp.valueOf() choose the later one. */
    private static ZonedDateTime zoned(LocalDateTime local) {
        return local.atZone(ZoneId.systemDefault()).withLaterOffsetAtOverlap();
    }

    static TimeZone zone(Calendar calendar) {
        return calendar == null ? TimeZone.getDefault() : calendar.getTimeZone();
    }
}
