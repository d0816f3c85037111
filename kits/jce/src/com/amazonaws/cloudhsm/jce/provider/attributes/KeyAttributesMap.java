package com.amazonaws.cloudhsm.jce.provider.attributes;

import com.amazonaws.cloudhsm.jce.jni.exception.AddAttributeException;
import java.security.spec.AlgorithmParameterSpec;
import java.security.spec.KeySpec;
import java.util.EnumMap;
import java.util.Map;

/** The attributes of a new key, or those that a search wants. It doesn't copy arrays, so their owner can wipe them. */
public class KeyAttributesMap implements AlgorithmParameterSpec, KeySpec {
    private final Map<KeyAttribute, Object> values = new EnumMap<>(KeyAttribute.class);

    /** Returns the value of an attribute, or null. */
    public Object get(KeyAttribute attribute) {
        return values.get(attribute);
    }

    /** Sets an attribute, and returns its earlier value or null. */
    public Object put(KeyAttribute attribute, Object value) throws AddAttributeException {
        if (attribute == null) {
            throw new AddAttributeException("the attribute is null");
        }
        attribute.check(value);
        return values.put(attribute, value);
    }

    /** Sets all attributes of another map. */
    public void putAll(KeyAttributesMap other) throws AddAttributeException {
        if (other == null) {
            throw new AddAttributeException("the map of attributes is null");
        }
        values.putAll(other.values);
    }

    /** Removes an attribute, and returns its value or null. */
    public Object remove(KeyAttribute attribute) {
        return values.remove(attribute);
    }

    /** Lists the attributes, without those values that may be secret. */
    @Override
    public String toString() {
        Map<KeyAttribute, Object> shown = new EnumMap<>(values);
        shown.replaceAll((attribute, value) -> value instanceof byte[] ? ((byte[]) value).length + " bytes" : value);
        return shown.toString();
    }
}
