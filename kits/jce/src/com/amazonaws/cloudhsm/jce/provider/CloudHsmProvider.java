package com.amazonaws.cloudhsm.jce.provider;

import com.amazonaws.cloudhsm.jce.internal.Connections;
import com.amazonaws.cloudhsm.jce.internal.Hsm;
import com.amazonaws.cloudhsm.jce.internal.Logins;
import com.amazonaws.cloudhsm.jce.internal.Services;
import com.amazonaws.cloudhsm.jce.jni.exception.ProviderInitializationException;
import java.io.IOException;
import java.io.NotSerializableException;
import java.io.ObjectOutputStream;
import java.security.AuthProvider;
import javax.security.auth.Subject;
import javax.security.auth.callback.CallbackHandler;
import javax.security.auth.login.LoginException;

/**
 * The security provider for the keys in a Strongroom cluster. It takes the place of AWS CloudHSM's provider; see
 * {@code docs/guides/java-provider.md}. Any number of threads may use it.
 */
@SuppressWarnings("this-escape") // Each service needs its provider, and only keeps the reference.
public class CloudHsmProvider extends AuthProvider {
    public static final String PROVIDER_NAME = "CloudHSM";
    public static final String CLOUDHSM_KEYSTORE_TYPE = "CloudHSM";

    private static final long serialVersionUID = 1L;
    /** The version of AWS's Client SDK whose interface the provider has. */
    private static final double VERSION = 5.18;

    private final transient Hsm hsm;
    private transient volatile CallbackHandler defaultHandler;

    /** Connects to the first cluster of the configuration file, and logs in if it finds credentials. */
    public CloudHsmProvider() throws IOException, ProviderInitializationException, LoginException {
        this(PROVIDER_NAME, Connections.byFile());
    }

    /** Connects to a cluster, and logs in if it finds credentials. The cluster's identifier is the provider's name. */
    public CloudHsmProvider(CloudHsmProviderConfig config)
            throws IOException, ProviderInitializationException, LoginException {
        this(config.cluster.name, Connections.byCode(config::writeTo));
    }

    private CloudHsmProvider(String name, Hsm hsm) {
        super(name, VERSION, "Strongroom's provider for applications of AWS CloudHSM");
        this.hsm = hsm;
        Services.of(this, hsm).forEach(super::putService);
    }

    /** Logs in. The handler gives {@code user:password} to a {@code PasswordCallback}, or else a strategy. */
    @Override
    public void login(Subject subject, CallbackHandler handler) throws LoginException {
        Logins.logIn(hsm, handler == null ? defaultHandler : handler);
    }

    /** Logs out, which deletes the session keys. */
    @Override
    public void logout() throws LoginException {
        Logins.logOut(hsm);
    }

    @Override
    public void setCallbackHandler(CallbackHandler handler) {
        defaultHandler = handler;
    }

    /** Refuses, also for a {@code SecureRandom}, which contains its provider. A copy would have no connection. */
    private void writeObject(ObjectOutputStream unused) throws NotSerializableException {
        throw new NotSerializableException(
                "a CloudHsmProvider and its SecureRandom can't be serialized: make the field transient");
    }
}
