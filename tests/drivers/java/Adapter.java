import com.google.gson.Gson;
import com.google.gson.JsonObject;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import rqlitepp.Transactions;

/** Serves the commands of scenarios_test.py with the JDBC driver. usage: Adapter URL */
public final class Adapter {
    private static final Gson GSON = new Gson();
    private static final List<PreparedStatement> STATEMENTS = new ArrayList<>();
    private static volatile PreparedStatement latest;
    private static String url;

    public static void main(String[] arguments) throws IOException {
        url = "jdbc:" + arguments[0];
        try (Connection connection = DriverManager.getConnection(url)) {
            System.out.println("{}");
            BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                try {
                    System.out.println(GSON.toJson(serve(connection, GSON.fromJson(line, JsonObject.class))));
                } catch (SQLException e) {
                    print(e);
                }
            }
        } catch (SQLException e) {
            print(e);
        }
    }

    private static void print(SQLException error) {
        String name = error.getMessage().replaceAll("(?s)^\\[(\\w+)].*", "$1");
        System.out.println(GSON.toJson(
                Map.of("error", name, "retryable", Transactions.isRetryable(error), "message", error.getMessage())));
    }

    private static Map<String, Object> serve(Connection connection, JsonObject command) throws SQLException {
        if (command.has("background")) {
            new Thread(() -> onNewConnection(command.get("background").getAsString())).start();
            return Map.of();
        }
        if (command.has("insert_id_of")) {
            ResultSet keys = STATEMENTS.get(command.get("insert_id_of").getAsInt()).getGeneratedKeys();
            return Map.of("insert_id", rowsOf(keys).get(0).get(0));
        }
        PreparedStatement statement = connection.prepareStatement(command.get("sql").getAsString());
        for (int i = 0; i < command.getAsJsonArray("parameters").size(); i++) {
            statement.setString(i + 1, command.getAsJsonArray("parameters").get(i).getAsString());
        }
        latest = statement;
        if (command.has("cancel_after_ms")) {
            cancelAfter(statement, command.get("cancel_after_ms").getAsLong());
        }
        List<List<Object>> rows = statement.execute() ? rowsOf(statement.getResultSet()) : List.of();
        STATEMENTS.add(statement);
        int affected = Math.max(statement.getUpdateCount(), rows.size()); // JDBC has no count beside a result set
        return Map.of("rows", rows, "affected", affected, "result", STATEMENTS.size() - 1);
    }

    private static void onNewConnection(String sql) {
        try (Connection connection = DriverManager.getConnection(url)) {
            connection.createStatement().execute(sql);
        } catch (SQLException e) {
            throw new IllegalStateException(e);
        }
    }

    /** Repeats it while this is the latest statement, because it has no effect before the execution begins. */
    private static void cancelAfter(PreparedStatement statement, long millis) {
        CompletableFuture.delayedExecutor(millis, TimeUnit.MILLISECONDS, Runnable::run).execute(() -> {
            try {
                statement.cancel();
            } catch (SQLException e) {
                throw new IllegalStateException(e);
            }
            if (statement == latest) {
                cancelAfter(statement, millis);
            }
        });
    }

    private static List<List<Object>> rowsOf(ResultSet set) throws SQLException {
        List<List<Object>> rows = new ArrayList<>();
        while (set.next()) {
            rows.add(new ArrayList<>());
            for (int column = 1; column <= set.getMetaData().getColumnCount(); column++) {
                rows.get(rows.size() - 1).add(set.getObject(column));
            }
        }
        return rows;
    }
}
