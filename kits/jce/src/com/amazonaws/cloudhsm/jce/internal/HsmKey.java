package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import com.amazonaws.cloudhsm.jce.provider.attributes.ObjectClassType;
import java.io.NotSerializableException;
import java.io.ObjectStreamException;
import java.security.GeneralSecurityException;
import java.security.Key;
import java.security.spec.InvalidKeySpecException;
import javax.crypto.Cipher;
import javax.crypto.spec.GCMParameterSpec;
import javax.crypto.spec.SecretKeySpec;
import javax.security.auth.DestroyFailedException;
import javax.security.auth.Destroyable;

/** A key in a cluster. Two objects are equal if they are the same key of the same connection. */
public abstract class HsmKey implements Key, Destroyable {
    static final String HIDDEN = "the key can't leave the HSM in clear: it needs EXTRACTABLE, and "
            + "`configure-jce --enable-clear-key-extraction-in-software`";

    private static final long serialVersionUID = 1L;

    final transient Hsm hsm;
    final transient KeyInfo info;
    private final transient KeyIdentity identity;

    HsmKey(Hsm hsm, KeyInfo info) {
        this.hsm = hsm;
        this.info = info;
        identity = hsm.identities.of(hsm.firstHandle(info.handle));
    }

    long handle() {
        return hsm.presentHandle(identity.firstHandle);
    }

    /** Makes the key a token key, if it isn't one. A token key may be another user's, who alone may change it. */
    void persist() {
        if (!info.isToken) {
            hsm.persist(identity.firstHandle);
        }
    }

    @Override
    public String getAlgorithm() {
        return info.kind.algorithm;
    }

    /** Returns the value of a private or secret key, or null unless clear key extraction allows that. */
    @Override
    public byte[] getEncoded() {
        if (!isRevealed()) {
            return null;
        }
        // A node gives out sensitive keys only wrapped. So this also obeys its rules for wrapping.
        byte[] secret = hsm.random(32);
        Template wrapping = new Template()
                .set(KeyAttribute.OBJECT_CLASS, ObjectClassType.SECRET_KEY)
                .set(KeyAttribute.KEY_TYPE, Kind.AES)
                .set(KeyAttribute.WRAP, true)
                .set(KeyAttribute.VALUE, secret);
        try {
            Mechanism gcm = Mechanism.gcm(Buffer.EMPTY, new Buffer());
            byte[] wrapped = hsm.borrow(wrapping, key -> hsm.wrap(gcm, key, handle()));
            Cipher cipher = Cipher.getInstance("AES/GCM/NoPadding");
            GCMParameterSpec iv = new GCMParameterSpec(GcmCipher.TAG_BITS, wrapped, 0, GcmCipher.IV);
            cipher.init(Cipher.DECRYPT_MODE, new SecretKeySpec(secret, "AES"), iv);
            return cipher.doFinal(wrapped, GcmCipher.IV, wrapped.length - GcmCipher.IV);
        } catch (GeneralSecurityException e) {
            throw Software.missing(e);
        } finally {
            wrapping.wipe();
            Buffer.wipe(secret);
        }
    }

    /** Returns the encoding of any key, for a spec. */
    static byte[] encodingOf(Key key) throws InvalidKeySpecException {
        byte[] encoded = key == null ? null : key.getEncoded();
        if (encoded == null) {
            throw new InvalidKeySpecException(HIDDEN);
        }
        return encoded;
    }

    /** Reports whether {@link #getEncoded} returns the value of this private or secret key. */
    boolean isRevealed() {
        return hsm.extractsKeys
                && !hsm.isStrict()
                && !isDestroyed()
                && info.kind != Kind.ML_DSA
                && has(KeyAttribute.EXTRACTABLE)
                && !has(KeyAttribute.WRAP_WITH_TRUSTED);
    }

    /** Deletes the key in the cluster. */
    @Override
    public void destroy() throws DestroyFailedException {
        try {
            if (!isDestroyed()) {
                hsm.destroy(handle());
                hsm.identities.markDestroyed(identity);
            }
        } catch (InternalException e) {
            throw Failures.as(DestroyFailedException::new, e);
        }
    }

    @Override
    public boolean isDestroyed() {
        return identity.isDestroyed();
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof HsmKey && ((HsmKey) other).hsm == hsm && ((HsmKey) other).identity.equals(identity);
    }

    @Override
    public int hashCode() {
        return identity.hashCode();
    }

    @Override
    public String toString() {
        return String.format("%s %s with the key reference 0x%016x", info.kind.algorithm, info.keyClass, handle());
    }

    Object writeReplace() throws ObjectStreamException {
        throw new NotSerializableException("a key in an HSM can't be serialized: keep its label instead");
    }

    private boolean has(KeyAttribute flag) {
        return hsm.read(handle(), Template.number(flag))[0] != 0;
    }
}
