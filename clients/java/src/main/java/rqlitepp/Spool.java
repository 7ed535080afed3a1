package rqlitepp;

import java.io.File;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.io.UncheckedIOException;
import java.lang.ref.Cleaner;
import java.nio.file.Files;
import java.util.Arrays;

/**
 * Bytes that move from memory to a private temporary file when they exceed 1 MiB. What the file does not take stays in
 * memory, because the statement has already run. It is thread-safe, and reports a failed read or a use after close() as
 * {@link UncheckedIOException}. The file is released by close() or by the garbage collector. Except on Windows it is
 * unlinked immediately, so a crash leaves nothing behind.
 */
final class Spool implements AutoCloseable {
    /** It has a thread, so the driver has only this one. */
    static final Cleaner CLEANER = Cleaner.create();

    private static final int MEMORY_BYTES_MAX = 1 << 20;

    /** The bytes after those of the file. */
    private byte[] memory = {};
    /** Not a FileChannel, which an interrupt of the reading thread would close. */
    private RandomAccessFile file;
    private Cleaner.Cleanable cleanup;
    private boolean fileHasFailed;
    private long fileBytes;
    private long size;

    synchronized long size() {
        return size;
    }

    /** Avoids copying while an empty spool grows to that size. */
    synchronized void reserve(long bytes) {
        if (size == 0 && bytes <= MEMORY_BYTES_MAX) {
            memory = new byte[(int) bytes];
        }
    }

    synchronized void append(byte[] bytes, int offset, int length) {
        checkOpen();
        if (size + length > MEMORY_BYTES_MAX && !fileHasFailed) {
            try {
                appendToFile(bytes, offset, length);
                return;
            } catch (IOException e) {
                fileHasFailed = true;
                Warnings.log("keeping a large result in memory; set java.io.tmpdir to a writable directory with space");
            }
        }
        long used = size - fileBytes;
        if (used + length > memory.length) {
            memory = Arrays.copyOf(memory, (int) Math.min(used + Math.max(used, length), Integer.MAX_VALUE));
        }
        System.arraycopy(bytes, offset, memory, (int) used, length);
        size += length;
    }

    private void appendToFile(byte[] bytes, int offset, int length) throws IOException {
        if (file == null) {
            moveToFile();
        }
        file.seek(size);
        file.write(bytes, offset, length);
        size += length;
        fileBytes = size;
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
        fileBytes = size;
        memory = new byte[0];
    }

    /** The spool's own array, which begins with all its bytes. Null: some are in the file. */
    synchronized byte[] inMemory() {
        checkOpen();
        return fileBytes == 0 ? memory : null;
    }

    byte[] read(long position, int length) {
        byte[] bytes = new byte[length];
        read(position, bytes, 0, length);
        return bytes;
    }

    synchronized void read(long position, byte[] target, int offset, int length) {
        checkOpen();
        int inFile = (int) Math.max(0, Math.min(length, fileBytes - position));
        if (inFile > 0) {
            try {
                file.seek(position);
                file.readFully(target, offset, inFile);
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        }
        System.arraycopy(memory, (int) Math.max(0, position - fileBytes), target, offset + inFile, length - inFile);
    }

    private void checkOpen() {
        if (memory == null) {
            throw new UncheckedIOException(new IOException("the result is closed"));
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
