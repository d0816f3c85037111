package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.MldsaAlgorithm;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyPairAttributesMap;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyPairAttributesMapBuilder;
import com.amazonaws.cloudhsm.jce.provider.attributes.ObjectClassType;
import java.security.InvalidAlgorithmParameterException;
import java.security.InvalidParameterException;
import java.security.KeyPair;
import java.security.KeyPairGeneratorSpi;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.SecureRandom;
import java.security.spec.AlgorithmParameterSpec;
import java.security.spec.ECGenParameterSpec;
import java.security.spec.ECParameterSpec;
import java.security.spec.InvalidKeySpecException;
import java.security.spec.RSAKeyGenParameterSpec;
import java.util.Arrays;
import java.util.Objects;

/** Generates key pairs. */
final class HsmKeyPairGenerator extends KeyPairGeneratorSpi {
    private final Hsm hsm;
    private final Kind kind;
    private Template publicTemplate;
    private Template privateTemplate;

    HsmKeyPairGenerator(Hsm hsm, Kind kind) {
        this.hsm = hsm;
        this.kind = kind;
    }

    @Override
    public void initialize(int bits, SecureRandom unused) {
        try {
            if (kind == Kind.RSA) {
                prepare(with(KeyAttribute.MODULUS_BITS, bits));
            } else if (kind == Kind.EC) {
                prepare(with(KeyAttribute.EC_PARAMS, Curves.identifier("P-" + bits)));
            } else if (kind == Kind.ED25519 && (bits == 255 || bits == 256)) {
                prepare(new KeyPairAttributesMap());
            } else {
                throw new InvalidParameterException(kind.algorithm + " has no keys of " + bits + " bits");
            }
        } catch (InvalidKeySpecException e) {
            throw Failures.as(InvalidParameterException::new, e);
        }
    }

    @Override
    public void initialize(AlgorithmParameterSpec spec, SecureRandom unused) throws InvalidAlgorithmParameterException {
        try {
            prepare(attributesOf(spec));
        } catch (InvalidKeySpecException e) {
            throw Failures.as(InvalidAlgorithmParameterException::new, e);
        }
    }

    @Override
    public KeyPair generateKeyPair() {
        if (publicTemplate == null && kind == Kind.ML_DSA) {
            throw new IllegalStateException("the attribute MLDSA_ALGORITHM is missing: call initialize first");
        }
        if (publicTemplate == null) {
            initialize(kind == Kind.RSA ? 2048 : 256, null);
        }
        KeyInfo[] pair = hsm.generatePair(kind.generator, publicTemplate, privateTemplate);
        return new KeyPair((PublicKey) Keys.of(hsm, pair[0]), (PrivateKey) Keys.of(hsm, pair[1]));
    }

    private KeyPairAttributesMap attributesOf(AlgorithmParameterSpec spec) throws InvalidKeySpecException {
        if (spec instanceof KeyPairAttributesMap) {
            return (KeyPairAttributesMap) spec;
        }
        if (kind == Kind.EC && spec instanceof ECGenParameterSpec) {
            return with(KeyAttribute.EC_PARAMS, Curves.identifier(((ECGenParameterSpec) spec).getName()));
        }
        if (kind == Kind.EC && spec instanceof ECParameterSpec) {
            return with(KeyAttribute.EC_PARAMS, spec);
        }
        if (kind == Kind.RSA && spec instanceof RSAKeyGenParameterSpec) {
            RSAKeyGenParameterSpec rsa = (RSAKeyGenParameterSpec) spec;
            KeyPairAttributesMap attributes = with(KeyAttribute.MODULUS_BITS, rsa.getKeysize());
            if (rsa.getPublicExponent() != null) {
                attributes.putPublic(KeyAttribute.PUBLIC_EXPONENT, rsa.getPublicExponent().toByteArray());
            }
            return attributes;
        }
        if (spec != null && spec.getClass().getName().equals("java.security.spec.NamedParameterSpec")) {
            return attributesOf(nameOf(spec));
        }
        throw new InvalidKeySpecException(Failures.wrongClass("initialize takes a KeyPairAttributesMap", spec));
    }

