package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import java.io.ObjectStreamException;
import java.math.BigInteger;
import java.security.Key;
import java.security.KeyRep;
import java.security.PublicKey;
import java.security.interfaces.ECPublicKey;
import java.security.interfaces.RSAPublicKey;
import java.security.spec.ECParameterSpec;
import java.security.spec.ECPoint;
import java.security.spec.InvalidKeySpecException;
import java.util.Arrays;

/** A public key in a cluster. It also works in software providers. */
public class HsmPublicKey extends HsmKey implements PublicKey {
    private static final long serialVersionUID = 1L;

    private final byte[] encoded;

    HsmPublicKey(Hsm hsm, KeyInfo info, byte[] encoded) {
        super(hsm, info);
        this.encoded = encoded;
    }

    @Override
    public String getFormat() {
        return encoded == null ? null : "X.509";
    }

    @Override
    public byte[] getEncoded() {
        return encoded == null ? null : encoded.clone();
    }

    /** Compares the encodings, as the JDK's public keys do. Programs compare a key with that of a certificate. */
    @Override
    public boolean equals(Object other) {
        return encoded == null
                ? super.equals(other)
                : other instanceof PublicKey && Arrays.equals(encoded, ((Key) other).getEncoded());
    }

    @Override
    public int hashCode() {
        return encoded == null ? super.hashCode() : PublicKeyHash.of(encoded);
    }

    /** Serialises the key as one in software. */
    @Override
    Object writeReplace() throws ObjectStreamException {
        return encoded == null
                ? super.writeReplace()
                : new KeyRep(KeyRep.Type.PUBLIC, getAlgorithm(), "X.509", encoded);
    }

    /** An RSA public key. */
    public static final class Rsa extends HsmPublicKey implements RSAPublicKey {
        private static final long serialVersionUID = 1L;

        private final transient Encodings numbers;

        Rsa(Hsm hsm, KeyInfo info, byte[] encoded) throws InvalidKeySpecException {
            super(hsm, info, encoded);
            numbers = Encodings.ofPublic(encoded);
        }

        @Override
        public BigInteger getModulus() {
            return numbers.number(KeyAttribute.MODULUS);
        }

        @Override
        public BigInteger getPublicExponent() {
            return numbers.number(KeyAttribute.PUBLIC_EXPONENT);
        }
    }

    /** An EC public key. */
    public static final class Ec extends HsmPublicKey implements ECPublicKey {
        private static final long serialVersionUID = 1L;

        private final transient ECParameterSpec curve;
        private final transient ECPoint point;

        Ec(Hsm hsm, KeyInfo info, byte[] encoded) throws InvalidKeySpecException {
            super(hsm, info, encoded);
            KeyAttributesMap attributes = Encodings.ofPublic(encoded).attributes;
            curve = Curves.spec(attributes.get(KeyAttribute.EC_PARAMS));
            point = Curves.decode((byte[]) attributes.get(KeyAttribute.EC_POINT));
        }

        @Override
        public ECParameterSpec getParams() {
            return curve;
        }

        @Override
        public ECPoint getW() {
            return point;
        }
    }
}
