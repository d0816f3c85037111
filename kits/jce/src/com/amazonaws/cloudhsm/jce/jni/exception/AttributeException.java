package com.amazonaws.cloudhsm.jce.jni.exception;

/** An import with too few attributes. It's thrown with the quirk {@code vendor-exceptions}. */
public class AttributeException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    public AttributeException(String message) {
        super(message);
    }
}
