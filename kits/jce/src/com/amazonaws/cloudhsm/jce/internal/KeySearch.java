package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyReferenceSpec;
import com.amazonaws.cloudhsm.jce.provider.attributes.ObjectClassType;
import java.nio.charset.StandardCharsets;
import java.security.Key;
import java.security.cert.Certificate;
import java.security.interfaces.ECPublicKey;
import java.security.spec.ECPoint;
import java.security.spec.InvalidKeySpecException;
import java.security.spec.KeySpec;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;

/** Finds keys by their attributes or their references. */
final class KeySearch {
    private KeySearch() {}

    static List<Key> find(Hsm hsm, KeySpec spec) throws InvalidKeySpecException {
        if (spec instanceof KeyReferenceSpec) {
            KeyInfo key = Keys.unlessGone(() -> hsm.describe(((KeyReferenceSpec) spec).getKeyReferenceValue()));
            return objects(hsm, key == null || key.keyClass == null ? new ArrayList<>() : Arrays.asList(key));
        }
        if (!(spec instanceof KeyAttributesMap)) {
            throw new InvalidKeySpecException(
                    Failures.wrongClass("the spec must be a KeyAttributesMap or a KeyReferenceSpec", spec));
        }
        KeyAttributesMap wanted = new KeyAttributesMap();
        wanted.putAll((KeyAttributesMap) spec);
        // Not all keys have these as attributes of PKCS#11, or one value of Java stands for several.
        Object type = wanted.remove(KeyAttribute.KEY_TYPE);
        Object size = wanted.remove(KeyAttribute.SIZE);
        Object modulusBits = wanted.remove(KeyAttribute.MODULUS_BITS);
        boolean hasPoint = wanted.get(KeyAttribute.EC_POINT) instanceof ECPoint;
        Object point = hasPoint ? wanted.remove(KeyAttribute.EC_POINT) : null;
        List<KeyInfo> found = hsm.find(template(wanted));
        found.removeIf(key -> type != null && key.kind.type != type
                || size != null && !size.equals(key.size)
                || modulusBits != null && (key.kind != Kind.RSA || !modulusBits.equals(key.size)));
        List<Key> keys = objects(hsm, found);
        keys.removeIf(key -> hasPoint && !(key instanceof ECPublicKey && point.equals(((ECPublicKey) key).getW())));
        return keys;
    }

    /** Returns the keys with a label. Keys without one have no alias. */
    static List<KeyInfo> withLabel(Hsm hsm, String label) {
        boolean isPossible = label != null && !label.isEmpty() && label.length() <= NewKey.MAX_ATTRIBUTE;
        return isPossible ? hsm.find(new Template().set(KeyAttribute.LABEL, label)) : new ArrayList<>();
    }

    /** Returns the private keys for a certificate. */
    static List<KeyInfo> forCertificate(Hsm hsm, Certificate certificate) {
        return hsm.find(new Template()
                .set(KeyAttribute.OBJECT_CLASS, ObjectClassType.PRIVATE_KEY)
                .set(Template.PUBLIC_KEY_INFO, certificate.getPublicKey().getEncoded()));
    }

    /** Returns the label of a key; an empty one if the key doesn't exist any more. */
    static String label(Hsm hsm, long key) {
        byte[] label = Keys.unlessGone(() -> hsm.read(key, Template.number(KeyAttribute.LABEL)));
        return label == null ? "" : new String(label, StandardCharsets.UTF_8);
    }

    /** Returns the objects for keys, without those that somebody has deleted meanwhile. */
    static List<Key> objects(Hsm hsm, List<KeyInfo> found) {
        List<Key> keys = new ArrayList<>();
        found.forEach(key -> keys.add(Keys.unlessGone(() -> Keys.of(hsm, key))));
        keys.removeIf(Objects::isNull);
        return keys;
    }

    private static Template template(KeyAttributesMap wanted) throws InvalidKeySpecException {
        Template template = new Template();
        for (KeyAttribute attribute : KeyAttribute.values()) {
            Object value = wanted.get(attribute);
            if (value != null && attribute == KeyAttribute.EC_PARAMS) {
                value = Curves.identifier(value);
            } else if (value != null && Encodings.RSA_NUMBERS.contains(attribute)) {
                value = Der.unsigned((byte[]) value, 0);
            }
            if (value != null) {
                template.set(attribute, NewKey.checkLength(attribute, value));
            }
        }
        return template;
    }
}
