package rqlitepp;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InterruptedIOException;
import java.net.SocketTimeoutException;
import java.net.URI;
import java.nio.ByteBuffer;
import java.security.cert.CertificateException;
import java.security.cert.CertificateExpiredException;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLHandshakeException;

/** Sends a request to some node of the list, until one has taken it. It belongs to one session. */
final class Cluster {
    static final long PROBE_MILLIS = 1000;
    /** Of a link, after which it is greeted before it gets a request. */
    static final long IDLE_MILLIS = 2000;

    private static final long CONNECT_MILLIS = 2000;
    /** After a failure, the only address may lead to the silent node again, and to another at the next attempt. */
    private static final int QUICK_ATTEMPTS = 6;
    private static final long QUICK_CONNECT_MILLIS = 400;
    /** After it, the previous addresses are used. */
    private static final long LOOKUP_MILLIS = 200;
    /** The node rolls back when the socket closes, unless a proxy has removed or changed one of the first two. */
    private static final String OWN_CONNECTION =
            "Keep-Alive: rqlite-session\r\nConnection: keep-alive, rqlite\r\nX-Rqlite-Hop: 1\r\n";
    /** Any response to it shows that a link works. */
    private static final String GREETING = "/db/query?level=none&q=VALUES(0)";
    private static final String LEADER_PROBE = "/db/query?redirect&timeout=100ms&q=SELECT+1";
    /** A leader that was replaced without noticing it would still serve a weak read. */
    private static final String LEADER_CHECK = "/db/query?redirect&level=linearizable&q=SELECT+1";
    private static final int NO_RESPONSE = 1000;
    private static final int REFUSED = 999;

    final Settings settings;
    final Links links;

    private final Choice choice;
    private String node;
    private String failed;
    /** That of the latest request, until {@link #release}. */
    private Link link;

    Cluster(Settings settings) throws SQLException {
        this.settings = settings;
        links = Links.of(settings.tls);
        choice = Choice.of(settings);
        node = choice.node();
        for (String address : settings.nodes) {
            if (settings.tls != null && URI.create("https://" + address).getHost() == null) {
                throw Settings.invalid("Java cannot verify a certificate for " + address
                        + "; use an IP address, or a host name of letters, digits, hyphens and dots");
            }
        }
    }

    /** Returns the body of a successful response. Only after a LOST failure or a doubt may the request have run. */
    Spool send(Deadline deadline, String target, String body, String key) throws Failure {
        Map<String, String> failures = new TreeMap<>();
        Set<String> untrusted = new HashSet<>();
        byte[] content = body.getBytes(UTF_8);
        String headers = "Content-Type: application/json\r\nContent-Length: " + content.length + "\r\n"
                + (key == null ? OWN_CONNECTION : "Idempotency-Key: " + key + "\r\n"); // no transaction has a key
        while (true) {
            if (deadline.isInterrupted()) {
                deadline.waitAfter("the statement has not completed");
            }
            String chosen = choose(deadline);
            boolean isQuick = deadline.failures > 0 && deadline.failures <= QUICK_ATTEMPTS
                    && choice.nodes().size() == 1;
            boolean mayHaveArrived = false;
            boolean stays;
            try {
                Link own = take(chosen, deadline, isQuick ? QUICK_CONNECT_MILLIS : CONNECT_MILLIS);
                mayHaveArrived = true;
                Response response;
                try (Prober.Waiter watch = own.prober.new Waiter(this, deadline, own, target)) {
                    response = exchange(own, head("POST", chosen, target, headers), content, watch);
                }
                link = response.keepsAlive ? own : null;
                if (response.status == 200) {
                    own.prober.noteResponse(own.used);
                    return response.body;
                }
                failures.put(chosen, whyNotTaken(deadline, response));
                stays = response.status == 503 && response.asksToWait; // it works, but has no room for the request
            } catch (Prober.Unclaimed e) {
                deadline.failures++;
                deadline.resetPause(); // the other nodes need none
                links.closeIdle(chosen);
                leave();
                throw Failure.unclaimed(chosen + ": " + e.getMessage());
            } catch (IOException e) {
                stays = deadline.isInterrupted()
                        || e instanceof SocketTimeoutException && !isQuick && Prober.of(settings, chosen).isOnlyBusy();
                if (!stays) {
                    deadline.failures++;
                    links.closeIdle(chosen);
                }
                // With TLS 1.3, a node's refusal of the client's certificate arrives after the request was sent.
                if (mayHaveArrived && !(e instanceof SSLHandshakeException)) {
                    throw deadline.isInterrupted() ? Failure.lost("no response yet") : lose(describe(e));
                }
                Throwable certificate = causeOf(e, CertificateException.class);
                failures.put(chosen, Objects.requireNonNullElse(certificate, e).toString());
                if (certificate != null && untrusted.add(chosen) && untrusted.size() >= choice.nodes().size()) {
                    throw Failure.named(Failure.UNAVAILABLE, failures + "; " + remedyFor(certificate));
                }
            }
            if (!stays) {
                leave();
            }
            deadline.waitAfter(failures.toString());
        }
    }

