package strongroom.junit;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.security.AuthProvider;
import java.security.GeneralSecurityException;
import java.security.InvalidParameterException;
import java.security.KeyPair;
import java.security.KeyStore;
import java.security.Provider;
import java.security.Security;
import java.security.cert.Certificate;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import javax.security.auth.callback.Callback;
import javax.security.auth.callback.PasswordCallback;
import javax.security.auth.login.LoginException;

/** A cluster's token in this JVM, through SunPKCS11. */
final class Token {
    private static final AtomicInteger LAST = new AtomicInteger();
    /** Under the profiles cloudhsm and strict, keys can do only what their template says. */
    private static final String KEYS_CAN_SIGN = "\nattributes(import, CKO_PRIVATE_KEY, *) = { CKA_SIGN = true }";

    private final Cluster cluster;
    private final Path configuration;
    private final AuthProvider provider;

    Token(Cluster cluster, List<String> options) {
        this.cluster = cluster;
        // Java can't change the environment that the module reads, but SunPKCS11 passes `nssArgs` to C_Initialize.
        String text = "name = Strongroom-" + LAST.incrementAndGet()
                + "\nlibrary = \"" + copyModule(cluster)
                + "\"\nnssArgs = \"config=" + cluster.config()
                + "\"\nslotListIndex = " + cluster.slotIndex()
                + KEYS_CAN_SIGN
                + "\n" + String.join("\n", options) + "\n";
        configuration = cluster.home().resolve("java.cfg");
        try {
            Files.writeString(configuration, text);
        } catch (IOException error) {
            throw new StrongroomException("the configuration of SunPKCS11 can't be written: " + error, error);
        }
        provider = configure(text);
        // For a later login, after a logout.
        provider.setCallbackHandler(this::answer);
        if (cluster.hasCryptoUser()) {
            logIn();
        }
    }

    /**
     * Copies the module for one cluster. A process has one copy of a library and its state, and SunPKCS11 initialises
     * each library only once.
     */
    private static Path copyModule(Cluster cluster) {
        Path copy = cluster.home().resolve("java.so");
        try {
            Files.copy(cluster.installedModule(), copy, StandardCopyOption.REPLACE_EXISTING);
        } catch (IOException error) {
            throw new StrongroomException("the module can't be copied: " + error, error);
        }
        // Where no file can be executable, none can be loaded either.
        if (!copy.toFile().setExecutable(true) || !Files.isExecutable(copy)) {
            throw new StrongroomException("Java can't load the module from " + cluster.home().getParent()
                    + ", which is mounted with noexec; set TMPDIR to a directory that isn't, and run the tests again");
        }
        return copy;
    }

    /** Logs in now, because SunPKCS11 doesn't do so before it generates a key. */
    private void logIn() {
        try {
            provider.login(null, this::answer);
        } catch (LoginException error) {
            throw new StrongroomException("the crypto user can't log in: " + reason(error), error);
        }
    }

    Path configuration() {
        return configuration;
    }

    Provider provider() {
        return provider;
    }

    KeyStore keyStore() {
        try {
            KeyStore store = KeyStore.getInstance("PKCS11", provider);
            store.load(null, cluster.pin().toCharArray());
            return store;
        } catch (GeneralSecurityException | IOException error) {
            throw new StrongroomException("the key store can't be loaded: " + reason(error), error);
        }
    }

    /**
     * Imports a key that Java's own providers generate. To store a key of the token, SunPKCS11 changes or copies it,
     * which CloudHSM can't do.
     */
    void createKey(String alias, String algorithm) {
        try {
            KeyPair pair = SelfSigned.generate(algorithm);
            Certificate certificate = SelfSigned.certify(pair, alias);
            keyStore().setKeyEntry(alias, pair.getPrivate(), null, new Certificate[] {certificate});
        } catch (GeneralSecurityException error) {
            // SunPKCS11 has only the code.
            String code = reason(error);
            String why = cluster.failedCallsOrWhyNot().stream()
                    .filter(call -> call.contains(code))
                    .reduce(code, (earlier, later) -> later);
            throw new StrongroomException("the key " + alias + " can't be created: " + why, error);
        }
    }

    /** Removes the provider from Java's list if the test added it there: each search would wait for the cluster. */
    void close() {
        Security.removeProvider(provider.getName());
    }

    private static AuthProvider configure(String text) {
        Provider unconfigured = Security.getProvider("SunPKCS11");
        if (unconfigured == null) {
            throw new StrongroomException(
                    "this Java runtime has no SunPKCS11 provider; use a runtime with the module jdk.crypto.cryptoki");
        }
        try {
            // The configuration itself, in place of a file's name, follows two hyphens.
            return (AuthProvider) unconfigured.configure("--" + text);
        } catch (InvalidParameterException | UnsupportedOperationException error) {
            throw new StrongroomException("SunPKCS11 can't use the cluster: " + reason(error), error);
        }
    }

    private void answer(Callback[] questions) {
        answer(questions, cluster);
    }

    /** Answers with the PIN of the first crypto user. */
    static void answer(Callback[] questions, Cluster cluster) {
        for (Callback question : questions) {
            if (question instanceof PasswordCallback) {
                ((PasswordCallback) question).setPassword(cluster.pin().toCharArray());
            }
        }
    }

    /** Returns the innermost message, such as {@code CKR_DEVICE_ERROR}. */
    static String reason(Throwable error) {
        Throwable cause = error;
        while (cause.getCause() != null) {
            cause = cause.getCause();
        }
        return String.valueOf(cause.getMessage());
    }
}
