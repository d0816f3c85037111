package com.amazonaws.cloudhsm.jce.internal;

import java.nio.charset.StandardCharsets;
import java.util.function.Consumer;

/** A message to the native library. {@code crates/jce/src/message.rs} describes the form. */
public final class Message {
    /** Room for most messages, in bytes. */
    private static final int USUAL = 256;

    private final Buffer buffer = new Buffer(USUAL);
    /** Keeps the connection from being collected and closed until the answer is there. */
    private final Hsm hsm;

    /** Begins a message without an open connection. */
    Message(String command, long connection) {
        hsm = null;
        text(command).number(connection);
    }

    Message(String command, Hsm hsm) {
        this.hsm = hsm;
        text(command).number(hsm.number);
    }

    public Message number(long number) {
        buffer.add(number);
        return this;
    }

    public Message flag(boolean flag) {
        return number(flag ? 1 : 0);
    }

    /** Adds a text; an empty one for null. */
    public Message text(String text) {
        return bytes(text == null ? Buffer.EMPTY : text.getBytes(StandardCharsets.UTF_8));
    }

    Message bytes(byte[] bytes) {
        return bytes(bytes, 0, bytes.length);
    }

    Message bytes(byte[] bytes, int offset, int length) {
        buffer.add(length);
        buffer.add(bytes, offset, length);
        return this;
    }

    /** Lets a mechanism or a template add itself. */
    Message with(Consumer<Message> part) {
        part.accept(this);
        return this;
    }

    /** Sends and wipes the message. It throws what {@link Failures#of} returns. */
    Answer send() {
        Connections.closeUnused();
        return exchange();
    }

    /** As {@link #send}, but does nothing else. */
    Answer exchange() {
        Answer answer;
        try {
            answer = new Answer(Native.call(buffer.array(), buffer.length()));
        } finally {
            buffer.clear();
        }
        if (answer.number() != 0) {
            throw Failures.of(answer.text(), hsm);
        }
        return answer;
    }
}
