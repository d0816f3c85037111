package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import com.amazonaws.cloudhsm.jce.provider.attributes.ObjectClassType;
import java.security.InvalidKeyException;
import java.security.Key;
import java.security.KeyFactory;
import java.security.KeyFactorySpi;
import java.security.NoSuchAlgorithmException;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.spec.InvalidKeySpecException;
import java.security.spec.KeySpec;
import java.security.spec.PKCS8EncodedKeySpec;
import java.security.spec.X509EncodedKeySpec;

/** Imports public and private keys. */
final class HsmKeyFactory extends KeyFactorySpi {
    private final Hsm hsm;
    private final Kind kind;

    HsmKeyFactory(Hsm hsm, Kind kind) {
        this.hsm = hsm;
        this.kind = kind;
    }

    @Override
    protected PublicKey engineGeneratePublic(KeySpec spec) throws InvalidKeySpecException {
        return (PublicKey) create(spec, ObjectClassType.PUBLIC_KEY);
    }

    @Override
    protected PrivateKey engineGeneratePrivate(KeySpec spec) throws InvalidKeySpecException {
        return (PrivateKey) create(spec, ObjectClassType.PRIVATE_KEY);
    }

    @Override
    protected Key engineTranslateKey(Key key) throws InvalidKeyException {
        return Keys.translate(hsm, key, kind);
    }

    @Override
    protected <T extends KeySpec> T engineGetKeySpec(Key key, Class<T> type) throws InvalidKeySpecException {
        byte[] encoded = HsmKey.encodingOf(key);
        boolean isPublic = key instanceof PublicKey;
        KeySpec spec = isPublic ? new X509EncodedKeySpec(encoded) : new PKCS8EncodedKeySpec(encoded);
        if (type.isInstance(spec)) {
            return type.cast(spec);
        }
        try {
            KeyFactory software = Software.keyFactory(kind.algorithm);
            return software.getKeySpec(isPublic ? software.generatePublic(spec) : software.generatePrivate(spec), type);
        } catch (NoSuchAlgorithmException e) {
            throw Failures.as(InvalidKeySpecException::new, e);
        }
    }

    private Key create(KeySpec spec, ObjectClassType keyClass) throws InvalidKeySpecException {
        if (spec instanceof KeyAttributesMap) {
            return Keys.create(hsm, new NewKey(hsm, kind, keyClass, (KeyAttributesMap) spec), kind.algorithm);
        }
        Encodings key = Encodings.of(spec);
        if (key.kind != kind || key.keyClass != keyClass) {
            key.wipe();
            throw new InvalidKeySpecException("the spec must have the KEY_TYPE " + kind.algorithm + " and the "
                    + "OBJECT_CLASS " + keyClass + ", not " + key.kind.algorithm + " and " + key.keyClass);
        }
        return Keys.create(hsm, key, kind.algorithm);
    }
}
