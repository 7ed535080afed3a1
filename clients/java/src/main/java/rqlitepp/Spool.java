package rqlitepp;

import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.io.RandomAccessFile;
import java.io.UncheckedIOException;
import java.lang.ref.Cleaner;
import java.nio.file.Files;
import java.util.Arrays;

/**
 * Bytes that move from memory to a private temporary file when they exceed 1 MiB. It is thread-safe, and reports
 * failures as {@link UncheckedIOException}. The file is released by close() or by the garbage collector. Except on
 * Windows it is unlinked immediately, so a crash leaves nothing behind.
 */
final class Spool implements AutoCloseable {
    private static final int MEMORY_BYTES_MAX = 1 << 20;
    private static final Cleaner CLEANER = Cleaner.create();

    private byte[] memory = {};
    /** Not a FileChannel, which an interrupt of the reading thread would close. */
    private RandomAccessFile file;
    private Cleaner.Cleanable cleanup;
    private long size;

    synchronized long size() {
        return size;
    }

    synchronized void append(byte[] bytes) {
        long end = size + bytes.length;
        try {
            checkOpen();
            if (end <= MEMORY_BYTES_MAX) {
                memory = end <= memory.length ? memory : Arrays.copyOf(memory, (int) Math.max(end, 2 * size));
                System.arraycopy(bytes, 0, memory, (int) size, bytes.length);
            } else {
                if (file == null) {
                    moveToFile();
                }
                file.seek(size);
                file.write(bytes);
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        size = end;
    }

    private void moveToFile() throws IOException {
        File path = Files.createTempFile("rqlitepp-", ".spool").toFile();
        RandomAccessFile opened = new RandomAccessFile(path, "rw");
        boolean isUnlinked = path.delete();
        cleanup = CLEANER.register(this, () -> {
            try {
                opened.close();
                if (!isUnlinked) {
                    Files.delete(path.toPath());
                }
            } catch (IOException e) {
                Warnings.log("cannot delete a temporary file: " + e);
            }
        });
        file = opened;
        file.write(memory, 0, (int) size);
        memory = new byte[0];
    }

    synchronized byte[] read(long position, int length) {
        try {
            checkOpen();
            if (file == null) {
                return Arrays.copyOfRange(memory, (int) position, (int) position + length);
            }
            byte[] bytes = new byte[length];
            file.seek(position);
            file.readFully(bytes);
            return bytes;
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    /** An unbuffered stream of all bytes. */
    InputStream stream() {
        return new InputStream() {
            private long position;

            @Override
            public int read() {
                return position == size() ? -1 : Spool.this.read(position++, 1)[0] & 0xff;
            }

            @Override
            public int read(byte[] target, int offset, int length) {
                int count = (int) Math.min(length, size() - position);
                System.arraycopy(Spool.this.read(position, count), 0, target, offset, count);
                position += count;
                return count == 0 && length > 0 ? -1 : count;
            }
        };
    }

    private void checkOpen() throws IOException {
        if (memory == null) {
            throw new IOException("the result is closed");
        }
    }

    @Override
    public synchronized void close() {
        memory = null;
        if (cleanup != null) {
            cleanup.clean();
        }
    }
}
