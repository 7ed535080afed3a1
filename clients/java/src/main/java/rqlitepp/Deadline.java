package rqlitepp;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** Limits the total time of one operation, and the time since its first failure. Any thread may cancel it. */
final class Deadline {
    /** A waiting thread notices a cancellation within this time. */
    static final long SLICE_MILLIS = 50;

    private static final long PAUSE_MILLIS_MAX = 250;

    /** By a status that did not say whether the request had run. */
    int rejections;
    /** Of connections, since the first that made the operation leave its node. */
    int failures;
    /** The client had no memory for a response, or could not read its file. */
    boolean responseWasDropped;

    private final Duration failoverTimeout;
    private final Duration timeout;
    private final long begun = System.nanoTime();
    private Long firstFailure;
    private long pauseMillis;
    private volatile boolean canceled;

    /** A zero `timeout` means no limit. */
    Deadline(Duration failoverTimeout, Duration timeout) {
        this.failoverTimeout = failoverTimeout;
        this.timeout = timeout;
    }

    /** Whether the request may have run although its failure is REPORTED, as the second such rejection is. */
    boolean endedInDoubt() {
        return rejections > 1 || responseWasDropped;
    }

    void cancel() {
        canceled = true;
    }

    boolean isInterrupted() {
        return canceled || Thread.currentThread().isInterrupted() || hasExceeded(timeout);
    }

    /** Zero means no limit. */
    boolean hasExceeded(Duration limit) {
        return !limit.isZero() && System.nanoTime() - begun >= limit.toNanos();
    }

    void resetPause() {
        pauseMillis = 0;
    }

    /** Pauses before the next attempt, or throws why there is none. */
    void waitAfter(String failure) throws Failure {
        firstFailure = firstFailure == null ? System.nanoTime() : firstFailure;
        if (!isInterrupted() && System.nanoTime() - firstFailure >= failoverTimeout.toNanos()) {
            throw Failure.gaveUp(Failure.UNAVAILABLE,
                    "the cluster was unavailable for " + failoverTimeout.toMillis() / 1000.0 + " s: " + failure);
        }
        await(new CompletableFuture<>(), pauseMillis);
        pauseMillis = Math.min(2 * pauseMillis + 10, PAUSE_MILLIS_MAX);
        if (isInterrupted()) {
            throw Failure.gaveUp(Failure.INTERRUPTED, "canceled or timed out: " + failure);
        }
    }

    /** Returns whether the future is done. It also returns when the operation is interrupted. */
    boolean await(Future<?> future, long millis) {
        for (long left = millis; left > 0 && !isInterrupted(); left -= SLICE_MILLIS) {
            if (awaitSlice(future, Math.min(left, SLICE_MILLIS))) {
                return true;
            }
        }
        return future.isDone();
    }

    /** Returns whether the future is done. The thread keeps its interrupt status. */
    static boolean awaitSlice(Future<?> future, long millis) {
        try {
            future.get(millis, TimeUnit.MILLISECONDS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } catch (ExecutionException | TimeoutException ignored) {
            // The result says which of the two it was.
        }
        return future.isDone();
    }
}
