package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import java.security.AlgorithmParameters;
import java.security.KeyFactory;
import java.security.NoSuchAlgorithmException;
import java.security.Provider;
import java.security.Security;
import java.security.spec.AlgorithmParameterSpec;
import java.security.spec.InvalidParameterSpecException;

/** Uses Java's own providers, wherever they stand in the list. */
final class Software {
    private Software() {}

    /** Returns a service of the first provider that isn't one for a cluster. */
    static Provider.Service service(String type, String algorithm) throws NoSuchAlgorithmException {
        for (Provider provider : Security.getProviders()) {
            Provider.Service service = provider.getService(type, algorithm);
            // By name, because another class loader may have loaded the class.
            if (service != null && !service.getClass().getName().startsWith(Services.class.getName())) {
                return service;
            }
        }
        throw new NoSuchAlgorithmException("no software provider has the " + type + " " + algorithm);
    }

    /** Reports whether Java asks a provider before SunJCE, the last of its own that has algorithms. */
    static boolean comesAfter(Provider provider) {
        for (Provider listed : Security.getProviders()) {
            if (listed == provider || listed.getName().equals("SunJCE")) {
                return listed == provider;
            }
        }
        return false;
    }

    static KeyFactory keyFactory(String algorithm) throws NoSuchAlgorithmException {
        return KeyFactory.getInstance(algorithm, service("KeyFactory", algorithm).getProvider());
    }

    /** Returns parameters in their opaque form, or null if there are none. */
    static AlgorithmParameters parameters(String algorithm, AlgorithmParameterSpec spec) {
        if (spec == null) {
            return null;
        }
        try {
            AlgorithmParameters parameters = AlgorithmParameters.getInstance(algorithm);
            parameters.init(spec);
            return parameters;
        } catch (NoSuchAlgorithmException | InvalidParameterSpecException e) {
            throw missing(e);
        }
    }

    /** Returns the exception for a failure of what every JDK has. */
    static InternalException missing(Exception cause) {
        String advice = ": keep the JDK's own providers in java.security";
        return Failures.as(message -> new InternalException(message + advice), cause);
    }
}
