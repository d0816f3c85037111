package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import com.amazonaws.cloudhsm.jce.provider.attributes.ObjectClassType;
import java.security.AlgorithmParameters;
import java.security.InvalidAlgorithmParameterException;
import java.security.InvalidKeyException;
import java.security.Key;
import java.security.NoSuchAlgorithmException;
import java.security.PublicKey;
import java.security.SecureRandom;
import java.security.spec.AlgorithmParameterSpec;
import java.security.spec.InvalidKeySpecException;
import java.security.spec.InvalidParameterSpecException;
import java.util.function.Function;
import javax.crypto.BadPaddingException;
import javax.crypto.Cipher;
import javax.crypto.CipherSpi;
import javax.crypto.IllegalBlockSizeException;
import javax.crypto.NoSuchPaddingException;
import javax.crypto.ShortBufferException;

/**
 * What all ciphers share: modes, buffers for output, wrapping and exceptions. Each request is complete, so nothing
 * stays on a node if the application drops the cipher.
 */
abstract class HsmCipher extends CipherSpi {
    /** More bytes than any wrapped key has. */
    private static final int MAX_WRAPPED = 64 * 1024;

    final Hsm hsm;
    final Kind kind;
    UsedKey key;
    /** One of the constants of {@link Cipher}. */
    private int mode;
    /** The attributes of unwrapped keys. */
    private KeyAttributesMap attributes;

    HsmCipher(Hsm hsm, Kind kind) {
        this.hsm = hsm;
        this.kind = kind;
    }

    /** Reports whether the transformation has a mode of {@link Cipher}. */
    abstract boolean hasMode(int mode);

    /** Refuses a use that no attribute of the key could allow. */
    void checkUse(Key given, KeyAttribute usage) throws InvalidKeyException {}

    /** Takes the parameters of {@code init}, which may be null. */
    abstract void start(AlgorithmParameterSpec spec, SecureRandom random) throws InvalidAlgorithmParameterException;

    /** Returns the class of the parameters, or null if there are none. */
    abstract Class<? extends AlgorithmParameterSpec> parameterClass();

    /** Returns the mechanism that wraps or unwraps. */
    abstract Mechanism mechanism();

    /** Returns the exact length of what {@code engineUpdate} returns for so many bytes. */
    int lengthOfUpdate(int length) {
        return 0;
    }

    /** Returns the rest of the output. It keeps the state, since the application's buffer may be too short. */
    abstract byte[] finish(byte[] input, int offset, int length) throws IllegalBlockSizeException, BadPaddingException;

    /** Returns to the state after {@code init}. */
    abstract void reset();

    /** Returns the application's part of a node's result. */
    byte[] result(byte[] output) {
        return output;
    }

    /** Reports whether the cipher encrypts or wraps. */
    final boolean encrypts() {
        return mode == Cipher.ENCRYPT_MODE || mode == Cipher.WRAP_MODE;
    }

    /** Encrypts or decrypts a whole message with one request, and wipes it. */
    final byte[] crypt(byte[] data, Function<String, BadPaddingException> invalid)
            throws IllegalBlockSizeException, BadPaddingException {
        try {
            return result(key.use(handle -> hsm.crypt(encrypts(), mechanism(), handle, data, 0, data.length)));
        } catch (InternalException e) {
            Failures.throwAs(IllegalBlockSizeException::new, e, "CKR_DATA_LEN_RANGE", "CKR_ENCRYPTED_DATA_LEN_RANGE");
            Failures.throwAs(invalid, e, "CKR_ENCRYPTED_DATA_INVALID", "CKR_AEAD_DECRYPT_FAILED", "CKR_DATA_INVALID");
            throw e;
        } finally {
            Buffer.wipe(data);
        }
    }

    /** Copies a result to the application's buffer, wipes it, and returns its length. */
    static int copy(byte[] result, byte[] output, int offset) {
        if (result.length > 0) {
            System.arraycopy(result, 0, output, offset, result.length);
        }
        Buffer.wipe(result);
        return result.length;
    }

