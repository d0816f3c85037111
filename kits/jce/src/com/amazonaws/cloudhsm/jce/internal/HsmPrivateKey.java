package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import java.math.BigInteger;
import java.security.PrivateKey;
import java.security.interfaces.ECPrivateKey;
import java.security.interfaces.RSAPrivateCrtKey;
import java.security.spec.ECParameterSpec;
import java.security.spec.InvalidKeySpecException;

/** A private key in a cluster. Methods for secret numbers return null unless clear key extraction allows them. */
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

    BigInteger secretNumber(KeyAttribute attribute) {
        byte[] encoded = getEncoded();
        if (encoded == null) {
            return null;
        }
        try {
            Encodings key = Encodings.ofPrivate(encoded);
            BigInteger number = key.number(attribute);
            key.wipe();
            return number;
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
            StackTraceElement[] callers = new Throwable().getStackTrace();
            boolean isForSoftware = callers.length > 1 && callers[1].getClassName().startsWith("sun.security.ec.");
            return isForSoftware && !isRevealed() ? "a key in an HSM, which only the provider CloudHSM can use" : "EC";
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
