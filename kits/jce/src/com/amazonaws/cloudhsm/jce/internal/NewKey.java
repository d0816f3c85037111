package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import com.amazonaws.cloudhsm.jce.provider.attributes.ObjectClassType;
import java.math.BigInteger;
import java.nio.charset.StandardCharsets;
import java.security.spec.ECParameterSpec;
import java.security.spec.ECPoint;
import java.security.spec.InvalidKeySpecException;
import java.util.Locale;
import java.util.Objects;

/**
 * Turns an application's attributes into the template of a new key, with AWS's defaults. It refuses what can't be
 * right with a message that names the attribute. The node checks the template again.
 */
final class NewKey {
    /** The longest label or id, in bytes: {@code MAX_ATTRIBUTE} in {@code crates/model/src/limits.rs}. */
    static final int MAX_ATTRIBUTE = 256 * 1024;
    private static final int ED25519_LENGTH = 32;
    private static final int ML_DSA_SEED = 32;
    private static final int DESEDE_BITS = 192;

    final Kind kind;
    private final Hsm hsm;
    private final ObjectClassType keyClass;
    /** The application's attributes that aren't in the template yet. */
    private final KeyAttributesMap left = new KeyAttributesMap();
    private final Template template = new Template();

    NewKey(Hsm hsm, Kind kind, ObjectClassType keyClass, KeyAttributesMap attributes) {
        this.hsm = hsm;
        this.kind = kind;
        this.keyClass = keyClass;
        left.putAll(attributes);
    }

    NewKey(Hsm hsm, Encodings key) {
        this(hsm, key.kind, key.keyClass, key.attributes);
    }

    /** Removes an attribute from those of the application, and returns its value or null. */
    Object take(KeyAttribute attribute) {
        return left.remove(attribute);
    }

    NewKey set(KeyAttribute attribute, Object value) {
        template.set(attribute, value);
        return this;
    }

    /** Returns the template of a secret key that the cluster generates or derives. */
    Template ofSize() throws InvalidKeySpecException {
        Object size = kind == Kind.DESEDE ? take(KeyAttribute.SIZE) : require(KeyAttribute.SIZE);
        checkSize(KeyAttribute.SIZE, size == null ? DESEDE_BITS : (Integer) size);
        // Keys of a type with one length have no such attribute under the profile cloudhsm.
        return (kind == Kind.DESEDE ? this : set(KeyAttribute.SIZE, size)).finish();
    }

    /** Returns the template of a key whose value is among the attributes. */
    Template ofValue() throws InvalidKeySpecException {
        boolean isPublic = keyClass == ObjectClassType.PUBLIC_KEY;
        if (kind.isSecret()) {
            importSecret();
        } else if (kind == Kind.RSA) {
            importRsa(isPublic);
        } else if (kind == Kind.EC) {
            importEc(isPublic);
        } else if (kind == Kind.ED25519) {
            importEd25519(isPublic);
        } else {
            byte[] value = (byte[]) require(KeyAttribute.VALUE);
            template.set(value.length == ML_DSA_SEED ? Template.SEED : Template.number(KeyAttribute.VALUE), value);
            set(KeyAttribute.MLDSA_ALGORITHM, require(KeyAttribute.MLDSA_ALGORITHM));
        }
        return finish();
    }

    /** Reports whether the application wants a key that wraps or unwraps. */
    boolean asksToWrap() {
        return Boolean.TRUE.equals(left.get(KeyAttribute.WRAP)) || Boolean.TRUE.equals(left.get(KeyAttribute.UNWRAP));
    }

    /** Adds the attributes that every key has, and checks that no other is left. */
    Template finish() throws InvalidKeySpecException {
        return finish(asksToWrap());
    }

