import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.*;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.*;

import com.amazonaws.cloudhsm.jce.jni.MldsaAlgorithm;
import com.amazonaws.cloudhsm.jce.provider.KeyStoreWithAttributes;
import com.amazonaws.cloudhsm.jce.provider.attributes.*;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.security.*;
import java.security.cert.Certificate;
import java.security.spec.InvalidKeySpecException;
import java.security.spec.KeySpec;
import java.security.spec.X509EncodedKeySpec;
import java.util.*;
import javax.crypto.SecretKey;
import org.bouncycastle.util.encoders.Hex;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The key store, its searches, and its PKCS#12 file. */
class KeyStoreTest extends Base {
    private static final char[] SECRET = "of the file".toCharArray();
    private static final KeyStore.PasswordProtection PROTECTION = new KeyStore.PasswordProtection(SECRET);

    private final String label = label();

    @AfterEach
    void deleteKeys() throws Exception {
        for (Key key : store().getKeys(Hsm.map(LABEL, label))) {
            Hsm.destroy(key);
        }
    }

    @Test
    void aStoreWithoutAFileShowsTheKeysOfTheHsm() throws Exception {
        KeyStore store = KeyStore.getInstance("CLOUDHSM");
        assertThrows(KeyStoreException.class, () -> store.getKey(label, null));
        store.load(null, SECRET);
        assertFalse(store.containsAlias(label));
        assertNull(store.getKey(label, null));
        assertNull(store.getEntry(label, PROTECTION));
        PrivateKey key = hsm.generateEc(LABEL, label).getPrivate();
        assertEquals(key, store.getKey(label, "anything".toCharArray()));
        assertNull(store.getKey(label.toLowerCase(Locale.ROOT), null));
        assertTrue(store.containsAlias(label) && store.isKeyEntry(label));
        assertFalse(store.isCertificateEntry(label));
        assertTrue(Collections.list(store.aliases()).contains(label));
        assertEquals(Collections.list(store.aliases()).size(), store.size());
        assertTrue(store.entryInstanceOf(label, KeyStore.PrivateKeyEntry.class));
        assertFalse(store.entryInstanceOf(label, KeyStore.TrustedCertificateEntry.class));
        assertNull(store.getCertificate(label));
        assertNull(store.getCertificateChain(label));
        try {
            store.getEntry(label, PROTECTION);
        } catch (GeneralSecurityException withoutACertificate) {
            assertTrue(withoutACertificate.getMessage().contains(label));
        }
    }

    @Test
    void attributesFindOneKeyOfAPairWithOneLabel() throws Exception {
        KeyPair pair = hsm.generatePair(
                "EC",
                Hsm.map(LABEL, label, EC_PARAMS, EcParams.EC_CURVE_PRIME256),
                Hsm.map(LABEL, label, ID, label.getBytes(UTF_8)));
        KeyStoreWithAttributes store = store();
        String several = "KeyStore should return only one key for the provided alias";
        refused(several, () -> store.getKey(label, null));
        refused("only one key", () -> store.getKey(Hsm.map(LABEL, label)));
        assertEquals(pair.getPrivate(), store.getKey(Hsm.map(LABEL, label, OBJECT_CLASS, ObjectClassType.PRIVATE_KEY)));
        assertEquals(pair.getPublic(), store.getKey(Hsm.map(LABEL, label, OBJECT_CLASS, ObjectClassType.PUBLIC_KEY)));
        assertEquals(pair.getPrivate(), store.getKey((KeySpec) Hsm.map(ID, label.getBytes(UTF_8))));
        assertEquals(2, hsm.count(LABEL, label, KEY_TYPE, KeyType.EC));
        assertNull(store.getKey(Hsm.map(LABEL, label, KEY_TYPE, KeyType.RSA)));
        assertEquals(1, Collections.frequency(Collections.list(store.aliases()), label));
        hsm.generate("AES", LABEL, label, SIZE, 192);
        assertEquals(1, hsm.count(LABEL, label, SIZE, 192));
        assertEquals(0, hsm.count(LABEL, label, SIZE, 128));
        refused(InvalidKeySpecException.class, "", () -> store.getKey(new X509EncodedKeySpec(bytes(5))));
    }

