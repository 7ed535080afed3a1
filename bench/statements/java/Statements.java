import com.sun.management.OperatingSystemMXBean;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.lang.management.ManagementFactory;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;

/**
 * The Java program of bench/statements.py. Like Hibernate and JdbcTemplate, it prepares a statement for each use.
 * usage: java Statements RQLITE_URL LIBPQ_URL
 */
public final class Statements {
    private static final OperatingSystemMXBean SYSTEM =
            ManagementFactory.getPlatformMXBean(OperatingSystemMXBean.class);
    private static final String SELECT = "SELECT id, name, price FROM item WHERE ";
    private static final String INSERT = "INSERT INTO event(item, note) VALUES(?, ?)";
    private static final Map<String, Work> WORKS = Map.of(
            "row", Statements::row,
            "rows", (db, key) -> read(db, SELECT + "id >= ? AND id < ?", key, key + 1000),
            "transaction", inTransaction(Statements::change),
            "batch", inTransaction(Statements::batch));

    /** Returns the sum of the cells that it has read. */
    private interface Work {
        double run(Connection db, int key) throws SQLException;
    }

    /** It lasts until the JIT compiler is almost idle, whose CPU time would otherwise exceed that of a driver. */
    private static final class WarmUp {
        private static final double PERIOD_SECONDS = 0.5;
        private static final double SECONDS_MAX = 12;
        private static final long IDLE_NANOS_MAX = 40_000_000;

        private double periodEnd;
        private long otherThreadsNanos = Integer.MIN_VALUE;

        boolean isOver(double elapsed) {
            if (elapsed < periodEnd) {
                return false;
            }
            long before = otherThreadsNanos;
            long ownNanos = ManagementFactory.getThreadMXBean().getCurrentThreadCpuTime();
            otherThreadsNanos = SYSTEM.getProcessCpuTime() - ownNanos;
            periodEnd = elapsed + PERIOD_SECONDS;
            return otherThreadsNanos - before <= IDLE_NANOS_MAX || elapsed > SECONDS_MAX;
        }
    }

    private Statements() {
    }

    public static void main(String[] arguments) throws IOException, SQLException {
        try (Connection rqlite = DriverManager.getConnection("jdbc:" + arguments[0]);
                Connection postgres = connectToPostgres(URI.create(arguments[1]))) {
            Map<String, Connection> systems = Map.of("rqlite", rqlite, "postgres", postgres);
            Set<String> warm = new HashSet<>();
            BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                String[] words = line.split(" ");
                WarmUp warmUp = warm.add(words[0] + words[1]) ? new WarmUp() : null;
                measure(systems.get(words[0]), WORKS.get(words[1]), Double.parseDouble(words[2]), warmUp);
            }
        }
    }

    /** pgjdbc does not take a user before the host. */
    private static Connection connectToPostgres(URI url) throws SQLException {
        String[] login = url.getUserInfo().split(":", 2);
        String address = url.getHost() + ":" + url.getPort() + url.getRawPath() + "?" + url.getRawQuery();
        return DriverManager.getConnection("jdbc:postgresql://" + address, login[0], login[1]);
    }

    /** The first round of a work also lasts until its warm-up is over. */
    private static void measure(Connection db, Work work, double seconds, WarmUp warmUp) throws SQLException {
        long cpuBefore = SYSTEM.getProcessCpuTime();
        long begun = System.nanoTime();
        long operations = 0;
        double sum = 0;
        double elapsed;
        do {
            sum += work.run(db, (int) (1 + operations++ * 7919 % 9000));
            elapsed = (System.nanoTime() - begun) / 1e9;
        } while (elapsed < seconds || warmUp != null && !warmUp.isOver(elapsed));
        double cpuSeconds = (SYSTEM.getProcessCpuTime() - cpuBefore) / 1e9;
        System.out.println("{\"operations\": " + operations + ", \"seconds\": " + elapsed + ", \"cpu_seconds\": "
                + cpuSeconds + ", \"sum\": " + sum + "}");
    }

    private static Work inTransaction(Work work) {
        return (db, key) -> {
            db.setAutoCommit(false);
            double sum = work.run(db, key);
            db.commit();
            db.setAutoCommit(true);
            return sum;
        };
    }

    private static double row(Connection db, int key) throws SQLException {
        return read(db, SELECT + "id = ?", key);
    }

    private static double read(Connection db, String query, int... parameters) throws SQLException {
        try (PreparedStatement select = db.prepareStatement(query)) {
            for (int i = 0; i < parameters.length; i++) {
                select.setInt(i + 1, parameters[i]);
            }
            double sum = 0;
            try (ResultSet rows = select.executeQuery()) {
                while (rows.next()) {
                    sum += rows.getInt(1) + rows.getString(2).length() + rows.getDouble(3);
                }
            }
            return sum;
        }
    }

    private static double change(Connection db, int key) throws SQLException {
        double sum = row(db, key);
        try (PreparedStatement update = db.prepareStatement("UPDATE item SET price = price WHERE id = ?");
                PreparedStatement insert = db.prepareStatement(INSERT)) {
            update.setInt(1, key);
            update.executeUpdate();
            insert.setInt(1, key);
            insert.setString(2, "note");
            insert.executeUpdate();
        }
        return sum;
    }

    private static double batch(Connection db, int key) throws SQLException {
        try (PreparedStatement insert = db.prepareStatement(INSERT)) {
            for (int i = 0; i < 100; i++) {
                insert.setInt(1, key);
                insert.setString(2, "note");
                insert.addBatch();
            }
            insert.executeBatch();
        }
        return 0;
    }
}
