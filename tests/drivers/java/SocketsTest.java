import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.Proxy;
import java.net.ProxySelector;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.SocketAddress;
import java.net.URI;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;

/** How the driver uses its sockets, with a scripted node on the IPv6 loopback address. usage: java -ea SocketsTest */
public final class SocketsTest {
    /** It exceeds the kernel's buffers. */
    private static final String LARGE = "SELECT '" + "x".repeat(8_000_000) + "'";
    private static final BlockingQueue<Request> REQUESTS = new LinkedBlockingQueue<>();
    private static String url;

    /** The node has not read the body of a large one. */
    private record Request(Socket socket) {
        void send(String text) throws IOException {
            socket.getOutputStream().write(text.getBytes(ISO_8859_1));
        }

        /** In chunks, as from a reverse proxy. `extra` follows the response. */
        void respond(String state, String extra) throws IOException {
            String json = "{\"results\":[],\"statements\":[],\"session\":\"s\",\"transaction\":\"" + state + "\"}";
            send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n%s"
                    .formatted(json.length(), json, extra));
        }
    }

    /** A statement in progress. Its outcome is an SQLSTATE, or empty. */
    private record Call(Statement statement, Thread thread, CompletableFuture<String> outcome, Request request) {
    }

    public static void main(String[] arguments) throws Exception {
        ServerSocket listener = new ServerSocket(0, 50, InetAddress.getByName("::1"));
        url = "jdbc:rqlite://[::1]:" + listener.getLocalPort() + "?failover_timeout=0"; // nothing is sent twice
        listener.setReceiveBufferSize(1 << 16);
        ProxySelector.setDefault(new ProxySelector() {
            @Override
            public List<Proxy> select(URI target) {
                throw new AssertionError("the driver must ignore the JVM's proxies");
            }

            @Override
            public void connectFailed(URI target, SocketAddress proxy, IOException error) {
            }
        });
        inBackground(() -> {
            while (true) {
                Socket socket = listener.accept();
                inBackground(() -> serve(socket));
            }
        });
        Connection db = connect();
        onlyAnIdleSocketIsUsedAgain(db);
        aTransactionKeepsItsSocket(db, connect());
        aStalledWriteCanBeEnded(db);
        anEarlyRefusalIsReported(db);
    }

    private static void onlyAnIdleSocketIsUsedAgain(Connection db) throws Exception {
        Socket first = run(db, "SELECT 1", "none", "");
        assert run(db, "SELECT 1", "none", "") == first;
        first.shutdownOutput();
        Socket second = run(db, "DELETE FROM t", "none", "HTTP/1.1 408 Request Timeout\r\n\r\n");
        assert second != first && run(db, "DELETE FROM t", "none", "") != second;
    }

    private static void aTransactionKeepsItsSocket(Connection db, Connection other) throws Exception {
        Socket own = run(db, "BEGIN IMMEDIATE", "open", "");
        assert run(other, "SELECT 1", "none", "") != own;
        assert run(db, "COMMIT", "none", "") == own;
        assert run(other, "SELECT 1", "none", "") == own;
    }

    private static void aStalledWriteCanBeEnded(Connection db) throws Exception {
        Call canceled = start(db, LARGE);
        canceled.statement().cancel();
        assert canceled.outcome().get().equals("57014");
        Call interrupted = start(db, LARGE);
        interrupted.thread().interrupt();
        assert interrupted.outcome().get().equals("57014");
    }

    private static void anEarlyRefusalIsReported(Connection db) throws Exception {
        Call call = start(db, LARGE);
        call.request().send("HTTP/1.1 413 Too Large\r\nX-Rqlite-Effect: none\r\nContent-Length: 0\r\n\r\n");
        call.request().socket().close();
        assert call.outcome().get().equals("22000") : call.outcome().get();
    }

    private static Connection connect() throws SQLException {
        inBackground(() -> REQUESTS.take().respond("none", ""));
        return DriverManager.getConnection(url);
    }

    /** Returns the socket that has carried it. */
    private static Socket run(Connection db, String sql, String state, String extra) throws Exception {
        Call call = start(db, sql);
        call.request().respond(state, extra);
        assert call.outcome().get().isEmpty() : call.outcome().get();
        return call.request().socket();
    }

    private static Call start(Connection db, String sql) throws Exception {
        Statement statement = db.createStatement();
        CompletableFuture<String> outcome = new CompletableFuture<>();
        Thread thread = inBackground(() -> {
            try {
                statement.execute(sql);
                outcome.complete("");
            } catch (SQLException e) {
                outcome.complete(e.getSQLState());
            }
        });
        Request request = REQUESTS.poll(2, TimeUnit.MINUTES);
        assert request != null : outcome;
        return new Call(statement, thread, outcome, request);
    }

    /** It responds to probes by itself, and closes their connections so that no statement gets one. */
    private static void serve(Socket socket) throws IOException {
        BufferedReader input = new BufferedReader(new InputStreamReader(socket.getInputStream(), ISO_8859_1));
        for (String first = input.readLine(); first != null; first = input.readLine()) {
            int length = 0;
            for (String line = input.readLine(); !line.isEmpty(); line = input.readLine()) {
                length = line.startsWith("Content-Length: ") ? Integer.parseInt(line.substring(16)) : length;
            }
            if (first.startsWith("GET ")) {
                new Request(socket).send("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
            } else if (length > LARGE.length()) {
                REQUESTS.add(new Request(socket));
                return;
            } else {
                input.skip(length);
                REQUESTS.add(new Request(socket));
            }
        }
    }

    private interface Task {
        void run() throws IOException, InterruptedException;
    }

    private static Thread inBackground(Task task) {
        Thread thread = new Thread(() -> {
            try {
                task.run();
            } catch (IOException | InterruptedException ignored) {
                // One side has closed the socket.
            }
        });
        thread.setDaemon(true);
        thread.start();
        return thread;
    }
}
