package rqlitepp;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.ConnectException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpConnectTimeoutException;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.security.cert.CertificateException;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;
import javax.net.ssl.SSLHandshakeException;

/** Sends a request to some node of the list, until one has taken it. It belongs to one session. */
final class Cluster {
    private static final Duration CONNECT_TIME = Duration.ofSeconds(2);
    /** Of a node, after which another connection checks that it is alive. */
    private static final long SILENCE_MILLIS = 500;
    private static final long PROBE_MILLIS = 1000;
    private static final String RETRIES_POSTS = "jdk.httpclient.enableAllMethodRetry";
    private static final String LEADER_PROBE = "/db/query?redirect&timeout=100ms&q=SELECT+1";
    private static final int NO_RESPONSE = 1000;
    private static final int REFUSED = 999;

    /** A client has threads and cannot be closed, so all connections with the same files share one. */
    private static final Map<TlsFiles, HttpClient> CLIENTS = new HashMap<>();
    /** The node that each list of hosts last chose, so that a new connection need not search for the leader. */
    private static final Map<String, String> CHOSEN = new ConcurrentHashMap<>();

    private final Settings settings;
    private final HttpClient client;
    private String node;
    private String failed;

    Cluster(Settings settings) throws SQLException {
        this.settings = settings;
        if (!System.getProperty(RETRIES_POSTS, "false").equalsIgnoreCase("false")) {
            throw Settings.invalid("the system property " + RETRIES_POSTS + " could run a statement twice; remove it");
        }
        client = clientFor(settings.tls);
        node = CHOSEN.get(settings.urlWithoutSecrets);
        for (String address : settings.nodes) {
            if (URI.create("http://" + address).getHost() == null) {
                throw Settings.invalid("Java does not accept the host name " + address);
            }
        }
    }

