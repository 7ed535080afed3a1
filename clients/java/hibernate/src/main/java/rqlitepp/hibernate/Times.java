package rqlitepp.hibernate;

import java.time.Instant;
import java.time.ZoneId;
import java.time.zone.ZoneOffsetTransition;
import java.time.zone.ZoneRules;
import java.util.List;
import java.util.Set;
import java.util.TimeZone;
import org.hibernate.query.common.TemporalUnit;
import org.hibernate.sql.ast.tree.SqlAstNode;
import org.hibernate.sql.ast.tree.expression.DurationUnit;
import org.hibernate.sql.ast.tree.expression.ExtractUnit;
import org.hibernate.sql.ast.tree.expression.FunctionExpression;
import org.hibernate.type.SqlTypes;

/**
 * The SQL for HQL's operations on times, with the results of PostgreSQL. It calculates in microseconds since 1970, on
 * one of two scales: UTC, or the local time of the JVM's zone.
 *
 * @param storesText whether the driver has compatibility=postgresql. Otherwise it stores milliseconds, but a column
 *     can also hold the text of CURRENT_TIMESTAMP.
 */
record Times(boolean storesText) {
    private static final Set<String> CLOCKS = Set.of("current_date", "current_time", "current_timestamp", "local_date",
            "local_time", "local_datetime", "offset_datetime", "instant");
    private static final Set<String> OPERATIONS = Set.of("timestampadd", "cast", "min", "max");
    private static final long DAY = 86_400_000_000L;
    private static final long YEAR_1900 = -2_208_988_800L;
    private static final long YEAR_2100 = 4_102_444_800L;
    /** A column with TEXT affinity also holds milliseconds as text. */
    private static final String IF_TEXT = "iif(?1 glob '[0-9]*[-:]*',?2,?3)";

    enum Kind { DATE, TIME, TIMESTAMP }

    /** Null for a node that is not a time. */
    static Kind kind(SqlAstNode node) {
        return switch (RqliteTranslator.type(node, true)) {
            case SqlTypes.DATE -> Kind.DATE;
            case SqlTypes.TIME, SqlTypes.TIME_UTC, SqlTypes.TIME_WITH_TIMEZONE -> Kind.TIME;
            case SqlTypes.TIMESTAMP, SqlTypes.TIMESTAMP_UTC, SqlTypes.TIMESTAMP_WITH_TIMEZONE -> Kind.TIMESTAMP;
            default -> null;
        };
    }

    /** Whether the node is a time that this class calculates, as opposed to one that it only decodes. */
    static boolean isCalculated(SqlAstNode node) {
        return node instanceof FunctionExpression call && kind(node) != null
                && (call.getArguments().size() > 1 ? OPERATIONS : CLOCKS).contains(call.getFunctionName());
    }

    private static boolean isInstant(SqlAstNode time) {
        return Set.of(SqlTypes.TIMESTAMP_UTC, SqlTypes.INSTANT).contains(RqliteTranslator.type(time, false));
    }

    /** The time in the encoding of the driver's parameters. */
    Sql encode(SqlAstNode time) {
        return storesText ? text(time, kind(time) != Kind.TIMESTAMP) : new Sql("(?1/1000)", micros(time, false));
    }

    /** For a column, without the option: the clock gives text in whole seconds, and an operation keeps the encoding. */
    Sql encodeForStorage(SqlAstNode time) {
        SqlAstNode source = time;
        while (isCalculated(source)) {
            FunctionExpression call = (FunctionExpression) source;
            if (call.getArguments().isEmpty()) {
                return seconds(time, kind(time) != Kind.TIMESTAMP);
            }
            source = call.getArguments().get(call.getFunctionName().equals("timestampadd") ? 2 : 0);
        }
        return new Sql(IF_TEXT, source, seconds(time, kind(time) != Kind.TIMESTAMP), encode(time));
    }

