package com.amazonaws.cloudhsm.jce.internal;

import javax.crypto.SecretKey;

/** A secret key in a cluster. */
public final class HsmSecretKey extends HsmKey implements SecretKey {
    private static final long serialVersionUID = 1L;

    private final String algorithm;

    HsmSecretKey(Hsm hsm, KeyInfo info, String algorithm) {
        super(hsm, info);
        this.algorithm = algorithm;
    }

    @Override
    public String getAlgorithm() {
        return algorithm;
    }

    /** Returns null for a key without an encoding. Java then doesn't offer it to software providers. */
    @Override
    public String getFormat() {
        return isRevealed() ? "RAW" : null;
    }
}
