package com.amazonaws.cloudhsm.jce.jni.exception;

/** A value that doesn't fit its attribute. It's unchecked, so that code compiles whether it catches it or not. */
public class AddAttributeException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    public AddAttributeException(String message) {
        super(message);
    }
}
