package com.amazonaws.cloudhsm.jce.jni.exception;

import javax.security.auth.login.LoginException;

/** A login with a wrong name or password. */
public class FailedLoginException extends LoginException {
    private static final long serialVersionUID = 1L;

    public FailedLoginException(String message) {
        super(message);
    }
}
