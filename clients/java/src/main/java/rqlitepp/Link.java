package rqlitepp;

import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.ref.Cleaner;
import java.net.InetSocketAddress;
import java.net.SocketOption;
import java.net.StandardSocketOptions;
import java.nio.ByteBuffer;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.nio.channels.SocketChannel;
import java.util.List;

/**
 * A TCP connection to a node. The calling thread reads and writes it, because passing a request to another thread takes
 * longer than a statement does on the server. The channel is non-blocking: a blocking one could neither end a stalled
 * write nor show that the node has closed it. One thread uses a link at a time. It is closed by close() or by the
 * garbage collector.
 */
class Link implements AutoCloseable {
    /** It holds the largest TLS record that Java accepts. */
    static final int BUFFER_BYTES = 34 << 10;

    /** The JDK copies all that a write offers, also if the socket takes only a part. */
    private static final int WRITE_BYTES_MAX = 128 << 10;

    final String address;
    /** Of its address; null before its first statement. */
    Prober prober;
    /** The time of its latest response. */
    long used = System.nanoTime();
    /** When it was last returned to {@link Links}. */
    long idleSince;
    /** What has arrived on the socket and was not consumed, between the position and the limit. */
    final ByteBuffer received = ByteBuffer.allocate(BUFFER_BYTES).flip();

    private final SocketChannel channel;
    private final Selector selector;
    private final Cleaner.Cleanable cleanup;
    private SelectionKey key;

    /** Ends a wait for the socket by throwing. It is called regularly, and must throw if the thread is interrupted. */
    interface Watch {
        /** The argument is the duration of the present wait. */
        void check(long silentMillis) throws InterruptedIOException;
    }

    Link(String address) throws IOException {
        this.address = address;
        selector = Selector.open();
        try {
            channel = SocketChannel.open();
        } catch (IOException e) {
            selector.close();
            throw e;
        }
        cleanup = Spool.CLEANER.register(this, closer(channel, selector));
    }

    private static Runnable closer(SocketChannel channel, Selector selector) {
        return () -> {
            try (selector) {
                channel.close();
            } catch (IOException e) {
                Warnings.log("cannot close a socket: " + e);
            }
        };
    }

    void connect(InetSocketAddress target, Watch watch) throws IOException {
        channel.configureBlocking(false);
        channel.setOption(StandardSocketOptions.TCP_NODELAY, true);
        channel.setOption(StandardSocketOptions.SO_KEEPALIVE, true);
        for (SocketOption<?> option : channel.supportedOptions()) { // by name, because jdk.net is an optional module
            if (List.of("TCP_KEEPIDLE", "TCP_KEEPINTERVAL").contains(option.name())) {
                setToOne(option);
            }
        }
        key = channel.register(selector, 0);
        for (boolean isConnected = channel.connect(target); !isConnected; isConnected = channel.finishConnect()) {
            await(SelectionKey.OP_CONNECT, watch);
        }
    }

    private <T> void setToOne(SocketOption<T> option) throws IOException {
        channel.setOption(option, option.type().cast(1));
    }

    /** The local and the remote one. */
    final List<Integer> ports() {
        return List.of(channel.socket().getLocalPort(), channel.socket().getPort());
    }

    void write(ByteBuffer bytes, Watch watch) throws IOException {
        int end = bytes.limit();
        while (bytes.position() < end) {
            bytes.limit(bytes.position() + Math.min(end - bytes.position(), WRITE_BYTES_MAX));
            channel.write(bytes);
            if (bytes.hasRemaining()) {
                await(SelectionKey.OP_WRITE, watch);
            }
        }
    }

    /** The unconsumed bytes, in a buffer with an array. Waits if there are none, and returns none at the end. */
    ByteBuffer read(Watch watch) throws IOException {
        if (!received.hasRemaining()) {
            receive(watch);
        }
        return received;
    }

    /** Waits for more bytes and adds them to {@link #received}. Returns false at the end. */
    final boolean receive(Watch watch) throws IOException {
        int count = 0;
        while (count == 0) {
            await(SelectionKey.OP_READ, watch);
            count = receiveAvailable();
        }
        return count > 0;
    }

    private int receiveAvailable() throws IOException {
        try {
            return channel.read(received.compact());
        } finally {
            received.flip();
        }
    }

    /** Whether the node has neither closed the connection nor sent anything after its last response. */
    boolean isIdle() {
        try {
            return !received.hasRemaining() && receiveAvailable() == 0;
        } catch (IOException e) {
            return false;
        }
    }

    private void await(int operation, Watch watch) throws IOException {
        key.interestOps(operation);
        watch.check(0); // also while data keeps arriving
        long begun = System.nanoTime();
        while (selector.select(ready -> { }, Deadline.SLICE_MILLIS) == 0) {
            watch.check((System.nanoTime() - begun) / 1_000_000);
        }
    }

    @Override
    public final void close() {
        cleanup.clean();
    }
}
