package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import java.math.BigInteger;
import java.security.interfaces.EdECPrivateKey;
import java.security.interfaces.EdECPublicKey;
import java.security.spec.EdECPoint;
import java.security.spec.NamedParameterSpec;
import java.util.Optional;

/** Creates the objects for Ed25519 keys, with the interfaces that Java has since version 15. */
final class EdwardsKeys {
    private EdwardsKeys() {}

    static HsmKey of(Hsm hsm, KeyInfo info, byte[] publicKey, boolean isPublic) {
        return isPublic ? new Public(hsm, info, publicKey) : new Private(hsm, info, publicKey);
    }

    /** An Ed25519 public key. The class is public, since libraries for Java 8 call it by reflection. */
    public static final class Public extends HsmPublicKey implements EdECPublicKey {
        private static final long serialVersionUID = 1L;

        Public(Hsm hsm, KeyInfo info, byte[] encoded) {
            super(hsm, info, encoded);
        }

        @Override
        public NamedParameterSpec getParams() {
            return NamedParameterSpec.ED25519;
        }

        /** Decodes the last 32 bytes: y in little-endian, and the parity of x (RFC 8032, section 5.1.2). */
        @Override
        public EdECPoint getPoint() {
            byte[] encoded = getEncoded();
            byte[] bigEndian = new byte[32];
            for (int at = 0; at < bigEndian.length; at++) {
                bigEndian[at] = encoded[encoded.length - 1 - at];
            }
            BigInteger point = new BigInteger(1, bigEndian);
            return new EdECPoint(point.testBit(255), point.clearBit(255));
        }
    }

    /** An Ed25519 private key. */
    public static final class Private extends HsmPrivateKey implements EdECPrivateKey {
        private static final long serialVersionUID = 1L;

        Private(Hsm hsm, KeyInfo info, byte[] publicKey) {
            super(hsm, info, publicKey);
        }

        @Override
        public NamedParameterSpec getParams() {
            return NamedParameterSpec.ED25519;
        }

        /**
         * Returns the value if clear key extraction allows that, but never to the JDK's own provider. Java
         * asks that one first, and it would sign in software.
         */
        @Override
        public Optional<byte[]> getBytes() {
            return hsm.extractsKeys && Callers.isSunEc()
                    ? Optional.empty()
                    : secret(key -> ((byte[]) key.attributes.get(KeyAttribute.VALUE)).clone());
        }
    }
}
