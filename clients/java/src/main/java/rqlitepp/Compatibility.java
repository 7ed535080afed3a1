package rqlitepp;

import java.sql.SQLDataException;
import java.sql.SQLException;
import java.time.OffsetDateTime;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import rqlitepp.JdbcStatement.Call;

/**
 * Prepares the statements of one connection for compatibility=postgresql. {@link Expressions} guards comparisons, but
 * cannot see what a column holds that is written, or the rows that an index or an equality skips. So the first rows of
 * each table are examined before a statement with a time uses it. That reveals a database that was not converted, and
 * a column of dates that is compared with a timestamp.
 */
final class Compatibility {
    private static final int ROWS_EXAMINED = 1000;
    private static final String TIME_COLUMNS =
            "SELECT t.name, c.name, count(*) OVER (PARTITION BY lower(c.name)) "
            + "FROM sqlite_schema t, pragma_table_info(t.name) c "
            + "WHERE t.type = 'table' AND t.name COLLATE NOCASE IN (SELECT value FROM json_each(?)) "
            + "AND (c.type LIKE 'date%' OR c.type LIKE 'time%')";
    private static final TextCache<Expressions> REWRITTEN = new TextCache<>();

    private final JdbcConnection connection;
    private final TextCache<Boolean> examined = new TextCache<>();

    Compatibility(JdbcConnection connection) {
        this.connection = connection;
    }

    /** DDL stays as it is, because tools compare the schema with their own text. */
    List<Call> adapt(Deadline deadline, List<Call> calls) throws SQLException {
        if (!connection.settings.meansPostgresql) {
            return calls;
        }
        List<Call> adapted = new ArrayList<>();
        for (Call call : calls) {
            adapted.add(call.sql().onlyReads() || call.sql().changesRows() ? rewrite(deadline, call) : call);
        }
        return adapted;
    }

    private Call rewrite(Deadline deadline, Call call) throws SQLException {
        Sql sql = call.sql();
        int offset = OffsetDateTime.now().getOffset().getTotalSeconds();
        String key = offset + call.kinds() + " " + sql.text();
        Expressions expressions = REWRITTEN.get(key);
        if (expressions == null) {
            expressions = new Expressions(sql.text(), call.kinds(), offset);
            REWRITTEN.put(key, expressions);
        }
        examine(deadline, expressions.names, expressions.comparedColumns);
        String text = Values.quote(expressions.text);
        String returning = call.text().substring(sql.json().length() - 1);
        return new Call(sql, text.substring(0, text.length() - 1) + returning, call.parameters(), call.keyCount());
    }

    private void examine(Deadline deadline, Set<String> names, Map<String, String> compared) throws SQLException {
        String use = " " + compared;
        if (names.stream().allMatch(name -> examined.get(name + use) != null)) {
            return;
        }
        Rows columns = query(deadline, TIME_COLUMNS,
                names.stream().map(Values::quote).collect(Collectors.joining(",", "[", "]")));
        for (int i = 0; columns != null && i < columns.size(); i++) {
            String table = (String) columns.get(i)[0];
            String column = (String) columns.get(i)[1];
            String search = "SELECT 1 FROM (SELECT " + Sql.quote(column) + " AS v FROM " + Sql.quote(table)
                    + " NOT INDEXED LIMIT " + ROWS_EXAMINED + ") WHERE v NOT NULL AND v NOT REGEXP ? LIMIT 1";
            String name = columns.get(i)[2].equals(1L) ? column.toLowerCase(Locale.ROOT) : null; // or it is ambiguous
            String pattern = compared.getOrDefault(name, CompatibleValues.READABLE.pattern());
            Rows others = query(deadline, search, "^(" + pattern + ")$");
            if (others != null && others.size() > 0) {
                throw new SQLDataException(table + "." + column + " has times of another kind or encoding than this "
                        + "statement needs with compatibility=postgresql" + CompatibleValues.ADVICE, "22007");
            }
        }
        names.forEach(name -> examined.put(name + use, true));
    }

    /** It does not begin a transaction. Null if the user has no grant for a table, whose name may be an alias. */
    private Rows query(Deadline deadline, String text, String parameter) throws SQLException {
        Sql sql = Sql.split(text).get(0);
        String body = "[[" + sql.json() + "," + Values.toJson(parameter) + "]]";
        Reply reply = connection.execute(deadline, sql, body, false);
        try {
            reply.check();
        } catch (Failure e) {
            if (e.name.equals("SQLITE_PERM")) {
                return null;
            }
            throw e.toSqlException();
        }
        return reply.last().takeRows();
    }
}
