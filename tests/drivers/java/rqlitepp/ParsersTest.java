package rqlitepp;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import java.io.IOException;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.Random;

/** Fuzzes the driver's HTTP and JSON code. Gson and the JDK judge the JSON. usage: java -ea ParsersTest SEED */
public final class ParsersTest {
    private static final Gson GSON = new Gson();
    private static final Gson INDENTING = new GsonBuilder().setPrettyPrinting().create();
    private static final int[] LETTERS = "ab '\"\\/<\n\r\t\b\f\0\037\177é€\u2028🦀".codePoints().toArray();
    private static final String OK = "HTTP/1.1 200 OK\r\n";
    private static final String CHUNKED = OK + "Transfer-Encoding: chunked\r\n\r\n";
    private static Random random;

    /** Delivers bytes in random parts, which do not begin at the start of their array. */
    private static final class Parts implements Response.Source {
        private final byte[] all;
        private final int largest = 1 << random.nextInt(12);
        private final ByteBuffer part;

        Parts(byte[] all) {
            this.all = all;
            part = ByteBuffer.wrap(all).limit(0);
        }

        @Override
        public ByteBuffer read() {
            if (!part.hasRemaining()) {
                Arrays.fill(all, Math.max(0, part.limit() - largest), part.limit(), (byte) '?'); // as a link reuses it
                part.limit(Math.min(all.length, part.limit() + 1 + random.nextInt(largest)));
            }
            return part;
        }
    }

    public static void main(String[] arguments) throws Exception {
        random = new Random(Long.parseLong(arguments[0]));
        for (int i = 0; i < 1500; i++) {
            responses();
            replies(random.nextInt(5));
            parameters();
        }
        replies(30_000); // from a file, so that values cross the end of the buffer
        malformedResponses();
    }

    private static void responses() throws IOException {
        byte[] body = bytes(1 << random.nextInt(9));
        int status = pick(200, 404, 503);
        String framing = pick("length", "chunks", "close");
        boolean closes = random.nextInt(4) == 0;
        String end = pick("\r\n", "\n");
        String head = pick("", "HTTP/1.1 103 Early Hints" + end + "Retry-After: 1" + end + end)
                + "HTTP/1.1 " + status + pick("", " ", " Some Reason") + end
                + pick("X-Rqlite-Cause: locked", "x-rqlite-cause:locked\t") + end
                + "Connection: " + (closes ? pick("close", "TE, Close") : "keep-alive") + end;
        String text = new String(body, ISO_8859_1);
        String wire = head + switch (framing) {
            case "length" -> pick("Content-Length: ", "content-length:  0") + body.length + end + end + text;
            case "chunks" -> "Transfer-Encoding: " + pick("chunked", "Chunked") + end + end + chunks(text, end);
            default -> end + text;
        };
        boolean hasEnd = !framing.equals("close");
        Parts source = new Parts((wire + (hasEnd ? "next" : "")).getBytes(ISO_8859_1));
        try (Response response = Response.read(source)) {
            assert response.status == status && response.cause.equals("locked") && !response.asksToWait : wire;
            assert Arrays.equals(response.body.read(0, (int) response.body.size()), body) : wire;
            assert response.keepsAlive == (hasEnd && !closes) && source.part.position() == wire.length() : wire;
        }
        assert !hasEnd || isRefused(wire.substring(0, random.nextInt(wire.length()))) : wire;
        isRefused(new String(damaged(wire.getBytes(ISO_8859_1)), ISO_8859_1)); // it must throw nothing else
    }

    private static String chunks(String text, String end) {
        StringBuilder wire = new StringBuilder();
        for (int begin = 0; begin < text.length();) {
            int size = 1 + random.nextInt(text.length() - begin);
            wire.append(pick("%x", "%04X", "%x ;name=value").formatted(size)).append(end);
            wire.append(text, begin, begin + size).append(end);
            begin += size;
        }
        return wire + "0" + end + pick("", "Trailer: value" + end) + end;
    }

    private static void malformedResponses() {
        for (String wire : List.of("SSH-2.0\r\n\r\n", "HTTP/1.1 2000\r\n\r\n", OK + "Content-Length: -1\r\n\r\n",
                OK + "Content-Length: 1\r\nContent-Length: 2\r\n\r\nab", OK + "Transfer-Encoding: gzip\r\n\r\n",
                OK + "Content-Length: 99999999999999999999\r\n\r\n", OK + "A: b\r\n".repeat(100_000) + "\r\n",
                "HTTP/1.1 200 OK\rContent-Length: 1\r\n\r\nab", OK + "A: b\rContent-Length: 1\r\n\r\nab",
                CHUNKED + "1\r\nab\r\n0\r\n\r\n", CHUNKED + "-1\r\n\r\n", CHUNKED + "ffffffffffffffff\r\n\r\n")) {
            assert isRefused(wire) : wire;
        }
        assert !isRefused(CHUNKED + "1\r\na\r\n".repeat(100_000) + "0\r\n\r\n");
    }

