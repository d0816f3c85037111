package com.amazonaws.cloudhsm.jce.jni.exception;

/** The cause of an {@link AuthenticationException}. */
public enum AuthenticationExceptionCause {
    UNAUTHENTICATED
}
