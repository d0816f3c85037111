package com.amazonaws.cloudhsm.jce.jni.exception;

/** A use that a key's attributes forbid. It's thrown with the quirk {@code vendor-exceptions}. */
public class KeyUsageException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    public KeyUsageException(String message) {
        super(message);
    }
}
