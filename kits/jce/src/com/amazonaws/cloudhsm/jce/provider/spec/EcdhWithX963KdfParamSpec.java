package com.amazonaws.cloudhsm.jce.provider.spec;

import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import java.security.spec.AlgorithmParameterSpec;
import java.util.Objects;

/** The parameters of ECDH with the KDF of ANSI X9.63. */
public class EcdhWithX963KdfParamSpec implements AlgorithmParameterSpec {
    private final byte[] sharedInfo;
    private final KeyAttributesMap attributes;

    /** Takes the shared information, which may be null, and the new key's attributes, which need {@code SIZE}. */
    public EcdhWithX963KdfParamSpec(byte[] sharedInfo, KeyAttributesMap attributes) {
        this.sharedInfo = sharedInfo == null ? new byte[0] : sharedInfo.clone();
        this.attributes = Objects.requireNonNull(attributes, "the new key's attributes are null");
    }

    public byte[] getSharedInfo() {
        return sharedInfo.clone();
    }

    public KeyAttributesMap getKeyAttributesMap() {
        return attributes;
    }
}
