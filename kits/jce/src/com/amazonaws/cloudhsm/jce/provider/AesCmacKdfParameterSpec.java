package com.amazonaws.cloudhsm.jce.provider;

import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import java.security.spec.KeySpec;
import java.util.Objects;
import javax.crypto.SecretKey;

/** Asks a {@code SecretKeyFactory} to derive a key with AES-CMAC in counter mode (NIST SP 800-108). */
public class AesCmacKdfParameterSpec implements KeySpec {
    private final KeyAttributesMap attributes;
    private final AesCmacKdfFixedInputData input;
    private final SecretKey baseKey;

    /** Takes the new key's attributes, which need {@code SIZE}, and an AES key with {@code DERIVE}. */
    public AesCmacKdfParameterSpec(KeyAttributesMap attributes, AesCmacKdfFixedInputData input, SecretKey baseKey) {
        this.attributes = Objects.requireNonNull(attributes, "the new key's attributes are null");
        this.input = Objects.requireNonNull(input, "the input data is null");
        this.baseKey = Objects.requireNonNull(baseKey, "the base key is null");
    }

    public KeyAttributesMap getKeyAttributesMap() {
        return attributes;
    }

    public AesCmacKdfFixedInputData getFixedInputData() {
        return input;
    }

    public SecretKey getBaseKey() {
        return baseKey;
    }
}
