package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.MldsaAlgorithm;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import com.amazonaws.cloudhsm.jce.provider.attributes.ObjectClassType;
import java.math.BigInteger;
import java.security.Key;
import java.security.KeyFactory;
import java.security.NoSuchAlgorithmException;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.interfaces.ECKey;
import java.security.interfaces.ECPrivateKey;
import java.security.interfaces.ECPublicKey;
import java.security.spec.ECPrivateKeySpec;
import java.security.spec.ECPublicKeySpec;
import java.security.spec.InvalidKeySpecException;
import java.security.spec.KeySpec;
import java.security.spec.PKCS8EncodedKeySpec;
import java.security.spec.RSAPrivateCrtKeySpec;
import java.security.spec.RSAPublicKeySpec;
import java.security.spec.X509EncodedKeySpec;
import java.util.Arrays;
import java.util.List;

/** Turns keys in software, and their specs and encodings, into attributes. */
final class Encodings {
    /** The attributes of an RSA private key, in the order of PKCS#1. */
    static final List<KeyAttribute> RSA_NUMBERS = Arrays.asList(
            KeyAttribute.MODULUS, KeyAttribute.PUBLIC_EXPONENT, KeyAttribute.PRIVATE_EXPONENT, KeyAttribute.PRIME_P,
            KeyAttribute.PRIME_Q, KeyAttribute.PRIME_EXPONENT_P, KeyAttribute.PRIME_EXPONENT_Q,
            KeyAttribute.CRT_COEFFICIENT);

    /** The contents of object identifiers. Those of RSA and ML-DSA lack their last number. */
    private static final byte[] PKCS1 = {0x2a, (byte) 0x86, 0x48, (byte) 0x86, (byte) 0xf7, 0x0d, 1, 1};
    private static final byte[] NIST_SIGNATURES = {0x60, (byte) 0x86, 0x48, 1, 0x65, 3, 4, 3};
    private static final byte[] EC = {0x2a, (byte) 0x86, 0x48, (byte) 0xce, 0x3d, 2, 1};
    private static final int FIRST_ML_DSA = 17;

    final Kind kind;
    final ObjectClassType keyClass;
    final KeyAttributesMap attributes = new KeyAttributesMap();

    private Encodings(Kind kind, ObjectClassType keyClass) {
        this.kind = kind;
        this.keyClass = keyClass;
    }

    /** Reads a key of any provider that reveals it. */
    static Encodings of(Key key) throws InvalidKeySpecException {
        // These may have a curve that their encoding spells out.
        if (key instanceof ECPublicKey) {
            return of(new ECPublicKeySpec(((ECPublicKey) key).getW(), ((ECKey) key).getParams()));
        }
        byte[] encoded = key == null ? null : key.getEncoded();
        if (encoded == null) {
            throw new InvalidKeySpecException(Failures.wrongClass("the key must have an encoding", key));
        }
        if (key instanceof PublicKey) {
            return ofPublic(encoded);
        }
        if (key instanceof ECPrivateKey) {
            return of(new ECPrivateKeySpec(((ECPrivateKey) key).getS(), ((ECKey) key).getParams()));
        }
        // The array may be the key's own, so it isn't wiped.
        return key instanceof PrivateKey ? ofPrivate(encoded) : ofSecret(Kind.ofAlgorithm(key.getAlgorithm()), encoded);
    }

    /** Reads one of Java's specs of public and private keys. */
    static Encodings of(KeySpec spec) throws InvalidKeySpecException {
        if (spec instanceof X509EncodedKeySpec) {
            return ofPublic(((X509EncodedKeySpec) spec).getEncoded());
        }
        if (spec instanceof PKCS8EncodedKeySpec) {
            byte[] copy = ((PKCS8EncodedKeySpec) spec).getEncoded();
            try {
                return ofPrivate(copy);
            } finally {
                Buffer.wipe(copy);
            }
        }
        if (spec instanceof RSAPublicKeySpec) {
            RSAPublicKeySpec key = (RSAPublicKeySpec) spec;
            return ofRsa(ObjectClassType.PUBLIC_KEY, key.getModulus(), key.getPublicExponent());
        }
        if (spec instanceof RSAPrivateCrtKeySpec) {
            RSAPrivateCrtKeySpec key = (RSAPrivateCrtKeySpec) spec;
            return ofRsa(ObjectClassType.PRIVATE_KEY, key.getModulus(), key.getPublicExponent(),
                    key.getPrivateExponent(), key.getPrimeP(), key.getPrimeQ(), key.getPrimeExponentP(),
                    key.getPrimeExponentQ(), key.getCrtCoefficient());
        }
        if (spec instanceof ECPublicKeySpec) {
            return new Encodings(Kind.EC, ObjectClassType.PUBLIC_KEY)
                    .with(KeyAttribute.EC_PARAMS, ((ECPublicKeySpec) spec).getParams())
                    .with(KeyAttribute.EC_POINT, ((ECPublicKeySpec) spec).getW());
        }
        if (spec instanceof ECPrivateKeySpec) {
            return new Encodings(Kind.EC, ObjectClassType.PRIVATE_KEY)
                    .with(KeyAttribute.EC_PARAMS, ((ECPrivateKeySpec) spec).getParams())
                    .withNumber(KeyAttribute.VALUE, ((ECPrivateKeySpec) spec).getS());
        }
        // Java 8 lacks the classes of these specs.
        String type = spec == null ? "" : spec.getClass().getName();
        if (type.startsWith("java.security.spec.EdEC")) {
            try {
                KeyFactory factory = Software.keyFactory("Ed25519");
                return of(type.contains("Public") ? factory.generatePublic(spec) : factory.generatePrivate(spec));
            } catch (NoSuchAlgorithmException e) {
                throw Software.missing(e);
            }
        }
        throw new InvalidKeySpecException(Failures.wrongClass(
                "the spec must be a KeyAttributesMap, an encoding, or have all numbers of an RSA or EC key", spec));
    }