    /** With a fraction, but without trailing zeros. */
    Sql text(SqlAstNode time, boolean isLocal) {
        return kind(time) == Kind.DATE ? seconds(time, isLocal)
                : new Sql("rtrim(rtrim(?1||format('.%06d',?2),'0'),'.')", seconds(time, isLocal),
                        remainder(micros(time, isLocal), 1_000_000));
    }

    Sql seconds(SqlAstNode time, boolean isLocal) {
        return format(kind(time) == Kind.DATE ? "%F" : kind(time) == Kind.TIME ? "%T" : "%F %T", micros(time, isLocal));
    }

    Sql micros(SqlAstNode time, boolean isLocal) {
        if (!isCalculated(time)) {
            return decode(time, isLocal);
        }
        List<? extends SqlAstNode> arguments = ((FunctionExpression) time).getArguments();
        String name = ((FunctionExpression) time).getFunctionName();
        if (name.equals("min") || name.equals("max")) {
            return Sql.extreme(name, arguments.stream().map(each -> micros(each, isLocal)).toList());
        }
        TemporalUnit unit = name.equals("timestampadd") ? ((DurationUnit) arguments.get(0)).getUnit() : null;
        boolean needsZone = kind(time) != Kind.TIMESTAMP
                || (unit == null ? isLocal : unit.isDateUnit() || !isInstant(arguments.get(2)));
        Sql value = unit != null ? add(micros(arguments.get(2), needsZone), arguments.get(1), unit)
                : name.equals("cast") ? micros(arguments.get(0), needsZone)
                : convert(new Sql("(cast(round(unixepoch('subsec')*1000) as integer)*1000)"), false, needsZone);
        return convert(switch (kind(time)) {
            case DATE -> new Sql("(?1-?2)", value, remainder(value, DAY));
            case TIME -> remainder(value, DAY);
            case TIMESTAMP -> value;
        }, needsZone, isLocal);
    }

    private Sql decode(SqlAstNode time, boolean isLocal) {
        Sql number = convert(new Sql("(?1*1000)", time), false, isLocal);
        if (!storesText && RqliteTranslator.isBoundAsNumber(time)) {
            return number;
        }
        Sql parsed = new Sql("(unixepoch(?1)*1000000+cast(round(('0'||substr(?1,instr(?1||'.','.')))*1e6) as integer))",
                time);
        boolean isTextLocal = kind(time) != Kind.TIMESTAMP
                || !storesText && RqliteTranslator.type(time, false) == SqlTypes.LOCAL_DATE_TIME;
        Sql text = convert(kind(time) == Kind.TIME ? remainder(parsed, DAY) : parsed, isTextLocal, isLocal);
        return new Sql(IF_TEXT, time, text, !storesText ? number : new Sql(
                "iif(?1 is null,null,raise_error('compatibility=postgresql needs times stored as text'))", time));
    }

    private static Sql add(Sql time, SqlAstNode amount, TemporalUnit unit) {
        int months = switch (unit) {
            case YEAR -> 12;
            case QUARTER -> 3;
            case MONTH -> 1;
            default -> 0;
        };
        return months == 0 ? new Sql("(?1+cast(round((?2)*" + length(unit) + ") as integer))", time, amount)
                : new Sql("(unixepoch(?1,((?2)*" + months + ")||' months','floor')*1000000+?3)", format("%F", time),
                        amount, remainder(time, DAY));
    }

    /** For the arguments of timestampdiff(). As on PostgreSQL, units below a day have a fraction. */
    Sql difference(List<? extends SqlAstNode> arguments) {
        TemporalUnit unit = ((DurationUnit) arguments.get(0)).getUnit();
        boolean isLocal = !isInstant(arguments.get(1)) && !isInstant(arguments.get(2));
        Sql from = micros(arguments.get(1), isLocal);
        Sql to = micros(arguments.get(2), isLocal);
        if (unit == TemporalUnit.YEAR && kind(arguments.get(1)) == Kind.DATE && kind(arguments.get(2)) == Kind.DATE) {
            return new Sql("((?2-?1)/10000)", format("%Y%m%d", from), format("%Y%m%d", to));
        }
        return new Sql("((?2-?1)" + (length(unit) < 1 ? "*1000" : "/" + (long) length(unit))
                + (unit.isDateUnit() || length(unit) < 1 ? ")" : ".0)"), from, to);
    }

