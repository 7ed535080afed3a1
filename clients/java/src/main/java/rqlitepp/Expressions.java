package rqlitepp;

import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.function.Function;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * Rewrites one statement for compatibility=postgresql. Pure.
 *
 * <p>The clock gets fractions and the JVM's zone. A comparison with a time fails for a value that would compare
 * wrongly. If a parameter is an amount, arithmetic loses its binary error. Everything else stays as it is.
 *
 * <p>This is no parser. Within each pair of parentheses and each CASE, every part has a letter for its kind, and
 * patterns over those letters find the expressions whose neighbors show that they are complete:
 * <pre>
 * T D C  a timestamp, a date, a time of day     a  an amount         s  sum() or avg()    n  any other operand
 * + *    additive and multiplicative operators  =  comparison or IN  B  BETWEEN           &amp;  AND
 * k      what any expression can follow         S  the same, but not a comparison
 * x      what binds its neighbors in another way
 * </pre>
 */
final class Expressions {
    private static final Pattern TOKEN = Pattern.compile("(?i)((?:\\d+\\.?\\d*|\\.\\d+)(?:e[-+]?\\d+)?+(?!\\w)|x'\\w*'"
            + "|<<|>>|->>?|[<>=!]++)|" + Sql.TOKEN.pattern(), Pattern.DOTALL);
    private static final Pattern ARITHMETIC =
            Pattern.compile("(?<=^|[kS=B&])(\\+?[nas](?:[+*]\\+?[nas])++|\\+?s)(?![x+*])");
    private static final Pattern COMPARISON =
            Pattern.compile("(?<=^|[k&])(?<!B[^&]{1,20}&)[nasTDC](k?=|k?B[nasTDC]&)[nasTDC](?![x+*=])");
    private static final Pattern TIME_ARITHMETIC = Pattern.compile("[TDC][+*]|[+*][TDC]");
    /** Operators that have the letter n or x. Where an operand is due, SQLite takes those words for names. */
    private static final Set<String> SYMBOL_OPERATORS = Set.of("%", "|", "&", "~", "<<", ">>", "->", "->>");
    private static final Set<String> WORD_OPERATORS =
            Set.of("IS", "LIKE", "GLOB", "REGEXP", "MATCH", "ESCAPE", "COLLATE");
    private static final int CHARACTERS_MAX = 500_000;
    private static final String CLOCK = " rtrim(rtrim(strftime('%s%%H:%%M:%%f', %s), '0'), '.')";
    private static final Map<String, Character> FUNCTIONS =
            Map.of("DATETIME", 'T', "DATE", 'D', "SUM", 's', "AVG", 's');
    private static final Map<Character, String> ENCODINGS =
            Map.of('T', CompatibleValues.TIMESTAMP, 'D', CompatibleValues.DATE, 'C', CompatibleValues.TIME);

    final String text;
    /** Those of its words that may name a table, if the statement has a time. */
    final Set<String> names = new HashSet<>();
    /** The pattern that the values of each column must match that is compared with a time. Names are in lower case. */
    final Map<String, String> comparedColumns = new HashMap<>();

    private final String sql;
    private final Matcher token;
    private final String parameterKinds;
    private final int offsetSeconds;
    private final Map<String, Integer> numbersOfNames = new HashMap<>();
    private int parameterCount;
    private int position;
    private boolean hasTime;
    private boolean isChanged;

    /**
     * Each text begins with the white space and the comments before it.
     *
     * @param plain without the corrections that enclosing arithmetic makes needless
     * @param size SQL for the magnitude that the binary error of `plain` is proportional to
     * @param roundings one for each operand and operator; each adds at most 2^-53 of the size to that error
     */
    private record Part(char kind, String text, String plain, String size, int roundings) {
        Part(char kind, String text) {
            this(kind, text, text, kind == '+' ? "+" : kind == '*' ? text : " abs(1.0 * " + text + ")", 1);
        }
    }

    /** The offset is that of the JVM's zone. */
    Expressions(String sql, String parameterKinds, int offsetSeconds) throws SQLException {
        this.sql = sql;
        this.parameterKinds = parameterKinds;
        this.offsetSeconds = offsetSeconds;
        token = TOKEN.matcher(sql);
        String rewritten = readGroup("", "").text() + sql.substring(position);
        text = isChanged ? rewritten : sql;
        if (!hasTime) {
            names.clear();
        }
    }

