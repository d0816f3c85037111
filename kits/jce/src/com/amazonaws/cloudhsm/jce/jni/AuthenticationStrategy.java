package com.amazonaws.cloudhsm.jce.jni;

import java.util.Arrays;
import java.util.Objects;

/** The credentials that a handler gives to an {@code AuthenticationStrategyCallback}. */
public class AuthenticationStrategy {
    private final char[] pin;

    private AuthenticationStrategy(char[] pin) {
        this.pin = pin;
    }

    /** Returns the credentials of a user. It copies the password. */
    public static AuthenticationStrategy createUsernamePasswordStrategy(UserType type, String user, char[] password) {
        Objects.requireNonNull(type, "the type of the user is null");
        Objects.requireNonNull(user, "the user's name is null");
        Objects.requireNonNull(password, "the password is null");
        char[] pin = Arrays.copyOf((user + ":").toCharArray(), user.length() + 1 + password.length);
        System.arraycopy(password, 0, pin, user.length() + 1, password.length);
        return new AuthenticationStrategy(pin);
    }

    /** Returns a copy of {@code user:password}, for the provider. AWS's class doesn't have this method. */
    public char[] toPin() {
        return pin.clone();
    }
}
