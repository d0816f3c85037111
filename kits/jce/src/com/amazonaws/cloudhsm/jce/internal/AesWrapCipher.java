package com.amazonaws.cloudhsm.jce.internal;

import java.security.SecureRandom;
import java.security.spec.AlgorithmParameterSpec;
import javax.crypto.Cipher;

/** AES key wrap (RFC 3394 and RFC 5649). It takes only keys, no data. */
final class AesWrapCipher extends HsmCipher {
    private final Mechanism mechanism;

    AesWrapCipher(Hsm hsm, Mechanism mechanism) {
        super(hsm, Kind.AES);
        this.mechanism = mechanism;
    }

    @Override
    boolean hasMode(int mode) {
        return mode == Cipher.WRAP_MODE || mode == Cipher.UNWRAP_MODE;
    }

    @Override
    Class<? extends AlgorithmParameterSpec> parameterClass() {
        return null;
    }

    @Override
    void start(AlgorithmParameterSpec spec, SecureRandom unused) {}

    @Override
    Mechanism mechanism() {
        return mechanism;
    }

    @Override
    void reset() {}

    /** Returns the most bytes that a key of this length has when it's wrapped. */
    @Override
    protected int engineGetOutputSize(int length) {
        return Math.addExact(length, 16);
    }

    @Override
    protected byte[] engineUpdate(byte[] input, int offset, int length) {
        throw new IllegalStateException("AESWrap takes no data: call wrap or unwrap");
    }

    @Override
    byte[] finish(byte[] input, int offset, int length) {
        return engineUpdate(input, offset, length);
    }
}
