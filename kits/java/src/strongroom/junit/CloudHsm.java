package strongroom.junit;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.lang.reflect.InvocationTargetException;
import java.security.AuthProvider;
import java.security.CodeSource;
import java.security.GeneralSecurityException;
import java.security.KeyPair;
import java.security.KeyStore;
import java.security.Provider;
import java.security.cert.Certificate;
import java.util.Map;
import java.util.Objects;
import javax.security.auth.login.LoginException;

/** A cluster's provider {@code CloudHSM} in this JVM. Reflection finds it, so other tests don't need its jar. */
final class CloudHsm {
    /** The name of the provider, and the type of its key store. */
    static final String NAME = "CloudHSM";

    private static final String PACKAGE = "com.amazonaws.cloudhsm.jce.provider.";
    /** A class that only Strongroom's jar has. */
    private static final String OWN_CLASS = "com.amazonaws.cloudhsm.jce.internal.Hsm";
    /** The key store's own content has only certificates, and never leaves this JVM. */
    private static final String STORE_PASSWORD = "strongroom";

    private final Cluster cluster;
    private final Class<?> type;
    private final boolean isImplicit;
    private final Selection selection;
    private AuthProvider provider;
    private byte[] certificates;

    CloudHsm(Cluster cluster, Class<?> type, boolean implicitLogin) {
        this.cluster = cluster;
        this.type = type;
        isImplicit = implicitLogin && cluster.hasCryptoUser();
        // Empty properties hide the environment's variables.
        String[] user = (isImplicit ? cluster.pin() : ":").split(":", 2);
        Map<String, String> properties = Map.of(
                Selection.CONFIG, cluster.config().toString(), Selection.USER, user[0], Selection.PASSWORD, user[1]);
        // Some applications log in only if Java's list lacks the provider.
        selection = new Selection(properties, isImplicit ? this::provider : null);
    }

    /** Returns the provider's class. Throws an exception if the class path lacks it, or has another first. */
    static Class<?> find() {
        ClassLoader context = Thread.currentThread().getContextClassLoader();
        ClassLoader loader = context == null ? CloudHsm.class.getClassLoader() : context;
        try {
            CodeSource own = Class.forName(OWN_CLASS, false, loader).getProtectionDomain().getCodeSource();
            Class<?> type = Class.forName(PACKAGE + "CloudHsmProvider", false, loader);
            // AWS's provider would ignore the properties, and log in to a real cluster.
            if (!Objects.equals(own, type.getProtectionDomain().getCodeSource())) {
                throw new StrongroomException("another CloudHsmProvider comes before Strongroom's; remove AWS's jar"
                        + " from the class path of the tests");
            }
            return type;
        } catch (ClassNotFoundException error) {
            throw new StrongroomException(
                    "the cloudhsm provider needs strongroom-jce-VERSION.jar; add it to the class path of the tests");
        }
    }

    /** Returns what leads the application's own providers to the cluster. */
    Selection selection() {
        return selection;
    }

    AuthProvider provider() {
        // One lock for this field and the properties, because a selection calls this method, too.
        synchronized (Selection.class) {
            if (provider == null) {
                provider = selection.withProperties(this::create);
            }
            return provider;
        }
    }

    synchronized KeyStore keyStore() {
        try {
            Class<?> withAttributes = Class.forName(PACKAGE + "KeyStoreWithAttributes", true, type.getClassLoader());
            KeyStore store = (KeyStore) withAttributes.getMethod("getInstance", String.class, Provider.class)
                    .invoke(null, NAME, provider());
            InputStream content = certificates == null ? null : new ByteArrayInputStream(certificates);
            store.load(content, STORE_PASSWORD.toCharArray());
            return store;
        } catch (ReflectiveOperationException | GeneralSecurityException | IOException error) {
            throw new StrongroomException("the key store can't be loaded: " + Token.reason(error), error);
        }
    }

    /** Imports a key, and keeps its certificate for later key stores: this provider has certificates only in files. */
    synchronized void createKey(String alias, String algorithm) {
        try {
            KeyPair pair = SelfSigned.generate(algorithm);
            Certificate[] chain = {SelfSigned.certify(pair, alias)};
            boolean hasLoggedIn = !isImplicit && logIn();
            try {
                KeyStore store = keyStore();
                store.setKeyEntry(alias, pair.getPrivate(), STORE_PASSWORD.toCharArray(), chain);
                ByteArrayOutputStream stored = new ByteArrayOutputStream();
                // This also makes it a token key.
                store.store(stored, STORE_PASSWORD.toCharArray());
                certificates = stored.toByteArray();
            } finally {
                if (hasLoggedIn) {
                    provider().logout();
                }
            }
        } catch (GeneralSecurityException | IOException error) {
            throw new StrongroomException("the key " + alias + " can't be created: " + Token.reason(error), error);
        }
    }

    /** Logs in as the first crypto user. Returns false if the application has logged in. */
    private boolean logIn() throws LoginException {
        try {
            provider().login(null, questions -> Token.answer(questions, cluster));
            return true;
        } catch (LoginException error) {
            if (error.getClass().getSimpleName().equals("AccountAlreadyLoggedInException")) {
                return false;
            }
            throw error;
        }
    }

    private AuthProvider create() {
        try {
            return (AuthProvider) type.getConstructor().newInstance();
        } catch (ReflectiveOperationException | LinkageError error) {
            Throwable cause = error instanceof InvocationTargetException ? error.getCause() : error;
            throw new StrongroomException("the cloudhsm provider can't use the cluster: " + Token.reason(cause), cause);
        }
    }
}
