package strongroom.junit;

import com.amazonaws.cloudhsm.jce.provider.CloudHsmProvider;
import java.security.AuthProvider;
import java.security.KeyPairGenerator;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.Security;
import java.security.Signature;
import javax.security.auth.callback.PasswordCallback;

/** Code that is written for AWS's provider, and knows nothing of the tests. */
final class Application {
    private Application() {}

    public static void main(String[] arguments) throws Exception {
        addProviderIfMissing();
        sign(sessionKey());
    }

    static void addProviderIfMissing() throws Exception {
        if (Security.getProvider(CloudHsmProvider.PROVIDER_NAME) == null) {
            Security.addProvider(new CloudHsmProvider());
        }
    }

    static void logInOnce(String pin) throws Exception {
        if (Security.getProvider(CloudHsmProvider.PROVIDER_NAME) == null) {
            AuthProvider provider = new CloudHsmProvider();
            Security.addProvider(provider);
            provider.login(null, questions -> ((PasswordCallback) questions[0]).setPassword(pin.toCharArray()));
        }
    }

    static PrivateKey sessionKey() throws Exception {
        KeyPairGenerator generator = KeyPairGenerator.getInstance("EC", CloudHsmProvider.PROVIDER_NAME);
        generator.initialize(256);
        return generator.generateKeyPair().getPrivate();
    }

    /** Returns the key with this label, or null. Uses a new provider each time. */
    static PrivateKey find(String label) throws Exception {
        KeyStore store = KeyStore.getInstance(CloudHsmProvider.CLOUDHSM_KEYSTORE_TYPE, new CloudHsmProvider());
        store.load(null, null);
        return (PrivateKey) store.getKey(label, null);
    }

    /** Signs an empty message. */
    static byte[] sign(PrivateKey key) throws Exception {
        Signature signature = Signature.getInstance("SHA256withECDSA", CloudHsmProvider.PROVIDER_NAME);
        signature.initSign(key);
        return signature.sign();
    }
}
