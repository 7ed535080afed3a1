package rqlitepp;

import java.sql.SQLWarning;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.Set;

/** The warnings of a connection. Few applications read them, so each is also logged once per process. Thread-safe. */
final class Warnings {
    private static final int MESSAGES_MAX = 100;
    private static final Set<String> LOGGED = new HashSet<>();

    private final Set<String> messages = new LinkedHashSet<>();

    static synchronized void log(String message) {
        if (LOGGED.size() < MESSAGES_MAX && LOGGED.add(message)) {
            System.getLogger("rqlitepp").log(System.Logger.Level.WARNING, message);
        }
    }

    synchronized void add(String message) {
        if (messages.size() < MESSAGES_MAX && messages.add(message)) {
            log(message);
        }
    }

    /** Null if there are none. */
    synchronized SQLWarning chain() {
        SQLWarning head = new SQLWarning();
        messages.forEach(message -> head.setNextWarning(new SQLWarning(message, "01000")));
        return head.getNextWarning();
    }

    synchronized void clear() {
        messages.clear();
    }
}
