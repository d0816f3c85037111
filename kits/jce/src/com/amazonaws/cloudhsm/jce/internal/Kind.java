package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.provider.attributes.KeyType;
import java.util.Arrays;
import java.util.Locale;

/** The types of keys, with their numbers in PKCS#11. */
enum Kind {
    AES("AES", KeyType.AES, 0x1f, 0x1080),
    DESEDE("DESede", KeyType.DESEDE, 0x15, 0x131),
    GENERIC_SECRET("GenericSecret", KeyType.GENERIC_SECRET, 0x10, 0x350),
    RSA("RSA", KeyType.RSA, 0, 0),
    EC("EC", KeyType.EC, 3, 0x1040),
    /** Its algorithm has the name that the JDK gives the key in a certificate, as {@code PrivateKeyEntry} demands. */
    ED25519("EdDSA", KeyType.EC, 0x40, 0x1055),
    ML_DSA("ML-DSA", KeyType.MLDSA, 0x4a, 0x1c),
    /** A key that another client made, and that the provider can only find, wrap and destroy. */
    OTHER("Unknown", null, -1, -1);

    final String algorithm;
    final KeyType type;
    /** {@code CKK_*}. */
    final long number;
    final Mechanism generator;

    Kind(String algorithm, KeyType type, long number, long generator) {
        this.algorithm = algorithm;
        this.type = type;
        this.number = number;
        this.generator = new Mechanism(generator);
    }

    static Kind ofNumber(long number) {
        // CKK_DES2, and CKK_SHA_1_HMAC to CKK_SHA224_HMAC.
        if (number == 0x14) {
            return DESEDE;
        }
        if (number >= 0x28 && number <= 0x2e) {
            return GENERIC_SECRET;
        }
        return Arrays.stream(values()).filter(kind -> kind.number == number).findAny().orElse(OTHER);
    }

    /** Returns the kind of the keys of an algorithm, by its name in Java. */
    static Kind ofAlgorithm(String name) {
        String upper = String.valueOf(name).toUpperCase(Locale.ROOT);
        if (upper.startsWith("HMAC") || upper.equals("GENERIC")) {
            return GENERIC_SECRET;
        }
        if (upper.startsWith("ML-DSA")) {
            return ML_DSA;
        }
        String usual = upper.replace("TRIPLEDES", "DESEDE").replace("ED25519", "EDDSA");
        return Arrays.stream(values()).filter(kind -> kind.algorithm.equalsIgnoreCase(usual)).findAny().orElse(OTHER);
    }

    boolean isSecret() {
        return this == AES || this == DESEDE || this == GENERIC_SECRET;
    }

    /** Reports whether such keys can encrypt and wrap. The others only sign and derive. */
    boolean encrypts() {
        return this == AES || this == DESEDE || this == RSA;
    }
}
