package com.amazonaws.cloudhsm.jce.provider.authentication;

import com.amazonaws.cloudhsm.jce.jni.AuthenticationStrategy;
import javax.security.auth.callback.Callback;

/** Asks a handler for credentials, if it gives none to a {@code PasswordCallback}. */
public class AuthenticationStrategyCallback implements Callback {
    private AuthenticationStrategy strategy;

    public void setAuthenticationStrategy(AuthenticationStrategy strategy) {
        this.strategy = strategy;
    }

    public AuthenticationStrategy getAuthenticationStrategy() {
        return strategy;
    }
}
