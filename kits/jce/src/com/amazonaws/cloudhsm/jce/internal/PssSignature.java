package com.amazonaws.cloudhsm.jce.internal;

import java.security.AlgorithmParameters;
import java.security.InvalidAlgorithmParameterException;
import java.security.spec.AlgorithmParameterSpec;
import java.security.spec.PSSParameterSpec;

/** RSASSA-PSS. Its parameters may come before or after the key. */
final class PssSignature extends HsmSignature {
    /** The hash in the algorithm's name, or null. */
    private final Hash named;
    private PSSParameterSpec parameters;

    PssSignature(Hsm hsm, Hash hash) {
        super(hsm, Kind.RSA, hash == null ? null : Mechanism.pss(hash, hash, hash.length), hash);
        named = hash;
        parameters = hash == null ? null : new PSSParameterSpec(hash.algorithm, "MGF1", hash.mask(), hash.length, 1);
    }

    @Override
    protected void engineSetParameter(AlgorithmParameterSpec spec) throws InvalidAlgorithmParameterException {
        if (!(spec instanceof PSSParameterSpec)) {
            throw new InvalidAlgorithmParameterException(Failures.wrongClass("PSS takes a PSSParameterSpec", spec));
        }
        PSSParameterSpec pss = (PSSParameterSpec) spec;
        Hash hash = Hash.named(pss.getDigestAlgorithm());
        if (named != null && hash != named) {
            throw new InvalidAlgorithmParameterException("the hash must be " + named.algorithm + ", as in the name");
        }
        if (pss.getTrailerField() != 1) {
            throw new InvalidAlgorithmParameterException("the trailer field must be 1");
        }
        Hash mask = Hash.ofMask(pss.getMGFAlgorithm(), pss.getMGFParameters());
        change(Mechanism.pss(hash, mask, pss.getSaltLength()), hash);
        parameters = pss;
    }

    @Override
    protected AlgorithmParameters engineGetParameters() {
        return Software.parameters("RSASSA-PSS", parameters);
    }
}