    /** For the arguments of extract(). */
    Sql extract(List<? extends SqlAstNode> arguments) {
        TemporalUnit unit = ((ExtractUnit) arguments.get(0)).getUnit();
        Sql time = micros(arguments.get(1), unit != TemporalUnit.EPOCH || !isInstant(arguments.get(1)));
        return switch (unit) {
            case EPOCH -> new Sql("(?1/1e6)", time);
            case SECOND -> new Sql("(?1/1e6)", remainder(time, 60_000_000));
            case QUARTER -> new Sql("((?1+2)/3)", format("%m", time));
            case DAY_OF_WEEK -> new Sql("(?1+1)", format("%w", time));
            default -> new Sql("cast(?1 as integer)", format(switch (unit) {
                case YEAR -> "%Y";
                case MONTH -> "%m";
                case WEEK -> "%V";
                case DAY, DAY_OF_MONTH -> "%d";
                case DAY_OF_YEAR -> "%j";
                case HOUR -> "%H";
                case MINUTE -> "%M";
                default -> throw new UnsupportedOperationException("rqlite++ cannot extract the field " + unit);
            }, time));
        };
    }

    /** In microseconds. */
    private static double length(TemporalUnit unit) {
        return switch (unit) {
            case NANOSECOND, NATIVE -> 0.001;
            case SECOND -> 1e6;
            case MINUTE -> 60e6;
            case HOUR -> 3600e6;
            case DAY -> DAY;
            case WEEK -> 7 * DAY;
            default -> throw new UnsupportedOperationException("a " + unit + " has no fixed length; use days");
        };
    }

    /** SQLite's / and % round toward zero, so these two functions first add a multiple of a day. */
    private static Sql format(String format, Sql micros) {
        return new Sql("strftime('" + format + "',(?1+" + 1_000_000 * DAY + ")/1000000-" + DAY + ",'unixepoch')",
                micros);
    }

    private static Sql remainder(Sql micros, long divisor) {
        return new Sql("((?1+" + 1_000_000 * DAY + ")%" + divisor + ")", micros);
    }

    /**
     * The server knows no zones, so the SQL lists each offset with the time at which it ends. The offsets come from
     * TimeZone, as those of java.sql.Timestamp do, and it has no rules before 1900. The error is that about an
     * invalid JSON path, because a node of Release 5 lacks raise_error().
     */
    private static Sql convert(Sql micros, boolean isLocal, boolean toLocal) {
        TimeZone zone = TimeZone.getDefault();
        ZoneRules rules = ZoneId.systemDefault().getRules();
        String sign = toLocal ? "+" : "-";
        if (isLocal == toLocal) {
            return micros;
        } else if (rules.isFixedOffset()) {
            return new Sql("(?1" + sign + "(" + zone.getRawOffset() * 1000L + "))", micros);
        }
        StringBuilder periods = new StringBuilder();
        long end = YEAR_1900;
        while (end < YEAR_2100) {
            periods.append('(').append(end + (isLocal ? zone.getOffset(end * 1000) / 1000 : 0)).append("e6,")
                    .append(zone.getOffset(end * 1000 - 1) / 1000).append("),");
            ZoneOffsetTransition next = rules.nextTransition(Instant.ofEpochSecond(end));
            end = next == null ? Long.MAX_VALUE : next.toEpochSecond();
        }
        return new Sql("(?1" + sign + "1000000*(select ifnull(column2,?2) from (values" + periods
                + "(9e18,?3)) where ?1<column1 limit 1))", micros,
                new Sql("json_extract('{}','a local time after 2099 needs a JVM whose zone has a fixed offset')"),
                new Sql(end == Long.MAX_VALUE ? "" + zone.getRawOffset() / 1000 : "null"));
    }
}
