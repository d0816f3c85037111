package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.exception.DataException;
import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import java.nio.ByteBuffer;
import java.security.AlgorithmParameters;
import java.security.InvalidAlgorithmParameterException;
import java.security.SecureRandom;
import java.security.spec.AlgorithmParameterSpec;
import java.util.Arrays;
import javax.crypto.AEADBadTagException;
import javax.crypto.BadPaddingException;
import javax.crypto.IllegalBlockSizeException;
import javax.crypto.spec.GCMParameterSpec;

/** AES-GCM. The node chooses the IV when it encrypts or wraps, and {@code getIV} returns it afterwards. */
final class GcmCipher extends HsmCipher {
    static final int TAG_BITS = 128;
    /** The length of the IVs that nodes choose, in bytes. */
    static final int IV = 12;
    private static final int TAG = TAG_BITS / Byte.SIZE;
    /** The longest IV that nodes take, in bytes. */
    private static final int MAX_IV = 1024;
    /** The most additional data, in bytes. */
    private static final int MAX_AAD = 4 * 1024 * 1024;
    /** The longest plaintext of AWS's provider, in bytes. */
    private static final int CLOUDHSM_LIMIT = 16_000;

    private final Buffer aad = new Buffer();
    private final Collected data = new Collected();
    private byte[] iv;

    GcmCipher(Hsm hsm) {
        super(hsm, Kind.AES);
    }

    @Override
    boolean hasMode(int mode) {
        return true;
    }

    @Override
    Class<? extends AlgorithmParameterSpec> parameterClass() {
        return GCMParameterSpec.class;
    }

    @Override
    void start(AlgorithmParameterSpec spec, SecureRandom unused) throws InvalidAlgorithmParameterException {
        GCMParameterSpec gcm = (GCMParameterSpec) spec;
        if (gcm != null && gcm.getTLen() != TAG_BITS) {
            throw new InvalidAlgorithmParameterException("the tag must have 128 bits, not " + gcm.getTLen());
        }
        iv = encrypts() || gcm == null ? null : gcm.getIV();
        if (!encrypts() && (iv == null || iv.length == 0 || iv.length > MAX_IV)) {
            throw new InvalidAlgorithmParameterException(
                    "the IV is missing: pass a GCMParameterSpec with what getIV returned after the encryption");
        }
    }

    @Override
    Mechanism mechanism() {
        return Mechanism.gcm(encrypts() ? Buffer.EMPTY : iv, aad);
    }

    @Override
    byte[] result(byte[] output) {
        if (!encrypts()) {
            return output;
        }
        iv = Arrays.copyOf(output, IV);
        return Arrays.copyOfRange(output, IV, output.length);
    }

    @Override
    void reset() {
        aad.clear();
        data.clear();
    }

    @Override
    protected byte[] engineGetIV() {
        if (iv == null) {
            return encrypts() && Failures.followsAws(hsm) ? new byte[IV] : null;
        }
        return iv.clone();
    }

    @Override
    protected AlgorithmParameters engineGetParameters() {
        return Software.parameters("GCM", iv == null ? null : new GCMParameterSpec(TAG_BITS, iv));
    }

    @Override
    protected int engineGetOutputSize(int length) {
        return Math.max(0, Math.addExact(data.length() + (encrypts() ? TAG : -TAG), length));
    }

    @Override
    protected void engineUpdateAAD(byte[] input, int offset, int length) {
        checkAad(length);
        aad.add(input, offset, length);
    }

    @Override
    protected void engineUpdateAAD(ByteBuffer input) {
        checkAad(input.remaining());
        byte[] bytes = new byte[input.remaining()];
        input.get(bytes);
        aad.add(bytes, 0, bytes.length);
    }

    /** Throws at once if there is too much data, since {@code CipherOutputStream} hides failures of {@code doFinal}. */
    @Override
    protected byte[] engineUpdate(byte[] input, int offset, int length) {
        data.add(InternalException::new, limit(), input, offset, length);
        return Buffer.EMPTY;
    }

    @Override
    byte[] finish(byte[] input, int offset, int length) throws IllegalBlockSizeException, BadPaddingException {
        byte[] message = data.endingWith(IllegalBlockSizeException::new, limit(), input, offset, length);
        if (!encrypts() && message.length < TAG) {
            throw badTag("the input is shorter than its tag of " + TAG + " bytes");
        }
        return crypt(message, this::badTag);
    }

    private AEADBadTagException badTag(String message) {
        return Failures.unlessAws(hsm, DataException::new, new AEADBadTagException(message));
    }

    /** Returns the most bytes of input. */
    private int limit() {
        int plaintext = hsm.has("data-limits") ? CLOUDHSM_LIMIT : Buffer.MAX_DATA - IV - TAG - aad.length();
        return plaintext + (encrypts() ? 0 : TAG);
    }

    private void checkAad(int more) {
        if (data.length() > 0) {
            throw new IllegalStateException("additional data must come before the message: call updateAAD first");
        }
        if (more > MAX_AAD - aad.length()) {
            throw new InternalException("AES-GCM takes at most " + MAX_AAD + " bytes of additional data");
        }
    }
}