    @Override
    protected final void engineSetMode(String name) throws NoSuchAlgorithmException {
        throw new NoSuchAlgorithmException("the transformation has no mode " + name);
    }

    @Override
    protected final void engineSetPadding(String name) throws NoSuchPaddingException {
        throw new NoSuchPaddingException("the transformation has no padding " + name);
    }

    @Override
    protected int engineGetBlockSize() {
        return kind == Kind.AES ? 16 : kind == Kind.DESEDE ? 8 : 0;
    }

    @Override
    protected byte[] engineGetIV() {
        return null;
    }

    @Override
    protected AlgorithmParameters engineGetParameters() {
        return null;
    }

    @Override
    protected final int engineGetKeySize(Key given) throws InvalidKeyException {
        return given instanceof PublicKey && !Keys.isOwn(hsm, given)
                ? new UsedKey(hsm, given, KeyAttribute.ENCRYPT, kind).size
                : Keys.own(hsm, given).info.size;
    }

    @Override
    protected final void engineInit(int newMode, Key given, SecureRandom random) throws InvalidKeyException {
        try {
            engineInit(newMode, given, (AlgorithmParameterSpec) null, random);
        } catch (InvalidAlgorithmParameterException e) {
            throw Failures.as(InvalidKeyException::new, e);
        }
    }

    @Override
    protected final void engineInit(int newMode, Key given, AlgorithmParameters parameters, SecureRandom random)
            throws InvalidKeyException, InvalidAlgorithmParameterException {
        if (parameters != null && parameterClass() == null) {
            throw new InvalidAlgorithmParameterException("this transformation takes no parameters");
        }
        try {
            AlgorithmParameterSpec spec = parameters == null ? null : parameters.getParameterSpec(parameterClass());
            engineInit(newMode, given, spec, random);
        } catch (InvalidParameterSpecException e) {
            throw Failures.as(InvalidAlgorithmParameterException::new, e);
        }
    }

    @Override
    protected final void engineInit(int newMode, Key given, AlgorithmParameterSpec spec, SecureRandom random)
            throws InvalidKeyException, InvalidAlgorithmParameterException {
        // In the order of the modes' numbers, which begin at 1.
        KeyAttribute[] usages = {KeyAttribute.ENCRYPT, KeyAttribute.DECRYPT, KeyAttribute.WRAP, KeyAttribute.UNWRAP};
        KeyAttribute usage = usages[newMode - 1];
        if (!hasMode(newMode)) {
            throw new UnsupportedOperationException("this transformation has no " + usage + "_MODE");
        }
        checkUse(given, usage);
        key = new UsedKey(hsm, given, usage, kind);
        mode = newMode;
        attributes = new KeyAttributesMap();
        if (mode == Cipher.UNWRAP_MODE && spec instanceof KeyAttributesMap) {
            attributes.putAll((KeyAttributesMap) spec);
            start(null, random);
        } else if (spec == null || parameterClass() != null && parameterClass().isInstance(spec)) {
            start(spec, random);
        } else {
            String wanted = parameterClass() == null ? "null" : parameterClass().getSimpleName();
            throw new InvalidAlgorithmParameterException(Failures.wrongClass("the parameters must be " + wanted, spec));
        }
        reset();
    }

    @Override
    protected final int engineUpdate(byte[] input, int offset, int length, byte[] output, int outputOffset)
            throws ShortBufferException {
        checkRoom(output, outputOffset, lengthOfUpdate(length));
        return copy(engineUpdate(input, offset, length), output, outputOffset);
    }

    @Override
    protected final byte[] engineDoFinal(byte[] input, int offset, int length)
            throws IllegalBlockSizeException, BadPaddingException {
        try {
            return finish(input, offset, length);
        } finally {
            reset();
        }
    }

