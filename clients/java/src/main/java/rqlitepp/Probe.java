package rqlitepp;

import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/**
 * Checks that the node at the other end of a link is alive. Its address may be that of a load balancer, so a response
 * of another node does not count. All links that wait for the node share it, and none of them can cancel it.
 */
final class Probe {
    /** To reach one node through an address of several. */
    private static final int ATTEMPTS_MAX = 30;
    private static final long ATTEMPT_PAUSE_MILLIS = 250;
    private static final long SHARED_ATTEMPT_PAUSE_MILLIS = 50;
    /** Retransmissions or keepalive probes in a row. */
    private static final int UNACKNOWLEDGED_MAX = 2;
    private static final Map<List<Object>, Probe> LATEST = new ConcurrentHashMap<>();

    /** Null: it is in progress. */
    volatile Boolean isAlive;
    /** The ports of the connections whose packets get no acknowledgment. The kernel would wait for 15 minutes. */
    volatile Set<List<Integer>> unacknowledged = Set.of();

    private final long begun = System.nanoTime();
    private final Cluster cluster;
    private final String address;
    private final String servedBy;
    /** To that node. The next probe takes it, because new ones may stop reaching the node. */
    private Link link;
    private volatile boolean isShared;

    private Probe(Cluster cluster, Link silent, Probe previous) {
        this.cluster = cluster;
        address = silent.address;
        servedBy = silent.servedBy;
        link = previous != null && previous.isAlive != null ? previous.link : null;
        if (link != null && (previous.ageMillis() > Cluster.IDLE_MILLIS || !link.isIdle())) {
            link.close();
            link = null;
        }
        Links.BACKGROUND.execute(this::run);
    }

    static Probe recent(Cluster cluster, Link silent) {
        return LATEST.compute(Arrays.asList(cluster.settings.tls, silent.address, silent.servedBy), (key, latest) ->
                latest != null && latest.ageMillis() < Cluster.SILENCE_MILLIS ? latest
                        : new Probe(cluster, silent, latest));
    }

    long ageMillis() {
        return TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - begun);
    }

    private void run() {
        unacknowledged = readTcpTables();
        boolean responds = false;
        try {
            responds = link != null || reach();
            Link.Watch watch = Cluster.within(Cluster.PROBE_MILLIS);
            if (link != null && !cluster.get(link, "/readyz?noleader", watch).keepsAlive) {
                link = null;
            }
        } catch (IOException | InterruptedException e) {
            responds = !(e instanceof InterruptedIOException);
            link = null;
        } finally {
            isAlive = responds;
        }
    }

    /** The attempts overlap, because some may get a silent node. They stay open, so a balancer prefers others. */
    private boolean reach() throws InterruptedException {
        CompletableFuture<Link> found = new CompletableFuture<>();
        Semaphore ended = new Semaphore(0);
        long deadline = ageMillis() + Cluster.PROBE_MILLIS;
        for (int count = 0; !found.isDone() && ageMillis() < deadline; count++) {
            if (count < ATTEMPTS_MAX) {
                deadline = isShared ? ageMillis() + Cluster.PROBE_MILLIS : deadline;
                Links.BACKGROUND.execute(() -> {
                    attempt(found);
                    ended.release();
                });
            }
            ended.tryAcquire(isShared ? SHARED_ATTEMPT_PAUSE_MILLIS : ATTEMPT_PAUSE_MILLIS, TimeUnit.MILLISECONDS);
        }
        boolean wasReached = !found.complete(null);
        link = found.join();
        return wasReached;
    }

    /** The result is null if the node may be alive, but there is no link to it. */
    private void attempt(CompletableFuture<Link> found) {
        try {
            Link.Watch watch = Cluster.within(Cluster.PROBE_MILLIS);
            Link own = cluster.links.connect(address, watch);
            Response response = cluster.greet(own, watch);
            if (!servedBy.isEmpty() && !own.servedBy.isEmpty() && !own.servedBy.equals(servedBy)) {
                isShared = true;
            } else {
                found.complete(response.keepsAlive && own.servedBy.equals(servedBy) ? own : null);
            }
            found.thenAccept(kept -> {
                if (kept != own) {
                    own.close();
                }
            });
        } catch (IOException e) {
            if (!(e instanceof InterruptedIOException)) { // a node that is shutting down still finishes its requests
                found.complete(null);
            }
        }
    }

    /** Java has no getsockopt(). */
    private static Set<List<Integer>> readTcpTables() {
        Set<List<Integer>> ports = new HashSet<>();
        for (String table : List.of("/proc/net/tcp", "/proc/net/tcp6")) {
            try {
                for (String line : Files.readAllLines(Path.of(table))) {
                    String[] fields = line.strip().split("[ :]+");
                    boolean isEstablished = fields[5].equals("01");
                    if (isEstablished && (Long.parseLong(fields[10], 16) > UNACKNOWLEDGED_MAX
                            || Long.parseLong(fields[12]) > UNACKNOWLEDGED_MAX)) {
                        ports.add(List.of(Integer.parseInt(fields[2], 16), Integer.parseInt(fields[4], 16)));
                    }
                }
            } catch (IOException | RuntimeException ignored) {
                // This is not Linux, or it has no IPv6.
            }
        }
        return ports;
    }
}
