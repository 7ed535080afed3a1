package rqlitepp;

import java.net.UnknownHostException;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicReference;

/** The preferred node for one database and list of hosts. All connections of the process share it. */
final class Choice {
    private static final long SEARCH_PAUSE_NANOS = Duration.ofSeconds(2).toNanos();
    private static final int SEARCHES_PER_TERM = 3;
    private static final Map<List<Object>, Choice> ALL = new ConcurrentHashMap<>();

    /** The result of the connection that is choosing a node now; null: none is. */
    final AtomicReference<CompletableFuture<String>> choosing = new AtomicReference<>();

    private final List<String> listed;
    /** The nodes of each listed host that was resolved. */
    private final Map<String, List<String>> resolved = new ConcurrentHashMap<>();
    private volatile List<String> nodes;
    private String node;
    private boolean isLeader;
    private long latestTerm;
    /** In that term. */
    private int searches;
    private long lastSearch;

    private Choice(List<String> listed) {
        this.listed = listed;
        nodes = listed;
    }

    static Choice of(Settings settings) {
        // A user has a default database.
        List<Object> key = Arrays.asList(settings.urlWithoutSecrets, settings.user, settings.tls);
        return ALL.computeIfAbsent(key, unused -> new Choice(settings.nodes));
    }

    /** It has a node for each address of a listed host that has several. */
    List<String> nodes() {
        return nodes;
    }

    /** Updates the nodes in the background. */
    CompletableFuture<Void> resolve() {
        return CompletableFuture.allOf(listed.stream()
                .map(host -> CompletableFuture.runAsync(() -> lookUp(host), Links.BACKGROUND))
                .toArray(CompletableFuture<?>[]::new));
    }

    private void lookUp(String host) {
        try {
            resolved.put(host, Address.of(host).resolve());
        } catch (UnknownHostException e) {
            return; // the previous addresses stay
        }
        synchronized (this) {
            nodes = listed.stream().flatMap(one -> resolved.getOrDefault(one, List.of(one)).stream()).toList();
        }
    }

    /** Null: a new connection has to search. */
    synchronized String node() {
        return node;
    }

    synchronized String leaderOr(String fallback) {
        return isLeader ? node : fallback;
    }

    synchronized void set(String address, boolean leads) {
        node = address;
        isLeader = leads;
        lastSearch = System.nanoTime();
    }

    synchronized void leave(String address) {
        if (node != null && node.equals(address)) {
            set(null, false);
        }
    }

    /** Takes the term of a response, and returns whether the caller is to search for the leader. */
    synchronized boolean observe(String address, long term) {
        // The term falls if the database is created again.
        if (term > latestTerm || term < latestTerm && address.equals(node)) {
            isLeader &= latestTerm == 0;
            latestTerm = term;
            searches = 0;
        }
        if (isLeader || term != latestTerm || searches == SEARCHES_PER_TERM
                || System.nanoTime() - lastSearch < SEARCH_PAUSE_NANOS) {
            return false;
        }
        searches++;
        lastSearch = System.nanoTime();
        return true;
    }

    synchronized void setLeader(String address, long term) {
        if (term == latestTerm) {
            set(address, true);
        }
    }
}