    /** Returns a link that works, and the caller becomes its owner. Throws SocketTimeoutException after the limit. */
    private Link take(String address, Deadline deadline, long connectMillis) throws IOException {
        if (link != null && !link.address.equals(address)) {
            release();
        }
        Link own = link;
        link = null;
        if (own != null && !own.isIdle()) {
            own.close();
            own = null;
        }
        own = own == null ? links.take(address) : own;
        if (own != null && System.nanoTime() - own.used > TimeUnit.MILLISECONDS.toNanos(IDLE_MILLIS)
                && !(get(own, settings.prefix + GREETING, within(PROBE_MILLIS, deadline)).keepsAlive && own.isIdle())) {
            own.close();
            own = null;
        }
        own = own == null ? links.connect(address, within(connectMillis, deadline)) : own;
        own.prober = own.prober == null ? Prober.of(settings, address) : own.prober;
        return own;
    }

    private static Link.Watch within(long millis, Deadline deadline) {
        Link.Watch limit = within(millis);
        return silentMillis -> {
            checkInterrupted(deadline);
            limit.check(silentMillis);
        };
    }

    /** It ends only a wait, because a new JVM can itself take longer for its first handshake. */
    static Link.Watch within(long millis) {
        long begun = System.nanoTime();
        return silentMillis -> {
            if (silentMillis > 0 && System.nanoTime() - begun > TimeUnit.MILLISECONDS.toNanos(millis)) {
                throw new SocketTimeoutException("no connection within " + millis + " ms");
            }
        };
    }

    static void checkInterrupted(Deadline deadline) throws InterruptedIOException {
        if (deadline.isInterrupted()) {
            throw new InterruptedIOException("no response yet");
        }
    }

    /** As {@link #exchange}, but it discards the body. Any thread may call it. */
    Response get(Link own, String target, Link.Watch watch) throws IOException {
        try (Response response = exchange(own, head("GET", own.address, target, ""), new byte[0], watch)) {
            return response;
        }
    }

    /** Lets other sessions use the socket. They may close it, which would roll back a transaction that it carries. */
    void release() {
        if (link != null) {
            links.put(link);
            link = null;
        }
    }

    private byte[] head(String method, String address, String target, String headers) {
        String defaultPort = settings.tls == null ? ":80" : ":443";
        String listed = Address.listedOf(address);
        String host = listed.endsWith(defaultPort) ? listed.substring(0, listed.lastIndexOf(':')) : listed;
        String login = settings.authorization.isEmpty() ? "" : "Authorization: " + settings.authorization + "\r\n";
        return (method + " " + target + " HTTP/1.1\r\nHost: " + host + "\r\nUser-Agent: rqlitepp-jdbc\r\n" + login
                + headers + "\r\n").getBytes(UTF_8);
    }

    /** Sends the request once. It closes the link unless it returns a response with keepsAlive. */
    private static Response exchange(Link link, byte[] head, byte[] content, Link.Watch watch) throws IOException {
        boolean keepsAlive = false;
        try {
            boolean wasSent = true;
            try {
                write(link, head, content, watch);
            } catch (InterruptedIOException | SSLException e) {
                throw e; // the socket may still be open, so a read might never end
            } catch (IOException e) {
                wasSent = false; // the node may have refused the request before its end, and said why
            }
            Response response = Response.read(() -> link.read(watch));
            link.used = System.nanoTime();
            response.keepsAlive &= wasSent;
            keepsAlive = response.keepsAlive;
            return response;
        } finally {
            if (!keepsAlive) {
                link.close();
            }
        }
    }

    /** A small request needs only one packet. */
    private static void write(Link link, byte[] head, byte[] content, Link.Watch watch) throws IOException {
        int first = Math.min(content.length, Link.BUFFER_BYTES);
        byte[] start = Arrays.copyOf(head, head.length + first);
        System.arraycopy(content, 0, start, head.length, first);
        link.write(ByteBuffer.wrap(start), watch);
        link.write(ByteBuffer.wrap(content, first, content.length - first), watch);
    }

    /** The JDK has no exception class for a wrong host name, but uses subclasses for an invalid chain. */
    private static String remedyFor(Throwable certificateError) {
        if (causeOf(certificateError, CertificateExpiredException.class) != null) {
            return "renew the node's certificate";
        }
        return certificateError.getClass() == CertificateException.class
                ? "use a host name that the node's certificate lists" : "the option ca names a certificate authority";
    }

