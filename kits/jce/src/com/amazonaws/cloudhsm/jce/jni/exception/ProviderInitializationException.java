package com.amazonaws.cloudhsm.jce.jni.exception;

/** A new provider that can't reach its cluster. It's unchecked, so that code compiles whether it catches it or not. */
public class ProviderInitializationException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    public ProviderInitializationException(String message) {
        super(message);
    }
}
