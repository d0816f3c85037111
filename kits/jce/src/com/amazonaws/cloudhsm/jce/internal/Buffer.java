package com.amazonaws.cloudhsm.jce.internal;

import java.util.Arrays;

/** Bytes that may be secret. The buffer wipes each array that it gives up. */
final class Buffer {
    /** The most data that one request takes, in bytes: {@code MAX_DATA} in {@code crates/model/src/limits.rs}. */
    static final int MAX_DATA = 16 * 1024 * 1024;
    static final byte[] EMPTY = {};
    /** The largest array that an empty buffer keeps, in bytes. */
    private static final int KEPT = 32 * 1024;

    private byte[] bytes;
    private int length;

    Buffer() {
        bytes = EMPTY;
    }

    Buffer(int capacity) {
        bytes = new byte[capacity];
    }

    int length() {
        return length;
    }

    /** Returns the array itself. Only its first {@link #length} bytes count. */
    byte[] array() {
        return bytes;
    }

    /** Returns a copy of the content, followed by a part of another array. */
    byte[] followedBy(byte[] more, int offset, int count) {
        byte[] all = Arrays.copyOf(bytes, Math.addExact(length, count));
        if (count > 0) {
            System.arraycopy(more, offset, all, length, count);
        }
        return all;
    }

    void add(byte[] more, int offset, int count) {
        if (count > 0) {
            reserve(count);
            System.arraycopy(more, offset, bytes, length, count);
            length += count;
        }
    }

    /** Adds eight bytes in big-endian order. */
    void add(long number) {
        reserve(Long.BYTES);
        for (int shift = Long.SIZE - Byte.SIZE; shift >= 0; shift -= Byte.SIZE) {
            bytes[length++] = (byte) (number >>> shift);
        }
    }

    /** Returns the content, and empties the buffer. */
    byte[] take() {
        byte[] content = Arrays.copyOf(bytes, length);
        clear();
        return content;
    }

    void clear() {
        Arrays.fill(bytes, 0, length, (byte) 0);
        length = 0;
        bytes = bytes.length > KEPT ? EMPTY : bytes;
    }

    static void wipe(byte[] secret) {
        if (secret != null) {
            Arrays.fill(secret, (byte) 0);
        }
    }

    private void reserve(int count) {
        int needed = Math.addExact(length, count);
        if (needed > bytes.length) {
            byte[] grown = Arrays.copyOf(bytes, Math.max(needed, 2 * bytes.length));
            Arrays.fill(bytes, 0, length, (byte) 0);
            bytes = grown;
        }
    }
}
