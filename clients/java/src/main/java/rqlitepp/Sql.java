package rqlitepp;

import java.util.ArrayList;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * What the driver has to know about a statement before it sends it.
 *
 * @param text without a final semicolon or comment
 * @param json the text as a JSON string
 * @param verb the keyword after any WITH clause, "COMMIT" for END, or "ROLLBACK TO"
 * @param subject the savepoint or the PRAGMA, in upper case
 * @param isPlain a well-formed COMMIT, ROLLBACK, or BEGIN that takes no lock: it need not be sent at once
 */
record Sql(String text, String json, String verb, String subject, int parameterCount, boolean isUpsert,
        boolean isConcurrent, boolean hasReturning, boolean isPlain) {
    static final Pattern TOKEN = Pattern.compile("\\x{FEFF}|" // SQLite skips a byte order mark
            + "--[^\\n]*+|/\\*.*?(?:\\*/|\\z)|((?:'[^']*+')++|(?:\"[^\"]*+\")++|(?:`[^`]*+`)++|\\[[^\\]]*+]|\\?[0-9]*+"
            + "|[:@$]?[\\w\\P{ASCII}][\\w$\\P{ASCII}]*+|\\S)", Pattern.DOTALL);
    private static final Pattern TRIGGER =
            Pattern.compile("(EXPLAIN (QUERY PLAN )?)?CREATE (TEMP |TEMPORARY )?TRIGGER ");
    private static final Pattern PLAIN = Pattern.compile(
            "(?i)\\s*((BEGIN|COMMIT|END|ROLLBACK)( TRANSACTION)?|"
            + "BEGIN (DEFERRED|CONCURRENT|READ COMMITTED|TRANSACTION READONLY))");
    private static final Pattern SETS_EDITION = Pattern.compile("(?i)PRAGMA (\\S+ \\. )?\\W?EDITION\\W? [=(]");
    private static final Set<String> CHANGES = Set.of("INSERT", "REPLACE", "UPDATE", "DELETE");
    private static final Set<String> READS = Set.of("SELECT", "VALUES", "EXPLAIN");
    private static final Set<String> CONTROL =
            Set.of("BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT", "RELEASE", "ROLLBACK TO");
    private static final TextCache<List<Sql>> SCRIPTS = new TextCache<>();

    boolean onlyReads() {
        return READS.contains(verb);
    }

    boolean changesRows() {
        return CHANGES.contains(verb);
    }

    boolean controlsTransaction() {
        return CONTROL.contains(verb);
    }

    boolean setsEdition() {
        return verb.equals("PRAGMA") && SETS_EDITION.matcher(String.join(" ", tokens(text))).lookingAt();
    }

    static String quote(String name) {
        return '"' + name.replace("\"", "\"\"") + '"';
    }

    /** As written, without comments. */
    static List<String> tokens(String text) {
        return TOKEN.matcher(text).results().map(match -> match.group(1)).filter(Objects::nonNull).toList();
    }

    /** The statements of a script, without empty ones. */
    static List<Sql> split(String script) {
        List<Sql> statements = SCRIPTS.get(script);
        if (statements == null) {
            statements = List.copyOf(parse(script));
            SCRIPTS.put(script, statements);
        }
        return statements;
    }

    private static List<Sql> parse(String script) {
        List<Sql> statements = new ArrayList<>();
        List<String> tokens = new ArrayList<>();
        int begin = 0;
        int end = 0;
        for (Matcher match = TOKEN.matcher(script); match.find();) {
            String token = match.group(1);
            if (";".equals(token) && !isInTrigger(tokens)) {
                if (!tokens.isEmpty()) {
                    statements.add(examine(script.substring(begin, end), tokens));
                }
                tokens.clear();
                begin = match.end();
            } else if (token != null) {
                tokens.add(isParameter(token) ? token : upper(token));
                end = match.end();
            }
        }
        if (!tokens.isEmpty()) {
            statements.add(examine(script.substring(begin, end), tokens));
        }
        return statements;
    }

    /** Whether a semicolon after these tokens belongs to the body of a trigger. */
    private static boolean isInTrigger(List<String> tokens) {
        int count = tokens.size();
        return TRIGGER.matcher(String.join(" ", tokens.subList(0, Math.min(count, 7)))).lookingAt()
                && !tokens.subList(count - 2, count).equals(List.of(";", "END"));
    }

    private static Sql examine(String text, List<String> tokens) {
        String verb = verbOf(tokens);
        String subject = tokens.get(verb.equals("PRAGMA") && tokens.size() > 1 ? 1 : tokens.size() - 1);
        boolean isUpsert = Collections.indexOfSubList(tokens, List.of("DO", "UPDATE")) >= 0;
        boolean isConcurrent = (verb.equals("BEGIN") || verb.equals("PRAGMA")) && tokens.contains("CONCURRENT");
        return new Sql(text, Values.quote(text), verb, unquote(subject), countParameters(tokens), isUpsert,
                isConcurrent, tokens.contains("RETURNING"), CONTROL.contains(verb) && PLAIN.matcher(text).matches());
    }

    private static String verbOf(List<String> tokens) {
        String verb = tokens.get(0);
        if (verb.equals("ROLLBACK") && tokens.contains("TO")) {
            return "ROLLBACK TO";
        }
        int depth = 0;
        for (int i = 1; verb.equals("WITH") && i < tokens.size(); i++) {
            String token = tokens.get(i);
            if (depth == 0 && tokens.get(i - 1).equals(")") && (CHANGES.contains(token) || READS.contains(token))) {
                return token;
            }
            depth += token.equals("(") ? 1 : token.equals(")") ? -1 : 0;
        }
        return verb.equals("END") ? "COMMIT" : verb;
    }

    static boolean isParameter(String token) {
        return token.charAt(0) == '?' || token.length() > 1 && ":@$".indexOf(token.charAt(0)) >= 0;
    }

    private static int countParameters(List<String> tokens) {
        int count = 0;
        Set<String> names = new HashSet<>();
        for (String token : tokens) {
            if (token.charAt(0) == '?' && token.length() > 1) {
                count = token.length() > 7 ? count : Math.max(count, Integer.parseInt(token.substring(1)));
            } else if (token.equals("?") || isParameter(token) && names.add(token)) {
                count++;
            }
        }
        return count;
    }

    static String unquote(String name) {
        String quote = name.substring(0, 1);
        if (name.length() < 2 || !"'\"`[".contains(quote)) {
            return name;
        }
        String inner = name.substring(1, name.length() - 1);
        return quote.equals("[") ? inner : inner.replace(quote + quote, quote);
    }

    /** SQLite folds only ASCII. */
    private static String upper(String text) {
        char[] letters = text.toCharArray();
        for (int i = 0; i < letters.length; i++) {
            letters[i] = letters[i] < 128 ? Character.toUpperCase(letters[i]) : letters[i];
        }
        return new String(letters);
    }
}