    /** As {@link #finish()}, for a key of a pair. {@code wraps}: the application wants the pair for wrapping. */
    Template finish(boolean wraps) throws InvalidKeySpecException {
        expect(KeyAttribute.KEY_TYPE, kind.type);
        expect(KeyAttribute.OBJECT_CLASS, keyClass);
        set(KeyAttribute.KEY_TYPE, kind).set(KeyAttribute.OBJECT_CLASS, keyClass);
        boolean isPublic = keyClass == ObjectClassType.PUBLIC_KEY;
        boolean isPrivate = keyClass == ObjectClassType.PRIVATE_KEY;
        // Under the profile strict, a key that wraps can do nothing else.
        boolean forKeys = !hsm.isStrict() || wraps;
        boolean forData = !hsm.isStrict() || !wraps;
        flag(KeyAttribute.ENCRYPT, !isPrivate, kind.encrypts(), forData);
        flag(KeyAttribute.DECRYPT, !isPublic, kind.encrypts(), forData);
        flag(KeyAttribute.WRAP, !isPrivate, kind.encrypts(), forKeys);
        flag(KeyAttribute.UNWRAP, !isPublic, kind.encrypts(), forKeys);
        flag(KeyAttribute.VERIFY, !isPrivate, true, forData);
        flag(KeyAttribute.SIGN, !isPublic, true, forData);
        flag(KeyAttribute.DERIVE, true, true, false);
        flag(KeyAttribute.TOKEN, true, true, false);
        flag(KeyAttribute.EXTRACTABLE, true, !isPublic, forData);
        flag(KeyAttribute.WRAP_WITH_TRUSTED, !isPublic, true, null);
        // On CloudHSM every key needs a login, whatever this attribute says.
        if (hsm.has("vendor-templates")) {
            take(KeyAttribute.PRIVATE);
        }
        flag(KeyAttribute.PRIVATE, true, true, true);
        if (!isPublic) {
            template.set(Template.SENSITIVE, true);
        }
        for (KeyAttribute attribute : KeyAttribute.values()) {
            Object value = left.get(attribute);
            if (value != null && attribute != KeyAttribute.LABEL && attribute != KeyAttribute.ID) {
                throw refusal(attribute, "can't be set for this " + description());
            }
            if (value != null) {
                set(attribute, checkLength(attribute, value));
            }
        }
        return template;
    }

    /** Checks the size of a modulus in bits. */
    void checkModulus(KeyAttribute attribute, int bits) throws InvalidKeySpecException {
        if (hsm.has("vendor-sizes") && (bits < 2048 || bits > 4096 || bits % 256 != 0)) {
            throw refusal(attribute, "must have 2,048 to 4,096 bits in steps of 256, not " + bits);
        }
        if (bits < 512 || bits > 8192) {
            throw refusal(attribute, "must have 512 to 8,192 bits, not " + bits);
        }
    }

    void checkExponent(byte[] exponent) throws InvalidKeySpecException {
        BigInteger number = new BigInteger(1, exponent);
        int least = hsm.has("vendor-sizes") || hsm.isStrict() ? 65_537 : 3;
        if (!number.testBit(0) || number.compareTo(BigInteger.valueOf(least)) < 0) {
            throw refusal(KeyAttribute.PUBLIC_EXPONENT, "must be odd and at least " + least);
        }
    }

    /** Checks the identifier of a curve, and returns its parameters. */
    ECParameterSpec checkCurve(byte[] curve) throws InvalidKeySpecException {
        if (hsm.has("vendor-sizes") && !Curves.isOfCloudHsm(curve)) {
            throw refusal(KeyAttribute.EC_PARAMS, "must name P-224, P-256, P-384, P-521 or secp256k1");
        }
        return Curves.spec(curve);
    }

    static InvalidKeySpecException refusal(KeyAttribute attribute, String why) {
        return new InvalidKeySpecException("the attribute " + attribute + " " + why);
    }

    /** Returns a value of a {@link KeyAttributesMap} if it isn't too long for a node. */
    static Object checkLength(KeyAttribute attribute, Object value) throws InvalidKeySpecException {
        int length = value instanceof String ? ((String) value).getBytes(StandardCharsets.UTF_8).length : 0;
        if (Math.max(length, value instanceof byte[] ? ((byte[]) value).length : 0) > MAX_ATTRIBUTE) {
            throw refusal(attribute, "has more than " + MAX_ATTRIBUTE + " bytes");
        }
        return value;
    }

    private void importSecret() throws InvalidKeySpecException {
        byte[] value = (byte[]) require(KeyAttribute.VALUE);
        checkSize(KeyAttribute.VALUE, (long) value.length * Byte.SIZE);
        expect(KeyAttribute.SIZE, value.length * Byte.SIZE);
        value = value.clone();
        // Java ignores the parity bits of DES, and nodes check them.
        for (int at = 0; kind == Kind.DESEDE && at < value.length; at++) {
            value[at] ^= (byte) (~Integer.bitCount(value[at] & 0xff) & 1);
        }
        set(KeyAttribute.VALUE, value);
        Buffer.wipe(value);
    }

    private void importRsa(boolean isPublic) throws InvalidKeySpecException {
        for (KeyAttribute attribute : Encodings.RSA_NUMBERS.subList(0, isPublic ? 2 : Encodings.RSA_NUMBERS.size())) {
            boolean isOptional = attribute.name().startsWith("PRIME") || attribute == KeyAttribute.CRT_COEFFICIENT;
            if (isOptional && left.get(attribute) == null) {
                continue;
            }
            byte[] number = Der.unsigned((byte[]) require(attribute), 0);
            if (attribute == KeyAttribute.MODULUS) {
                int bits = new BigInteger(1, number).bitLength();
                checkModulus(attribute, bits);
                expect(KeyAttribute.MODULUS_BITS, bits);
            } else if (attribute == KeyAttribute.PUBLIC_EXPONENT) {
                checkExponent(number);
            }
            // The JDK encodes a key without primes with zeros in their place.
            if (number.length > 0 || !isOptional) {
                set(attribute, number);
            }
            Buffer.wipe(number);
        }
    }

