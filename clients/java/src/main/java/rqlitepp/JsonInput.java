package rqlitepp;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.util.Arrays;
import java.util.Base64;
import java.util.HexFormat;

/**
 * Reads the JSON of a response from its UTF-8 bytes, without a tree and without a string for each number. It keeps
 * only the present value in memory. Malformed input causes an IOException; the exceptions of the spool pass through.
 */
final class JsonInput {
    private static final int WINDOW_BYTES = 64 << 10;
    private static final int DEPTH_MAX = 64;
    /** A node's numbers have at most 25 characters. */
    private static final int NUMBER_BYTES_MAX = 512;
    /** A double represents every integer of this many digits, and every one of these powers. */
    private static final int EXACT_DIGITS = 15;
    private static final double[] POWERS_OF_TEN =
            {1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15};
    private static final int LONG_DIGITS = 18;

    private final Spool spool;
    private byte[] buffer;
    private int position;
    private int limit;
    /** The number of bytes in the spool after those of the buffer. */
    private long unread;

    JsonInput(Spool spool) {
        this.spool = spool;
        byte[] all = spool.inMemory();
        buffer = all != null ? all : new byte[WINDOW_BYTES];
        limit = all != null ? (int) spool.size() : 0;
        unread = spool.size() - limit;
    }

    /** Returns whether the array has an element. Null counts as an empty array. */
    boolean beginArray() throws IOException {
        if (peek() == 'n') {
            expectWord("null");
            return false;
        }
        expect('[');
        return !consume(']');
    }

    /** Follows an element, and returns whether there is another. */
    boolean nextElement() throws IOException {
        return next(']');
    }

    /** Returns whether the object has a member. */
    boolean beginObject() throws IOException {
        expect('{');
        return !consume('}');
    }

    /** Follows a member's value, and returns whether there is another member. */
    boolean nextMember() throws IOException {
        return next('}');
    }

    private boolean next(char end) throws IOException {
        int found = peek();
        if (found != ',' && found != end) {
            throw malformed();
        }
        position++;
        return found == ',';
    }

    String name() throws IOException {
        String name = string();
        expect(':');
        return name;
    }

    void end() throws IOException {
        if (peek() >= 0) {
            throw malformed();
        }
    }

    /** A value as {@link Rows} has it. */
    Object cell() throws IOException {
        return switch (peek()) {
            case '"' -> string();
            case '{' -> blob();
            case 'n' -> {
                expectWord("null");
                yield null;
            }
            default -> number();
        };
    }

    private byte[] blob() throws IOException {
        if (!beginObject() || !name().equals("blob")) {
            throw malformed();
        }
        String text = string();
        expect('}');
        try {
            return Base64.getDecoder().decode(text);
        } catch (IllegalArgumentException e) {
            throw malformed();
        }
    }

    long integer() throws IOException {
        if (number() instanceof Long value) {
            return value;
        }
        throw malformed();
    }

    /** A Double if it has a fraction or an exponent, and otherwise a Long. */
    private Object number() throws IOException {
        boolean isNegative = peek() == '-';
        if (limit - position < NUMBER_BYTES_MAX) {
            fill();
        }
        int first = isNegative ? position + 1 : position;
        int end = first;
        int point = -1;
        long digits = 0;
        for (; end < limit; end++) {
            int digit = buffer[end] - '0';
            if (digit >= 0 && digit <= 9) {
                digits = digits * 10 + digit;
            } else if (buffer[end] == '.' && point < 0) {
                point = end;
            } else {
                break;
            }
        }
        if (end == first || point == first || point == end - 1) {
            throw malformed();
        }
        if (end - first > (point < 0 ? LONG_DIGITS : EXACT_DIGITS + 1) || isExponent(end)) {
            return longNumber(end, point >= 0);
        }
        position = end;
        if (point < 0) {
            return isNegative ? -digits : digits;
        }
        double real = digits / POWERS_OF_TEN[end - point - 1]; // both are exact, so the quotient is correctly rounded
        return isNegative ? -real : real;
    }

    private boolean isExponent(int index) {
        return index < limit && (buffer[index] == 'e' || buffer[index] == 'E');
    }

    private Object longNumber(int endOfDigits, boolean hasFraction) throws IOException {
        int end = endOfDigits;
        while (end < limit && isInNumber(buffer[end])) {
            end++;
        }
        String text = new String(buffer, position, end - position, ISO_8859_1);
        position = end;
        try {
            if (hasFraction || end > endOfDigits) {
                return Double.valueOf(text);
            }
            return Long.valueOf(text);
        } catch (NumberFormatException e) {
            throw malformed();
        }
    }

