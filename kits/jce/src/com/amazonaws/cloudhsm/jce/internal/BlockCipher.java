package com.amazonaws.cloudhsm.jce.internal;

import java.math.BigInteger;
import java.security.AlgorithmParameters;
import java.security.InvalidAlgorithmParameterException;
import java.security.SecureRandom;
import java.security.spec.AlgorithmParameterSpec;
import java.util.Arrays;
import javax.crypto.BadPaddingException;
import javax.crypto.Cipher;
import javax.crypto.IllegalBlockSizeException;
import javax.crypto.spec.IvParameterSpec;

/**
 * AES and triple DES in the modes ECB, CBC and CTR, for data of any length. Nodes get whole blocks, each time with the
 * IV that continues the message. The padding is added and checked here.
 */
final class BlockCipher extends HsmCipher {
    /** The most bytes in one request, with and without CloudHSM's limits. */
    private static final int LIMITED_PART = 16_000;
    private static final int PART = 256 * 1024;

    enum Mode {
        ECB,
        CBC,
        CTR
    }

    private final Mode mode;
    private final boolean isPadded;
    private final int block;
    /** The input that no node has got yet: a block at most. */
    private final Buffer held = new Buffer();
    /** Empty for ECB. */
    private byte[] firstIv = Buffer.EMPTY;
    private byte[] nextIv;

    BlockCipher(Hsm hsm, Kind kind, Mode mode, boolean isPadded) {
        super(hsm, kind);
        this.mode = mode;
        this.isPadded = isPadded;
        block = engineGetBlockSize();
    }

    @Override
    boolean hasMode(int wanted) {
        boolean unwraps = kind == Kind.AES && mode == Mode.CBC && !isPadded;
        return wanted == Cipher.UNWRAP_MODE ? unwraps : wanted != Cipher.WRAP_MODE;
    }

    @Override
    Class<? extends AlgorithmParameterSpec> parameterClass() {
        return mode == Mode.ECB ? null : IvParameterSpec.class;
    }

    @Override
    void start(AlgorithmParameterSpec spec, SecureRandom random) throws InvalidAlgorithmParameterException {
        if (spec != null) {
            byte[] iv = ((IvParameterSpec) spec).getIV();
            if (iv.length != block) {
                throw new InvalidAlgorithmParameterException("the IV must have " + block + " bytes, not " + iv.length);
            }
            firstIv = iv;
        } else if (mode != Mode.ECB && encrypts()) {
            firstIv = new byte[block];
            (random == null ? new SecureRandom() : random).nextBytes(firstIv);
        } else if (mode != Mode.ECB) {
            throw new InvalidAlgorithmParameterException("the IV is missing: pass an IvParameterSpec");
        }
    }

    @Override
    Mechanism mechanism() {
        return mechanism(firstIv);
    }

    @Override
    void reset() {
        held.clear();
        nextIv = firstIv;
    }

    @Override
    protected byte[] engineGetIV() {
        return firstIv.length == 0 ? null : firstIv.clone();
    }

    @Override
    protected AlgorithmParameters engineGetParameters() {
        return Software.parameters(kind.algorithm, firstIv.length == 0 ? null : new IvParameterSpec(firstIv));
    }

    @Override
    protected int engineGetOutputSize(int length) {
        int total = Math.addExact(held.length(), length);
        return isPadded && encrypts() ? Math.addExact(total - total % block, block) : total;
    }

    @Override
    int lengthOfUpdate(int length) {
        int total = Math.addExact(held.length(), length);
        // The last block may be the padding.
        int ready = isPadded && !encrypts() ? Math.max(0, total - 1) : total;
        return ready - ready % block;
    }

    @Override
    protected byte[] engineUpdate(byte[] input, int offset, int length) {
        int ready = lengthOfUpdate(length);
        byte[] data = held.followedBy(input, offset, length);
        try {
            byte[] iv = nextIv.clone();
            byte[] output = send(data, ready, iv);
            nextIv = iv;
            held.clear();
            held.add(data, ready, data.length - ready);
            return output;
        } finally {
            Buffer.wipe(data);
        }
    }

    @Override
    byte[] finish(byte[] input, int offset, int length) throws IllegalBlockSizeException, BadPaddingException {
        int total = Math.addExact(held.length(), length);
        boolean pads = isPadded && encrypts();
        if (mode != Mode.CTR && !pads && total % block != 0) {
            throw new IllegalBlockSizeException("the input must have a multiple of " + block + " bytes");
        }
        byte[] data = new byte[engineGetOutputSize(length)];
        copy(held.followedBy(input, offset, length), data, 0);
        Arrays.fill(data, total, data.length, (byte) (data.length - total));
        try {
            byte[] output = send(data, data.length, nextIv.clone());
            return isPadded && !pads ? withoutPadding(output) : output;
        } finally {
            Buffer.wipe(data);
        }
    }

    /** Sends the first {@code length} bytes in parts, and changes {@code iv} to that of the data after them. */
    private byte[] send(byte[] data, int length, byte[] iv) {
        byte[] output = new byte[length];
        for (int at = 0; at < length; ) {
            int start = at;
            int count = Math.min(length - at, lengthOfPart(iv));
            copy(key.use(handle -> hsm.crypt(encrypts(), mechanism(iv), handle, data, start, count)), output, at);
            at += count;
            if (mode == Mode.CBC) {
                System.arraycopy(encrypts() ? output : data, at - block, iv, 0, block);
            } else if (mode == Mode.CTR) {
                advance(iv, count / block);
            }
        }
        return output;
    }

    /** Returns the most bytes of the next request. It ends where the counter begins again at zero. */
    private int lengthOfPart(byte[] iv) {
        int most = hsm.has("data-limits") ? LIMITED_PART : PART;
        if (mode != Mode.CTR || iv[0] != -1) {
            return most;
        }
        BigInteger blocksLeft = new BigInteger(iv).negate();
        return blocksLeft.min(BigInteger.valueOf(most / block)).intValue() * block;
    }

    private static void advance(byte[] counter, int blocks) {
        int carry = blocks;
        for (int at = counter.length - 1; at >= 0; at--) {
            carry += counter[at] & 0xff;
            counter[at] = (byte) carry;
            carry >>>= Byte.SIZE;
        }
    }

    private Mechanism mechanism(byte[] iv) {
        if (mode == Mode.ECB) {
            return kind == Kind.AES ? Mechanism.AES_ECB : Mechanism.DES3_ECB;
        }
        return mode == Mode.CBC ? Mechanism.cbc(kind, iv) : Mechanism.ctr(iv);
    }

    /** Removes the padding of PKCS#5. The time doesn't tell which byte is wrong. */
    private byte[] withoutPadding(byte[] padded) throws BadPaddingException {
        int count = padded.length == 0 ? 0 : padded[padded.length - 1] & 0xff;
        // A shift by 31 turns a negative number into ones, and any other into zero.
        int wrong = ((count - 1) | (block - count)) >> 31;
        for (int back = 1; back <= Math.min(block, padded.length); back++) {
            int isPadding = (back - count - 1) >> 31;
            wrong |= isPadding & ((padded[padded.length - back] & 0xff) ^ count);
        }
        try {
            if (wrong != 0) {
                throw new BadPaddingException("the padding is wrong: key, IV or data differ from those that encrypted");
            }
            return Arrays.copyOf(padded, padded.length - count);
        } finally {
            Buffer.wipe(padded);
        }
    }
}
