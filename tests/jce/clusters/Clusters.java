import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.SIZE;
import static org.junit.jupiter.api.Assertions.assertEquals;

import com.amazonaws.cloudhsm.jce.jni.exception.AuthenticationException;
import com.amazonaws.cloudhsm.jce.jni.exception.AuthenticationExceptionCause;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import javax.security.auth.callback.Callback;
import javax.security.auth.callback.CallbackHandler;
import javax.security.auth.callback.PasswordCallback;
import org.junit.jupiter.api.function.Executable;

/** Providers for the clusters that test_clusters.py creates. The process has no credentials of its own. */
abstract class Clusters extends Checks {
    static final String PIN = "web:" + PASSWORD;

    /** Returns a new configuration file, so that its provider shares nothing with those of other tests. */
    static String config(String cluster, String... settings) throws Exception {
        List<String> lines = new ArrayList<>(Files.readAllLines(Admin.FOLDER.resolve(cluster + ".toml")));
        lines.addAll(Arrays.asList(settings));
        return Files.write(Files.createTempFile(Admin.FOLDER, "client", ".toml"), lines).toString();
    }

    static Hsm anonymous(String cluster, String... settings) throws Exception {
        return Hsm.with("strongroom.config", config(cluster, settings));
    }

    static Hsm implicit(String config, String user, String password) throws Exception {
        return Hsm.with("strongroom.config", config, "HSM_USER", user, "HSM_PASSWORD", password);
    }

    static Hsm explicit(String cluster, String... settings) throws Exception {
        Hsm hsm = anonymous(cluster, settings);
        hsm.provider.login(null, answering(PIN));
        return hsm;
    }

    /** Returns a handler that answers only a PasswordCallback, and ignores others. */
    static CallbackHandler answering(String pin) {
        return callbacks -> {
            for (Callback callback : callbacks) {
                if (callback instanceof PasswordCallback) {
                    ((PasswordCallback) callback).setPassword(pin.toCharArray());
                }
            }
        };
    }

    void assertWorks(Hsm hsm) throws Exception {
        assertEquals(16, hsm.mac("AESCMAC", hsm.generate("AES", SIZE, 128)).doFinal(bytes(5)).length);
    }

    static void assertLoggedOut(Executable call) {
        AuthenticationException thrown = refused(AuthenticationException.class, "", call);
        assertEquals(AuthenticationExceptionCause.UNAUTHENTICATED, thrown.getCloudHsmExceptionCause());
    }
}