    private void importEc(boolean isPublic) throws InvalidKeySpecException {
        byte[] curve = Curves.identifier(require(KeyAttribute.EC_PARAMS));
        ECParameterSpec spec = checkCurve(curve);
        set(KeyAttribute.EC_PARAMS, curve);
        if (isPublic) {
            Object point = require(KeyAttribute.EC_POINT);
            // Nodes read a point in bytes with and without DER.
            if (point instanceof ECPoint) {
                point = Der.encode(Der.OCTET_STRING, Curves.encode((ECPoint) point, spec));
            }
            set(KeyAttribute.EC_POINT, point);
        } else {
            byte[] scalar = Der.unsigned((byte[]) require(KeyAttribute.VALUE), (spec.getOrder().bitLength() + 7) / 8);
            set(KeyAttribute.VALUE, scalar);
            Buffer.wipe(scalar);
        }
    }

    /** Takes the key's 32 bytes, or its encoding in X.509 or PKCS#8. */
    private void importEd25519(boolean isPublic) throws InvalidKeySpecException {
        KeyAttribute attribute = isPublic ? KeyAttribute.EC_POINT : KeyAttribute.VALUE;
        Object given = require(attribute);
        expect(KeyAttribute.EC_PARAMS, Curves.ED25519);
        byte[] value = given instanceof byte[] ? ((byte[]) given).clone() : Buffer.EMPTY;
        if (value.length > ED25519_LENGTH && value[0] == Der.SEQUENCE) {
            Encodings key = isPublic ? Encodings.ofPublic(value) : Encodings.ofPrivate(value);
            Buffer.wipe(value);
            value = key.kind == Kind.ED25519 ? (byte[]) key.attributes.get(attribute) : Buffer.EMPTY;
        }
        if (value.length != ED25519_LENGTH) {
            throw refusal(attribute, "must be an Ed25519 key: its 32 bytes, or " + (isPublic ? "X.509" : "PKCS#8"));
        }
        set(KeyAttribute.EC_PARAMS, Curves.ED25519);
        set(attribute, isPublic ? Der.encode(Der.OCTET_STRING, value) : value);
        Buffer.wipe(value);
    }

    private void checkSize(KeyAttribute attribute, long bits) throws InvalidKeySpecException {
        if (kind == Kind.AES && bits != 128 && bits != 192 && bits != 256) {
            throw refusal(attribute, "of an AES key must have 128, 192 or 256 bits, not " + bits);
        }
        if (kind == Kind.DESEDE && bits != DESEDE_BITS) {
            throw refusal(attribute, "of a DESede key must have 192 bits, not " + bits);
        }
        int most = (hsm.has("vendor-sizes") ? 800 : 4096) * Byte.SIZE;
        if (bits < Byte.SIZE || bits > most || bits % Byte.SIZE != 0) {
            throw refusal(attribute, "must have 8 to " + most + " bits in steps of 8, not " + bits);
        }
    }

    /**
     * Sets a flag. A key of a class without it can't have it true. A key whose type can't make use of it doesn't get
     * it, since AWS's defaults are the same for all types.
     */
    private void flag(KeyAttribute attribute, boolean fitsClass, boolean fitsType, Boolean usual)
            throws InvalidKeySpecException {
        Object given = take(attribute);
        if (!fitsClass && Boolean.TRUE.equals(given)) {
            throw refusal(attribute, "can't be true for this " + description());
        }
        if (fitsClass && fitsType && (given != null || usual != null)) {
            set(attribute, given == null ? usual : given);
        }
    }

    /** Removes an attribute that follows from the others. */
    private void expect(KeyAttribute attribute, Object expected) throws InvalidKeySpecException {
        Object given = take(attribute);
        if (given != null && !Objects.deepEquals(given, expected)) {
            throw refusal(attribute, "doesn't fit this " + description() + ": omit it");
        }
    }

    private Object require(KeyAttribute attribute) throws InvalidKeySpecException {
        Object value = take(attribute);
        if (value == null) {
            InvalidKeySpecException missing = refusal(attribute, "is missing for this " + description());
            // AWS's exception is known only for imports, and those need no size.
            throw attribute == KeyAttribute.SIZE ? missing : Failures.ofIncompleteImport(hsm, missing);
        }
        return checkLength(attribute, value);
    }

    private String description() {
        return kind.algorithm + " " + keyClass.name().toLowerCase(Locale.ROOT).replace('_', ' ');
    }
}
