package rqlitepp;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.BitSet;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/**
 * The rows of a result, with random access in bounded memory. A value is null, Long, Double, String or byte[]. Full
 * pages are encoded into a {@link Spool}, whose exceptions pass through; a small result is never encoded. One thread
 * uses it at a time.
 */
final class Rows implements AutoCloseable {
    private static final int PAGE_BYTES = 256 << 10;
    private static final byte NULL = 0;
    private static final byte INTEGER = 1;
    private static final byte REAL = 2;
    private static final byte TEXT = 3;
    private static final byte BLOB = 4;

    private final Spool spool = new Spool();
    /** By the index of their first row. */
    private final TreeMap<Integer, Page> pages = new TreeMap<>();
    /** The rows after the last page. */
    private final List<Object[]> tail = new ArrayList<>();
    private final BitSet longColumns = new BitSet();
    /** An upper bound of the tail's encoded size. */
    private long tailBytes;
    private List<Object[]> cached = List.of();
    private int firstCached;
    private int size;

    private record Page(long position, int length) {
    }

    int size() {
        return size;
    }

    /** Whether the column has an integer that needs more than 32 bits. */
    boolean needsLong(int column) {
        return longColumns.get(column);
    }

    void add(Object[] row) {
        if (tailBytes >= PAGE_BYTES) {
            byte[] page = encodeTail();
            pages.put(size - tail.size(), new Page(spool.size(), page.length));
            spool.append(page, 0, page.length);
            tail.clear();
            tailBytes = 0;
        }
        tailBytes += Integer.BYTES + row.length * (1L + Long.BYTES);
        for (int i = 0; i < row.length; i++) {
            if (row[i] instanceof String text) {
                tailBytes += text.length() < PAGE_BYTES ? 3L * text.length() : text.getBytes(UTF_8).length;
            } else if (row[i] instanceof byte[] bytes) {
                tailBytes += bytes.length;
            } else if (row[i] instanceof Long number && number != number.intValue()) {
                longColumns.set(i);
            }
        }
        tail.add(row);
        size++;
    }

    Object[] get(int index) {
        int firstInTail = size - tail.size();
        if (index >= firstInTail) {
            return tail.get(index - firstInTail);
        }
        if (index < firstCached || index >= firstCached + cached.size()) {
            Map.Entry<Integer, Page> page = pages.floorEntry(index);
            cached = decode(ByteBuffer.wrap(read(page.getValue())));
            firstCached = page.getKey();
        }
        return cached.get(index - firstCached);
    }

    /** Equal for rows with the same values, types and order. */
    byte[] digest() {
        if (size == 0) {
            return new byte[0];
        }
        try {
            MessageDigest digest = MessageDigest.getInstance("SHA-256");
            pages.values().forEach(page -> digest.update(read(page)));
            return digest.digest(encodeTail());
        } catch (NoSuchAlgorithmException e) {
            throw new AssertionError("every Java platform has SHA-256", e);
        }
    }

    private byte[] read(Page page) {
        return spool.read(page.position(), page.length());
    }

    private byte[] encodeTail() {
        ByteBuffer page = ByteBuffer.allocate((int) Math.min(tailBytes, Integer.MAX_VALUE));
        for (Object[] row : tail) {
            page.putInt(row.length);
            for (Object value : row) {
                if (value == null) {
                    page.put(NULL);
                } else if (value instanceof Long number) {
                    page.put(INTEGER).putLong(number);
                } else if (value instanceof Double number) {
                    page.put(REAL).putDouble(number);
                } else {
                    byte[] bytes = value instanceof String text ? text.getBytes(UTF_8) : (byte[]) value;
                    page.put(value instanceof String ? TEXT : BLOB).putInt(bytes.length).put(bytes);
                }
            }
        }
        return Arrays.copyOf(page.array(), page.position());
    }

    private static List<Object[]> decode(ByteBuffer page) {
        List<Object[]> rows = new ArrayList<>();
        while (page.hasRemaining()) {
            Object[] row = new Object[page.getInt()];
            for (int i = 0; i < row.length; i++) {
                row[i] = switch (page.get()) {
                    case INTEGER -> page.getLong();
                    case REAL -> page.getDouble();
                    case TEXT -> new String(nextBytes(page), UTF_8);
                    case BLOB -> nextBytes(page);
                    default -> null;
                };
            }
            rows.add(row);
        }
        return rows;
    }

    private static byte[] nextBytes(ByteBuffer page) {
        byte[] bytes = new byte[page.getInt()];
        page.get(bytes);
        return bytes;
    }

    /** Releases the temporary file, if there is one. */
    @Override
    public void close() {
        spool.close();
    }
}
