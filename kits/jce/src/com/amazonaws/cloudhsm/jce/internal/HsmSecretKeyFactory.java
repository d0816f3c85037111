package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import com.amazonaws.cloudhsm.jce.provider.AesCmacKdfParameterSpec;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import com.amazonaws.cloudhsm.jce.provider.attributes.ObjectClassType;
import java.security.InvalidKeyException;
import java.security.Key;
import java.security.spec.InvalidKeySpecException;
import java.security.spec.KeySpec;
import javax.crypto.SecretKey;
import javax.crypto.SecretKeyFactorySpi;
import javax.crypto.spec.DESedeKeySpec;
import javax.crypto.spec.SecretKeySpec;

/** Imports secret keys, and derives them with AES-CMAC. */
final class HsmSecretKeyFactory extends SecretKeyFactorySpi {
    private final Hsm hsm;
    private final Kind kind;

    HsmSecretKeyFactory(Hsm hsm, Kind kind) {
        this.hsm = hsm;
        this.kind = kind;
    }

    @Override
    protected SecretKey engineGenerateSecret(KeySpec spec) throws InvalidKeySpecException {
        if (spec instanceof KeyAttributesMap) {
            NewKey key = new NewKey(hsm, kind, ObjectClassType.SECRET_KEY, (KeyAttributesMap) spec);
            return (SecretKey) Keys.create(hsm, key, kind.algorithm);
        }
        if (spec instanceof AesCmacKdfParameterSpec) {
            return derive((AesCmacKdfParameterSpec) spec);
        }
        if (!(spec instanceof SecretKeySpec || spec instanceof DESedeKeySpec && kind == Kind.DESEDE)) {
            throw new InvalidKeySpecException(Failures.wrongClass(
                    "the spec must be a KeyAttributesMap, a SecretKeySpec or an AesCmacKdfParameterSpec", spec));
        }
        byte[] value = spec instanceof Key ? ((Key) spec).getEncoded() : ((DESedeKeySpec) spec).getKey();
        try {
            return (SecretKey) Keys.create(hsm, Encodings.ofSecret(kind, value), kind.algorithm);
        } finally {
            Buffer.wipe(value);
        }
    }

    @Override
    protected SecretKey engineTranslateKey(SecretKey key) throws InvalidKeyException {
        return (SecretKey) Keys.translate(hsm, key, kind);
    }

    @Override
    protected KeySpec engineGetKeySpec(SecretKey key, Class<?> type) throws InvalidKeySpecException {
        if (type == null || !type.isAssignableFrom(SecretKeySpec.class)) {
            throw new InvalidKeySpecException("the only spec of a secret key is SecretKeySpec");
        }
        return new SecretKeySpec(HsmKey.encodingOf(key), key.getAlgorithm());
    }

    private SecretKey derive(AesCmacKdfParameterSpec spec) throws InvalidKeySpecException {
        int width = spec.getFixedInputData().getCounterWidth();
        if (width < 8 || width > 32 || width % 8 != 0) {
            throw new InvalidKeySpecException("the counter must have 8, 16, 24 or 32 bits, not " + width);
        }
        Template template = new NewKey(hsm, kind, ObjectClassType.SECRET_KEY, spec.getKeyAttributesMap()).ofSize();
        try {
            long base = Keys.usable(hsm, spec.getBaseKey(), KeyAttribute.DERIVE, Kind.AES).handle();
            return (SecretKey) Keys.of(hsm, hsm.derive(Mechanism.counterKdf(spec.getFixedInputData()), base, template));
        } catch (InvalidKeyException e) {
            throw Failures.as(InvalidKeySpecException::new, e);
        } catch (InternalException e) {
            Failures.throwAs(InvalidKeySpecException::new, e, Failures.OF_NEW_KEY);
            Failures.throwAs(InvalidKeySpecException::new, e, "CKR_MECHANISM_PARAM_INVALID");
            throw e;
        }
    }
}
