package com.amazonaws.cloudhsm.jce.provider.attributes;

import java.security.spec.KeySpec;

/** Names a key by its key reference, as {@code strongroom key list} prints it. */
public class KeyReferenceSpec implements KeySpec {
    private final long keyReference;

    private KeyReferenceSpec(long keyReference) {
        this.keyReference = keyReference;
    }

    public static KeyReferenceSpec getInstance(long keyReference) {
        return new KeyReferenceSpec(keyReference);
    }

    /** Exists for binary compatibility with code compiled against this signature. */
    public static KeyReferenceSpec getInstance(Long keyReference) {
        return new KeyReferenceSpec(keyReference);
    }

    public long getKeyReferenceValue() {
        return keyReference;
    }
}
