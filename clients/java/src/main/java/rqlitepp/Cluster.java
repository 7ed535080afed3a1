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
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLHandshakeException;

/** Sends a request to some node of the list, until one has taken it. It belongs to one session. */
final class Cluster {
    /** Of a node, after which another connection checks that it is alive. */
    private static final long SILENCE_MILLIS = 500;
    private static final long PROBE_MILLIS = 1000;
    private static final String LEADER_PROBE = "/db/query?redirect&timeout=100ms&q=SELECT+1";
    /** A leader that was replaced without noticing it would still serve a weak read. */
    private static final String LEADER_CHECK = "/db/query?redirect&level=linearizable&q=SELECT+1";
    private static final int NO_RESPONSE = 1000;
    private static final int REFUSED = 999;

    /** By links and node. All connections that wait for the node share it, and none of them can cancel it. */
    private static final Map<List<Object>, Probe> LATEST_PROBES = new ConcurrentHashMap<>();

    private final Settings settings;
    private final Links links;
    private final Choice choice;
    private String node;
    private String failed;
    /** That of the latest request, until {@link #release}. */
    private Link link;

    private record Probe(long begun, CompletableFuture<Integer> status) {
        long millisUntilNext() {
            return SILENCE_MILLIS - TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - begun);
        }
    }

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
                + "Keep-Alive: rqlite-session\r\n" // the node rolls back when the socket closes
                + (key == null ? "" : "Idempotency-Key: " + key + "\r\n");
        while (true) {
            if (deadline.isInterrupted()) {
                deadline.waitAfter("the statement has not completed");
            }
            String chosen = choose(deadline);
            Link.Watch watch = new NodeWatch(deadline, chosen);
            boolean mayHaveArrived = false;
            boolean stays;
            try {
                Link own = take(chosen, watch);
                mayHaveArrived = true;
                Response response = exchange(own, head("POST", chosen, target, headers), content, watch);
                link = response.keepsAlive ? own : null;
                if (response.status == 200) {
                    choice.responded(chosen);
                    return response.body;
                }
                failures.put(chosen, whyNotTaken(deadline, response));
                stays = response.status == 503 && response.asksToWait; // it works, but has no room for the request
            } catch (IOException e) {
                // With TLS 1.3, a node's refusal of the client's certificate arrives after the request was sent.
                if (mayHaveArrived && !(e instanceof SSLHandshakeException)) {
                    throw deadline.isInterrupted() ? Failure.lost("no response yet") : lose(describe(e));
                }
                stays = deadline.isInterrupted() || e instanceof SocketTimeoutException && choice.isOnlyBusy(chosen);
                Throwable certificate = causeOf(e, CertificateException.class);
                failures.put(chosen, Objects.requireNonNullElse(certificate, e).toString());
                if (certificate != null && untrusted.add(chosen) && untrusted.size() == settings.nodes.size()) {
                    throw Failure.named(Failure.UNAVAILABLE, failures + "; " + remedyFor(certificate));
                }
            }
            if (!stays) {
                leave();
            }
            deadline.waitAfter(failures.toString());
        }
    }

    /** The caller becomes the owner of the link. */
    private Link take(String address, Link.Watch watch) throws IOException {
        if (link != null && !link.address.equals(address)) {
            release();
        }
        Link own = link;
        link = null;
        if (own != null && own.isIdle()) {
            return own;
        }
        if (own != null) {
            own.close();
        }
        return links.take(address, watch);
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
        String host = address.endsWith(defaultPort) ? address.substring(0, address.lastIndexOf(':')) : address;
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

    /** Lets one request wait for as long as its node is alive. */
    private final class NodeWatch implements Link.Watch {
        private final Deadline deadline;
        private final String address;
        private Probe probe;

        NodeWatch(Deadline deadline, String address) {
            this.deadline = deadline;
            this.address = address;
        }

        @Override
        public void check(long silentMillis) throws InterruptedIOException {
            if (deadline.isInterrupted()) {
                throw new InterruptedIOException("no response yet");
            }
            if (silentMillis < SILENCE_MILLIS) {
                probe = null;
                return;
            }
            Integer status = probe == null ? null : probe.status().getNow(null);
            // A refusal is no failure: a node that is shutting down still finishes its requests.
            if (status != null && status == NO_RESPONSE && !choice.isOnlyBusy(address)) {
                throw new InterruptedIOException("the node does not respond");
            }
            if (probe == null || status != null && probe.millisUntilNext() <= 0) {
                probe = recentProbe(address);
            }
        }
    }

    private Probe recentProbe(String address) {
        return LATEST_PROBES.compute(List.of(links, address), (key, latest) ->
                latest != null && latest.millisUntilNext() > 0 ? latest
                        : new Probe(System.nanoTime(), probe(address, "/readyz?noleader")));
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
            case 401 -> Failure.named("SQLITE_AUTH",
                    "unauthorized: check the user, the password and the user's permissions for this database");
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
        if (term != 0 && settings.nodes.size() > 1 && choice.observe(node, term)) {
            search(0, term);
        }
    }

    private void search(int index, long term) {
        probe(settings.nodes.get(index), settings.prefix + LEADER_CHECK).thenAccept(status -> {
            if (status == 200) {
                choice.setLeader(settings.nodes.get(index), term);
            } else if (index + 1 < settings.nodes.size()) {
                search(index + 1, term);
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
        if (earlier != null && deadline.await(earlier, PROBE_MILLIS * settings.nodes.size())) {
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
        List<String> others = new ArrayList<>(settings.nodes);
        if (failed != null && others.size() > 1) {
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
                Link own = links.take(address, watch);
                try (Response response = exchange(own, head("GET", address, target, ""), new byte[0], watch)) {
                    if (response.keepsAlive) {
                        links.put(own);
                    }
                    status.complete(response.status == 200 && response.reportsEffect ? 503 : response.status);
                }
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
