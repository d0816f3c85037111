package com.amazonaws.cloudhsm.jce.internal;

import java.math.BigInteger;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.PublicKey;
import java.security.spec.RSAKeyGenParameterSpec;
import java.security.spec.RSAPublicKeySpec;
import java.util.Arrays;
import java.util.stream.IntStream;

/**
 * The hash code that the running JDK gives a public key. It's computed here, because certificates also have
 * keys for which the JDK has no factory.
 */
final class PublicKeyHash {
    private static final boolean JDK_SUMS = jdkSums();

    private PublicKeyHash() {}

    static int of(byte[] encoded) {
        return JDK_SUMS ? sum(encoded) : Arrays.hashCode(encoded);
    }

    /** Returns the hash code of older JDKs. */
    private static int sum(byte[] encoded) {
        return encoded.length + 37 * IntStream.range(0, encoded.length).map(at -> encoded[at] & 0xff).sum();
    }

    private static boolean jdkSums() {
        try {
            RSAPublicKeySpec numbers = new RSAPublicKeySpec(BigInteger.ONE.setBit(2047), RSAKeyGenParameterSpec.F4);
            PublicKey sample = KeyFactory.getInstance("RSA", "SunRsaSign").generatePublic(numbers);
            return sample.hashCode() == sum(sample.getEncoded());
        } catch (GeneralSecurityException e) {
            // The application has removed the JDK's provider, so it has none of its keys to compare with.
            return false;
        }
    }
}