    private KeyPairAttributesMap attributesOf(String name) throws InvalidKeySpecException {
        if (kind == Kind.ED25519 && name.equalsIgnoreCase("Ed25519")) {
            return new KeyPairAttributesMap();
        }
        for (MldsaAlgorithm size : MldsaAlgorithm.values()) {
            if (kind == Kind.ML_DSA && name.equalsIgnoreCase(MlDsaSignature.name(size))) {
                return with(KeyAttribute.MLDSA_ALGORITHM, size);
            }
        }
        throw new InvalidKeySpecException("the generator for " + kind.algorithm + " has no parameter set " + name);
    }

    /** Returns the name in a {@code NamedParameterSpec}, a class that Java 8 lacks. */
    private static String nameOf(AlgorithmParameterSpec spec) {
        try {
            return (String) spec.getClass().getMethod("getName").invoke(spec);
        } catch (ReflectiveOperationException e) {
            throw new AssertionError("NamedParameterSpec has the public method getName", e);
        }
    }

    private static KeyPairAttributesMap with(KeyAttribute attribute, Object value) {
        return new KeyPairAttributesMapBuilder().withPublic(attribute, value).build();
    }

    private void prepare(KeyPairAttributesMap attributes) throws InvalidKeySpecException {
        NewKey publicKey = new NewKey(hsm, kind, ObjectClassType.PUBLIC_KEY, attributes.getPublic());
        NewKey privateKey = new NewKey(hsm, kind, ObjectClassType.PRIVATE_KEY, attributes.getPrivate());
        if (kind == Kind.RSA) {
            int bits = (Integer) ofPair(publicKey, privateKey, KeyAttribute.MODULUS_BITS, null);
            publicKey.checkModulus(KeyAttribute.MODULUS_BITS, bits);
            Object exponent = ofPair(publicKey, privateKey, KeyAttribute.PUBLIC_EXPONENT, new byte[] {1, 0, 1});
            publicKey.set(KeyAttribute.MODULUS_BITS, bits);
            publicKey.checkExponent((byte[]) exponent);
            publicKey.set(KeyAttribute.PUBLIC_EXPONENT, Der.unsigned((byte[]) exponent, 0));
        } else if (kind == Kind.ML_DSA) {
            Object size = ofPair(publicKey, privateKey, KeyAttribute.MLDSA_ALGORITHM, null);
            publicKey.set(KeyAttribute.MLDSA_ALGORITHM, size);
        } else {
            Object usual = kind == Kind.ED25519 ? Curves.ED25519 : null;
            byte[] curve = Curves.identifier(ofPair(publicKey, privateKey, KeyAttribute.EC_PARAMS, usual));
            if (kind == Kind.EC) {
                publicKey.checkCurve(curve);
            } else if (!Arrays.equals(curve, Curves.ED25519)) {
                throw NewKey.refusal(KeyAttribute.EC_PARAMS, "doesn't name Ed25519: omit it");
            }
            publicKey.set(KeyAttribute.EC_PARAMS, curve);
        }
        boolean wraps = publicKey.asksToWrap() || privateKey.asksToWrap();
        Template checked = publicKey.finish(wraps);
        privateTemplate = privateKey.finish(wraps);
        publicTemplate = checked;
    }

    /** Takes an attribute of the whole pair from either key. Without a {@code usual} value one of them must have it. */
    private static Object ofPair(NewKey publicKey, NewKey privateKey, KeyAttribute attribute, Object usual)
            throws InvalidKeySpecException {
        Object ofPublic = publicKey.take(attribute);
        Object ofPrivate = privateKey.take(attribute);
        if (ofPublic != null && ofPrivate != null && !Objects.deepEquals(ofPublic, ofPrivate)) {
            throw NewKey.refusal(attribute, "has different values for the public key and the private key");
        }
        Object value = ofPublic != null ? ofPublic : ofPrivate != null ? ofPrivate : usual;
        if (value == null) {
            throw NewKey.refusal(attribute, "is missing for the public key");
        }
        return NewKey.checkLength(attribute, value);
    }
}
