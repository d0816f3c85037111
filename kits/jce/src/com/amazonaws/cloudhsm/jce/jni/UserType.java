package com.amazonaws.cloudhsm.jce.jni;

/** The role of a user who logs in. Only crypto users can use keys. */
public enum UserType {
    CRYPTO_USER
}
