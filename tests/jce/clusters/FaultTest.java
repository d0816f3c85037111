import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.*;
import static java.nio.charset.StandardCharsets.UTF_8;
import static javax.crypto.Cipher.DECRYPT_MODE;
import static javax.crypto.Cipher.ENCRYPT_MODE;
import static javax.crypto.Cipher.SECRET_KEY;
import static javax.crypto.Cipher.UNWRAP_MODE;
import static javax.crypto.Cipher.WRAP_MODE;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.amazonaws.cloudhsm.jce.jni.exception.AccountAlreadyLoggedInException;
import com.amazonaws.cloudhsm.jce.jni.exception.AccountLockedException;
import com.amazonaws.cloudhsm.jce.jni.exception.FailedLoginException;
import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import com.amazonaws.cloudhsm.jce.jni.exception.ProviderException;
import com.amazonaws.cloudhsm.jce.provider.AesCmacKdfFixedInputData;
import com.amazonaws.cloudhsm.jce.provider.AesCmacKdfParameterSpec;
import com.amazonaws.cloudhsm.jce.provider.CloudHsmProvider;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.nio.file.Files;
import java.security.*;
import java.util.HashMap;
import java.util.Map;
import javax.crypto.SecretKey;
import javax.crypto.SecretKeyFactory;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** Stopped nodes and fault plans. */
class FaultTest extends Clusters {
    private static final String ECDSA = "SHA256withECDSA";
    private static final byte[] DATA = new byte[10];

    private static Hsm hsm;
    private static KeyPair pair;

    @BeforeAll
    static void generateAPermanentKey() throws Exception {
        hsm = implicit(config("default", "reconnect_ms = 300", "key_availability_check = false"), "web", PASSWORD);
        pair = hsm.generateEc(TOKEN, true, LABEL, "faults");
    }

    @AfterAll
    static void deleteTheKey() throws Exception {
        pair.getPrivate().destroy();
    }

    @AfterEach
    void theProviderWorksAgainAfterTheFault() throws Exception {
        Admin.run("fault", "clear");
        Admin.waitUntil("the provider signs again", () -> {
            try {
                return Software.verify(ECDSA, pair.getPublic(), DATA, sign());
            } catch (ProviderException nodesAreStillAvoided) {
                return false;
            }
        });
    }

    @Test
    void oneOfTwoNodesIsEnoughUnlessTheAvailabilityIsChecked() throws Exception {
        Hsm checking = explicit("default");
        Key key = checking.store().getKey("faults", null);
        plan("stop = 0");
        for (int call = 0; call < 4; call++) {
            assertPair(hsm, pair.getPublic(), pair.getPrivate());
        }
        refused(InternalException.class, "Key does not meet the availability requirements", () -> {
            checking.sign(ECDSA, key, DATA);
        });
        assertWorks(checking);
    }

    @Test
    void aLostClusterIsAProviderException() throws Exception {
        plan("stop = 'all'");
        refused(ProviderException.class, "", FaultTest::sign);
    }

    @Test
    void aLostAnswerIsAskedForAgainUnlessRetriesAreOff() throws Exception {
        Hsm once = explicit("default", "retry = 'off'");
        Key key = once.store().getKey("faults", null);
        plan("function = 'C_Sign'", "drop = 'after'", "times = 1");
        assertPair(hsm, pair.getPublic(), pair.getPrivate());
        plan("function = 'C_Sign'", "drop = 'after'", "times = 1");
        refused(ProviderException.class, "", () -> once.sign(ECDSA, key, DATA));

        plan("function = 'C_Sign'", "rate = 1");
        refused(InternalException.class, "The HSM could not queue the request for processing", () -> {
            for (int call = 0; call < 100; call++) {
                once.sign(ECDSA, key, DATA);
            }
        });
    }

    @Test
    void aSoftwareKeyVerifiesThoughItsNodeFails() throws Exception {
        byte[] signed = sign();
        PublicKey software = Software.copy(pair.getPublic());
        plan("function = 'C_Verify'", "forget = 'session-keys'", "times = 1");
        assertTrue(hsm.verify(ECDSA, software, DATA, signed));
        plan("function = 'C_Verify'", "drop = 'before'", "times = 1");
        assertTrue(hsm.verify(ECDSA, software, DATA, signed));
    }

    @Test
    void aLostImplicitLoginIsRenewed() throws Exception {
        long logins = Admin.requests("login");
        plan("function = 'C_Sign'", "forget = 'login'", "times = 1");
        assertPair(hsm, pair.getPublic(), pair.getPrivate());
        assertTrue(Admin.requests("login") > logins);
    }

    @Test
    void theCodesOfALoginAreTheExceptionsOfCloudHsm() throws Exception {
        CloudHsmProvider provider = anonymous("default").provider;
        Executable login = () -> provider.login(null, answering(PIN));
        plan("function = 'C_Login'", "return = 'CKR_PIN_INCORRECT'");
        refused(FailedLoginException.class, "", login);
        plan("function = 'C_Login'", "return = 'CKR_PIN_LOCKED'");
        refused(AccountLockedException.class, "", login);
        plan("function = 'C_Login'", "return = 'CKR_USER_ALREADY_LOGGED_IN'");
        refused(AccountAlreadyLoggedInException.class, "", login);
        plan("function = 'C_GenerateKey'", "return = 'CKR_USER_NOT_LOGGED_IN'");
        assertLoggedOut(() -> hsm.generate("DESede"));
    }

