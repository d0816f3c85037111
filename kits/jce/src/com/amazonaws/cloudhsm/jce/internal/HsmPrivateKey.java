package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import java.math.BigInteger;
import java.security.PrivateKey;
import java.security.interfaces.ECPrivateKey;
import java.security.interfaces.RSAPrivateCrtKey;
import java.security.spec.ECParameterSpec;
import java.security.spec.InvalidKeySpecException;
import java.util.Optional;
import java.util.function.Function;

/** A private key in a cluster. Methods for secret numbers throw unless clear key extraction allows them. */
public class HsmPrivateKey extends HsmKey implements PrivateKey {
    private static final long serialVersionUID = 1L;

    /** The public key in X.509 form; null for a kind that the provider doesn't know. */
    final byte[] publicKey;

    HsmPrivateKey(Hsm hsm, KeyInfo info, byte[] publicKey) {
        super(hsm, info);
        this.publicKey = publicKey;
    }

    /** Returns null for a key without an encoding. Tomcat then doesn't try to copy it. */
    @Override
    public String getFormat() {
        return isRevealed() ? "PKCS#8" : null;
    }

    /**
     * Returns a secret number, and never null. A software provider would accept such a key in {@code init},
     * and Java tries the next provider only if that call fails.
     */
    BigInteger secretNumber(KeyAttribute attribute) {
        return secret(key -> key.number(attribute)).orElseThrow(() -> new UnsupportedOperationException(
                "only the CloudHSM provider can use this key, so pass that to getInstance; " + HIDDEN));
    }

    /** Returns what {@code copy} takes from the key's value, if clear key extraction allows that. */
    <T> Optional<T> secret(Function<Encodings, T> copy) {
        byte[] encoded = getEncoded();
        if (encoded == null) {
            return Optional.empty();
        }
        try {
            Encodings key = Encodings.ofPrivate(encoded);
            T part = copy.apply(key);
            key.wipe();
            return Optional.of(part);
        } catch (InvalidKeySpecException e) {
            throw Failures.as(InternalException::new, e);
        } finally {
            Buffer.wipe(encoded);
        }
    }

    /** An RSA private key. */
    public static final class Rsa extends HsmPrivateKey implements RSAPrivateCrtKey {
        private static final long serialVersionUID = 1L;

        private final transient Encodings publicNumbers;

        Rsa(Hsm hsm, KeyInfo info, byte[] publicKey) throws InvalidKeySpecException {
            super(hsm, info, publicKey);
            publicNumbers = Encodings.ofPublic(publicKey);
        }

        @Override
        public BigInteger getModulus() {
            return publicNumbers.number(KeyAttribute.MODULUS);
        }

        @Override
        public BigInteger getPublicExponent() {
            return publicNumbers.number(KeyAttribute.PUBLIC_EXPONENT);
        }

        @Override
        public BigInteger getPrivateExponent() {
            return secretNumber(KeyAttribute.PRIVATE_EXPONENT);
        }

        @Override
        public BigInteger getPrimeP() {
            return secretNumber(KeyAttribute.PRIME_P);
        }

        @Override
        public BigInteger getPrimeQ() {
            return secretNumber(KeyAttribute.PRIME_Q);
        }

        @Override
        public BigInteger getPrimeExponentP() {
            return secretNumber(KeyAttribute.PRIME_EXPONENT_P);
        }

        @Override
        public BigInteger getPrimeExponentQ() {
            return secretNumber(KeyAttribute.PRIME_EXPONENT_Q);
        }

        @Override
        public BigInteger getCrtCoefficient() {
            return secretNumber(KeyAttribute.CRT_COEFFICIENT);
        }
    }

    /** An EC private key. */
    public static final class Ec extends HsmPrivateKey implements ECPrivateKey {
        private static final long serialVersionUID = 1L;

        private final transient ECParameterSpec curve;

        Ec(Hsm hsm, KeyInfo info, byte[] publicKey) throws InvalidKeySpecException {
            super(hsm, info, publicKey);
            curve = Curves.spec(Encodings.ofPublic(publicKey).attributes.get(KeyAttribute.EC_PARAMS));
        }

        /**
         * Returns {@code EC}, except to the JDK's own provider. When Java chooses a provider for a key, that one
         * accepts every {@code ECPrivateKey} of this name, and reads its value only after Java has chosen.
         */
        @Override
        public String getAlgorithm() {
            boolean isForSoftware = Callers.isSunEc();
            return isForSoftware && !isRevealed() ? "a key in an HSM, which only the CloudHSM provider can use" : "EC";
        }

        @Override
        public ECParameterSpec getParams() {
            return curve;
        }

        @Override
        public BigInteger getS() {
            return secretNumber(KeyAttribute.VALUE);
        }
    }
}
