package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.exception.AccountAlreadyLoggedInException;
import com.amazonaws.cloudhsm.jce.jni.exception.AccountLockedException;
import com.amazonaws.cloudhsm.jce.jni.exception.AuthenticationException;
import com.amazonaws.cloudhsm.jce.jni.exception.FailedLoginException;
import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import com.amazonaws.cloudhsm.jce.provider.authentication.AuthenticationStrategyCallback;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import javax.security.auth.callback.Callback;
import javax.security.auth.callback.CallbackHandler;
import javax.security.auth.callback.PasswordCallback;
import javax.security.auth.callback.UnsupportedCallbackException;
import javax.security.auth.login.LoginException;

/** Logs in and out explicitly. */
public final class Logins {
    private Logins() {}

    public static void logIn(Hsm hsm, CallbackHandler handler) throws LoginException {
        checkExplicit(hsm);
        if (handler == null) {
            throw new LoginException("login needs a CallbackHandler: pass one, or call setCallbackHandler first");
        }
        char[] text = ask(handler);
        ByteBuffer pin = StandardCharsets.UTF_8.encode(CharBuffer.wrap(text));
        try {
            new Message("C_Login", hsm).bytes(pin.array(), 0, pin.limit()).send();
        } catch (InternalException e) {
            throwRefusal(e, "the handler's user:password");
            throw e;
        } finally {
            Arrays.fill(text, '\0');
            Buffer.wipe(pin.array());
        }
    }

    public static void logOut(Hsm hsm) throws LoginException {
        checkExplicit(hsm);
        try {
            new Message("C_Logout", hsm).send();
        } catch (AuthenticationException e) {
            // Like the JDK's providers, it takes a second logout for no mistake.
        }
    }

    /** Throws the exception for a refused login, if it's one. It names no user: the name may be part of a password. */
    static void throwRefusal(InternalException refusal, String source) throws LoginException {
        if (refusal.hasReturnCode("CKR_PIN_INCORRECT", "CKR_PIN_LEN_RANGE", "CKR_USER_PIN_NOT_INITIALIZED")) {
            throw new FailedLoginException("Incorrect credentials are passed for this operation: "
                    + "Incorrect authentication credentials. Here, the cluster rejects " + source
                    + "; name a crypto user without a second factor");
        }
        if (refusal.hasReturnCode("CKR_PIN_LOCKED")) {
            throw new AccountLockedException(
                    "the user is locked: an officer can unlock it with `strongroom user change-password`, "
                            + "or the daemon's owner with `strongroom user reset-password`");
        }
        if (refusal.hasReturnCode("CKR_USER_ALREADY_LOGGED_IN")) {
            throw new AccountAlreadyLoggedInException("the provider is already logged in: call logout first");
        }
    }

    private static void checkExplicit(Hsm hsm) {
        if (hsm.implicitLogin != null) {
            throw new IllegalStateException("the provider is already logged in with " + hsm.implicitLogin
                    + ": remove them to call login and logout");
        }
    }

    /** Returns {@code user:password}. Handlers know one of the two callbacks, and ignore or refuse the other. */
    private static char[] ask(CallbackHandler handler) throws LoginException {
        PasswordCallback password = new PasswordCallback("user:password of a crypto user: ", false);
        offer(handler, password);
        char[] pin = password.getPassword();
        password.clearPassword();
        if (pin != null) {
            return pin;
        }
        AuthenticationStrategyCallback strategy = new AuthenticationStrategyCallback();
        offer(handler, strategy);
        if (strategy.getAuthenticationStrategy() == null) {
            throw new LoginException("the handler gave no credentials: give its PasswordCallback user:password");
        }
        return strategy.getAuthenticationStrategy().toPin();
    }

    private static void offer(CallbackHandler handler, Callback callback) throws LoginException {
        try {
            handler.handle(new Callback[] {callback});
        } catch (UnsupportedCallbackException | ClassCastException e) {
            // The handler wants the other callback.
        } catch (IOException e) {
            throw Failures.as(message -> new LoginException("the handler failed: " + message), e);
        }
    }
}
