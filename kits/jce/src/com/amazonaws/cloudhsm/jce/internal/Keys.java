package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import com.amazonaws.cloudhsm.jce.provider.attributes.ObjectClassType;
import java.security.InvalidKeyException;
import java.security.Key;
import java.security.spec.InvalidKeySpecException;
import java.util.function.Supplier;
import javax.crypto.SecretKey;

/** Creates the objects for keys, and checks the keys that applications pass. */
final class Keys {
    static final String MUST_BE_IN_HSM =
            "the key must be in the HSM (import it with translateKey of the provider's key factory)";

    private Keys() {}

    /** Returns the object for a key in the cluster. */
    static HsmKey of(Hsm hsm, KeyInfo info) {
        return of(hsm, info, info.kind.algorithm);
    }

    /** As {@link #of(Hsm, KeyInfo)}. A generic secret keeps the name of the HMAC that it's meant for. */
    static HsmKey of(Hsm hsm, KeyInfo info, String algorithm) {
        if (info.keyClass == ObjectClassType.SECRET_KEY) {
            return new HsmSecretKey(hsm, info, info.kind == Kind.GENERIC_SECRET ? algorithm : info.kind.algorithm);
        }
        boolean isPublic = info.keyClass == ObjectClassType.PUBLIC_KEY;
        byte[] half = info.kind == Kind.OTHER ? null : hsm.read(info.handle, Template.PUBLIC_HALF);
        try {
            // PKCS#11 has the same key type for Ed448.
            if (info.kind == Kind.ED25519 && Encodings.ofPublic(half).kind == Kind.ED25519) {
                return EdwardsKeys.of(hsm, info, half, isPublic);
            }
            if (info.kind == Kind.RSA) {
                return isPublic ? new HsmPublicKey.Rsa(hsm, info, half) : new HsmPrivateKey.Rsa(hsm, info, half);
            }
            if (info.kind == Kind.EC) {
                return isPublic ? new HsmPublicKey.Ec(hsm, info, half) : new HsmPrivateKey.Ec(hsm, info, half);
            }
        } catch (InvalidKeySpecException e) {
            // Java doesn't know the curve, but the key works without its parameters.
        }
        return isPublic ? new HsmPublicKey(hsm, info, half) : new HsmPrivateKey(hsm, info, half);
    }

    /** Imports a key. */
    static HsmKey create(Hsm hsm, NewKey key, String algorithm) throws InvalidKeySpecException {
        Template template = key.ofValue();
        try {
            return of(hsm, hsm.create(template), algorithm);
        } catch (InternalException e) {
            if (e.hasReturnCode("CKR_TEMPLATE_INCOMPLETE")) {
                throw Failures.ofIncompleteImport(hsm, Failures.as(InvalidKeySpecException::new, e));
            }
            Failures.throwAs(InvalidKeySpecException::new, e, Failures.OF_NEW_KEY);
            throw e;
        } finally {
            template.wipe();
        }
    }

    /** Imports a key, and wipes {@code key}. */
    static HsmKey create(Hsm hsm, Encodings key, String algorithm) throws InvalidKeySpecException {
        try {
            return create(hsm, new NewKey(hsm, key), algorithm);
        } finally {
            key.wipe();
        }
    }

    /** Returns the key itself if it's in this cluster, or else an imported copy. */
    static HsmKey translate(Hsm hsm, Key key, Kind kind) throws InvalidKeyException {
        try {
            if (isOwn(hsm, key)) {
                checkKind(own(hsm, key).info.kind, kind);
                return (HsmKey) key;
            }
            boolean isRaw = kind.isSecret() && key instanceof SecretKey && key.getEncoded() != null;
            Encodings software = isRaw ? Encodings.ofSecret(kind, key.getEncoded()) : Encodings.of(key);
            checkKind(software.kind, kind);
            return create(hsm, software, kind.algorithm);
        } catch (InvalidKeySpecException e) {
            throw Failures.as(InvalidKeyException::new, e);
        }
    }

    static boolean isOwn(Hsm hsm, Key key) {
        return key instanceof HsmKey && ((HsmKey) key).hsm == hsm;
    }

    /** Returns a key of this provider. The exception makes Java try the next provider. */
    static HsmKey own(Hsm hsm, Key key) throws InvalidKeyException {
        if (key instanceof HsmKey && !isOwn(hsm, key)) {
            throw new InvalidKeyException("the key belongs to another CloudHsmProvider: pass that one to getInstance");
        }
        if (!(key instanceof HsmKey)) {
            throw new InvalidKeyException(Failures.wrongClass(MUST_BE_IN_HSM, key));
        }
        if (((HsmKey) key).isDestroyed()) {
            throw new InvalidKeyException("the key was destroyed");
        }
        return (HsmKey) key;
    }

    /** Returns a key of this provider that has a usage, and one of some kinds. */
    static HsmKey usable(Hsm hsm, Key key, KeyAttribute usage, Kind... kinds) throws InvalidKeyException {
        HsmKey own = own(hsm, key);
        checkKind(own.info.kind, kinds);
        // Somebody may have changed the attribute since the key was found.
        if (!own.info.allows(usage) && !hsm.describe(own.handle()).allows(usage)) {
            throw Failures.ofUsage(hsm, "the key can't do this, because its attribute " + usage + " is false");
        }
        return own;
    }

    static void checkKind(Kind given, Kind... kinds) throws InvalidKeyException {
        for (Kind kind : kinds) {
            if (kind == given) {
                return;
            }
        }
        throw new InvalidKeyException("the key's KEY_TYPE must be " + kinds[0].algorithm + ", not " + given.algorithm);
    }

    /** Returns what {@code read} returns, or null if the key doesn't exist any more. */
    static <T> T unlessGone(Supplier<T> read) {
        try {
            return read.get();
        } catch (InternalException e) {
            if (e.hasReturnCode("CKR_OBJECT_HANDLE_INVALID")) {
                return null;
            }
            throw e;
        }
    }
}
