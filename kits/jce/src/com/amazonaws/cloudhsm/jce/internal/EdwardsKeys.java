package com.amazonaws.cloudhsm.jce.internal;

/** Creates the objects for Ed25519 keys. Java 15 and later load the class in {@code kits/jce/src15} instead. */
final class EdwardsKeys {
    private EdwardsKeys() {}

    static HsmKey of(Hsm hsm, KeyInfo info, byte[] publicKey, boolean isPublic) {
        return isPublic ? new HsmPublicKey(hsm, info, publicKey) : new HsmPrivateKey(hsm, info, publicKey);
    }
}