    private static synchronized HttpClient clientFor(TlsFiles files) throws SQLException {
        if (!CLIENTS.containsKey(files)) {
            HttpClient.Builder builder = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1)
                    .proxy(HttpClient.Builder.NO_PROXY).connectTimeout(CONNECT_TIME);
            CLIENTS.put(files, (files == null ? builder : builder.sslContext(files.load())).build());
        }
        return CLIENTS.get(files);
    }

    /** Returns the body of a successful response. Only after a LOST failure or a doubt may the request have run. */
    String send(Patience patience, String target, String body, String key) throws Failure {
        Map<String, String> failures = new TreeMap<>();
        Set<String> untrusted = new HashSet<>();
        while (true) {
            if (patience.isInterrupted()) {
                patience.waitAfter("the statement has not completed");
            }
            String chosen = choose(patience);
            HttpRequest.Builder request = request(chosen, target).header("Content-Type", "application/json")
                    .POST(HttpRequest.BodyPublishers.ofString(body));
            try {
                HttpResponse<String> response =
                        exchange(patience, chosen, key == null ? request : request.header("Idempotency-Key", key));
                if (response.statusCode() == 200) {
                    return response.body();
                }
                failures.put(chosen, whyNotTaken(patience, response));
            } catch (CompletionException e) {
                if (causeOf(e, ConnectException.class, HttpConnectTimeoutException.class) == null
                        && causeOf(e, SSLHandshakeException.class) == null) {
                    throw lose(e.getCause().toString());
                }
                Throwable certificate = causeOf(e, CertificateException.class);
                failures.put(chosen, Objects.requireNonNullElse(certificate, e.getCause()).toString());
                if (certificate != null && untrusted.add(chosen) && untrusted.size() == settings.nodes.size()) {
                    throw Failure.named(Failure.UNAVAILABLE,
                            failures + "; the option ca names a certificate authority");
                }
            }
            leave();
            patience.waitAfter(failures.toString());
        }
    }

    /** Waits for as long as the node is alive. */
    private HttpResponse<String> exchange(Patience patience, String address, HttpRequest.Builder request)
            throws Failure {
        CompletableFuture<HttpResponse<String>> response =
                client.sendAsync(request.build(), HttpResponse.BodyHandlers.ofString(UTF_8));
        while (!patience.await(response, SILENCE_MILLIS)) {
            // A refusal is no failure: a node that is shutting down still finishes its requests.
            if (probe(patience, address, "/readyz?noleader") == NO_RESPONSE && response.cancel(true)) {
                throw patience.isInterrupted() ? Failure.lost("no response yet") : lose("the node does not respond");
            }
        }
        return response.join();
    }

    /** Throws unless the request can be sent again. */
    private String whyNotTaken(Patience patience, HttpResponse<String> response) throws Failure {
        int status = response.statusCode();
        String text = response.body().isBlank() ? "status " + status : String.format("%.500s", response.body().strip());
        String cause = response.headers().firstValue("X-Rqlite-Cause").orElse("");
        boolean mayPass = status >= 500 && status != 501 || status == 408 || status == 429;
        // A proxy can send any status after the node has run the request. A rejection counts when it is repeated.
        if (!response.headers().allValues("X-Rqlite-Effect").contains("none")) {
            patience.rejections += mayPass ? 0 : 1;
            if (mayPass || !patience.endedInDoubt()) {
                throw lose(text);
            }
        }
        if (cause.equals("stale")) {
            leave();
            throw Failure.named(Failure.STALE, text);
        }
        if (mayPass && !cause.equals("locked")) {
            return text;
        }
        throw switch (status) {
            case 401 -> Failure.named("SQLITE_AUTH",
                    "unauthorized: check the user, the password and the user's permissions");
            case 404 -> Failure.named(Failure.UNAVAILABLE, text);
            case 413 -> Failure.named("SQLITE_TOOBIG", text);
            case 503 -> Failure.named("SQLITE_BUSY", text);
            default -> Failure.named("SQLITE_ERROR", text);
        };
    }

    private Failure lose(String why) {
        leave();
        return Failure.lost(failed + ": " + why);
    }

    /** The next request goes to another node. */
    void leave() {
        CHOSEN.remove(settings.urlWithoutSecrets, node);
        failed = node;
        node = null;
    }

    /** Prefers the leader, and then a node that responds. It begins after the one that has failed. */
    private String choose(Patience patience) {
        if (node != null) {
            return node;
        }
        List<String> others = new ArrayList<>(settings.nodes);
        if (failed != null && others.size() > 1) {
            Collections.rotate(others, -others.indexOf(failed));
            others.remove(0);
        }
        node = others.get(0);
        int best = NO_RESPONSE;
        for (int i = 0; others.size() > 1 && i < others.size() && best != 200; i++) {
            int status = probe(patience, others.get(i), settings.prefix + LEADER_PROBE);
            node = status < best ? others.get(i) : node;
            best = Math.min(best, status);
        }
        CHOSEN.put(settings.urlWithoutSecrets, node);
        return node;
    }

    private int probe(Patience patience, String address, String target) {
        CompletableFuture<HttpResponse<Void>> response =
                client.sendAsync(request(address, target).build(), HttpResponse.BodyHandlers.discarding());
        if (!patience.await(response, PROBE_MILLIS) && response.cancel(true)) {
            return NO_RESPONSE;
        }
        return response.isCompletedExceptionally() ? REFUSED : response.join().statusCode();
    }

    private HttpRequest.Builder request(String address, String target) {
        String scheme = settings.tls == null ? "http://" : "https://";
        HttpRequest.Builder request = HttpRequest.newBuilder(URI.create(scheme + address + target));
        return settings.authorization.isEmpty() ? request : request.header("Authorization", settings.authorization);
    }

    private static Throwable causeOf(Throwable error, Class<?>... kinds) {
        for (Throwable cause = error; cause != null; cause = cause.getCause()) {
            for (Class<?> kind : kinds) {
                if (kind.isInstance(cause)) {
                    return cause;
                }
            }
        }
        return null;
    }
}
