package com.amazonaws.cloudhsm.jce.jni.exception;

import javax.security.auth.login.LoginException;

/** A login to a provider that is logged in. */
public class AccountAlreadyLoggedInException extends LoginException {
    private static final long serialVersionUID = 1L;

    public AccountAlreadyLoggedInException(String message) {
        super(message);
    }
}
