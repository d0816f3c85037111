package com.amazonaws.cloudhsm.jce.jni.exception;

/** Data that AES-GCM can't decrypt. It's thrown with the quirk {@code vendor-exceptions}. */
public class DataException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    public DataException(String message) {
        super(message);
    }
}