    static Encodings ofSecret(Kind kind, byte[] value) throws InvalidKeySpecException {
        if (!kind.isSecret()) {
            throw new InvalidKeySpecException("a secret key must be for AES, DESede, GenericSecret or an HMAC");
        }
        return new Encodings(kind, ObjectClassType.SECRET_KEY).with(KeyAttribute.VALUE, value.clone());
    }

    /** Reads a SubjectPublicKeyInfo (RFC 5280). */
    static Encodings ofPublic(byte[] encoded) throws InvalidKeySpecException {
        Der info = new Der(encoded).enter(Der.SEQUENCE);
        Encodings key = ofAlgorithm(info.enter(Der.SEQUENCE), ObjectClassType.PUBLIC_KEY);
        byte[] bits = info.bits();
        if (key.kind == Kind.RSA) {
            return key.withNumbers(new Der(bits).enter(Der.SEQUENCE), 2);
        }
        return key.with(key.kind == Kind.ML_DSA ? KeyAttribute.VALUE : KeyAttribute.EC_POINT, bits);
    }

    /** Reads PKCS#8 (RFC 5958). */
    static Encodings ofPrivate(byte[] encoded) throws InvalidKeySpecException {
        Der info = new Der(encoded).enter(Der.SEQUENCE);
        info.enter(Der.INTEGER);
        Encodings key = ofAlgorithm(info.enter(Der.SEQUENCE), ObjectClassType.PRIVATE_KEY);
        Der content = info.enter(Der.OCTET_STRING);
        if (key.kind == Kind.ED25519) {
            return key.with(KeyAttribute.VALUE, content.content(Der.OCTET_STRING));
        }
        if (key.kind == Kind.ML_DSA) {
            // The seed, the expanded key, or the seed and then the expanded key (RFC 9881, section 6).
            Der first = content.isNext(Der.SEQUENCE) ? content.enter(Der.SEQUENCE) : content;
            return key.with(KeyAttribute.VALUE, first.content(first.isNext(0x80) ? 0x80 : Der.OCTET_STRING));
        }
        Der fields = content.enter(Der.SEQUENCE);
        fields.enter(Der.INTEGER);
        return key.kind == Kind.RSA
                ? key.withNumbers(fields, RSA_NUMBERS.size())
                : key.with(KeyAttribute.VALUE, fields.content(Der.OCTET_STRING));
    }

    BigInteger number(KeyAttribute attribute) {
        return new BigInteger(1, (byte[]) attributes.get(attribute));
    }

    /** Wipes the values of a private or secret key. */
    void wipe() {
        RSA_NUMBERS.forEach(attribute -> Buffer.wipe((byte[]) attributes.get(attribute)));
        Buffer.wipe((byte[]) attributes.get(KeyAttribute.VALUE));
    }

    private static Encodings ofAlgorithm(Der algorithm, ObjectClassType keyClass) throws InvalidKeySpecException {
        byte[] name = algorithm.content(Der.OID);
        byte[] family = Arrays.copyOf(name, Math.max(0, name.length - 1));
        if (Arrays.equals(family, PKCS1)) {
            return new Encodings(Kind.RSA, keyClass);
        }
        if (Arrays.equals(name, EC)) {
            return new Encodings(Kind.EC, keyClass).with(KeyAttribute.EC_PARAMS, algorithm.element(Der.OID));
        }
        if (Arrays.equals(Der.encode(Der.OID, name), Curves.ED25519)) {
            return new Encodings(Kind.ED25519, keyClass);
        }
        int set = Arrays.equals(family, NIST_SIGNATURES) ? name[family.length] - FIRST_ML_DSA : -1;
        if (set >= 0 && set < MldsaAlgorithm.values().length) {
            MldsaAlgorithm size = MldsaAlgorithm.values()[set];
            return new Encodings(Kind.ML_DSA, keyClass).with(KeyAttribute.MLDSA_ALGORITHM, size);
        }
        throw new InvalidKeySpecException("the key's algorithm must be RSA, EC, Ed25519 or ML-DSA");
    }

    private static Encodings ofRsa(ObjectClassType keyClass, BigInteger... numbers) throws InvalidKeySpecException {
        Encodings key = new Encodings(Kind.RSA, keyClass);
        for (int at = 0; at < numbers.length; at++) {
            key.withNumber(RSA_NUMBERS.get(at), numbers[at]);
        }
        return key;
    }

    private Encodings withNumbers(Der numbers, int count) throws InvalidKeySpecException {
        for (KeyAttribute attribute : RSA_NUMBERS.subList(0, count)) {
            with(attribute, numbers.content(Der.INTEGER));
        }
        return this;
    }

    private Encodings withNumber(KeyAttribute attribute, BigInteger number) throws InvalidKeySpecException {
        if (number == null || number.signum() <= 0) {
            throw new InvalidKeySpecException("the attribute " + attribute + " must be a positive number");
        }
        return with(attribute, number.toByteArray());
    }

    private Encodings with(KeyAttribute attribute, Object value) {
        attributes.put(attribute, value);
        return this;
    }
}
