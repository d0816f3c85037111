package com.amazonaws.cloudhsm.jce.provider.attributes;

/** The values of {@link KeyAttribute#OBJECT_CLASS}. */
public enum ObjectClassType {
    SECRET_KEY,
    PUBLIC_KEY,
    PRIVATE_KEY
}
