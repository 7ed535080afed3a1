package rqlitepp;

import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;

/**
 * What pooled connections know about each other. JDBC does not identify a pool, so it is shared by all of the process
 * that have the same hosts, database and user. Any thread may use it.
 *
 * <p>It tracks the transactions that were rolled back because their connection returned directly after BEGIN. Nothing
 * that their threads send may commit by itself until they have ended them. Other threads are refused only briefly,
 * because a thread that gives up after an exception never ends its transaction.
 */
final class Pool {
    /** For a program that passes such a transaction's statements to other threads. */
    private static final Duration SHARED_REFUSAL = Duration.ofSeconds(5);
    private static final Map<List<String>, Pool> POOLS = new ConcurrentHashMap<>();

    /** How often the application has sent PRAGMA foreign_keys=ON. */
    final AtomicLong keysTurnedOn = new AtomicLong();

    private final Set<Thread> threads = Collections.newSetFromMap(new WeakHashMap<>());
    private long lost;
    private long lostSince;

    static Pool of(Settings settings) {
        List<String> key = List.of(settings.nodes.toString(), settings.prefix, settings.user);
        return POOLS.computeIfAbsent(key, unused -> new Pool());
    }

    synchronized void loseTransaction() {
        if (lost++ == 0) {
            lostSince = System.nanoTime();
        }
        threads.add(Thread.currentThread());
    }

    /** Takes a statement that is about to run in auto-commit mode. Returns whether it belongs to a lost transaction. */
    synchronized boolean intercepts(Sql sql) {
        boolean isShared = lost > 0 && System.nanoTime() - lostSince < SHARED_REFUSAL.toNanos();
        if (sql.onlyReads() || sql.verb().equals("BEGIN") || !isShared && !threads.contains(Thread.currentThread())) {
            return false;
        }
        if (sql.verb().equals("COMMIT") || sql.verb().equals("ROLLBACK")) {
            lost = Math.max(lost - 1, 0);
            threads.remove(Thread.currentThread());
        }
        return true;
    }
}
