package rqlitepp;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/** Remembers what was derived from the text of a statement. It is thread-safe, and is emptied when it is full. */
final class TextCache<V> {
    private static final int KEY_CHARACTERS_MAX = 8 << 10;
    private static final int CHARACTERS_MAX = 256 << 10;
    /** What an entry costs besides its text. */
    private static final int ENTRY_CHARACTERS = 100;

    private final Map<String, V> values = new ConcurrentHashMap<>();
    /** The monitor guards it. */
    private int characters;

    /** Null: it is unknown. */
    V get(String text) {
        return text.length() <= KEY_CHARACTERS_MAX ? values.get(text) : null;
    }

    synchronized void put(String text, V value) {
        if (text.length() > KEY_CHARACTERS_MAX) {
            return;
        }
        if (characters > CHARACTERS_MAX) {
            values.clear();
            characters = 0;
        }
        characters += text.length() + ENTRY_CHARACTERS;
        values.put(text, value);
    }
}