    @Test
    @Tag(Admin.COMMAND)
    void aKeyOfTheCommandIsFoundByItsLabelAndItsReference() throws Exception {
        String made = Admin.run("key", "generate-symmetric", "aes", "--label", label, "--key-length-bytes", "16");
        long reference = Long.decode(Admin.all("\"key-reference\":\"(\\w+)", made).get(0));
        KeyStoreWithAttributes store = store();
        Key key = store.getKey(KeyReferenceSpec.getInstance(reference));
        assertEquals(store.getKey(label, null), key);
        assertEquals(Arrays.asList(key), store.getKeys(KeyReferenceSpec.getInstance(reference)));
        assertEquals(key, ((KeyStore.SecretKeyEntry) store.getEntry(label, PROTECTION)).getSecretKey());
        assertEquals(16, hsm.mac("AESCMAC", key).doFinal().length);
        Hsm.destroy(key);
        for (long missing : new long[] {reference, 0, Long.MAX_VALUE}) {
            assertNull(store.getKey(KeyReferenceSpec.getInstance(missing)));
        }
    }

    @Test
    void aSearchReturnsMoreKeysThanOneAnswerHas() throws Exception {
        for (int i = 0; i < 300; i++) {
            hsm.generate("AES", SIZE, 128, LABEL, label);
        }
        assertEquals(300, new HashSet<>(store().getKeys(Hsm.map(LABEL, label))).size());
    }

    @Test
    void storeWritesTheChainAndMakesTheKeyPermanent() throws Exception {
        KeyPair pair = hsm.generateEc(LABEL, label);
        Certificate[] chain = chain(pair.getPublic());
        KeyStore store = store();
        store.setEntry(label, new KeyStore.PrivateKeyEntry(pair.getPrivate(), chain), PROTECTION);
        assertEquals(1, hsm.count(LABEL, label, TOKEN, false));
        byte[] file = save(store);
        assertEquals(1, hsm.count(LABEL, label));
        assertEquals(1, hsm.count(LABEL, label, TOKEN, true));
        assertPair(hsm, pair.getPublic(), pair.getPrivate());

        KeyStore loaded = load(KeyStore.getInstance("CloudHSM"), save(load(store(), file)));
        KeyStore.PrivateKeyEntry entry = (KeyStore.PrivateKeyEntry) loaded.getEntry(label, PROTECTION);
        assertArrayEquals(chain, entry.getCertificateChain());
        assertPair(hsm, pair.getPublic(), entry.getPrivateKey());
        assertEquals(chain[0], loaded.getCertificate(label));
        assertEquals(label, loaded.getCertificateAlias(chain[0]));
        assertNotNull(loaded.getCreationDate(label));
        assertTrue(loaded.entryInstanceOf(label, KeyStore.PrivateKeyEntry.class));

        KeyStore plain = load(KeyStore.getInstance("PKCS12"), file);
        String alias = Hex.toHexString(label.getBytes(UTF_8));
        assertEquals(Arrays.asList(alias), Collections.list(plain.aliases()));
        assertArrayEquals(chain, ((KeyStore.PrivateKeyEntry) plain.getEntry(alias, PROTECTION)).getCertificateChain());
    }

