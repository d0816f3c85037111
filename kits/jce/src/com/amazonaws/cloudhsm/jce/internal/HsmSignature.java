package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import java.security.AlgorithmParameters;
import java.security.InvalidAlgorithmParameterException;
import java.security.InvalidKeyException;
import java.security.InvalidParameterException;
import java.security.MessageDigest;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.SignatureException;
import java.security.SignatureSpi;
import java.security.spec.AlgorithmParameterSpec;
import java.util.function.LongFunction;

/** Signs and verifies with one request, so nothing stays on a node if the application drops the object. */
class HsmSignature extends SignatureSpi {
    /** More bytes than any signature has. */
    private static final int MAX_SIGNATURE = 8192;

    private final Hsm hsm;
    private final Kind kind;
    /** Null while parameters are missing. */
    private Mechanism mechanism;
    /** The digest of the message; null if the node gets the message itself. */
    private MessageDigest digest;
    private final Collected message = new Collected();
    private boolean hasData;
    private UsedKey key;

    HsmSignature(Hsm hsm, Kind kind, Mechanism mechanism, Hash hash) {
        this.hsm = hsm;
        this.kind = kind;
        this.mechanism = mechanism;
        this.digest = hash == null ? null : hash.newDigest();
    }

    /** Changes the mechanism between two messages. */
    final void change(Mechanism other, Hash hash) throws InvalidAlgorithmParameterException {
        if (hasData) {
            throw new InvalidAlgorithmParameterException("the parameters can't change after update");
        }
        mechanism = other;
        digest = hash.newDigest();
    }

    /** Checks the size of a key, as {@link KeyInfo} has it. */
    void checkSize(int size) throws InvalidKeyException {}

    /** Returns a signature of PKCS#11 in Java's form. */
    byte[] toJava(byte[] signature) {
        return signature;
    }

    /** Returns a signature in the form of PKCS#11, or null if it can't be right for a key of this size. */
    byte[] fromJava(byte[] signature, int size) {
        return signature.length > MAX_SIGNATURE ? null : signature;
    }

    @Override
    protected final void engineInitSign(PrivateKey privateKey) throws InvalidKeyException {
        begin(new UsedKey(hsm, privateKey, KeyAttribute.SIGN, kind));
    }

    @Override
    protected final void engineInitVerify(PublicKey publicKey) throws InvalidKeyException {
        begin(new UsedKey(hsm, publicKey, KeyAttribute.VERIFY, kind));
    }

    @Override
    protected final void engineUpdate(byte input) throws SignatureException {
        engineUpdate(new byte[] {input}, 0, 1);
    }

    @Override
    protected final void engineUpdate(byte[] input, int offset, int length) throws SignatureException {
        checkParameters();
        hasData = true;
        if (digest == null) {
            message.add(SignatureException::new, Buffer.MAX_DATA, input, offset, length);
        } else {
            digest.update(input, offset, length);
        }
    }

    @Override
    protected final byte[] engineSign() throws SignatureException {
        byte[] data = end();
        return toJava(send(handle -> hsm.sign(mechanism, handle, data, digest != null)));
    }

    @Override
    protected final boolean engineVerify(byte[] given) throws SignatureException {
        byte[] data = end();
        if (given == null) {
            throw new SignatureException("the signature is null");
        }
        byte[] signature = fromJava(given, key.size);
        return signature != null && send(handle -> hsm.verify(mechanism, handle, data, digest != null, signature));
    }

    @Override
    protected void engineSetParameter(AlgorithmParameterSpec spec) throws InvalidAlgorithmParameterException {
        if (spec != null) {
            throw new InvalidAlgorithmParameterException("this signature takes no parameters");
        }
    }

    @Override
    protected AlgorithmParameters engineGetParameters() {
        return null;
    }

    @Override
    @Deprecated
    protected final void engineSetParameter(String name, Object value) {
        throw new InvalidParameterException("there is no parameter " + name);
    }

    @Override
    @Deprecated
    protected final Object engineGetParameter(String name) {
        throw new InvalidParameterException("there is no parameter " + name);
    }

    private void begin(UsedKey used) throws InvalidKeyException {
        checkSize(used.size);
        key = used;
        hasData = false;
        message.clear();
        if (digest != null) {
            digest.reset();
        }
    }

    /** Returns what the node gets, and begins the next message. */
    private byte[] end() throws SignatureException {
        checkParameters();
        hasData = false;
        return digest == null ? message.take(SignatureException::new) : digest.digest();
    }

    private <T> T send(LongFunction<T> request) throws SignatureException {
        try {
            return key.use(request);
        } catch (InternalException e) {
            Failures.throwAs(SignatureException::new, e, Failures.OF_NEW_KEY);
            Failures.throwAs(SignatureException::new, e, "CKR_DATA_LEN_RANGE", "CKR_DATA_INVALID");
            Failures.throwAs(SignatureException::new, e, "CKR_MECHANISM_PARAM_INVALID");
            throw e;
        }
    }

    private void checkParameters() throws SignatureException {
        if (mechanism == null) {
            throw new SignatureException("RSASSA-PSS needs parameters: call setParameter with a PSSParameterSpec");
        }
    }
}
