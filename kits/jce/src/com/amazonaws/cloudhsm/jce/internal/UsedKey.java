package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.MldsaAlgorithm;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import java.security.InvalidKeyException;
import java.security.Key;
import java.security.PublicKey;
import java.security.spec.InvalidKeySpecException;
import java.util.function.LongFunction;

/** The key of an operation: one in the cluster, or a public key in software, which each call imports for itself. */
final class UsedKey {
    /** As in {@link KeyInfo}. */
    final int size;
    private final Hsm hsm;
    private final HsmKey own;
    private final Template software;

    /** Checks that a key has a usage and a kind. Only {@code VERIFY} and {@code ENCRYPT} take keys in software. */
    UsedKey(Hsm hsm, Key key, KeyAttribute usage, Kind kind) throws InvalidKeyException {
        this.hsm = hsm;
        boolean isPublicUse = usage == KeyAttribute.VERIFY || usage == KeyAttribute.ENCRYPT;
        if (!isPublicUse || !(key instanceof PublicKey) || Keys.isOwn(hsm, key)) {
            own = Keys.usable(hsm, key, usage, kind);
            software = null;
            size = own.info.size;
            return;
        }
        try {
            Encodings given = Encodings.of(key);
            Keys.checkKind(given.kind, kind);
            // Java tries the next provider only if init fails.
            if (kind == Kind.ED25519 && hsm.isFips) {
                throw new InvalidKeyException("Ed25519 needs a cluster with `--mode NON_FIPS`");
            }
            own = null;
            software = new NewKey(hsm, given).ofValue();
            size = sizeOf(given);
        } catch (InvalidKeySpecException e) {
            throw Failures.as(InvalidKeyException::new, e);
        }
    }

    /** Runs work with the key's handle. */
    <T> T use(LongFunction<T> work) {
        return own == null ? hsm.borrow(software, work) : work.apply(own.handle());
    }

    private static int sizeOf(Encodings key) throws InvalidKeySpecException {
        switch (key.kind) {
            case RSA:
                return key.number(KeyAttribute.MODULUS).bitLength();
            case EC:
                return Curves.spec(key.attributes.get(KeyAttribute.EC_PARAMS)).getOrder().bitLength();
            case ML_DSA:
                return 1 + ((MldsaAlgorithm) key.attributes.get(KeyAttribute.MLDSA_ALGORITHM)).ordinal();
            default:
                return 0;
        }
    }
}
