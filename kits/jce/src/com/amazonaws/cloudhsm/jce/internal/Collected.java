package com.amazonaws.cloudhsm.jce.internal;

import java.util.function.Function;

/** The parts of a message that a node takes in one request. After a part that was too much, it yields no message. */
final class Collected {
    private final Buffer parts = new Buffer();
    /** The reason why a part was refused, or null. */
    private String refusal;

    int length() {
        return parts.length();
    }

    /** Adds a part, unless the message would have more than {@code limit} bytes. */
    <T extends Exception> void add(Function<String, T> failure, int limit, byte[] part, int offset, int length)
            throws T {
        check(failure, limit, length);
        parts.add(part, offset, length);
    }

    /** Returns the message with its last part, and keeps the other parts. */
    <T extends Exception> byte[] endingWith(Function<String, T> failure, int limit, byte[] part, int offset, int length)
            throws T {
        check(failure, limit, length);
        return parts.followedBy(part, offset, length);
    }

    /** Returns the message, and begins the next. */
    <T extends Exception> byte[] take(Function<String, T> failure) throws T {
        try {
            check(failure, Integer.MAX_VALUE, 0);
            return parts.take();
        } finally {
            clear();
        }
    }

    void clear() {
        parts.clear();
        refusal = null;
    }

    private <T extends Exception> void check(Function<String, T> failure, int limit, int more) throws T {
        if (refusal == null && more > limit - parts.length()) {
            refusal = "the operation takes at most " + limit + " bytes, not " + ((long) parts.length() + more);
        }
        if (refusal != null) {
            throw failure.apply(refusal);
        }
    }
}
