package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMapBuilder;
import com.amazonaws.cloudhsm.jce.provider.attributes.ObjectClassType;
import java.security.InvalidAlgorithmParameterException;
import java.security.InvalidParameterException;
import java.security.SecureRandom;
import java.security.spec.AlgorithmParameterSpec;
import java.security.spec.InvalidKeySpecException;
import javax.crypto.KeyGeneratorSpi;
import javax.crypto.SecretKey;

/** Generates secret keys. */
final class HsmKeyGenerator extends KeyGeneratorSpi {
    private final Hsm hsm;
    private final String algorithm;
    private final Kind kind;
    /** The hash of an HMAC, whose length its keys have by default; or null. */
    private final Hash hash;
    private Template template;

    HsmKeyGenerator(Hsm hsm, String algorithm, Hash hash) {
        this.hsm = hsm;
        this.algorithm = algorithm;
        this.kind = Kind.ofAlgorithm(algorithm);
        this.hash = hash;
    }

    @Override
    protected void engineInit(SecureRandom unused) {
        engineInit(hash != null ? hash.length * Byte.SIZE : kind == Kind.DESEDE ? 192 : 256, null);
    }

    @Override
    protected void engineInit(int bits, SecureRandom unused) {
        // Java counts the bits of DESede without those for parity.
        int size = kind == Kind.DESEDE && bits == 168 ? 192 : bits;
        try {
            engineInit(new KeyAttributesMapBuilder().put(KeyAttribute.SIZE, size).build(), null);
        } catch (InvalidAlgorithmParameterException e) {
            throw Failures.as(InvalidParameterException::new, e);
        }
    }

    @Override
    protected void engineInit(AlgorithmParameterSpec spec, SecureRandom unused)
            throws InvalidAlgorithmParameterException {
        if (!(spec instanceof KeyAttributesMap)) {
            throw new InvalidAlgorithmParameterException(Failures.wrongClass("init takes a KeyAttributesMap", spec));
        }
        try {
            template = new NewKey(hsm, kind, ObjectClassType.SECRET_KEY, (KeyAttributesMap) spec).ofSize();
        } catch (InvalidKeySpecException e) {
            throw Failures.as(InvalidAlgorithmParameterException::new, e);
        }
    }

    @Override
    protected SecretKey engineGenerateKey() {
        if (template == null) {
            engineInit(null);
        }
        return (SecretKey) Keys.of(hsm, hsm.generate(kind.generator, template), algorithm);
    }
}
