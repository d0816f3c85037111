package com.amazonaws.cloudhsm.jce.provider.attributes;

import com.amazonaws.cloudhsm.jce.jni.exception.AddAttributeException;

/** Builds a {@link KeyPairAttributesMap}. */
public class KeyPairAttributesMapBuilder {
    private final KeyAttributesMap publicKey = new KeyAttributesMap();
    private final KeyAttributesMap privateKey = new KeyAttributesMap();

    public KeyPairAttributesMapBuilder withPublic(KeyAttributesMap attributes) {
        publicKey.putAll(attributes);
        return this;
    }

    public KeyPairAttributesMapBuilder withPublic(KeyAttribute attribute, Object value) throws AddAttributeException {
        publicKey.put(attribute, value);
        return this;
    }

    public KeyPairAttributesMapBuilder withPrivate(KeyAttributesMap attributes) {
        privateKey.putAll(attributes);
        return this;
    }

    public KeyPairAttributesMapBuilder withPrivate(KeyAttribute attribute, Object value) throws AddAttributeException {
        privateKey.put(attribute, value);
        return this;
    }

    public KeyPairAttributesMap build() {
        return new KeyPairAttributesMap(publicKey, privateKey);
    }
}
