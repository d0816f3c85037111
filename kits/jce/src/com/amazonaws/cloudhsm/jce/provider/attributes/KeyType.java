package com.amazonaws.cloudhsm.jce.provider.attributes;

/** The values of {@link KeyAttribute#KEY_TYPE}. Keys for Ed25519 have the type {@code EC}. */
public enum KeyType {
    AES,
    DESEDE,
    EC,
    GENERIC_SECRET,
    RSA,
    MLDSA
}
