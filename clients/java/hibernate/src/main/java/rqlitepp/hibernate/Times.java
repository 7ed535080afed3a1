package rqlitepp.hibernate;

import java.time.LocalDateTime;
import java.time.MonthDay;
import java.time.ZoneOffset;
import java.time.zone.ZoneOffsetTransition;
import java.time.zone.ZoneOffsetTransitionRule;
import java.time.zone.ZoneRules;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TimeZone;
import java.util.TreeMap;
import java.util.stream.IntStream;
import java.util.stream.LongStream;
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
record Times(boolean storesText, TimeZone zone) {
    private static final Set<String> CLOCKS = Set.of("current_date", "current_time", "current_timestamp", "local_date",
            "local_time", "local_datetime", "offset_datetime", "instant");
    private static final Set<String> OPERATIONS = Set.of("timestampadd", "cast", "min", "max");
    private static final long DAY = 86_400_000_000L;
    private static final long YEAR_1900 = -2_208_988_800L;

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

    /**
     * For a column, without the option: the clock gives text in whole seconds, and an operation keeps the encoding.
     * As in Release 6, a timestamp that is text has days of 24 hours.
     */
    Sql encodeForStorage(SqlAstNode time) {
        Times scale = kind(time) == Kind.TIMESTAMP ? new Times(false, TimeZone.getTimeZone("UTC")) : this;
        SqlAstNode source = time;
        while (isCalculated(source)) {
            FunctionExpression call = (FunctionExpression) source;
            if (call.getArguments().isEmpty()) {
                return scale.seconds(time, true);
            }
            source = call.getArguments().get(call.getFunctionName().equals("timestampadd") ? 2 : 0);
        }
        return ifText(source, scale.seconds(time, true), encode(time));
    }

    /** A column with TEXT affinity also holds milliseconds as text. */
    static Sql ifText(SqlAstNode time, SqlAstNode then, SqlAstNode otherwise) {
        return new Sql("iif(?1 glob '[0-9]*[-:]*',?2,?3)", time, then, otherwise);
    }

    /** With a fraction, but without trailing zeros. */
    Sql text(SqlAstNode time, boolean isLocal) {
        return kind(time) == Kind.DATE ? seconds(time, isLocal)
                : new Sql("rtrim(rtrim(?1||format('.%06d',?2),'0'),'.')", seconds(time, isLocal),
                        remainder(micros(time, isLocal), 1_000_000));
    }

    private Sql seconds(SqlAstNode time, boolean isLocal) {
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
        Sql number = new Sql("(?1*1000)", time);
        if (!storesText && RqliteTranslator.isBoundAsNumber(time)) {
            return convert(number, false, isLocal);
        }
        Sql parsed = new Sql("(unixepoch(?1)*1000000+cast(round(('0'||substr(?1,instr(?1||'.','.')))*1e6) as integer))",
                time);
        Sql text = kind(time) == Kind.TIME ? remainder(parsed, DAY) : parsed;
        boolean isTextLocal = kind(time) != Kind.TIMESTAMP
                || !storesText && RqliteTranslator.type(time, false) == SqlTypes.LOCAL_DATE_TIME;
        Sql error = new Sql("iif(?1 is null,null,raise_error('compatibility=postgresql needs times stored as text'))",
                time);
        return storesText || !isTextLocal
                ? convert(ifText(time, text, storesText ? error : number), isTextLocal, isLocal)
                : ifText(time, convert(text, true, isLocal), convert(number, false, isLocal));
    }

    private static Sql add(Sql time, SqlAstNode amount, TemporalUnit unit) {
        int months = switch (unit) {
            case YEAR -> 12;
            case QUARTER -> 3;
            case MONTH -> 1;
            default -> 0;
        };
        // Hibernate names the unit SECOND for an attribute that is a Duration, although its column has nanoseconds.
        TemporalUnit stored = RqliteTranslator.type(amount, false) == SqlTypes.DURATION ? TemporalUnit.NATIVE : unit;
        return months == 0 ? new Sql("(?1+cast(round((?2)*" + length(stored) + ") as integer))", time, amount)
                : new Sql("(unixepoch(?1,((?2)*" + months + ")||' months','floor')*1000000+?3)", format("%F", time),
                        amount, remainder(time, DAY));
    }

    /**
     * For the arguments of timestampdiff(). As on PostgreSQL, units below a day have a fraction, and two dates give an
     * age. Other years and all months are counted on the calendar, as in Release 6, because PostgreSQL drops them.
     */
    Sql difference(List<? extends SqlAstNode> arguments) {
        TemporalUnit unit = ((DurationUnit) arguments.get(0)).getUnit();
        boolean isLocal = !isInstant(arguments.get(1)) && !isInstant(arguments.get(2));
        Sql from = micros(arguments.get(1), isLocal);
        Sql to = micros(arguments.get(2), isLocal);
        if (unit == TemporalUnit.YEAR && kind(arguments.get(1)) == Kind.DATE && kind(arguments.get(2)) == Kind.DATE) {
            return new Sql("((?2-?1)/10000)", format("%Y%m%d", from), format("%Y%m%d", to));
        } else if (unit == TemporalUnit.YEAR || unit == TemporalUnit.MONTH) {
            return new Sql(unit == TemporalUnit.YEAR ? "(?2-?1)" : "((?2-?1)*12+?4-?3)", format("%Y", from),
                    format("%Y", to), format("%m", from), format("%m", to));
        }
        return new Sql("((?2-?1)" + (length(unit) < 1 ? "*1000" : "/" + (long) length(unit))
                + (unit.isDateUnit() || length(unit) < 1 ? ")" : ".0)"), from, to);
    }

