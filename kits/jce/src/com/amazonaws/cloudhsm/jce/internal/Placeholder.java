package com.amazonaws.cloudhsm.jce.internal;

import java.math.BigInteger;
import java.security.KeyStoreException;
import java.security.PrivateKey;
import java.security.interfaces.RSAPrivateCrtKey;
import java.security.spec.InvalidKeySpecException;

/** Stands for a private key in a PKCS#12 file, which takes no key without an encoding. Its secret part is 1. */
final class Placeholder implements PrivateKey {
    private static final long serialVersionUID = 1L;

    private final String algorithm;
    private final byte[] encoded;

    Placeholder(HsmPrivateKey key) throws KeyStoreException {
        if (key.publicKey == null) {
            throw new KeyStoreException("the private key must be for RSA, EC, Ed25519 or ML-DSA");
        }
        algorithm = key.info.kind.algorithm;
        try {
            byte[] identifier = new Der(key.publicKey).enter(Der.SEQUENCE).element(Der.SEQUENCE);
            byte[] content = Der.encode(Der.OCTET_STRING, content(key));
            encoded = Der.encode(Der.SEQUENCE, Der.integer(BigInteger.ZERO), identifier, content);
        } catch (InvalidKeySpecException e) {
            throw Failures.as(KeyStoreException::new, e);
        }
    }

    private static byte[] content(HsmPrivateKey key) {
        byte[] zero = Der.integer(BigInteger.ZERO);
        byte[] one = Der.integer(BigInteger.ONE);
        switch (key.info.kind) {
            case RSA:
                byte[] modulus = Der.integer(((RSAPrivateCrtKey) key).getModulus());
                return Der.encode(Der.SEQUENCE, zero, modulus, zero, one, zero, zero, zero, zero, zero);
            case EC:
                return Der.encode(Der.SEQUENCE, one, Der.encode(Der.OCTET_STRING, one((key.info.size + 7) / 8)));
            case ML_DSA:
                // The tag of a seed (RFC 9881, section 6).
                return Der.encode(0x80, one(32));
            default:
                return Der.encode(Der.OCTET_STRING, one(32));
        }
    }

    private static byte[] one(int length) {
        return Der.unsigned(new byte[] {1}, length);
    }

    @Override
    public String getAlgorithm() {
        return algorithm;
    }

    @Override
    public String getFormat() {
        return "PKCS#8";
    }

    @Override
    public byte[] getEncoded() {
        return encoded.clone();
    }
}
