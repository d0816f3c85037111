package com.amazonaws.cloudhsm.jce.internal;

import java.math.BigInteger;
import java.nio.ByteBuffer;
import java.security.InvalidAlgorithmParameterException;
import java.security.spec.AlgorithmParameterSpec;
import java.security.spec.ECParameterSpec;
import java.security.spec.InvalidKeySpecException;
import java.util.Arrays;

/** ECDSA. Java has the two numbers of a signature in DER, and PKCS#11 one after the other. */
final class EcdsaSignature extends HsmSignature {
    /** Takes a null hash if the application computes the digest. */
    EcdsaSignature(Hsm hsm, Mechanism mechanism, Hash hash) {
        super(hsm, Kind.EC, mechanism, hash);
    }

    @Override
    byte[] toJava(byte[] signature) {
        int half = signature.length / 2;
        return Der.encode(
                Der.SEQUENCE,
                Der.integer(new BigInteger(1, Arrays.copyOfRange(signature, 0, half))),
                Der.integer(new BigInteger(1, Arrays.copyOfRange(signature, half, signature.length))));
    }

    @Override
    byte[] fromJava(byte[] signature, int bits) {
        int half = (bits + 7) / 8;
        try {
            Der numbers = new Der(signature).enter(Der.SEQUENCE);
            byte[] r = Der.unsigned(numbers.content(Der.INTEGER), half);
            byte[] s = Der.unsigned(numbers.content(Der.INTEGER), half);
            if (r.length != half || s.length != half) {
                return null;
            }
            byte[] both = ByteBuffer.allocate(2 * half).put(r).put(s).array();
            // Anybody could turn a signature into another encoding of the same numbers.
            return Arrays.equals(toJava(both), signature) ? both : null;
        } catch (InvalidKeySpecException e) {
            return null;
        }
    }

    /** Accepts a curve, which some programs pass although the key has it. */
    @Override
    protected void engineSetParameter(AlgorithmParameterSpec spec) throws InvalidAlgorithmParameterException {
        super.engineSetParameter(spec instanceof ECParameterSpec ? null : spec);
    }
}