    String string() throws IOException {
        expect('"');
        String first = unescapedPart();
        return buffer[position++] == '"' ? first : withEscapes(first);
    }

    /** It ends before a quote or a backslash, neither of which can be inside a character. */
    private String unescapedPart() throws IOException {
        int length = 0;
        do {
            for (int end = position + length; end < limit; end++) {
                if (buffer[end] == '"' || buffer[end] == '\\') {
                    String part = new String(buffer, position, end - position, UTF_8);
                    position = end;
                    return part;
                }
            }
            length = limit - position;
        } while (fill());
        throw malformed();
    }

    private String withEscapes(String first) throws IOException {
        StringBuilder text = new StringBuilder(first);
        do {
            text.append(escaped()).append(unescapedPart());
        } while (buffer[position++] != '"');
        return text.toString();
    }

    private char escaped() throws IOException {
        int kind = nextByte();
        if (kind != 'u') {
            int index = "\"\\/bfnrt".indexOf(kind);
            if (index < 0) {
                throw malformed();
            }
            return "\"\\/\b\f\n\r\t".charAt(index);
        }
        int code = 0;
        for (int i = 0; i < 4; i++) {
            int digit = nextByte();
            if (!HexFormat.isHexDigit(digit)) {
                throw malformed();
            }
            code = code * 16 + HexFormat.fromHexDigit(digit);
        }
        return (char) code;
    }

    void skipValue() throws IOException {
        skipValue(0);
    }

    private void skipValue(int depth) throws IOException {
        if (depth > DEPTH_MAX) {
            throw malformed();
        }
        switch (peek()) {
            case '[' -> {
                for (boolean more = beginArray(); more; more = nextElement()) {
                    skipValue(depth + 1);
                }
            }
            case '{' -> {
                for (boolean more = beginObject(); more; more = nextMember()) {
                    name();
                    skipValue(depth + 1);
                }
            }
            case '"' -> string();
            case 't' -> expectWord("true");
            case 'f' -> expectWord("false");
            case 'n' -> expectWord("null");
            default -> skipNumber();
        }
    }

    /** It may exceed a long. */
    private void skipNumber() throws IOException {
        int length = 0;
        for (; (position < limit || fill()) && isInNumber(buffer[position]); position++) {
            length++;
        }
        if (length == 0) {
            throw malformed();
        }
    }

    private static boolean isInNumber(int letter) {
        return letter >= '0' && letter <= '9' || "-.+eE".indexOf(letter) >= 0;
    }

    private void expectWord(String word) throws IOException {
        for (int i = 0; i < word.length(); i++) {
            if (nextByte() != word.charAt(i)) {
                throw malformed();
            }
        }
    }

    private void expect(char wanted) throws IOException {
        if (!consume(wanted)) {
            throw malformed();
        }
    }

    private boolean consume(char wanted) {
        boolean matches = peek() == wanted;
        position += matches ? 1 : 0;
        return matches;
    }

    /** The next byte after any white space, or -1 at the end. */
    private int peek() {
        return position < limit && buffer[position] > ' ' ? buffer[position] : peekAfterSpace();
    }

    private int peekAfterSpace() {
        for (; position < limit || fill(); position++) {
            if (" \t\r\n".indexOf(buffer[position]) < 0) {
                return buffer[position] & 0xff;
            }
        }
        return -1;
    }

    private int nextByte() {
        return position < limit || fill() ? buffer[position++] & 0xff : -1;
    }

    /** Adds bytes to those from the position on, which it moves to the front. Returns false at the end. */
    private boolean fill() {
        if (unread == 0) {
            return false;
        }
        if (position > 0) {
            limit -= position;
            System.arraycopy(buffer, position, buffer, 0, limit);
            position = 0;
        }
        if (limit == buffer.length) {
            buffer = Arrays.copyOf(buffer, (int) Math.min(limit + Math.min(limit, unread), Integer.MAX_VALUE));
        }
        int count = (int) Math.min(Math.min(buffer.length - limit, WINDOW_BYTES), unread);
        spool.read(spool.size() - unread, buffer, limit, count);
        limit += count;
        unread -= count;
        return true;
    }

    private static IOException malformed() {
        return new IOException("malformed JSON");
    }
}
