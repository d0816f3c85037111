package com.amazonaws.cloudhsm.jce.jni.exception;

import java.util.Arrays;

/** A failure for which Java has no exception of its own: of the library, of the configuration, or of a request. */
public class InternalException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    private final String returnCode;

    public InternalException(String message) {
        this(message, "CKR_GENERAL_ERROR");
    }

    /** Creates the exception for a return code of PKCS#11. AWS's class doesn't have this constructor. */
    public InternalException(String message, String returnCode) {
        super(message);
        this.returnCode = returnCode;
    }

    /** Reports whether the cause is one of these return codes. AWS's class doesn't have this method. */
    public boolean hasReturnCode(String... names) {
        return Arrays.asList(names).contains(returnCode);
    }
}
