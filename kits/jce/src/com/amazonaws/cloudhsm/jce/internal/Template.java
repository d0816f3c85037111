package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.MldsaAlgorithm;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import com.amazonaws.cloudhsm.jce.provider.attributes.ObjectClassType;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.EnumMap;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/** Attributes as PKCS#11 has them. A value is a Boolean, a Long or bytes. */
final class Template {
    static final long PUBLIC_KEY_INFO = 0x129;
    /** The public key of either key of a pair, in X.509 form. Nodes return it under every profile. */
    static final long PUBLIC_HALF = 0xd3520001L;
    static final long SENSITIVE = 0x103;
    static final long SEED = 0x637;

    private static final Map<KeyAttribute, Long> NUMBERS = new EnumMap<>(KeyAttribute.class);
    /** The attributes that have another name in PKCS#11. */
    private static final Map<String, KeyAttribute> RENAMED = new HashMap<>();
    /** The classes in the order of their numbers, which begin at {@link #FIRST_CLASS}. */
    private static final List<ObjectClassType> CLASSES =
            Arrays.asList(ObjectClassType.PUBLIC_KEY, ObjectClassType.PRIVATE_KEY, ObjectClassType.SECRET_KEY);
    private static final long FIRST_CLASS = 2;

    static {
        define(KeyAttribute.OBJECT_CLASS, 0x0, "CLASS");
        define(KeyAttribute.TOKEN, 0x1);
        define(KeyAttribute.PRIVATE, 0x2);
        define(KeyAttribute.LABEL, 0x3);
        define(KeyAttribute.VALUE, 0x11);
        define(KeyAttribute.KEY_TYPE, 0x100);
        define(KeyAttribute.ID, 0x102);
        define(KeyAttribute.ENCRYPT, 0x104);
        define(KeyAttribute.DECRYPT, 0x105);
        define(KeyAttribute.WRAP, 0x106);
        define(KeyAttribute.UNWRAP, 0x107);
        define(KeyAttribute.SIGN, 0x108);
        define(KeyAttribute.VERIFY, 0x10a);
        define(KeyAttribute.DERIVE, 0x10c);
        define(KeyAttribute.MODULUS, 0x120);
        define(KeyAttribute.MODULUS_BITS, 0x121);
        define(KeyAttribute.PUBLIC_EXPONENT, 0x122);
        define(KeyAttribute.PRIVATE_EXPONENT, 0x123);
        define(KeyAttribute.PRIME_P, 0x124, "PRIME_1");
        define(KeyAttribute.PRIME_Q, 0x125, "PRIME_2");
        define(KeyAttribute.PRIME_EXPONENT_P, 0x126, "EXPONENT_1");
        define(KeyAttribute.PRIME_EXPONENT_Q, 0x127, "EXPONENT_2");
        define(KeyAttribute.CRT_COEFFICIENT, 0x128, "COEFFICIENT");
        define(KeyAttribute.SIZE, 0x161, "VALUE_LEN");
        define(KeyAttribute.EXTRACTABLE, 0x162);
        define(KeyAttribute.LOCAL, 0x163);
        define(KeyAttribute.EC_PARAMS, 0x180);
        define(KeyAttribute.EC_POINT, 0x181);
        define(KeyAttribute.WRAP_WITH_TRUSTED, 0x210);
        define(KeyAttribute.MLDSA_ALGORITHM, 0x61d, "PARAMETER_SET");
    }

    private final Map<Long, Object> values = new TreeMap<>();

    private static void define(KeyAttribute attribute, long number, String... otherName) {
        NUMBERS.put(attribute, number);
        Arrays.stream(otherName).forEach(name -> RENAMED.put("CKA_" + name, attribute));
    }

    static long number(KeyAttribute attribute) {
        return NUMBERS.get(attribute);
    }

    /** Returns the class with a number, or null if it's no class of keys. */
    static ObjectClassType keyClass(long number) {
        long at = number - FIRST_CLASS;
        return at >= 0 && at < CLASSES.size() ? CLASSES.get((int) at) : null;
    }

    /** Gives the attributes in a node's message the names of {@link KeyAttribute}. */
    static String withJavaNames(String message) {
        String renamed = message;
        for (Map.Entry<String, KeyAttribute> name : RENAMED.entrySet()) {
            renamed = renamed.replace(name.getKey(), name.getValue().name());
        }
        return renamed.replace("CKA_", "");
    }

    /** Sets an attribute to a value of a {@link KeyAttributesMap}, or to a {@link Kind}. */
    Template set(KeyAttribute attribute, Object value) {
        if (value instanceof String) {
            return set(number(attribute), ((String) value).getBytes(StandardCharsets.UTF_8));
        }
        if (value instanceof Integer) {
            return set(number(attribute), ((Integer) value).longValue() / (attribute == KeyAttribute.SIZE ? 8 : 1));
        }
        if (value instanceof ObjectClassType) {
            return set(number(attribute), FIRST_CLASS + CLASSES.indexOf(value));
        }
        if (value instanceof MldsaAlgorithm) {
            return set(number(attribute), 1L + ((MldsaAlgorithm) value).ordinal());
        }
        return set(number(attribute), value instanceof Kind ? (Object) ((Kind) value).number : value);
    }

    Template set(long attribute, Object value) {
        values.put(attribute, value instanceof byte[] ? ((byte[]) value).clone() : value);
        return this;
    }

    void wipe() {
        values.values().stream().filter(byte[].class::isInstance).forEach(value -> Buffer.wipe((byte[]) value));
    }

    void writeTo(Message message) {
        message.number(values.size());
        values.forEach((attribute, value) -> {
            message.number(attribute);
            if (value instanceof Boolean) {
                message.flag((Boolean) value);
            } else if (value instanceof Long) {
                message.number((Long) value);
            } else {
                message.bytes((byte[]) value);
            }
        });
    }
}
