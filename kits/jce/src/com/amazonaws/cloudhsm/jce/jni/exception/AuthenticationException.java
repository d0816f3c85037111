package com.amazonaws.cloudhsm.jce.jni.exception;

/** An operation without a login. */
public class AuthenticationException extends java.security.ProviderException {
    private static final long serialVersionUID = 1L;

    public AuthenticationException(String message) {
        super(message);
    }

    public AuthenticationExceptionCause getCloudHsmExceptionCause() {
        return AuthenticationExceptionCause.UNAUTHENTICATED;
    }
}
