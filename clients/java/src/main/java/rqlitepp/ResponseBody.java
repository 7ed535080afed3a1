package rqlitepp;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.InputStreamReader;
import java.io.Reader;
import java.io.StringReader;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.concurrent.Flow;

/**
 * Receives an HTTP response into a {@link Spool}. If that fails, the rest is discarded and reader() throws the cause,
 * so that a full heap in the client does not look like a failed node. Read it only when the response is complete.
 */
final class ResponseBody implements Flow.Subscriber<List<ByteBuffer>>, AutoCloseable {
    private static final int PREFIX_BYTES = 8192;

    private final Spool spool = new Spool();
    private Flow.Subscription subscription;
    private volatile OutOfMemoryError failure;

    long size() {
        return spool.size();
    }

    /** The first few kilobytes. */
    String prefix() {
        return new String(spool.read(0, (int) Math.min(size(), PREFIX_BYTES)), UTF_8);
    }

    Reader reader() {
        if (failure != null) {
            throw failure;
        }
        return size() <= PREFIX_BYTES ? new StringReader(prefix()) : new InputStreamReader(spool.stream(), UTF_8);
    }

    @Override
    public void onSubscribe(Flow.Subscription source) {
        subscription = source;
        subscription.request(1);
    }

    @Override
    public void onNext(List<ByteBuffer> buffers) {
        try {
            for (int i = 0; failure == null && i < buffers.size(); i++) {
                byte[] bytes = new byte[buffers.get(i).remaining()];
                buffers.get(i).get(bytes);
                spool.append(bytes);
            }
        } catch (OutOfMemoryError e) {
            failure = e;
        } catch (UncheckedIOException closed) {
            subscription.cancel(); // the request was abandoned
        }
        subscription.request(1);
    }

    @Override
    public void onError(Throwable error) {
        close();
    }

    @Override
    public void onComplete() {
    }

    @Override
    public void close() {
        spool.close();
    }
}
