package com.amazonaws.cloudhsm.jce.jni.exception;

/** A call that has lost its cluster. It may have been carried out. */
public class ProviderException extends java.security.ProviderException {
    private static final long serialVersionUID = 1L;

    public ProviderException(String message) {
        super(message);
    }
}
