package com.amazonaws.cloudhsm.jce.provider.attributes;

import com.amazonaws.cloudhsm.jce.jni.MldsaAlgorithm;
import com.amazonaws.cloudhsm.jce.jni.exception.AddAttributeException;
import java.security.spec.ECParameterSpec;
import java.security.spec.ECPoint;
import java.util.ArrayList;
import java.util.List;

/** The attributes of keys, each with the types of its values. Numbers in bytes are big-endian, sizes are in bits. */
public enum KeyAttribute {
    CRT_COEFFICIENT(byte[].class),
    DECRYPT(Boolean.class),
    DERIVE(Boolean.class),
    EC_PARAMS(byte[].class, ECParameterSpec.class),
    EC_POINT(byte[].class, ECPoint.class),
    ENCRYPT(Boolean.class),
    EXTRACTABLE(Boolean.class),
    ID(byte[].class, String.class),
    KEY_TYPE(KeyType.class),
    LABEL(String.class),
    LOCAL(Boolean.class),
    MLDSA_ALGORITHM(MldsaAlgorithm.class),
    MODULUS(byte[].class),
    MODULUS_BITS(Integer.class),
    OBJECT_CLASS(ObjectClassType.class),
    PRIME_EXPONENT_P(byte[].class),
    PRIME_EXPONENT_Q(byte[].class),
    PRIME_P(byte[].class),
    PRIME_Q(byte[].class),
    PRIVATE(Boolean.class),
    PRIVATE_EXPONENT(byte[].class),
    PUBLIC_EXPONENT(byte[].class),
    SIGN(Boolean.class),
    SIZE(Integer.class),
    TOKEN(Boolean.class),
    UNWRAP(Boolean.class),
    VALUE(byte[].class),
    VERIFY(Boolean.class),
    WRAP(Boolean.class),
    WRAP_WITH_TRUSTED(Boolean.class);

    private final Class<?>[] types;

    KeyAttribute(Class<?>... types) {
        this.types = types;
    }

    /** Checks the type of a value. The message never has the value, which may be secret. */
    void check(Object value) {
        List<String> names = new ArrayList<>();
        for (Class<?> type : types) {
            if (type.isInstance(value)) {
                return;
            }
            names.add(type.getSimpleName());
        }
        String given = value == null ? "null" : value.getClass().getSimpleName();
        String wanted = String.join(" or ", names);
        throw new AddAttributeException("the attribute " + this + " takes the type " + wanted + ", not " + given);
    }
}
