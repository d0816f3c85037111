package com.amazonaws.cloudhsm.jce.internal;

import java.security.InvalidAlgorithmParameterException;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.security.spec.AlgorithmParameterSpec;
import java.security.spec.MGF1ParameterSpec;

/** The hashes, each with the numbers of its mechanisms in PKCS#11. */
enum Hash {
    SHA1("SHA-1", 20, 0x220, 0x6, 0xe, 0x1042),
    SHA224("SHA-224", 28, 0x255, 0x46, 0x47, 0x1043),
    SHA256("SHA-256", 32, 0x250, 0x40, 0x43, 0x1044),
    SHA384("SHA-384", 48, 0x260, 0x41, 0x44, 0x1045),
    SHA512("SHA-512", 64, 0x270, 0x42, 0x45, 0x1046);

    final String algorithm;
    /** The length of a digest in bytes. */
    final int length;
    final long number;
    final long pss;
    final Mechanism hmac;
    final Mechanism rsa;
    final Mechanism ecdsa;

    Hash(String algorithm, int length, long number, long rsa, long pss, long ecdsa) {
        this.algorithm = algorithm;
        this.length = length;
        this.number = number;
        this.pss = pss;
        this.hmac = new Mechanism(number + 1);
        this.rsa = new Mechanism(rsa);
        this.ecdsa = new Mechanism(ecdsa);
    }

    static Hash named(String name) throws InvalidAlgorithmParameterException {
        for (Hash hash : values()) {
            if (hash.algorithm.equalsIgnoreCase(name) || hash.name().equalsIgnoreCase(name)) {
                return hash;
            }
        }
        throw new InvalidAlgorithmParameterException("the hash must be one of SHA-1 to SHA-512, not " + name);
    }

    /** Returns the hash of a mask generation function. */
    static Hash ofMask(String function, AlgorithmParameterSpec spec) throws InvalidAlgorithmParameterException {
        if (!"MGF1".equalsIgnoreCase(function) || !(spec instanceof MGF1ParameterSpec)) {
            throw new InvalidAlgorithmParameterException("the mask generation must be MGF1 with an MGF1ParameterSpec");
        }
        return named(((MGF1ParameterSpec) spec).getDigestAlgorithm());
    }

    MGF1ParameterSpec mask() {
        return new MGF1ParameterSpec(algorithm);
    }

    MessageDigest newDigest() {
        try {
            return MessageDigest.getInstance(algorithm);
        } catch (NoSuchAlgorithmException e) {
            throw Software.missing(e);
        }
    }
}