    /** Reads up to and including the closing parenthesis or END. `head` is the word before the opening one, or CASE. */
    private Part readGroup(String head, String opening) throws SQLException {
        List<Part> parts = new ArrayList<>();
        String previous = "";
        String closing = "";
        boolean assigns = false;
        boolean followsOperand = false; // within a CASE; otherwise, END is a column
        while (closing.isEmpty() && token.find()) {
            if (token.group(1) == null && token.group(2) == null) { // a comment
                continue;
            }
            String space = sql.substring(position, token.start());
            String word = token.group().toUpperCase(Locale.ROOT);
            position = token.end();
            assigns = word.equals("SET") || assigns && !word.equals("WHERE") && !word.equals("RETURNING");
            if (head.equals("CAST") && previous.equals("AS") && word.matches("DATE|(DATE)?TIME.*")) {
                throw refusal("a cast to " + word, "SQLite would keep only the first number");
            } else if (word.equals(")") || word.equals("END") && followsOperand) {
                closing = space + token.group();
            } else if (word.equals("CASE") && !previous.equals(".")) {
                parts.add(readGroup(word, space + token.group()));
                word = "END";
            } else {
                add(parts, previous, word, word.equals("(") ? readGroup(previous, space + word)
                        : single(space, previous, word, assigns));
            }
            if (head.equals("CASE") && !word.equals("NOT")) {
                followsOperand = lastKinds(parts, 1).matches("[nasTDCx]") && !word.equals(".")
                        && !SYMBOL_OPERATORS.contains(word) && !(followsOperand && WORD_OPERATORS.contains(word));
            }
            previous = previous.equals(".") ? "" : word; // a qualified name is no keyword
        }
        String kinds = kindsOf(parts);
        if (TIME_ARITHMETIC.matcher(kinds).find()) {
            throw refusal("arithmetic on a time", "calculate in Java, or use datetime() or date()");
        }
        boolean isTime = kinds.matches(head.equals("IN") ? "([TDC])(?:k\\1)*+" : "[TDC]");
        parts = replace(replace(parts, ARITHMETIC, this::calculated), COMPARISON, this::guarded);
        String text = opening + join(parts, Part::text) + closing;
        if (text.length() > CHARACTERS_MAX + 100L * sql.length()) { // each call multiplies the copies
            throw refusal("arithmetic in so many nested calls", "calculate a part of it in a subquery in FROM");
        }
        if (head.equals("IN") && !isTime) { // a list is no operand
            return new Part('x', text);
        }
        if (FUNCTIONS.getOrDefault(head, 'n') == 's' && (parts.size() != 1 || isTime)) {
            return new Part('n', text, text, sizeOfTerm(parts), 2);
        }
        return parts.size() != 1 || isTime ? new Part(isTime ? kinds.charAt(0) : 'n', text)
                : new Part('n', text, opening + parts.get(0).plain() + closing, "(" + parts.get(0).size() + ")",
                        parts.get(0).roundings());
    }

    /** The argument of sum() or avg() without its sign, because the terms may cancel each other. */
    private static String sizeOfTerm(List<Part> parts) {
        List<String> words = parts.stream()
                .map(part -> String.join(" ", Sql.tokens(part.text())).toUpperCase(Locale.ROOT)).toList();
        int begin = !words.isEmpty() && words.get(0).matches("DISTINCT|ALL") ? 1 : 0;
        int end = words.contains("ORDER") ? words.indexOf("ORDER") : words.size();
        return "(" + join(parts.subList(0, begin), Part::text) + " abs(1.0 * ("
                + join(parts.subList(begin, end), Part::text) + ")))";
    }

    /** A qualified name is one part, and so is a call with its FILTER and OVER clauses. */
    private void add(List<Part> parts, String previous, String word, Part next) {
        Part part = next;
        boolean continues = word.equals("(") || word.equals(".") || previous.equals(".");
        if (continues && !parts.isEmpty() && parts.get(parts.size() - 1).kind() == 'n') {
            String name = parts.remove(parts.size() - 1).text();
            char kind = word.equals("(") ? FUNCTIONS.getOrDefault(previous, 'n') : 'n';
            part = kind == 's'
                    ? new Part(kind, name + next.plain(), name + next.plain(), name + next.size(), next.roundings() + 1)
                    : new Part(kind, name + next.text());
        } else if (previous.matches("FILTER|OVER") && (lastKinds(parts, 2) + next.kind()).matches("[ns]xn")) {
            String clause = parts.remove(parts.size() - 1).text() + next.text();
            Part call = parts.remove(parts.size() - 1);
            String text = call.text() + clause;
            part = call.kind() == 's'
                    ? new Part('s', text, text, call.size() + clause, call.roundings()) : new Part('n', text);
        }
        hasTime |= ENCODINGS.containsKey(part.kind());
        parts.add(part);
    }

