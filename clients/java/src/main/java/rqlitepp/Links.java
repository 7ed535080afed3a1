package rqlitepp;

import java.io.IOException;
import java.net.ConnectException;
import java.net.InetSocketAddress;
import java.net.UnknownHostException;
import java.nio.channels.UnsupportedAddressTypeException;
import java.sql.SQLException;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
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

    /** A link is closed after up to twice this idle time. */
    private static final long IDLE_SECONDS = 30;
    private static final Map<TlsFiles, Links> ALL = new HashMap<>();

    /** Null: plain HTTP. */
    private final TlsFiles files;
    /** The monitor of files guards these two. */
    private List<String> contents;
    private SSLContext context;
    /** By node, with the most recently used one first. The monitor guards it and isExpiring. */
    private final Map<String, Deque<Link>> idle = new HashMap<>();
    private boolean isExpiring;

    private Links(TlsFiles files) throws SQLException {
        this.files = files;
        if (files != null) {
            contents = files.contents();
            context = files.load();
        }
    }

    static synchronized Links of(TlsFiles files) throws SQLException {
        if (!ALL.containsKey(files)) {
            ALL.put(files, new Links(files));
        }
        return ALL.get(files);
    }

    /** It follows the files, unless they cannot be loaded. */
    private SSLContext context() {
        synchronized (files) {
            List<String> present = files.contents();
            try {
                context = present.equals(contents) ? context : files.reload(present);
            } catch (SQLException e) {
                Warnings.log(e.getMessage() + "; the earlier contents stay in use");
            }
            contents = present;
            return context;
        }
    }

    /** Returns an idle link, or null. */
    Link take(String address) {
        for (Link link = poll(address); link != null; link = poll(address)) {
            if (link.isIdle()) {
                return link;
            }
            link.close();
        }
        return null;
    }

    /** After one link has failed, the others may be dead too, and finding that out would take a second for each. */
    void closeIdle(String address) {
        for (Link link = poll(address); link != null; link = poll(address)) {
            link.close();
        }
    }

    private synchronized Link poll(String address) {
        Deque<Link> links = idle.get(address);
        return links == null ? null : links.poll();
    }

    Link connect(String address, Link.Watch watch) throws IOException {
        Address parts = Address.of(address);
        InetSocketAddress target = resolve(parts.target(), parts.port(), watch);
        Link link = files == null ? new Link(address)
                : new TlsLink(address, TlsLink.engineFor(context(), parts.host(), parts.port()));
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
