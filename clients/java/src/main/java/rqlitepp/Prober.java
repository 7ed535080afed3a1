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
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;

/**
 * Asks whichever node an address leads to about the requests that wait for that address. All links to it share an
 * instance, and none of them can cancel a probe. It is thread-safe.
 */
final class Prober {
    /** Of a request, after which another connection asks about it. */
    private static final long SILENCE_MILLIS = 500;
    /** In one probe, for the sake of a proxy's buffers. */
    private static final int NUMBERS_MAX = 200;
    /** While a member is silent, a proxy may keep giving it requests. A driver then hurries, if probes are fast. */
    private static final long HURRY_MILLIS = 10_000;
    private static final long SILENCE_MILLIS_MIN = 100;
    private static final int ATTEMPTS = 4;
    private static final int HURRIED_ATTEMPTS = 10;
    /** Retransmissions or keepalive probes in a row. */
    private static final int UNACKNOWLEDGED_MAX = 2;
    private static final Map<List<Object>, Prober> ALL = new ConcurrentHashMap<>();

    private final String address;
    private final Set<Waiter> waiters = ConcurrentHashMap.newKeySet();
    private volatile long responded = nowMillis() - Cluster.PROBE_MILLIS;
    private volatile long hurriedUntil = nowMillis();
    /** Of the attempts that have recently come first. */
    private volatile long slowestMillis;
    /** The monitor guards these three. */
    private long begun = nowMillis() - SILENCE_MILLIS;
    private boolean hasNewWaiter;
    private boolean isRunning;
    /** Of the running probe. It is kept, because new ones may stop reaching a live node. */
    private Link link;

    /** A node has reported that only a silent member can have the request. */
    static final class Unclaimed extends InterruptedIOException {
        private static final long serialVersionUID = 1;

        Unclaimed() {
            super("the request has reached no node that responds");
        }
    }

    /** Lets one request wait for as long as it is alive. */
    final class Waiter implements Link.Watch, AutoCloseable {
        private final Cluster cluster;
        private final Deadline deadline;
        private final Link own;
        private final String target;
        private boolean isWaiting;
        private volatile InterruptedIOException failure;

        Waiter(Cluster cluster, Deadline deadline, Link own, String target) {
            this.cluster = cluster;
            this.deadline = deadline;
            this.own = own;
            this.target = target;
        }

        @Override
        public void check(long silentMillis) throws InterruptedIOException {
            Cluster.checkInterrupted(deadline);
            if (silentMillis == 0) {
                close();
            } else if (silentMillis >= silenceMillis()) {
                if (failure != null) {
                    throw failure;
                }
                isWaiting = true;
                startIfDue(cluster, waiters.add(this));
            }
        }

        @Override
        public void close() {
            if (isWaiting) {
                waiters.remove(this);
                isWaiting = false;
                failure = null;
            }
        }

        private String number() {
            return target.replaceFirst(".*request_number=(\\d+).*", "$1");
        }
    }

    private record Answer(String lost, Link link) {
    }

    private Prober(String address) {
        this.address = address;
    }

    static Prober of(Settings settings, String address) {
        return ALL.computeIfAbsent(Arrays.asList(settings.tls, address), unused -> new Prober(address));
    }

    void noteResponse(long nanoTime) {
        responded = TimeUnit.NANOSECONDS.toMillis(nanoTime);
    }

    /** Explains a slow handshake or probe. If all connections left the node, they would overload the next. */
    boolean isOnlyBusy() {
        return nowMillis() - responded < Cluster.PROBE_MILLIS;
    }

    private long silenceMillis() {
        long hurried = Math.min(Math.max(2 * slowestMillis, SILENCE_MILLIS_MIN), SILENCE_MILLIS);
        return nowMillis() < hurriedUntil ? hurried : SILENCE_MILLIS;
    }

    private static long nowMillis() {
        return TimeUnit.NANOSECONDS.toMillis(System.nanoTime());
    }

