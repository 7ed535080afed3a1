package rqlitepp;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.net.ProtocolException;
import java.nio.ByteBuffer;
import java.util.Locale;

/** A complete HTTP/1.1 response (RFC 9112) to a GET or a POST, from a node or a reverse proxy. */
final class Response implements AutoCloseable {
    /** Of all header lines together, and of the lines around one chunk. */
    private static final int LINE_BYTES_MAX = 384 << 10;
    private static final int PREFIX_BYTES = 8192;
    /** Those that the driver uses. It creates no string for any other. */
    private static final String[] HEADERS = {"content-length", "transfer-encoding", "connection", "x-rqlite-cause",
        "x-rqlite-effect", "x-rqlite-overloaded", "retry-after", "x-rqlite-lost"};

    final Spool body = new Spool();
    int status;
    /** Whether the connection can take another request. */
    boolean keepsAlive;
    /** Of X-Rqlite-Cause; may be empty. */
    String cause = "";
    /** Of X-Rqlite-Lost; may be empty. */
    String lost = "";
    /** Whether it has X-Rqlite-Effect, as every error of a node does. */
    boolean reportsEffect;
    boolean hadNoEffect;
    /** Whether it has Retry-After or X-Rqlite-Overloaded. */
    boolean asksToWait;

    private final Source source;
    /** Negative: it has none. */
    private long contentLength = -1;
    private boolean isChunked;
    private int lineBytes;
    /** The latest line, without its CRLF or LF, is this range of the array. */
    private byte[] line;
    private int lineBegin;
    private int lineEnd;
    /** The carriage returns in that line. */
    private int returns;

    interface Source {
        /** As {@link Link#read}. */
        ByteBuffer read() throws IOException;
    }

    private Response(Source source) {
        this.source = source;
    }

    /** Consumes exactly one final response. Throws if it is incomplete or malformed. */
    static Response read(Source source) throws IOException {
        Response response = new Response(source);
        boolean isComplete = false;
        try {
            do {
                response.readHead();
            } while (response.status < 200);
            response.readBody();
            isComplete = true;
            return response;
        } finally {
            if (!isComplete) {
                response.close();
            }
        }
    }

    /** The first few kilobytes of the body. */
    String prefix() {
        return new String(body.read(0, (int) Math.min(body.size(), PREFIX_BYTES)), UTF_8);
    }

    private void readHead() throws IOException {
        readLine();
        String first = restOfLine(0);
        if (first.length() < 12 || !first.startsWith("HTTP/1.") || first.charAt(8) != ' '
                || first.length() > 12 && first.charAt(12) != ' ') {
            throw new ProtocolException("the response is not HTTP/1.1; check the port, and whether it needs TLS");
        }
        status = (int) number(first.substring(9, 12), 10);
        keepsAlive = first.charAt(7) != '0';
        while (readLine()) {
            for (String name : HEADERS) {
                if (status >= 200 && isHeader(name)) {
                    takeHeader(name, restOfLine(name.length() + 1).trim());
                }
            }
        }
    }

    /** Whether the line has this name, which is in lower case. */
    private boolean isHeader(String name) {
        if (lineEnd - lineBegin <= name.length() || line[lineBegin + name.length()] != ':') {
            return false;
        }
        for (int i = 0; i < name.length(); i++) {
            if (Character.toLowerCase((char) line[lineBegin + i]) != name.charAt(i)) {
                return false;
            }
        }
        return true;
    }

    private void takeHeader(String name, String value) throws IOException {
        switch (name) {
            case "content-length" -> {
                long length = number(value, 10);
                if (contentLength >= 0 && contentLength != length) {
                    throw new ProtocolException("the response has two different lengths");
                }
                contentLength = length;
            }
            case "transfer-encoding" -> {
                if (!value.equalsIgnoreCase("chunked")) {
                    throw new ProtocolException("the response has a transfer coding other than chunked");
                }
                isChunked = true;
            }
            case "connection" -> keepsAlive &= !value.toLowerCase(Locale.ROOT).contains("close");
            case "x-rqlite-cause" -> cause = value;
            case "x-rqlite-lost" -> lost = value;
            case "x-rqlite-effect" -> {
                reportsEffect = true;
                hadNoEffect |= value.equals("none");
            }
            case "x-rqlite-overloaded" -> asksToWait |= value.equals("true");
            case "retry-after" -> asksToWait = true;
            default -> throw new AssertionError(name);
        }
    }

