package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import java.security.InvalidAlgorithmParameterException;
import java.security.InvalidKeyException;
import java.security.Key;
import java.security.spec.AlgorithmParameterSpec;
import javax.crypto.MacSpi;

/** HMAC and AES-CMAC. It collects the message, so nothing stays on a node if the application drops it. */
final class HsmMac extends MacSpi {
    private static final int CMAC_LENGTH = 16;

    private final Hsm hsm;
    /** Null for AES-CMAC. */
    private final Hash hash;
    private final Collected message = new Collected();
    private HsmKey key;
    private Mechanism mechanism;

    HsmMac(Hsm hsm, Hash hash) {
        this.hsm = hsm;
        this.hash = hash;
    }

    @Override
    protected int engineGetMacLength() {
        return hash == null ? CMAC_LENGTH : hash.length;
    }

    @Override
    protected void engineInit(Key given, AlgorithmParameterSpec spec)
            throws InvalidKeyException, InvalidAlgorithmParameterException {
        if (spec != null) {
            throw new InvalidAlgorithmParameterException("a MAC takes no parameters");
        }
        if (hash == null) {
            key = Keys.usable(hsm, given, KeyAttribute.SIGN, Kind.AES);
            mechanism = Mechanism.AES_CMAC;
        } else {
            key = Keys.usable(hsm, given, KeyAttribute.SIGN, Kind.GENERIC_SECRET, Kind.AES);
            mechanism = key.info.kind == Kind.AES ? hash.hmac.underJavaRules() : hash.hmac;
        }
        engineReset();
    }

    @Override
    protected void engineUpdate(byte input) {
        engineUpdate(new byte[] {input}, 0, 1);
    }

    @Override
    protected void engineUpdate(byte[] input, int offset, int length) {
        message.add(InternalException::new, Buffer.MAX_DATA, input, offset, length);
    }

    @Override
    protected byte[] engineDoFinal() {
        byte[] data = message.take(InternalException::new);
        try {
            return hsm.sign(mechanism, key.handle(), data, false);
        } finally {
            Buffer.wipe(data);
        }
    }

    @Override
    protected void engineReset() {
        message.clear();
    }
}
