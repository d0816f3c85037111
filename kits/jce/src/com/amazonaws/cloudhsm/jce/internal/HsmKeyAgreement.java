package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import com.amazonaws.cloudhsm.jce.provider.attributes.ObjectClassType;
import com.amazonaws.cloudhsm.jce.provider.spec.EcdhWithX963KdfParamSpec;
import java.security.InvalidAlgorithmParameterException;
import java.security.InvalidKeyException;
import java.security.Key;
import java.security.NoSuchAlgorithmException;
import java.security.SecureRandom;
import java.security.interfaces.ECKey;
import java.security.interfaces.ECPublicKey;
import java.security.spec.AlgorithmParameterSpec;
import java.security.spec.ECParameterSpec;
import java.security.spec.InvalidKeySpecException;
import java.util.Arrays;
import javax.crypto.KeyAgreementSpi;
import javax.crypto.SecretKey;
import javax.crypto.ShortBufferException;
import javax.crypto.spec.SecretKeySpec;

/** ECDH, with the KDF of ANSI X9.63 or without a KDF. */
final class HsmKeyAgreement extends KeyAgreementSpi {
    private final Hsm hsm;
    /** Null without a KDF. */
    private final Hash kdf;
    private HsmPrivateKey key;
    private byte[] sharedInfo;
    private KeyAttributesMap attributes;
    /** The other side's public key. */
    private byte[] point;

    HsmKeyAgreement(Hsm hsm, Hash kdf) {
        this.hsm = hsm;
        this.kdf = kdf;
    }

    @Override
    protected void engineInit(Key privateKey, SecureRandom unused) throws InvalidKeyException {
        try {
            engineInit(privateKey, null, null);
        } catch (InvalidAlgorithmParameterException e) {
            throw Failures.as(InvalidKeyException::new, e);
        }
    }

    @Override
    protected void engineInit(Key privateKey, AlgorithmParameterSpec spec, SecureRandom unused)
            throws InvalidKeyException, InvalidAlgorithmParameterException {
        key = null;
        point = null;
        HsmKey own = Keys.usable(hsm, privateKey, KeyAttribute.DERIVE, Kind.EC);
        if (!(own instanceof HsmPrivateKey.Ec)) {
            throw new InvalidKeyException("ECDH begins with a private key, on a curve that Java knows");
        }
        if (kdf == null && !hsm.hasPlainEcdh) {
            throw new InvalidKeyException("ECDH without a KDF is off: run `configure-jce --enable-ecdh-without-kdf`, "
                    + "or set -Dstrongroom.ecdhWithoutKdf=true");
        }
        sharedInfo = Buffer.EMPTY;
        attributes = new KeyAttributesMap();
        if (kdf != null && spec instanceof EcdhWithX963KdfParamSpec) {
            sharedInfo = ((EcdhWithX963KdfParamSpec) spec).getSharedInfo();
            attributes.putAll(((EcdhWithX963KdfParamSpec) spec).getKeyAttributesMap());
        } else if (spec instanceof KeyAttributesMap) {
            attributes.putAll((KeyAttributesMap) spec);
        } else if (spec != null || kdf != null) {
            String wanted = "init takes a KeyAttributesMap with SIZE" + (kdf == null ? "" : " or a spec with one");
            throw new InvalidAlgorithmParameterException(Failures.wrongClass(wanted, spec));
        }
        if (kdf != null && attributes.get(KeyAttribute.SIZE) == null) {
            throw new InvalidAlgorithmParameterException("the attribute SIZE is missing for the new key");
        }
        key = (HsmPrivateKey) own;
    }

    @Override
    protected Key engineDoPhase(Key publicKey, boolean isLast) throws InvalidKeyException {
        if (key == null || !isLast) {
            throw new IllegalStateException("ECDH has one phase: call init, and then doPhase(key, true)");
        }
        if (!(publicKey instanceof ECPublicKey)) {
            throw new InvalidKeyException(Failures.wrongClass("doPhase takes an ECPublicKey", publicKey));
        }
        try {
            ECParameterSpec curve = ((ECKey) key).getParams();
            if (!Arrays.equals(Curves.identifier(curve), Curves.identifier(((ECKey) publicKey).getParams()))) {
                throw new InvalidKeyException("the attribute EC_PARAMS differs between the two keys");
            }
            point = Curves.encode(((ECPublicKey) publicKey).getW(), curve);
            return null;
        } catch (InvalidKeySpecException e) {
            throw Failures.as(InvalidKeyException::new, e);
        }
    }

    /** Returns the shared secret itself. */
    @Override
    protected byte[] engineGenerateSecret() {
        if (kdf != null) {
            throw new IllegalStateException("the derived key stays in the HSM: call generateSecret(\"AES\")");
        }
        Template readable = new Template()
                .set(KeyAttribute.SIZE, secretLength() * Byte.SIZE)
                .set(KeyAttribute.OBJECT_CLASS, ObjectClassType.SECRET_KEY)
                .set(KeyAttribute.KEY_TYPE, Kind.GENERIC_SECRET)
                .set(KeyAttribute.EXTRACTABLE, true)
                .set(Template.SENSITIVE, false);
        long secret = derive(readable).handle;
        try {
            return hsm.read(secret, Template.number(KeyAttribute.VALUE));
        } finally {
            hsm.discard(secret);
        }
    }

    @Override
    protected int engineGenerateSecret(byte[] output, int offset) throws ShortBufferException {
        int length = secretLength();
        if (output.length - offset < length) {
            throw new ShortBufferException("the shared secret needs " + length + " bytes");
        }
        return HsmCipher.copy(engineGenerateSecret(), output, offset);
    }

    @Override
    protected SecretKey engineGenerateSecret(String algorithm) throws NoSuchAlgorithmException, InvalidKeyException {
        if (kdf == null && "TlsPremasterSecret".equals(algorithm)) {
            return new SecretKeySpec(engineGenerateSecret(), algorithm);
        }
        Kind kind = Kind.ofAlgorithm(algorithm);
        if (!kind.isSecret()) {
            throw new NoSuchAlgorithmException("ECDH derives keys for AES, DESede and GenericSecret, not " + algorithm);
        }
        int length = secretLength();
        KeyAttributesMap wanted = new KeyAttributesMap();
        if (kind != Kind.DESEDE) {
            wanted.put(KeyAttribute.SIZE, (kind == Kind.AES ? Math.min(length / 8 * 8, 32) : length) * Byte.SIZE);
        }
        wanted.putAll(attributes);
        try {
            Template template = new NewKey(hsm, kind, ObjectClassType.SECRET_KEY, wanted).ofSize();
            return (SecretKey) Keys.of(hsm, derive(template), algorithm);
        } catch (InvalidKeySpecException e) {
            throw Failures.as(InvalidKeyException::new, e);
        } catch (InternalException e) {
            Failures.throwAs(InvalidKeyException::new, e, Failures.OF_NEW_KEY);
            throw e;
        }
    }

    /** Returns the length of the shared secret in bytes. */
    private int secretLength() {
        if (point == null) {
            throw new IllegalStateException("the peer's key is missing: call doPhase first");
        }
        return point.length / 2;
    }

    private KeyInfo derive(Template template) {
        KeyInfo derived = hsm.derive(Mechanism.ecdh(kdf, sharedInfo, point), key.handle(), template);
        point = null;
        return derived;
    }
}
