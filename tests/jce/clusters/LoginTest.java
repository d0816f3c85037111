import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.LABEL;
import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.SIZE;
import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.TOKEN;
import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_16BE;
import static java.nio.charset.StandardCharsets.UTF_16LE;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.*;

import com.amazonaws.cloudhsm.jce.jni.AuthenticationStrategy;
import com.amazonaws.cloudhsm.jce.jni.UserType;
import com.amazonaws.cloudhsm.jce.jni.exception.AccountAlreadyLoggedInException;
import com.amazonaws.cloudhsm.jce.jni.exception.AccountLockedException;
import com.amazonaws.cloudhsm.jce.jni.exception.FailedLoginException;
import com.amazonaws.cloudhsm.jce.provider.CloudHsmProvider;
import com.amazonaws.cloudhsm.jce.provider.authentication.AuthenticationStrategyCallback;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import javax.crypto.Mac;
import javax.crypto.SecretKey;
import javax.security.auth.callback.Callback;
import javax.security.auth.callback.PasswordCallback;
import javax.security.auth.callback.UnsupportedCallbackException;
import javax.security.auth.login.LoginException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Explicit and implicit logins. */
class LoginTest extends Clusters {
    /** The folder is in the class path. */
    private static final Path FILE = Admin.FOLDER.resolve("resources/HsmCredentials.properties");

    @AfterEach
    void deleteFile() throws Exception {
        Files.deleteIfExists(FILE);
    }