    @Test
    void eachCallMeetsTheFaultsOfItsFunction() throws Exception {
        String wrap = "AESWrap/ECB/NoPadding";
        String ecb = "AES/ECB/NoPadding";
        SecretKey aes = hsm.generate("AES", SIZE, 128, DERIVE, true);
        byte[] wrapped = hsm.cipher(wrap, WRAP_MODE, aes).wrap(hsm.generate("DESede"));
        SecretKey other = hsm.generate("DESede");
        byte[] signed = sign();
        AesCmacKdfParameterSpec kdf =
                new AesCmacKdfParameterSpec(Hsm.map(SIZE, 128), new AesCmacKdfFixedInputData(8, null, DATA), aes);
        Map<String, Executable> calls = new HashMap<>();
        calls.put("C_FindObjects", () -> hsm.store().getKey("faults", null));
        calls.put("C_Sign", FaultTest::sign);
        calls.put("C_Verify", () -> hsm.verify(ECDSA, Software.copy(pair.getPublic()), DATA, signed));
        calls.put("C_Encrypt", () -> hsm.cipher(ecb, ENCRYPT_MODE, aes).doFinal(bytes(16)));
        calls.put("C_Decrypt", () -> hsm.cipher(ecb, DECRYPT_MODE, aes).doFinal(bytes(16)));
        calls.put("C_WrapKey", () -> hsm.cipher(wrap, WRAP_MODE, aes).wrap(other));
        calls.put("C_UnwrapKey", () -> hsm.cipher(wrap, UNWRAP_MODE, aes).unwrap(wrapped, "DESede", SECRET_KEY));
        calls.put("C_DeriveKey", () -> SecretKeyFactory.getInstance("AES", hsm.provider).generateSecret(kdf));
        calls.put("C_GenerateKey", () -> hsm.generate("DESede"));
        calls.put("C_GenerateKeyPair", hsm::generateEc);
        calls.put("C_CreateObject", () -> hsm.secret("AES", bytes(16)));
        calls.put("C_GenerateRandom", () -> SecureRandom.getInstance("AES-CTR-DRBG", hsm.provider).nextInt());
        for (Map.Entry<String, Executable> call : calls.entrySet()) {
            plan("function = '" + call.getKey() + "'", "return = 'CKR_DEVICE_ERROR'");
            assertThrows(ProviderException.class, call.getValue(), call.getKey());
        }
        plan("function = 'C_DestroyObject'", "return = 'CKR_DEVICE_ERROR'");
        refused(Exception.class, "", other::destroy);
        assertFalse(other.isDestroyed());
    }

    @Test
    void aSignatureWorksAgainAfterAFailure() throws Exception {
        Signature signature = hsm.signature(ECDSA);
        signature.initSign(pair.getPrivate());
        plan("function = 'C_Sign'", "key = 'faults'", "return = 'CKR_DEVICE_ERROR'", "times = 1");
        signature.update(bytes(7));
        refused(ProviderException.class, "", signature::sign);
        signature.update(DATA);
        assertTrue(Software.verify(ECDSA, pair.getPublic(), DATA, signature.sign()));
    }

    @Test
    void storeReportsALostKeyOnceAndStoresTheRest() throws Exception {
        String lost = label();
        String renewed = label();
        Hsm own = explicit("default");
        KeyStore store = own.store();
        store.setKeyEntry(lost, Software.aes(bytes(16)), null, null);
        store.setKeyEntry(renewed, Software.aes(bytes(16)), null, null);
        own.provider.logout();
        own.provider.login(null, answering(PIN));
        store.setKeyEntry(renewed, Software.aes(bytes(16)), null, null);
        assertStoreFailsButWrites(store, InternalException.class, "[" + lost + "]");
        assertEquals(1, own.count(LABEL, renewed, TOKEN, true));
        store.store(new ByteArrayOutputStream(), null);
        Hsm.destroy(store.getKey(renewed, null));
    }

    @Test
    void storeWritesItsFileThoughTheClusterIsLost() throws Exception {
        KeyStore store = hsm.store();
        store.setKeyEntry(label(), Software.aes(bytes(16)), null, null);
        plan("stop = 'all'");
        assertStoreFailsButWrites(store, RuntimeException.class, "CKR_");
    }

    private static void assertStoreFailsButWrites(KeyStore store, Class<? extends Exception> type, String words)
            throws Exception {
        ByteArrayOutputStream file = new ByteArrayOutputStream();
        refused(type, words, () -> store.store(file, PASSWORD.toCharArray()));
        KeyStore.getInstance("PKCS12").load(new ByteArrayInputStream(file.toByteArray()), PASSWORD.toCharArray());
    }

    private static byte[] sign() throws Exception {
        return hsm.sign(ECDSA, pair.getPrivate(), DATA);
    }

    private static void plan(String... lines) throws Exception {
        byte[] text = ("[[fault]]\n" + String.join("\n", lines)).getBytes(UTF_8);
        Admin.run("fault", "load", Files.write(Admin.FOLDER.resolve("plan.toml"), text).toString());
    }
}
