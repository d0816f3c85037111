package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import java.security.AlgorithmParameters;
import java.security.InvalidAlgorithmParameterException;
import java.security.InvalidKeyException;
import java.security.Key;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.SecureRandom;
import java.security.spec.AlgorithmParameterSpec;
import javax.crypto.BadPaddingException;
import javax.crypto.Cipher;
import javax.crypto.IllegalBlockSizeException;
import javax.crypto.spec.OAEPParameterSpec;
import javax.crypto.spec.PSource;

/** RSA for data and keys. */
final class RsaCipher extends HsmCipher {
    /** The longest label of OAEP, in bytes. */
    private static final int MAX_LABEL = 64 * 1024;

    enum Padding {
        NONE,
        PKCS1,
        OAEP,
        /** OAEP wraps a new AES key, and that wraps the key. */
        OAEP_WITH_AES
    }

    private final Padding padding;
    /** The hash in the transformation's name; null without OAEP. Unlike the JDK, CloudHSM uses it for the mask, too. */
    private final Hash named;
    private final Collected data = new Collected();
    private OAEPParameterSpec parameters;
    private Mechanism mechanism;

    RsaCipher(Hsm hsm, Padding padding, Hash named) {
        super(hsm, Kind.RSA);
        this.padding = padding;
        this.named = named;
        mechanism = padding == Padding.NONE ? Mechanism.RSA_X_509 : Mechanism.RSA_PKCS;
    }

    @Override
    boolean hasMode(int mode) {
        boolean isForKeys = mode == Cipher.WRAP_MODE || mode == Cipher.UNWRAP_MODE;
        return padding != (isForKeys ? Padding.NONE : Padding.OAEP_WITH_AES);
    }

    @Override
    void checkUse(Key given, KeyAttribute usage) throws InvalidKeyException {
        boolean isForData = usage == KeyAttribute.ENCRYPT || usage == KeyAttribute.DECRYPT;
        boolean needsPublicKey = usage == KeyAttribute.ENCRYPT || usage == KeyAttribute.WRAP;
        if (needsPublicKey ? given instanceof PrivateKey : given instanceof PublicKey) {
            String message = usage + "_MODE needs the " + (needsPublicKey ? "public" : "private") + " key";
            if (isForData) {
                message += ": to " + (needsPublicKey ? "sign" : "verify") + ", use the Signature NONEwithRSA";
            }
            throw Failures.ofUsage(hsm, message);
        }
        // After this exception, a client wraps the secret in software, and a server decrypts it here.
        if (!isForData && Callers.isTls()) {
            throw new InvalidKeyException("a premaster secret of TLS can't be a key in the HSM");
        }
    }

    @Override
    Class<? extends AlgorithmParameterSpec> parameterClass() {
        return named == null ? null : OAEPParameterSpec.class;
    }

    @Override
    void start(AlgorithmParameterSpec spec, SecureRandom unused) throws InvalidAlgorithmParameterException {
        if (named == null) {
            return;
        }
        OAEPParameterSpec oaep = spec != null
                ? (OAEPParameterSpec) spec
                : new OAEPParameterSpec(named.algorithm, "MGF1", named.mask(), PSource.PSpecified.DEFAULT);
        Hash hash = Hash.named(oaep.getDigestAlgorithm());
        Hash mask = Hash.ofMask(oaep.getMGFAlgorithm(), oaep.getMGFParameters());
        if (hash != mask && hsm.has("oaep-same-hash")) {
            throw new InvalidAlgorithmParameterException("on CloudHSM, OAEP and its MGF1 must have the same hash");
        }
        PSource source = oaep.getPSource();
        byte[] label = source instanceof PSource.PSpecified ? ((PSource.PSpecified) source).getValue() : null;
        if (label == null || label.length > MAX_LABEL) {
            throw new InvalidAlgorithmParameterException("the label must be a PSpecified of at most 64 KiB");
        }
        mechanism = Mechanism.oaep(padding == Padding.OAEP_WITH_AES, hash, mask, label);
        parameters = oaep;
    }

    @Override
    Mechanism mechanism() {
        return mechanism;
    }

    @Override
    void reset() {
        data.clear();
    }

    @Override
    protected AlgorithmParameters engineGetParameters() {
        return Software.parameters("OAEP", parameters);
    }

    /** Returns the length of the modulus in bytes. */
    @Override
    protected int engineGetOutputSize(int length) {
        return (key.size + 7) / 8;
    }

    @Override
    protected byte[] engineUpdate(byte[] input, int offset, int length) {
        try {
            data.add(IllegalBlockSizeException::new, engineGetOutputSize(0), input, offset, length);
        } catch (IllegalBlockSizeException e) {
            // `data` remembers that, and doFinal throws it, as the JDK's does.
        }
        return Buffer.EMPTY;
    }

    @Override
    byte[] finish(byte[] input, int offset, int length) throws IllegalBlockSizeException, BadPaddingException {
        byte[] message = data.endingWith(IllegalBlockSizeException::new, engineGetOutputSize(0), input, offset, length);
        return crypt(message, BadPaddingException::new);
    }
}
