package com.amazonaws.cloudhsm.jce.provider.attributes;

import com.amazonaws.cloudhsm.jce.jni.exception.AddAttributeException;

/** Builds a {@link KeyAttributesMap}. */
public class KeyAttributesMapBuilder {
    private final KeyAttributesMap attributes = new KeyAttributesMap();

    public KeyAttributesMapBuilder put(KeyAttribute attribute, Object value) throws AddAttributeException {
        attributes.put(attribute, value);
        return this;
    }

    public KeyAttributesMap build() {
        KeyAttributesMap copy = new KeyAttributesMap();
        copy.putAll(attributes);
        return copy;
    }
}
