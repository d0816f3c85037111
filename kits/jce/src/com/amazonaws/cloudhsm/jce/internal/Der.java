package com.amazonaws.cloudhsm.jce.internal;

import java.math.BigInteger;
import java.nio.ByteBuffer;
import java.security.spec.InvalidKeySpecException;
import java.util.Arrays;

/** Reads and writes the little DER that keys and signatures need. The JDK has no public classes for it. */
final class Der {
    static final int INTEGER = 2;
    static final int BIT_STRING = 3;
    static final int OCTET_STRING = 4;
    static final int OID = 6;
    static final int SEQUENCE = 0x30;

    private final byte[] bytes;
    private final int end;
    private int at;

    /** Creates a reader. Its methods throw {@code InvalidKeySpecException} for anything else than they expect. */
    Der(byte[] bytes) {
        this(bytes, 0, bytes.length);
    }

    private Der(byte[] bytes, int at, int end) {
        this.bytes = bytes;
        this.at = at;
        this.end = end;
    }

    boolean isNext(int tag) {
        return at < end && (bytes[at] & 0xff) == tag;
    }

    /** Returns a reader for the content of the next element. */
    Der enter(int tag) throws InvalidKeySpecException {
        if (!isNext(tag) || end - at < 2) {
            throw malformed();
        }
        int start = at + 2;
        int length = bytes[at + 1] & 0xff;
        if (length >= 0x80) {
            int count = length & 0x7f;
            if (count == 0 || count > 3 || count > end - start) {
                throw malformed();
            }
            for (length = 0; count > 0; count--) {
                length = length << 8 | bytes[start++] & 0xff;
            }
        }
        if (length > end - start) {
            throw malformed();
        }
        at = start + length;
        return new Der(bytes, start, at);
    }

    /** Returns the content of the next element. */
    byte[] content(int tag) throws InvalidKeySpecException {
        return enter(tag).rest();
    }

    /** Returns the next element with its tag and its length. */
    byte[] element(int tag) throws InvalidKeySpecException {
        int start = at;
        enter(tag);
        return Arrays.copyOfRange(bytes, start, at);
    }

    /** Returns the bytes of the next element, a bit string. */
    byte[] bits() throws InvalidKeySpecException {
        Der content = enter(BIT_STRING);
        if (!content.isNext(0)) {
            throw malformed();
        }
        return Arrays.copyOfRange(bytes, content.at + 1, content.end);
    }

    byte[] rest() {
        return Arrays.copyOfRange(bytes, at, end);
    }

    /** Returns an element whose content consists of these parts. */
    static byte[] encode(int tag, byte[]... parts) {
        int length = Arrays.stream(parts).mapToInt(part -> part.length).sum();
        int extra = length < 0x80 ? 0 : Integer.BYTES - Integer.numberOfLeadingZeros(length) / Byte.SIZE;
        ByteBuffer element = ByteBuffer.allocate(2 + extra + length);
        element.put((byte) tag).put((byte) (extra == 0 ? length : 0x80 | extra));
        while (extra-- > 0) {
            element.put((byte) (length >>> extra * Byte.SIZE));
        }
        Arrays.stream(parts).forEach(element::put);
        return element.array();
    }

    static byte[] integer(BigInteger number) {
        return encode(INTEGER, number.toByteArray());
    }

    /** Returns an unsigned number without leading zeros, but with at least {@code length} bytes. */
    static byte[] unsigned(byte[] number, int length) {
        int start = 0;
        while (start < number.length && number[start] == 0) {
            start++;
        }
        int digits = number.length - start;
        byte[] result = new byte[Math.max(length, digits)];
        System.arraycopy(number, start, result, result.length - digits, digits);
        return result;
    }

    private static InvalidKeySpecException malformed() {
        return new InvalidKeySpecException("the key isn't encoded in DER, as X.509 (public) or PKCS#8 (private)");
    }
}
