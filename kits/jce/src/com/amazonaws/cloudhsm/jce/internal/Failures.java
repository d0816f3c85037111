package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.exception.AttributeException;
import com.amazonaws.cloudhsm.jce.jni.exception.AuthenticationException;
import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import com.amazonaws.cloudhsm.jce.jni.exception.KeyUsageException;
import com.amazonaws.cloudhsm.jce.jni.exception.ProviderException;
import java.security.InvalidKeyException;
import java.security.spec.InvalidKeySpecException;
import java.util.Arrays;
import java.util.function.Function;

/** Turns failures into AWS's exceptions. They contain the words of AWS's messages that programs compare. */
final class Failures {
    /** The return codes for attributes and values that can't make a key. */
    static final String[] OF_NEW_KEY = {
        "CKR_ATTRIBUTE_READ_ONLY", "CKR_ATTRIBUTE_TYPE_INVALID", "CKR_ATTRIBUTE_VALUE_INVALID", "CKR_KEY_SIZE_RANGE",
        "CKR_TEMPLATE_INCOMPLETE", "CKR_TEMPLATE_INCONSISTENT", "CKR_CURVE_NOT_SUPPORTED", "CKR_DOMAIN_PARAMS_INVALID",
    };

    /** The return codes for a key that the node doesn't have. */
    static final String[] OF_LOST_KEY = {
        "CKR_KEY_HANDLE_INVALID", "CKR_OBJECT_HANDLE_INVALID", "CKR_WRAPPING_KEY_HANDLE_INVALID",
        "CKR_UNWRAPPING_KEY_HANDLE_INVALID",
    };

    private static final String PROPERTY = "strongroom.awsExceptions";
    private static final String QUIRK = "vendor-exceptions";
    private static final Function<String, RuntimeException> KEY_USAGE = message -> new KeyUsageException(
            "An attempt has been made to use a key for a cryptographic purpose that the key's attributes are not set "
                    + "to allow it to do. " + message);

    private Failures() {}

    /** Returns the exception for an error of the native library, which begins with its return code. */
    static RuntimeException of(String error, Hsm hsm) {
        String code = error.split(":", 2)[0];
        switch (code) {
            case "CKR_USER_NOT_LOGGED_IN":
                String advice = hsm == null ? "" : ": " + hsm.loginAdvice;
                return new AuthenticationException("The provider is not authenticated (" + error + ")" + advice);
            case "CKR_DEVICE_ERROR":
            case "CKR_DEVICE_REMOVED":
            case "CKR_TOKEN_NOT_PRESENT":
                return new ProviderException("The underlying Provider connection was lost: " + error);
            default:
                String message = knownWords(error) + Template.withJavaNames(error);
                if (Arrays.asList(OF_LOST_KEY).contains(error)) {
                    message += ": the key was deleted, or it was a session key and has ended with its node or login";
                }
                RuntimeException usual = new InternalException("Unexpected error with the Provider: " + message, code);
                return code.equals("CKR_KEY_FUNCTION_NOT_PERMITTED") ? unlessAws(hsm, KEY_USAGE, usual) : usual;
        }
    }

    private static String knownWords(String error) {
        if (error.contains("does not meet the availability requirements")) {
            return "Key does not meet the availability requirements: ";
        }
        return error.contains("(response code: 187)") ? "The HSM could not queue the request for processing. " : "";
    }

    /** Returns the exception for a use that a key doesn't allow, or throws as {@link #unlessAws} does. */
    static InvalidKeyException ofUsage(Hsm hsm, String message) {
        return unlessAws(hsm, KEY_USAGE, new InvalidKeyException(message));
    }

    /** Returns the exception for an import with too few attributes, or throws as {@link #unlessAws} does. */
    static InvalidKeySpecException ofIncompleteImport(Hsm hsm, InvalidKeySpecException usual) {
        String words = "Attributes being specified are incomplete: Incomplete template: ";
        return unlessAws(hsm, message -> new AttributeException(words + message), usual);
    }

    /** Reports whether to follow AWS's provider where the JCA differs. The system property overrides the quirk. */
    static boolean followsAws(Hsm hsm) {
        String property = System.getProperty(PROPERTY);
        return property == null ? hsm != null && hsm.has(QUIRK) : Boolean.parseBoolean(property);
    }

    /** Returns {@code usual}, or throws AWS's unchecked exception if {@link #followsAws}. No class can be both. */
    static <T extends Exception> T unlessAws(Hsm hsm, Function<String, RuntimeException> ofAws, T usual) {
        if (!followsAws(hsm)) {
            return usual;
        }
        String remedy = System.getProperty(PROPERTY) == null
                ? "a cluster with `--quirk " + QUIRK + "=off`"
                : "-D" + PROPERTY + "=false";
        String advice = "; " + remedy + " gives " + usual.getClass().getSimpleName() + " instead";
        throw as(message -> ofAws.apply(message + advice), usual);
    }

    /** Returns an exception with the message of another, which becomes its cause. */
    static <T extends Exception> T as(Function<String, T> create, Exception cause) {
        T exception = create.apply(cause.getMessage());
        exception.initCause(cause);
        return exception;
    }

    /** Throws a refusal as a checked exception if it has one of these return codes. */
    static <T extends Exception> void throwAs(Function<String, T> create, InternalException refusal, String... codes)
            throws T {
        if (refusal.hasReturnCode(codes)) {
            throw as(create, refusal);
        }
    }

    /** Returns the message for an argument of the wrong class. */
    static String wrongClass(String wanted, Object given) {
        if (given == null) {
            return wanted + ", not null";
        }
        Class<?> type = given.getClass();
        boolean isOfProvider = type.getName().startsWith("com.amazonaws.cloudhsm.jce.");
        if (isOfProvider && type.getClassLoader() != Failures.class.getClassLoader()) {
            return "this " + type.getSimpleName() + " comes from a second class loader: put the provider's jar only "
                    + "where all applications of this process share it, such as Tomcat's lib directory";
        }
        return wanted + ", not " + (type.getSimpleName().isEmpty() ? type.getName() : type.getSimpleName());
    }
}
