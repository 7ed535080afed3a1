package rqlitepp;

import java.io.IOException;
import java.net.ConnectException;
import java.net.InetSocketAddress;
import java.net.SocketTimeoutException;
import java.net.UnknownHostException;
import java.nio.channels.UnsupportedAddressTypeException;
import java.sql.SQLException;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import javax.net.ssl.SSLContext;

/**
 * Opens links, and keeps the idle ones. All connections with the same TLS files share an instance, so a new JDBC
 * connection needs no handshake. It is thread-safe, and ignores the JVM's proxy settings.
 */
final class Links {
    /** For probes and name lookups. A thread ends after a minute without work. */
    static final Executor BACKGROUND = Executors.newCachedThreadPool(work -> {
        Thread thread = new Thread(work, "rqlitepp");
        thread.setDaemon(true);
        return thread;
    });

    private static final long CONNECT_SECONDS = 2;
    /** A link is closed after up to twice this idle time, which is before a firewall forgets it. */
    private static final long IDLE_SECONDS = 30;
    private static final Map<TlsFiles, Links> ALL = new HashMap<>();

    /** Null: plain HTTP. */
    private final SSLContext tls;
    /** By node, with the most recently used one first. The monitor guards it and isExpiring. */
    private final Map<String, Deque<Link>> idle = new HashMap<>();
    private boolean isExpiring;

    private Links(SSLContext tls) {
        this.tls = tls;
    }

    static synchronized Links of(TlsFiles files) throws SQLException {
        if (!ALL.containsKey(files)) {
            ALL.put(files, new Links(files == null ? null : files.load()));
        }
        return ALL.get(files);
    }

    /** Returns an idle link, or else a new one. Throws SocketTimeoutException if the node is too slow. */
    Link take(String address, Link.Watch watch) throws IOException {
        for (Link link = poll(address); link != null; link = poll(address)) {
            if (link.isIdle()) {
                return link;
            }
            link.close();
        }
        long begun = System.nanoTime();
        return connect(address, silentMillis -> {
            watch.check(0);
            if (silentMillis > 0 && System.nanoTime() - begun > TimeUnit.SECONDS.toNanos(CONNECT_SECONDS)) {
                throw new SocketTimeoutException("no connection within " + CONNECT_SECONDS + " s");
            }
        });
    }

    private synchronized Link poll(String address) {
        Deque<Link> links = idle.get(address);
        return links == null ? null : links.poll();
    }

    private Link connect(String address, Link.Watch watch) throws IOException {
        int colon = address.lastIndexOf(':');
        String host = address.substring(0, colon).replace("[", "").replace("]", "");
        int port = Integer.parseInt(address.substring(colon + 1));
        InetSocketAddress target = resolve(host, port, watch);
        Link link = tls == null ? new Link(address) : new TlsLink(address, TlsLink.engineFor(tls, host, port));
        boolean isConnected = false;
        try {
            link.connect(target, watch);
            isConnected = true;
            return link;
        } catch (UnsupportedAddressTypeException e) {
            throw new ConnectException("this JVM cannot use IPv6");
        } finally {
            if (!isConnected) {
                link.close();
            }
        }
    }

    /** On another thread, because a lookup cannot be interrupted. The JVM caches a result that comes too late. */
    private static InetSocketAddress resolve(String host, int port, Link.Watch watch) throws IOException {
        CompletableFuture<InetSocketAddress> lookup =
                CompletableFuture.supplyAsync(() -> new InetSocketAddress(host, port), BACKGROUND);
        while (!Deadline.awaitSlice(lookup, Deadline.SLICE_MILLIS)) {
            watch.check(Deadline.SLICE_MILLIS);
        }
        if (lookup.join().isUnresolved()) {
            throw new UnknownHostException(host);
        }
        return lookup.join();
    }

    /** The link must be between two exchanges. */
    synchronized void put(Link link) {
        link.idleSince = System.nanoTime();
        idle.computeIfAbsent(link.address, address -> new ArrayDeque<>()).push(link);
        if (!isExpiring) {
            expireLater();
        }
    }

    private void expireLater() {
        isExpiring = true;
        CompletableFuture.delayedExecutor(IDLE_SECONDS, TimeUnit.SECONDS, BACKGROUND).execute(this::expire);
    }

    private synchronized void expire() {
        long oldest = System.nanoTime() - TimeUnit.SECONDS.toNanos(IDLE_SECONDS);
        for (Deque<Link> links : idle.values()) {
            while (!links.isEmpty() && links.getLast().idleSince - oldest < 0) {
                links.removeLast().close();
            }
        }
        idle.values().removeIf(Deque::isEmpty);
        isExpiring = false;
        if (!idle.isEmpty()) {
            expireLater();
        }
    }
}