    @Override
    protected final int engineDoFinal(byte[] input, int offset, int length, byte[] output, int outputOffset)
            throws ShortBufferException, IllegalBlockSizeException, BadPaddingException {
        if (encrypts()) {
            checkRoom(output, outputOffset, engineGetOutputSize(length));
        }
        byte[] result;
        try {
            result = finish(input, offset, length);
        } catch (IllegalBlockSizeException | BadPaddingException | RuntimeException e) {
            reset();
            throw e;
        }
        try {
            checkRoom(output, outputOffset, result.length);
            reset();
            return copy(result, output, outputOffset);
        } finally {
            Buffer.wipe(result);
        }
    }

    @Override
    protected final byte[] engineWrap(Key given) throws IllegalBlockSizeException, InvalidKeyException {
        if (given != null && !(given instanceof HsmKey)) {
            throw new InvalidKeyException("Non CloudHsm key is not supported for this cipher operation: "
                    + Failures.wrongClass(Keys.MUST_BE_IN_HSM, given));
        }
        long wrapped = Keys.own(hsm, given).handle();
        try {
            return result(key.use(handle -> hsm.wrap(mechanism(), handle, wrapped)));
        } catch (InternalException e) {
            Failures.throwAs(IllegalBlockSizeException::new, e, "CKR_KEY_SIZE_RANGE");
            Failures.throwAs(InvalidKeyException::new, e, "CKR_KEY_UNEXTRACTABLE", "CKR_KEY_NOT_WRAPPABLE");
            throw e;
        } finally {
            reset();
        }
    }

    @Override
    protected final Key engineUnwrap(byte[] wrapped, String algorithm, int type)
            throws InvalidKeyException, NoSuchAlgorithmException {
        Kind newKind = Kind.ofAlgorithm(algorithm);
        if (newKind == Kind.OTHER) {
            throw new NoSuchAlgorithmException("the provider has no keys for " + algorithm);
        }
        if (type != (newKind.isSecret() ? Cipher.SECRET_KEY : Cipher.PRIVATE_KEY)) {
            String wanted = newKind.isSecret() ? "SECRET_KEY" : "PRIVATE_KEY";
            throw new InvalidKeyException("a key for " + algorithm + " can only be unwrapped as Cipher." + wanted);
        }
        if (wrapped == null || wrapped.length > MAX_WRAPPED) {
            throw new InvalidKeyException("a wrapped key must have at most " + MAX_WRAPPED + " bytes");
        }
        try {
            return Keys.of(hsm, unwrap(wrapped, newKind), algorithm);
        } catch (InvalidKeySpecException e) {
            throw Failures.as(InvalidKeyException::new, e);
        } catch (InternalException e) {
            Failures.throwAs(InvalidKeyException::new, e, Failures.OF_NEW_KEY);
            Failures.throwAs(InvalidKeyException::new, e, "CKR_WRAPPED_KEY_INVALID", "CKR_WRAPPED_KEY_LEN_RANGE");
            throw e;
        } finally {
            reset();
        }
    }

    private KeyInfo unwrap(byte[] wrapped, Kind newKind) throws InvalidKeySpecException {
        ObjectClassType keyClass = newKind.isSecret() ? ObjectClassType.SECRET_KEY : ObjectClassType.PRIVATE_KEY;
        NewKey newKey = new NewKey(hsm, newKind, keyClass, attributes);
        // The wrapped key has these itself.
        newKey.take(KeyAttribute.EC_PARAMS);
        KeyAttribute sizeName = newKind.isSecret() ? KeyAttribute.SIZE : KeyAttribute.MODULUS_BITS;
        Object size = newKey.take(sizeName);
        Template template = newKey.finish();
        KeyInfo unwrapped = key.use(handle -> hsm.unwrap(mechanism(), handle, wrapped, template));
        if (size != null && !size.equals(unwrapped.size)) {
            hsm.discard(unwrapped.handle);
            throw NewKey.refusal(sizeName, "is " + size + ", but the wrapped key has " + unwrapped.size + " bits");
        }
        return unwrapped;
    }

    private static void checkRoom(byte[] output, int offset, int needed) throws ShortBufferException {
        if ((output == null ? 0 : output.length - offset) < needed) {
            throw new ShortBufferException("the output needs " + needed + " bytes");
        }
    }
}