    /** The current token. */
    private Part single(String space, String previous, String word, boolean assigns) {
        String text = token.group();
        char kind = switch (previous.equals(".") ? "" : word) {
            case "CURRENT_TIMESTAMP" -> 'T';
            case "CURRENT_DATE" -> 'D';
            case "CURRENT_TIME" -> 'C';
            case "+", "-" -> '+';
            case "*", "/" -> '*';
            case "=", "==", "<>", "!=", "<", "<=", ">", ">=", "IN" -> '=';
            case "BETWEEN" -> 'B';
            case "AND" -> '&';
            case "SET", "," -> assigns ? 'S' : 'k';
            case "NOT", "FROM" -> previous.matches("IS|DISTINCT") ? 'S' : 'k';
            case "SELECT", "DISTINCT", "ALL", "ON", "WHERE", "BY", "HAVING", "VALUES", "RETURNING", "WHEN", "THEN",
                    "ELSE", "OR" -> 'k';
            case "COLLATE", "OVER", "FILTER" -> 'x';
            default -> SYMBOL_OPERATORS.contains(word) ? 'x' : 'n';
        };
        if (ENCODINGS.containsKey(kind)) {
            isChanged = true;
            String now = kind == 'T' ? "'now'" : "'now', '" + offsetSeconds + " seconds'";
            text = kind == 'D' ? " date(" + now + ")" : CLOCK.formatted(kind == 'T' ? "%Y-%m-%d " : "", now);
        } else if (Sql.isParameter(text)) { // a copy must have the same number
            int number = text.matches("\\?\\d{1,6}") ? Integer.parseInt(text.substring(1))
                    : numbersOfNames.getOrDefault(text, parameterCount + 1);
            parameterCount = Math.max(parameterCount, number);
            numbersOfNames.put(text.equals("?") ? "" : text, number);
            kind = number >= 1 && number <= parameterKinds.length() ? parameterKinds.charAt(number - 1) : 'n';
            text = "?" + number + " ";
        } else if (kind == 'n') {
            names.add(Sql.unquote(text));
        }
        return new Part(kind, space + text);
    }

    /**
     * Rounds to the 15th digit of the operands, but only if that moves the result by no more than their binary error.
     * Integers, quotients such as a third, and results that really have more digits therefore stay as they are.
     */
    private Part calculated(List<Part> parts) {
        String plain = join(parts, Part::plain);
        String text = plain;
        String size = join(parts, Part::size);
        int roundings = parts.stream().mapToInt(Part::roundings).sum();
        if (parameterKinds.contains("a")) {
            isChanged = true;
            double error = Math.scalb(roundings + 1.0, -53); // the rounded result is binary too
            String rounded = "round(" + plain + ", 14 - floor(log10(" + size + ")))";
            text = " iif(typeof(" + plain + ") = 'real' AND abs(" + plain + " - " + rounded + ") <= " + error + " * ("
                    + size + "), " + rounded + ", " + plain + ")";
        }
        return new Part('n', text, plain, size, roundings);
    }

    /** The comparison itself stays, so that an index still applies. */
    private Part guarded(List<Part> parts) {
        char kind = parts.stream().map(Part::kind).filter(ENCODINGS::containsKey).findFirst().orElse('n');
        StringBuilder guards = new StringBuilder();
        for (Part part : kind == 'n' ? List.<Part>of() : parts) {
            if (part.kind() != kind && "nasTDC".indexOf(part.kind()) >= 0) {
                isChanged = true;
                List<String> words = Sql.tokens(part.plain());
                comparedColumns.merge(Sql.unquote(words.get(words.size() - 1)).toLowerCase(Locale.ROOT),
                        ENCODINGS.get(kind), (first, second) -> first.equals(second) ? first : "");
                String problem = part.plain().strip() + " is compared with a time, but has a value of another kind or "
                        + "encoding" + CompatibleValues.ADVICE;
                guards.append("iif(" + part.plain() + " IS NULL OR " + part.plain() + " REGEXP '^" + ENCODINGS.get(kind)
                        + "$', 1, raise_error('" + problem.replace("'", "''") + "')) AND ");
            }
        }
        String text = join(parts, Part::text);
        return new Part('n', guards.isEmpty() ? text : " (" + guards + text + ")");
    }

    private static List<Part> replace(List<Part> parts, Pattern pattern, Function<List<Part>, Part> merge) {
        List<Part> result = new ArrayList<>();
        int end = 0;
        for (Matcher match = pattern.matcher(kindsOf(parts)); match.find();) {
            result.addAll(parts.subList(end, match.start()));
            end = match.end();
            result.add(merge.apply(parts.subList(match.start(), end)));
        }
        result.addAll(parts.subList(end, parts.size()));
        return result;
    }

    private static String kindsOf(List<Part> parts) {
        return join(parts, part -> String.valueOf(part.kind()));
    }

    private static String lastKinds(List<Part> parts, int count) {
        return kindsOf(parts.subList(Math.max(parts.size() - count, 0), parts.size()));
    }

    private static String join(List<Part> parts, Function<Part, String> field) {
        return parts.stream().map(field).collect(Collectors.joining());
    }

    private static SQLException refusal(String construct, String advice) {
        return new SQLFeatureNotSupportedException(
                construct + " is not supported with compatibility=postgresql; " + advice, "HYC00");
    }
}
