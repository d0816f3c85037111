package com.amazonaws.cloudhsm.jce.internal;

import java.util.stream.Stream;

/**
 * Recognizes the parts of the JDK that need another answer than applications, where no argument tells them
 * apart. Each method reads the stack, which takes microseconds. No permission depends on the result.
 */
final class Callers {
    private static final String OWN = "com.amazonaws.cloudhsm.jce.";

    private Callers() {}

    /** Reports whether the JDK's provider for elliptic curves has called. */
    static boolean isSunEc() {
        return firstOutside(OWN).startsWith("sun.security.ec.");
    }

    /** Reports whether this method of keytool has called the key store. */
    static boolean isKeytool(String method) {
        return firstOutside(OWN, "java.security.").equals("sun.security.tools.keytool.Main." + method);
    }

    /** Reports whether the JDK's TLS has called, itself or to read a certificate. Callbacks don't count. */
    static boolean isTls() {
        String caller = firstOutside(OWN, "java.security.", "javax.crypto.", "com.sun.crypto.provider.",
                "sun.security.jca.", "sun.security.provider.", "sun.security.x509.");
        return caller.startsWith("sun.security.ssl.");
    }

    /** Returns the class and the method of the nearest caller that is in none of these packages. */
    private static String firstOutside(String... packages) {
        for (StackTraceElement frame : new Throwable().getStackTrace()) {
            if (Stream.of(packages).noneMatch(frame.getClassName()::startsWith)) {
                return frame.getClassName() + "." + frame.getMethodName();
            }
        }
        return "";
    }
}
