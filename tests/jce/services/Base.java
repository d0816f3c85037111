import com.amazonaws.cloudhsm.jce.provider.CloudHsmProvider;
import com.amazonaws.cloudhsm.jce.provider.KeyStoreWithAttributes;
import java.security.KeyPair;
import java.security.Security;
import org.junit.jupiter.api.BeforeAll;

/** A provider with an implicit login under `cloudhsm`, which is the last in Java's list. */
abstract class Base extends Checks {
    static Hsm hsm;
    private static KeyPair rsa;

    @BeforeAll
    static void addProvider() throws Exception {
        if (hsm == null) {
            hsm = Hsm.with();
            Security.addProvider(hsm.provider);
        }
    }

    /** Returns the HSM's copy of `Software.rsa()`. */
    static KeyPair rsa() throws Exception {
        if (rsa == null) {
            rsa = hsm.copy("RSA", Software.rsa());
        }
        return rsa;
    }

    static KeyStoreWithAttributes store() throws Exception {
        KeyStoreWithAttributes store = KeyStoreWithAttributes.getInstance(CloudHsmProvider.CLOUDHSM_KEYSTORE_TYPE);
        store.load(null, null);
        return store;
    }
}