    /** Throws unless the request can be sent again. */
    private String whyNotTaken(Deadline deadline, Response response) throws Failure {
        int status = response.status;
        String text;
        try (response) {
            text = response.prefix().isBlank() ? "status " + status
                    : String.format("%.500s", response.prefix().strip());
        }
        String cause = response.cause;
        boolean mayPass = status >= 500 && status != 501 || status == 408 || status == 429;
        // A proxy can send any status after the node has run the request. A rejection counts when it is repeated.
        if (!response.hadNoEffect) {
            deadline.rejections += mayPass ? 0 : 1;
            if (mayPass || !deadline.endedInDoubt()) {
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
            case 401 -> Failure.named("SQLITE_AUTH", cause.equals("token-expired")
                    ? "unauthorized: the token has expired; an administrator can create a new one"
                    : "unauthorized: check the user, the password and the user's permissions for this database");
            case 404 -> Failure.named(Failure.UNAVAILABLE, text);
            case 412 -> Failure.wrongEdition(text);
            case 413 -> Failure.named("SQLITE_TOOBIG", text);
            case 503 -> Failure.named("SQLITE_BUSY", text);
            default -> Failure.named("SQLITE_ERROR", text);
        };
    }

    private static String describe(IOException error) {
        return error instanceof InterruptedIOException ? error.getMessage() : error.toString();
    }

    private Failure lose(String why) {
        leave();
        return Failure.lost(failed + ": " + why);
    }

    /** Takes the term of a response, and starts a search in the background if the leader may be elsewhere. */
    void observe(long term) {
        if (term != 0 && choice.nodes().size() > 1 && choice.observe(node, term)) {
            choice.resolve().completeOnTimeout(null, LOOKUP_MILLIS, TimeUnit.MILLISECONDS)
                    .thenRun(() -> search(choice.nodes(), term));
        }
    }

    private void search(List<String> nodes, long term) {
        probe(nodes.get(0), settings.prefix + LEADER_CHECK).thenAccept(status -> {
            if (status == 200) {
                choice.setLeader(nodes.get(0), term);
            } else if (nodes.size() > 1) {
                search(nodes.subList(1, nodes.size()), term);
            }
        });
    }

    /** Only while the leader holds no transaction of this session. */
    void followLeader() {
        node = choice.leaderOr(node);
    }

    /** The next request goes to another node. */
    void leave() {
        choice.leave(node);
        failed = node;
        node = null;
    }

    private String choose(Deadline deadline) {
        if (node != null) {
            return node;
        }
        CompletableFuture<String> own = new CompletableFuture<>();
        CompletableFuture<String> earlier = choice.choosing.compareAndExchange(null, own);
        if (earlier != null && deadline.await(earlier, PROBE_MILLIS * choice.nodes().size())) {
            node = earlier.join();
        }
        try {
            return node != null && !node.equals(failed) ? node : chooseForAll(deadline);
        } finally {
            choice.choosing.compareAndSet(own, null);
            own.complete(node);
        }
    }

    /** Prefers the leader, and then a node that responds. It begins after the one that has failed. */
    private String chooseForAll(Deadline deadline) {
        deadline.await(choice.resolve(), LOOKUP_MILLIS);
        List<String> others = new ArrayList<>(choice.nodes());
        if (others.contains(failed) && others.size() > 1) {
            Collections.rotate(others, -others.indexOf(failed));
            others.remove(0);
        }
        node = others.get(0);
        int best = NO_RESPONSE;
        for (int i = 0; others.size() > 1 && i < others.size() && best != 200; i++) {
            CompletableFuture<Integer> probe = probe(others.get(i), settings.prefix + LEADER_PROBE);
            int status = deadline.await(probe, PROBE_MILLIS) ? probe.join() : NO_RESPONSE;
            node = status < best ? others.get(i) : node;
            best = Math.min(best, status);
        }
        choice.set(node, best == 200);
        return node;
    }

    private CompletableFuture<Integer> probe(String address, String target) {
        CompletableFuture<Integer> status = new CompletableFuture<>();
        Link.Watch watch = silentMillis -> {
            if (status.isDone()) {
                throw new InterruptedIOException();
            }
        };
        Links.BACKGROUND.execute(() -> {
            try {
                Link idle = links.take(address);
                Link own = idle == null ? links.connect(address, watch) : idle;
                Response response = get(own, target, watch);
                if (response.keepsAlive) {
                    links.put(own);
                }
                status.complete(response.status == 200 && response.reportsEffect ? 503 : response.status);
            } catch (IOException e) {
                status.complete(REFUSED);
            }
        });
        return status.completeOnTimeout(NO_RESPONSE, PROBE_MILLIS, TimeUnit.MILLISECONDS);
    }

    private static Throwable causeOf(Throwable error, Class<?> kind) {
        Throwable cause = error;
        while (cause != null && !kind.isInstance(cause)) {
            cause = cause.getCause();
        }
        return cause;
    }
}
