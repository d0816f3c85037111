package com.amazonaws.cloudhsm.jce.internal;

import java.security.SecureRandomSpi;

/** Random bytes from the cluster. */
final class HsmRandom extends SecureRandomSpi {
    private static final long serialVersionUID = 1L;
    /** The most bytes in one request: {@code MAX_RANDOM} in {@code crates/model/src/limits.rs}. */
    private static final int MAX_REQUEST = 1024 * 1024;

    private final transient Hsm hsm;

    HsmRandom(Hsm hsm) {
        this.hsm = hsm;
    }

    /** Ignores the seed. An HSM takes none. */
    @Override
    protected void engineSetSeed(byte[] seed) {}

    @Override
    protected void engineNextBytes(byte[] bytes) {
        for (int at = 0; at < bytes.length; ) {
            byte[] part = hsm.random(Math.min(bytes.length - at, MAX_REQUEST));
            System.arraycopy(part, 0, bytes, at, part.length);
            at += part.length;
            Buffer.wipe(part);
        }
    }

    @Override
    protected byte[] engineGenerateSeed(int length) {
        byte[] seed = new byte[length];
        engineNextBytes(seed);
        return seed;
    }
}
