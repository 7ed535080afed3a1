import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.sql.Timestamp;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.function.IntFunction;

/**
 * Loads TPC-C's tables through JDBC batches in autocommit mode, with random values of the specified sizes. For each
 * line of its input, it loads a warehouse and prints {"rows": N, "seconds": S}. At the end, it counts the rows and
 * drops the tables. usage: java Load JDBC_URL SCHEMA_FILE SHRINK
 */
public final class Load {
    private static final int BATCH_ROWS = 128;
    private static final int DISTRICTS = 10;
    private static final int LINES = 10;
    /** Parents precede their children. */
    private static final List<String> TABLES = List.of(
            "item", "warehouse", "stock", "district", "customer", "history", "orders", "new_order", "order_line");
    /** The rows of the group tpcc may have their tables in the same database. */
    private static final String PREFIX = "load_";

    private final Random random = new Random(1);
    private final String letters = new String(random.ints(100_000, 'a', 'z' + 1).toArray(), 0, 100_000);
    private final Map<String, Long> counts = new HashMap<>();
    private final Connection db;
    private final int items;
    private final int customers;

    private Load(Connection db, int shrink) {
        this.db = db;
        items = 100_000 / shrink;
        customers = 3000 / shrink;
    }

    public static void main(String[] arguments) throws IOException, SQLException {
        try (Connection db = DriverManager.getConnection(arguments[0]); Statement statement = db.createStatement()) {
            String names = "\\b(" + String.join("|", TABLES) + ")";
            statement.execute(Files.readString(Path.of(arguments[1])).replaceAll(names, PREFIX + "$1"));
            Load load = new Load(db, Integer.parseInt(arguments[2]));
            load.insert("item", load.items, i -> row(i, 1, load.text(14, 24), 100, load.text(26, 50)));
            for (int warehouse = 1; System.in.read() == '\n'; warehouse++) {
                long before = load.total();
                long begun = System.nanoTime();
                load.insertWarehouse(warehouse);
                double seconds = (System.nanoTime() - begun) / 1e9;
                System.out.println("{\"rows\": " + (load.total() - before) + ", \"seconds\": " + seconds + "}");
            }
            load.verifyAndDrop(statement);
        }
    }

    private void insertWarehouse(int w) throws SQLException {
        Timestamp now = new Timestamp(System.currentTimeMillis());
        insert("warehouse", 1, i -> row(w, text(6, 10), street(), street(), street(), "NY", zip(), 1000, 0));
        insert("stock", items, i -> row(w, i, 50, info(), info(), info(), info(), info(), info(), info(), info(),
                info(), info(), 0, 0, 0, text(26, 50)));
        insert("district", DISTRICTS, d -> row(w, d, text(6, 10), street(), street(), street(), "NY", zip(), 0, 0, 1));
        for (int district = 1; district <= DISTRICTS; district++) {
            int d = district;
            insert("customer", customers, c -> row(w, d, c, text(8, 16), "OE", text(9, 15), street(), street(),
                    street(), "NY", zip(), text(16, 16), now, "GC", 5_000_000, 2500, -1000, 1000, 1, 0,
                    text(300, 500)));
            insert("history", customers, c -> row(w, d, c, w, d, now, 1000, text(12, 24)));
            insert("orders", customers, o -> row(w, d, o, 1 + random.nextInt(customers), now, 1, LINES, 1));
            insert("new_order", customers * 3 / 10, o -> row(w, d, o));
            insert("order_line", customers * LINES, i -> row(w, d, 1 + (i - 1) / LINES, 1 + (i - 1) % LINES, w,
                    1 + random.nextInt(items), now, 5, random.nextInt(999_999), info()));
        }
    }

    /** The rows are numbered from 1. */
    private void insert(String table, int count, IntFunction<Object[]> rows) throws SQLException {
        String marks = String.join(", ", Collections.nCopies(rows.apply(1).length, "?"));
        String sql = "INSERT INTO " + PREFIX + table + " VALUES(" + marks + ")";
        try (PreparedStatement insert = db.prepareStatement(sql)) {
            for (int i = 1; i <= count; i++) {
                Object[] row = rows.apply(i);
                for (int column = 0; column < row.length; column++) {
                    insert.setObject(column + 1, row[column]);
                }
                insert.addBatch();
                if (i % BATCH_ROWS == 0 || i == count) {
                    insert.executeBatch();
                }
            }
        }
        counts.merge(table, (long) count, Long::sum);
    }

    private void verifyAndDrop(Statement statement) throws SQLException {
        for (int i = TABLES.size() - 1; i >= 0; i--) {
            String table = TABLES.get(i);
            try (ResultSet count = statement.executeQuery("SELECT count(*) FROM " + PREFIX + table)) {
                if (!count.next() || count.getLong(1) != counts.get(table)) {
                    throw new IllegalStateException(table + " does not have " + counts.get(table) + " rows");
                }
            }
            statement.execute("DROP TABLE " + PREFIX + table);
        }
    }

    private long total() {
        return counts.values().stream().mapToLong(Long::longValue).sum();
    }

    private static Object[] row(Object... values) {
        return values;
    }

    private String text(int shortest, int longest) {
        int begin = random.nextInt(letters.length() - longest);
        return letters.substring(begin, begin + random.nextInt(shortest, longest + 1));
    }

    private String street() {
        return text(10, 20);
    }

    private String zip() {
        return text(9, 9);
    }

    private String info() {
        return text(24, 24);
    }
}