    private void readBody() throws IOException {
        if (status == 204 || status == 304) {
            return;
        }
        if (isChunked) {
            keepsAlive &= contentLength < 0;
            readChunks();
        } else if (contentLength >= 0) {
            body.reserve(contentLength);
            copy(contentLength);
        } else {
            keepsAlive = false;
            for (ByteBuffer bytes = source.read(); bytes.hasRemaining(); bytes = source.read()) {
                copy(bytes.remaining());
            }
        }
    }

    private void readChunks() throws IOException {
        for (long size = readChunkSize(); size > 0; size = readChunkSize()) {
            copy(size);
            if (readLine()) {
                throw new ProtocolException("a chunk of the response is longer than its size");
            }
        }
        boolean isTrailer;
        do {
            isTrailer = readLine();
        } while (isTrailer);
    }

    private long readChunkSize() throws IOException {
        lineBytes = 0;
        readLine();
        return number(restOfLine(0).split(";", 2)[0].trim(), 16);
    }

    private void copy(long count) throws IOException {
        for (long left = count; left > 0;) {
            ByteBuffer bytes = next();
            int length = (int) Math.min(left, bytes.remaining());
            body.append(bytes.array(), bytes.position(), length);
            bytes.position(bytes.position() + length);
            left -= length;
        }
    }

    /** Returns false if the line is empty. The line is valid until the next read. */
    private boolean readLine() throws IOException {
        returns = 0;
        if (!readPartOfLine()) {
            ByteArrayOutputStream parts = new ByteArrayOutputStream();
            do {
                parts.write(line, lineBegin, lineEnd - lineBegin);
            } while (!readPartOfLine());
            parts.write(line, lineBegin, lineEnd - lineBegin);
            line = parts.toByteArray();
            lineBegin = 0;
            lineEnd = line.length;
        }
        boolean hasReturn = lineEnd > lineBegin && line[lineEnd - 1] == '\r';
        lineEnd -= hasReturn ? 1 : 0;
        if (returns > (hasReturn ? 1 : 0)) {
            throw new ProtocolException("the response has a carriage return within a line");
        }
        return lineEnd > lineBegin;
    }

    /** Returns whether it is the last part. */
    private boolean readPartOfLine() throws IOException {
        ByteBuffer bytes = next();
        int end = bytes.position();
        line = bytes.array();
        lineBegin = end;
        for (int limit = bytes.limit(); end < limit; end++) {
            if (line[end] <= '\r') {
                if (line[end] == '\n') {
                    break;
                }
                returns += line[end] == '\r' ? 1 : 0;
            }
        }
        lineEnd = end;
        bytes.position(Math.min(end + 1, bytes.limit()));
        lineBytes += bytes.position() - lineBegin;
        if (lineBytes > LINE_BYTES_MAX) {
            throw new ProtocolException("the headers of the response exceed " + LINE_BYTES_MAX + " bytes");
        }
        return end < bytes.limit();
    }

    private String restOfLine(int offset) {
        return new String(line, lineBegin + offset, lineEnd - lineBegin - offset, ISO_8859_1);
    }

    private ByteBuffer next() throws IOException {
        ByteBuffer bytes = source.read();
        if (!bytes.hasRemaining()) {
            throw new EOFException("the connection was closed before the end of the response");
        }
        return bytes;
    }

    private static long number(String digits, int radix) throws IOException {
        try {
            if (!digits.startsWith("+") && !digits.startsWith("-")) {
                return Long.parseLong(digits, radix);
            }
        } catch (NumberFormatException ignored) {
            // It gets the same error as a sign.
        }
        throw new ProtocolException("the response has an invalid status or length");
    }

    @Override
    public void close() {
        body.close();
    }
}