    /** For the arguments of extract(). */
    Sql extract(List<? extends SqlAstNode> arguments) {
        TemporalUnit unit = ((ExtractUnit) arguments.get(0)).getUnit();
        boolean isUnixTime = isInstant(arguments.get(1)) || !storesText // as in Release 6
                && arguments.get(1) instanceof FunctionExpression call
                && call.getFunctionName().equals("current_timestamp");
        Sql time = micros(arguments.get(1), unit != TemporalUnit.EPOCH || !isUnixTime);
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
     * The server knows no zones, and a subquery could not take an aggregate or a window function. So time is divided
     * into periods that have at most one transition, and a string has a letter for the offset before each period. A
     * time after its period's transition is shifted into the next period. The offsets come from TimeZone, as those of
     * java.sql.Timestamp do, and it has no rules before 1900. After the last period, the yearly rules apply.
     */
    private Sql convert(Sql micros, boolean isLocal, boolean toLocal) {
        ZoneRules rules = zone.toZoneId().getRules();
        String sign = toLocal ? "+" : "-";
        if (isLocal == toLocal) {
            return micros;
        } else if (rules.isFixedOffset()) {
            return new Sql("(?1" + sign + "(" + zone.getRawOffset() * 1000L + "))", micros);
        }
        long period = 90 * 86_400;
        long origin = YEAR_1900 - 2 * period;
        var offsets = new TreeMap<Long, Integer>(Map.of(-1L, zone.getOffset(origin * 1000) / 1000)); // since origin
        LongStream listed = rules.getTransitions().stream().mapToLong(ZoneOffsetTransition::toEpochSecond);
        for (long time : LongStream.concat(LongStream.of(YEAR_1900), listed.filter(t -> t > YEAR_1900)).toArray()) {
            int offset = zone.getOffset(time * 1000) / 1000;
            long start = time + (isLocal ? offset : 0) - origin;
            period = Math.min(period, start - offsets.lastKey());
            offsets.put(start, offset);
        }
        List<Integer> distinct = offsets.values().stream().distinct().toList();
        StringBuilder letters = new StringBuilder();
        for (long start = 0; start <= offsets.lastKey(); start += period) {
            letters.append((char) ('a' + distinct.indexOf(offsets.lowerEntry(start).getValue())));
        }
        StringBuilder shifts = new StringBuilder();
        for (long start : offsets.tailMap(0L).keySet()) {
            shifts.append(" when ").append(start / period).append(" then ").append(period - start % period);
        }
        StringBuilder meanings = new StringBuilder();
        distinct.forEach(each -> meanings.append(" when '" + (char) ('a' + distinct.indexOf(each)) + "' then " + each));
        List<ZoneOffsetTransitionRule> yearly = rules.getTransitionRules();
        Sql later = yearly.isEmpty() ? new Sql("" + offsets.lastEntry().getValue())
                : new Sql("iif((?1)=(?2)," + yearly.get(0).getOffsetBefore().getTotalSeconds() + ","
                        + yearly.get(0).getOffsetAfter().getTotalSeconds() + ")",
                        hasPassed(yearly.get(0), micros, isLocal), hasPassed(yearly.get(1), micros, isLocal));
        return new Sql("(?1" + sign + "1000000*case substr('" + letters + "',1+(?2+case ?2/" + period + shifts
                + " else 0 end)/" + period + ",1)" + meanings + " when '' then ?3 end)", micros,
                new Sql("max(0,cast(?1+" + -origin * 1_000_000 + " as integer)/1000000)", micros), later);
    }

    /** Whether the rule's weekday has occurred since the rule's earliest date. In December, it is false again. */
    private static Sql hasPassed(ZoneOffsetTransitionRule rule, Sql micros, boolean isLocal) {
        LocalDateTime earliest = IntStream.range(2001, 2029).mapToObj(rule::createTransition)
                .map(each -> isLocal ? each.getDateTimeAfter()
                        : LocalDateTime.ofInstant(each.getInstant(), ZoneOffset.UTC))
                .min(Comparator.comparing(MonthDay::from)).orElseThrow();
        return new Sql("strftime('--%m-%d',?1/1000000-" + earliest.toLocalTime().toSecondOfDay()
                + ",'unixepoch','-6 days','weekday " + earliest.getDayOfWeek().getValue() % 7 + "') between '"
                + MonthDay.from(earliest) + "' and '--12'", micros);
    }
}