    @Test
    void keysNeedALoginAndLogoutEndsSessionKeys() throws Exception {
        Hsm hsm = anonymous("default");
        assertLoggedOut(() -> hsm.generate("AES", SIZE, 128));
        assertLoggedOut(() -> hsm.store().getKey("any", null));
        hsm.provider.login(null, answering(PIN));
        Executable again = () -> hsm.provider.login(null, answering(PIN));
        refused(AccountAlreadyLoggedInException.class, "already logged in", again);
        String label = label();
        hsm.generate("AES", SIZE, 128, LABEL, label);
        SecretKey permanent = hsm.generate("AES", SIZE, 128, TOKEN, true);
        Mac mac = hsm.mac("AESCMAC", permanent);
        byte[] expected = mac.doFinal();

        hsm.provider.logout();
        assertLoggedOut(mac::doFinal);
        hsm.provider.logout();
        hsm.provider.setCallbackHandler(answering(PIN));
        hsm.provider.login(null, null);
        assertNull(hsm.store().getKey(label, null));
        assertArrayEquals(expected, hsm.mac("AESCMAC", permanent).doFinal());
        permanent.destroy();
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aHandlerCanAnswerWithAStrategyAlone(boolean refusesOthers) throws Exception {
        Hsm hsm = anonymous("default");
        hsm.provider.login(null, callbacks -> {
            for (Callback callback : callbacks) {
                if (callback instanceof AuthenticationStrategyCallback) {
                    AuthenticationStrategy strategy = AuthenticationStrategy.createUsernamePasswordStrategy(
                            UserType.CRYPTO_USER, "web", PASSWORD.toCharArray());
                    assertFalse(strategy.toString().contains(PASSWORD));
                    ((AuthenticationStrategyCallback) callback).setAuthenticationStrategy(strategy);
                } else if (refusesOthers) {
                    throw new UnsupportedCallbackException(callback);
                }
            }
        });
        assertWorks(hsm);
    }

    @Test
    void theFirstColonEndsTheNameAndThePasswordIsWiped() throws Exception {
        Hsm hsm = anonymous("default");
        List<PasswordCallback> asked = new ArrayList<>();
        hsm.provider.login(null, callbacks -> {
            if (callbacks.length > 1 || !(callbacks[0] instanceof PasswordCallback)) {
                throw new UnsupportedCallbackException(callbacks[0]);
            }
            asked.add((PasswordCallback) callbacks[0]);
            answering("second:" + PASSWORD + ":ä").handle(callbacks);
        });
        assertWorks(hsm);
        assertFalse(String.valueOf(asked.get(0).getPassword()).contains(PASSWORD));
    }

    @Test
    void wrongAnswersAreLoginExceptions() throws Exception {
        CloudHsmProvider provider = anonymous("default").provider;
        refused(FailedLoginException.class, "", () -> provider.login(null, answering("nobody:" + PASSWORD)));
        refused(LoginException.class, "", () -> provider.login(null, answering(PASSWORD)));
        refused(LoginException.class, "", () -> provider.login(null, answering(PASSWORD + ":web")));
        refused(LoginException.class, "", () -> provider.login(null, answering("")));
        refused(LoginException.class, "", () -> provider.login(null, callbacks -> {}));
        refused(LoginException.class, "", () -> provider.login(null, null));
        refused(LoginException.class, "", () -> provider.login(null, callbacks -> {
            throw new IOException("The terminal is closed");
        }));
    }

    @Test
    void eachWrongPasswordCountsOnceUntilTheUserIsLocked() throws Exception {
        // The cluster has one node, which locks at the sixth attempt.
        String config = config("fips");
        refused(FailedLoginException.class, "", () -> implicit(config, "second", PASSWORD + "?"));
        CloudHsmProvider provider = anonymous("fips").provider;
        for (int attempt = 2; attempt < 6; attempt++) {
            refused(FailedLoginException.class, "", () -> provider.login(null, answering("second:" + PASSWORD + "?")));
        }
        refused(LoginException.class, "", () -> provider.login(null, answering("second:" + PASSWORD + "?")));
        refused(AccountLockedException.class, "", () -> provider.login(null, answering("second:" + PASSWORD)));
        refused(AccountLockedException.class, "", () -> implicit(config, "second", PASSWORD));
        setPassword("fips", "second", PASSWORD);
        provider.login(null, answering("second:" + PASSWORD));
        provider.logout();
    }

    @Test
    void anOldPasswordIsTriedOnceAndLocksNobody() throws Exception {
        // Under `standard` a new password ends the logins of its user, and ten attempts lock.
        String config = config("standard");
        Hsm hsm = implicit(config, "second", PASSWORD);
        assertWorks(hsm);
        setPassword("standard", "second", PASSWORD + "-new");
        try {
            long before = Admin.requests("login");
            for (int call = 0; call < 15; call++) {
                assertLoggedOut(() -> hsm.generate("AES", SIZE, 128));
            }
            assertTrue(Admin.requests("login") - before <= 1, "The provider went on with the old password");
            assertWorks(implicit(config, "second", PASSWORD + "-new"));
        } finally {
            setPassword("standard", "second", PASSWORD);
        }
    }

    @Test
    void systemPropertiesLogInOnceForAllProviders() throws Exception {
        String config = config("default");
        Hsm first = implicit(config, "web", PASSWORD);
        long logins = Admin.requests("login");
        Hsm second = implicit(config, "web", PASSWORD);
        assertEquals(16, second.mac("AESCMAC", first.generate("AES", SIZE, 128)).doFinal().length);
        assertEquals(logins, Admin.requests("login"));
        assertFalse((first.provider + first.provider.getInfo() + first.provider.entrySet()).contains(PASSWORD));
        // Other credentials must not get the login of the first.
        refused(FailedLoginException.class, "", () -> implicit(config, "nobody", PASSWORD));
        assertLoggedOut(() -> Hsm.with("strongroom.config", config).generate("AES", SIZE, 128));
        refused(Exception.class, "HSM_PASSWORD", () -> Hsm.with("HSM_USER", "web").generate("AES", SIZE, 128));
    }

    @Test
    void theFileWorksAsEditorsSaveItAndComesFirst() throws Exception {
        String config = config("default");
        String text = "HSM_USER=second\nHSM_PASSWORD=" + PASSWORD + ":ä\n";
        String windows = "\uFEFF" + text.replace("\n", "\r\n");
        byte[][] forms = {
            text.getBytes(UTF_8),
            text.getBytes(ISO_8859_1),
            text.replace("ä", "\\u00e4").trim().getBytes(UTF_8),
            windows.getBytes(UTF_8),
            windows.getBytes(UTF_16LE),
            windows.getBytes(UTF_16BE),
            ("# SDK 3\n\nHSM_PARTITION = PARTITION_1\n  " + text.replace("=", " = ").replace("\n", " \t\n"))
                    .getBytes(UTF_8)
        };
        for (byte[] form : forms) {
            Files.write(FILE, form);
            Hsm hsm = implicit(config, "nobody", PASSWORD);
            assertWorks(hsm);
            refused(IllegalStateException.class, "", hsm.provider::logout);
        }
    }

    @Test
    void aDamagedFileIsNamed() throws Exception {
        String line = "HSM_PASSWORD=" + PASSWORD;
        for (String text : Arrays.asList(line, "HSM_USER=web\n" + line + "\\uZ")) {
            Files.write(FILE, text.getBytes(UTF_8));
            refused(Exception.class, "HsmCredentials.properties", () -> anonymous("default").generate("DESede"));
        }
    }

    private static void setPassword(String cluster, String user, String password) throws Exception {
        Admin.run(
                "user", "change-password", "--cluster", cluster, "--username", user, "--role", "crypto-user",
                "--password", password);
    }
}