    @ParameterizedTest
    @ValueSource(strings = {"RSA", "EC", "Ed25519"})
    void aKeyOfAnotherProviderIsImportedAndStaysOutOfTheFile(String type) throws Exception {
        KeyPair pair =
                type.equals("RSA") ? Software.rsa() : type.equals("EC") ? Software.ec("secp256r1") : Software.ed25519();
        KeyStore store = store();
        store.setKeyEntry(label, pair.getPrivate(), SECRET, chain(pair.getPublic()));
        assertEquals(1, hsm.count(LABEL, label, TOKEN, false, EXTRACTABLE, true));
        byte[] file = save(store);
        assertEquals(1, hsm.count(LABEL, label, TOKEN, true));
        assertPair(hsm, pair.getPublic(), load(store(), file).getKey(label, null));
        if (!type.equals("Ed25519") || Software.JAVA >= 15) {
            KeyStore plain = load(KeyStore.getInstance("PKCS12"), file);
            Key filler = plain.getKey(Hex.toHexString(label.getBytes(UTF_8)), SECRET);
            assertFalse(Arrays.equals(pair.getPrivate().getEncoded(), filler.getEncoded()));
        }
    }

    @Test
    void aSecretKeyOfAnotherProviderIsImported() throws Exception {
        byte[] value = bytes(32);
        KeyStore store = store();
        store.setEntry(label, new KeyStore.SecretKeyEntry(Software.aes(value)), PROTECTION);
        byte[] file = save(store);
        assertEquals(1, hsm.count(LABEL, label, TOKEN, true));
        assertArrayEquals(value, valueOf(hsm, load(store(), file).getKey(label, null)));
    }

    @Test
    void anMlDsaKeyGetsACertificate() throws Exception {
        KeyAttributesMap size = Hsm.map(MLDSA_ALGORITHM, MldsaAlgorithm.MlDsa44);
        KeyPair pair = hsm.generatePair("ML-DSA", size, Hsm.map(MLDSA_ALGORITHM, MldsaAlgorithm.MlDsa44, LABEL, label));
        Certificate[] chain = chain(pair.getPublic());
        KeyStore store = store();
        store.setKeyEntry(label, pair.getPrivate(), SECRET, chain);
        KeyStore loaded = load(store(), save(store));
        assertArrayEquals(chain, loaded.getCertificateChain(label));
        byte[] signed = hsm.sign("ML-DSA", loaded.getKey(label, SECRET), new byte[3]);
        assertTrue(hsm.verify("ML-DSA", chain[0].getPublicKey(), new byte[3], signed));
        if (Software.JAVA >= 24) {
            Hsm.destroy(pair.getPrivate());
            KeyPair software = KeyPairGenerator.getInstance("ML-DSA-65", "SUN").generateKeyPair();
            store().setKeyEntry(label, software.getPrivate(), SECRET, chain(software.getPublic()));
            signed = hsm.sign("ML-DSA", store().getKey(label, null), new byte[3]);
            assertTrue(Software.verify("ML-DSA", software.getPublic(), new byte[3], signed));
        }
    }

    @Test
    void aKeyWithAnotherLabelIsFoundUnderItsAlias() throws Exception {
        KeyPair pair = hsm.generateEc();
        KeyStore store = store();
        store.setKeyEntry(label, pair.getPrivate(), SECRET, chain(pair.getPublic()));
        assertPair(hsm, pair.getPublic(), store.getKey(label, SECRET));
        assertPair(hsm, pair.getPublic(), load(store(), save(store)).getKey(label, SECRET));
    }

    @Test
    void certificatesAreInTheFileAlone() throws Exception {
        Certificate certificate = chain(rsa().getPublic())[0];
        String alias = "Zertifikat für 鍵";
        KeyStore store = store();
        store.setCertificateEntry(alias, certificate);
        refused(KeyStoreException.class, alias, () -> store.setCertificateEntry(alias, certificate));
        refused(KeyStoreException.class, alias, () -> store.setKeyEntry(alias, Software.aes(bytes(16)), SECRET, null));
        assertFalse(store().containsAlias(alias));
        KeyStore loaded = load(store(), save(store));
        assertTrue(loaded.isCertificateEntry(alias) && Collections.list(loaded.aliases()).contains(alias));
        assertFalse(loaded.isKeyEntry(alias));
        assertNull(loaded.getKey(alias, null));
        assertEquals(alias, loaded.getCertificateAlias(certificate));
        assertEquals(
                certificate, ((KeyStore.TrustedCertificateEntry) loaded.getEntry(alias, null)).getTrustedCertificate());
        loaded.deleteEntry(alias);
        assertFalse(load(store(), save(loaded)).containsAlias(alias));
        store.load(null, null);
        assertFalse(store.containsAlias(alias));
    }

