package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.MldsaAlgorithm;
import java.security.InvalidKeyException;

/** ML-DSA, with an empty context. */
final class MlDsaSignature extends HsmSignature {
    /** The parameter set in the algorithm's name, or null. */
    private final MldsaAlgorithm named;

    MlDsaSignature(Hsm hsm, Mechanism mechanism, MldsaAlgorithm named) {
        super(hsm, Kind.ML_DSA, mechanism, null);
        this.named = named;
    }

    static String name(MldsaAlgorithm size) {
        return size.name().replace("MlDsa", "ML-DSA-");
    }

    @Override
    void checkSize(int parameterSet) throws InvalidKeyException {
        if (named != null && parameterSet != 1 + named.ordinal()) {
            throw new InvalidKeyException("the key's MLDSA_ALGORITHM must be " + named + " for " + name(named));
        }
    }
}
