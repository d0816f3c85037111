package com.amazonaws.cloudhsm.jce.internal;

import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;

/** The rest of an answer of the native library. */
final class Answer {
    private final ByteBuffer rest;

    Answer(byte[] bytes) {
        rest = ByteBuffer.wrap(bytes);
    }

    long number() {
        return rest.getLong();
    }

    boolean flag() {
        return number() != 0;
    }

    String text() {
        return new String(bytes(), StandardCharsets.UTF_8);
    }

    /** Returns the next bytes, and wipes them here. */
    byte[] bytes() {
        byte[] bytes = new byte[(int) number()];
        rest.get(bytes);
        Arrays.fill(rest.array(), rest.position() - bytes.length, rest.position(), (byte) 0);
        return bytes;
    }
}