    @Test
    void theStoreNeverReplacesOrDeletesAKey() throws Exception {
        SecretKey key = hsm.generate("AES", SIZE, 128, LABEL, label);
        Certificate[] chain = chain(rsa().getPublic());
        KeyStore store = store();
        Class<KeyStoreException> refusal = KeyStoreException.class;
        refused(refusal, label, () -> store.setKeyEntry(label, Software.aes(bytes(16)), SECRET, null));
        refused(refusal, label, () -> store.setKeyEntry(label, hsm.generate("DESede"), SECRET, null));
        refused(refusal, label, () -> store.setCertificateEntry(label, chain[0]));
        refused(Exception.class, "", () -> store.setKeyEntry(label(), bytes(100), chain));
        refused(Exception.class, "", () -> store.setKeyEntry(label(), Software.rsa().getPrivate(), SECRET, null));
        refused(Exception.class, "destroy", () -> store.deleteEntry(label));
        assertEquals(key, store.getKey(label, null));
    }

    @Test
    void aRefusedEntryLeavesNoKey() throws Exception {
        Certificate[] chain = chain(rsa().getPublic());
        Certificate[] reversed = {chain[1], chain[0]};
        KeyStore store = store();
        PrivateKey key = Software.rsa().getPrivate();
        refused(KeyStoreException.class, "", () -> store.setKeyEntry(label, key, null, reversed));
        assertEquals(0, hsm.count(LABEL, label));
    }

    @Test
    void aWrongPasswordOrFileIsAnIoException() throws Exception {
        KeyStore store = store();
        store.setCertificateEntry(label, chain(rsa().getPublic())[0]);
        byte[] file = save(store);
        IOException wrong = refused(
                IOException.class, "", () -> store().load(new ByteArrayInputStream(file), PASSWORD.toCharArray()));
        assertInstanceOf(UnrecoverableKeyException.class, wrong.getCause());
        assertThrows(IOException.class, () -> load(store(), Arrays.copyOf(file, file.length / 2)));
        assertThrows(IOException.class, () -> load(store(), bytes(100)));
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void storeSkipsAKeyThatAnotherObjectDestroyed(boolean deletesEntry) throws Exception {
        String old = label();
        KeyStore store = store();
        store.setKeyEntry(old, Software.aes(bytes(16)), null, null);
        Hsm.destroy(store().getKey(old, null));
        if (deletesEntry) {
            store.deleteEntry(old);
        }
        store.setKeyEntry(label, Software.aes(bytes(16)), null, null);
        assertFalse(load(store(), save(store)).containsAlias(old));
        assertEquals(1, hsm.count(LABEL, label, TOKEN, true));
    }

    @Test
    void keyOfADeletedEntryStaysASessionKey() throws Exception {
        KeyPair pair = hsm.generateEc(LABEL, label);
        KeyStore store = store();
        store.setKeyEntry("other alias", pair.getPrivate(), null, chain(pair.getPublic()));
        store.deleteEntry("other alias");
        save(store);
        assertEquals(1, hsm.count(LABEL, label, TOKEN, false));
    }

    private static byte[] save(KeyStore store) throws Exception {
        ByteArrayOutputStream file = new ByteArrayOutputStream();
        store.store(file, SECRET);
        return file.toByteArray();
    }

    private static KeyStore load(KeyStore store, byte[] file) throws Exception {
        store.load(new ByteArrayInputStream(file), SECRET);
        return store;
    }
}