    private synchronized void startIfDue(Cluster cluster, boolean isNew) {
        hasNewWaiter |= isNew;
        long age = nowMillis() - begun;
        if (!isRunning && age >= (hasNewWaiter ? silenceMillis() : SILENCE_MILLIS)) {
            begun += age;
            Links.BACKGROUND.execute(() -> run(cluster, age > Cluster.IDLE_MILLIS));
            hasNewWaiter = false;
            isRunning = true;
        }
    }

    private void run(Cluster cluster, boolean wasIdle) {
        try {
            if (link != null && (wasIdle || !link.isIdle())) {
                link.close();
                link = null;
            }
            List<Waiter> all = List.copyOf(waiters);
            Links.BACKGROUND.execute(() -> {
                Set<List<Integer>> unacknowledged = readTcpTables();
                all.stream().filter(waiter -> unacknowledged.contains(waiter.own.ports()))
                        .forEach(waiter -> waiter.failure = silent("connection"));
            });
            for (int first = 0; first < all.size(); first += NUMBERS_MAX) {
                List<Waiter> asked = all.subList(first, Math.min(first + NUMBERS_MAX, all.size()));
                String lost = ask(cluster, asked.stream().map(Waiter::number).collect(Collectors.joining(",")));
                if (lost == null) {
                    waiters.stream().filter(waiter -> !isOnlyBusy()).forEach(waiter -> waiter.failure = silent("node"));
                    return;
                }
                hurriedUntil = lost.isEmpty() ? hurriedUntil : nowMillis() + HURRY_MILLIS;
                List<String> listed = List.of(lost.split(","));
                asked.stream().filter(waiter -> listed.contains(waiter.number()) && waiters.contains(waiter))
                        .forEach(waiter -> waiter.failure = new Unclaimed());
            }
        } finally {
            synchronized (this) {
                isRunning = false;
            }
        }
    }

    private static InterruptedIOException silent(String what) {
        return new InterruptedIOException("the " + what + " does not respond");
    }

    /** X-Rqlite-Lost, or null without a response. The attempts overlap, because some may get a silent node. */
    private String ask(Cluster cluster, String numbers) {
        String target = "/readyz?noleader&requests=" + numbers;
        CompletableFuture<Answer> first = new CompletableFuture<>();
        boolean isHurried = nowMillis() < hurriedUntil;
        // Otherwise round robin could give each resend to the same node.
        for (int extra = isHurried ? ThreadLocalRandom.current().nextInt(3) : 0; extra > 0; extra--) {
            Links.BACKGROUND.execute(() -> attempt(cluster, null, target, first));
        }
        long pause = silenceMillis() / 2;
        for (int left = isHurried ? HURRIED_ATTEMPTS : ATTEMPTS; left > 0; left--) {
            Link kept = link;
            link = null;
            Links.BACKGROUND.execute(() -> attempt(cluster, kept, target, first));
            if (Deadline.awaitSlice(first, pause)) {
                break;
            }
            pause = Math.min(2 * pause, SILENCE_MILLIS / 2);
        }
        first.complete(new Answer(null, null));
        link = first.join().link();
        return first.join().lost();
    }

    private void attempt(Cluster cluster, Link kept, String target, CompletableFuture<Answer> first) {
        try {
            long started = nowMillis();
            Link.Watch watch = Cluster.within(Cluster.PROBE_MILLIS);
            Link own = kept == null ? cluster.links.connect(address, watch) : kept;
            Response response = cluster.get(own, target, watch);
            long millis = nowMillis() - started;
            if (first.complete(new Answer(response.lost, response.keepsAlive ? own : null))) {
                slowestMillis = Math.max(millis, slowestMillis / 2);
            } else {
                own.close();
            }
        } catch (IOException e) {
            if (!(e instanceof InterruptedIOException)) { // a node that is shutting down still finishes its requests
                first.complete(new Answer("", null));
            }
        }
    }

    /** The ports of the connections whose packets get no acknowledgment. Java has no getsockopt(). */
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