    private static boolean isRefused(String wire) {
        try {
            Response.read(new Parts(wire.getBytes(ISO_8859_1))).close();
            return false;
        } catch (IOException e) {
            return true;
        }
    }

    private static void replies(int count) throws Failure {
        List<Object[]> expected = new ArrayList<>();
        List<String> rows = new ArrayList<>();
        Gson writer = pick(GSON, INDENTING);
        for (int i = 0; i < count; i++) {
            String text = text(i == 100 ? 200_000 : 20);
            byte[] blob = bytes(8);
            long integer = pick(Long.MIN_VALUE, Long.MAX_VALUE, random.nextLong()) >> random.nextInt(64);
            String real = real();
            expected.add(new Object[] {text, blob, integer, Double.valueOf(real), null});
            String encoded = writer.toJson(Map.of("blob", Base64.getEncoder().encodeToString(blob)));
            rows.add("[" + writer.toJson(text) + "," + encoded + "," + integer + ", " + real + ",null]");
        }
        String unknown = writer.toJson(Map.of(text(5) + "?", List.of(true, false, -1e30, Map.of(), List.of())));
        byte[] json = ("{\"results\":[{\"columns\":[\"a\",\"b\",\"c\",\"d\",\"e\"],\"values\":["
                + String.join(",", rows) + "]}],\"statements\":[{\"later\":" + unknown
                + "}],\"session\":\"s\",\"transaction\":\"none\",\"request_number\":7}").getBytes(UTF_8);
        try (Rows found = parse(json).last().rows) {
            assert found.size() == count;
            for (int i = 0; i < count; i++) {
                assert Arrays.deepEquals(found.get(i), expected.get(i)) : rows.get(i);
            }
        }
        assert isLost(Arrays.copyOf(json, random.nextInt(json.length)));
        assert isLost(new String(json, UTF_8).replace("\"session\":\"s", "\"session\":\"s\\r\\n").getBytes(UTF_8));
        isLost(damaged(json)); // it must throw nothing else
    }

    /** With any number of digits, so that the exact division and the JDK's parser both get some. */
    private static String real() {
        String plain = BigDecimal.valueOf(random.nextLong() >> random.nextInt(64), 1 + random.nextInt(20))
                .toPlainString();
        return pick(plain, plain, plain, plain + "e-7", "1e+21", "-0.0", "9e999", "-9e999", "5e-324");
    }

    private static Reply parse(byte[] json) throws Failure {
        try (Spool body = new Spool()) {
            body.append(json, 0, json.length);
            return Reply.parse(body, 7, true);
        }
    }

    private static boolean isLost(byte[] json) {
        try {
            parse(json).last().rows.close();
            return false;
        } catch (Failure e) {
            return e.kind == Failure.Kind.LOST;
        }
    }

    private static void parameters() throws SQLException {
        String text = text(20);
        String quoted = Values.quote(Values.checkedText(text));
        assert GSON.fromJson(quoted, String.class).equals(text) && quoted.chars().allMatch(c -> c >= ' ') : quoted;
        String broken = text + pick("\ud83e", "\udd80", "\udd80\ud83e") + text;
        try {
            throw new AssertionError(Values.toJson(broken));
        } catch (SQLException e) {
            assert e.getSQLState().equals("22021");
        }
    }

    private static byte[] damaged(byte[] original) {
        byte[] bytes = original.clone();
        for (int i = random.nextInt(3); i >= 0; i--) {
            byte other = original[random.nextInt(original.length)];
            bytes[random.nextInt(bytes.length)] = pick(other, (byte) random.nextInt());
        }
        return bytes;
    }

    private static byte[] bytes(int bound) {
        byte[] bytes = new byte[random.nextInt(bound)];
        random.nextBytes(bytes);
        return bytes;
    }

    private static String text(int bound) {
        int kinds = bound > 1000 ? 2 : 1 + random.nextInt(LETTERS.length); // a long one has no escapes
        int length = bound > 1000 ? bound : random.nextInt(bound);
        int[] letters = random.ints(length, 0, kinds).map(i -> LETTERS[i]).toArray();
        return new String(letters, 0, letters.length);
    }

    @SafeVarargs
    private static <T> T pick(T... choices) {
        return choices[random.nextInt(choices.length)];
    }
}
