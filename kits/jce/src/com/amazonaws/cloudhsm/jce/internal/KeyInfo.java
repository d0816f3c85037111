package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import com.amazonaws.cloudhsm.jce.provider.attributes.ObjectClassType;

/** What a node says about a key. */
final class KeyInfo {
    final long handle;
    /** Null for an object that is no key. */
    final ObjectClassType keyClass;
    final Kind kind;
    /** The bits of a secret key, of a modulus or of a curve's order; the number of an ML-DSA parameter set. */
    final int size;
    final boolean isToken;
    private final long usages;

    /** Reads what {@code Writer::key} in {@code crates/jce/src/message.rs} writes. */
    KeyInfo(Answer answer) {
        handle = answer.number();
        keyClass = Template.keyClass(answer.number());
        kind = Kind.ofNumber(answer.number());
        size = (int) answer.number() * (keyClass == ObjectClassType.SECRET_KEY ? Byte.SIZE : 1);
        isToken = answer.flag();
        usages = answer.number();
    }

    boolean allows(KeyAttribute usage) {
        return (usages >>> (Template.number(usage) - Template.number(KeyAttribute.ENCRYPT)) & 1) != 0;
    }
}
