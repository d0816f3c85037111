import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.DERIVE;
import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.MLDSA_ALGORITHM;
import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.SIZE;
import static javax.crypto.Cipher.DECRYPT_MODE;
import static javax.crypto.Cipher.ENCRYPT_MODE;
import static org.junit.jupiter.api.Assertions.*;

import com.amazonaws.cloudhsm.jce.jni.MldsaAlgorithm;
import com.amazonaws.cloudhsm.jce.provider.CloudHsmProvider;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import java.io.ByteArrayOutputStream;
import java.security.*;
import java.security.spec.MGF1ParameterSpec;
import java.security.spec.PSSParameterSpec;
import java.util.*;
import java.util.concurrent.Callable;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import javax.crypto.*;
import org.junit.jupiter.api.Test;

/** The provider among Java's others, and in several threads. */
class ProviderTest extends Base {
    @Test
    void theProviderHasTheNamesOfCloudHsmAndEachServiceCanBeCreated() throws Exception {
        assertEquals("CloudHSM", hsm.provider.getName());
        assertEquals("CloudHSM", CloudHsmProvider.class.getField("PROVIDER_NAME").get(null));
        assertEquals("CloudHSM", CloudHsmProvider.class.getField("CLOUDHSM_KEYSTORE_TYPE").get(null));
        Set<String> types = new TreeSet<>();
        for (Provider.Service service : hsm.provider.getServices()) {
            types.add(service.getType());
            assertNotNull(service.newInstance(null), service.toString());
        }
        assertEquals(
                "Cipher KeyAgreement KeyFactory KeyGenerator KeyPairGenerator KeyStore Mac MessageDigest"
                        + " SecretKeyFactory SecureRandom Signature",
                String.join(" ", types));
    }

    @Test
    void afterAnImplicitLoginNobodyLogsInOrOut() throws Exception {
        refused(IllegalStateException.class, "", () -> hsm.provider.login(null, callbacks -> {}));
        refused(IllegalStateException.class, "", hsm.provider::logout);
        assertPair(hsm, rsa().getPublic(), rsa().getPrivate());
    }

    @Test
    void aSecondProviderUsesTheKeysOfTheFirst() throws Exception {
        KeyPair pair = Hsm.with().generateEc();
        Hsm second = Hsm.with();
        assertEquals(-1, Security.addProvider(second.provider));
        assertPair(second, pair.getPublic(), pair.getPrivate());
    }

    @Test
    void javaFindsTheProviderByTheKey() throws Exception {
        Provider[] providers = Security.getProviders();
        assertSame(hsm.provider, providers[providers.length - 1]);
        assertKeysChooseTheProvider();
    }

    @Test
    void javaFindsTheProviderByTheKeyBehindBouncyCastle() throws Exception {
        Security.insertProviderAt(Software.bouncyCastle(), 1);
        try {
            assertKeysChooseTheProvider();
        } finally {
            Security.removeProvider("BC");
        }
    }

    @Test
    void javaFindsTheProviderForEcdhByTheKey() throws Exception {
        Hsm plain = Hsm.with(Hsm.PLAIN_ECDH, "true");
        Security.removeProvider("CloudHSM");
        Security.addProvider(plain.provider);
        try {
            KeyAgreement agreement = KeyAgreement.getInstance("ECDH");
            agreement.init(plain.generateEc(DERIVE, true).getPrivate());
            agreement.doPhase(Software.ec("secp256r1").getPublic(), true);
            assertEquals(32, agreement.generateSecret().length);
        } finally {
            Security.removeProvider("CloudHSM");
            Security.addProvider(hsm.provider);
        }
    }

    @Test
    void softwareKeysWorkWhenTheProviderComesFirst() throws Exception {
        KeyPair software = Software.rsa();
        Security.removeProvider("CloudHSM");
        Security.insertProviderAt(hsm.provider, 1);
        try {
            Signature signature = Signature.getInstance("SHA256withRSA");
            signature.initSign(software.getPrivate());
            assertTrue(hsm.verify("SHA256withRSA", software.getPublic(), new byte[0], signature.sign()));
            // Some certificates have such keys. If the HSM doesn't, Java must get the chance to ask the next provider.
            for (KeyPair unusual : Arrays.asList(Software.rsa(1024, 65537), Software.rsa(2048, 3))) {
                signature.initSign(unusual.getPrivate());
                Signature verifying = Signature.getInstance("SHA256withRSA");
                verifying.initVerify(unusual.getPublic());
                assertTrue(verifying.verify(signature.sign()));
            }
            Cipher cipher = Cipher.getInstance("AES/GCM/NoPadding");
            cipher.init(ENCRYPT_MODE, Software.aes(bytes(16)));
            assertEquals("SunJCE", cipher.getProvider().getName());
            assertEquals(32, MessageDigest.getInstance("SHA-256").digest().length);

            // The provider reads encodings and writes files. It must not find itself when it wants the JDK for that.
            int keys = hsm.count();
            KeyPair pair = hsm.copy("RSA", software);
            String label = label();
            KeyStore store = store();
            store.setKeyEntry(label, Software.aes(bytes(16)), null, null);
            store.store(new ByteArrayOutputStream(), "of the file".toCharArray());
            Hsm.destroy(pair.getPublic(), pair.getPrivate(), store.getKey(label, null));
            assertEquals(keys, hsm.count());
        } finally {
            Security.removeProvider("CloudHSM");
            Security.addProvider(hsm.provider);
        }
    }

    @Test
    void sixteenThreadsShareTheProviderAndItsKeys() throws Exception {
        byte[] value = bytes(32);
        SecretKey aes = hsm.secret("AES", value);
        KeyPair pair = hsm.generateEc();
        PublicKey software = Software.copy(pair.getPublic());
        CyclicBarrier start = new CyclicBarrier(16);
        List<Callable<Void>> threads = new ArrayList<>();
        for (int i = 0; i < 16; i++) {
            byte[] data = bytes(32 + 16 * i);
            threads.add(() -> {
                start.await();
                for (int round = 0; round < 10; round++) {
                    data[0] = (byte) round;
                    byte[] signed = hsm.sign("SHA256withECDSA", pair.getPrivate(), data);
                    assertTrue(hsm.verify("SHA256withECDSA", software, data, signed));
                    assertArrayEquals(
                            Software.cipher("AES/ECB/NoPadding", ENCRYPT_MODE, Software.aes(value), null).doFinal(data),
                            hsm.cipher("AES/ECB/NoPadding", ENCRYPT_MODE, aes).doFinal(data));
                    SecretKey own = hsm.secret("GenericSecret", data);
                    assertArrayEquals(Software.mac("HmacSHA1", data, value), hsm.mac("HmacSHA1", own).doFinal(value));
                    own.destroy();
                }
                return null;
            });
        }
        ExecutorService pool = Executors.newFixedThreadPool(16);
        try {
            for (Future<Void> thread : pool.invokeAll(threads, 60, TimeUnit.SECONDS)) {
                thread.get();
            }
        } finally {
            pool.shutdownNow();
        }
        // The threads have ended, and a session key outlives the thread that used it.
        assertPair(hsm, software, pair.getPrivate());
    }

    private void assertKeysChooseTheProvider() throws Exception {
        PrivateKey edwards = hsm.generatePair("Ed25519", Hsm.map(), Hsm.map()).getPrivate();
        assertSigns("SHA256withRSA", rsa().getPrivate());
        assertSigns("NONEwithRSA", rsa().getPrivate());
        assertSigns("SHA256withECDSA", hsm.generateEc().getPrivate());
        assertSigns("NONEwithECDSA", hsm.generateEc().getPrivate());
        assertSigns("Ed25519", edwards);
        KeyAttributesMap size = Hsm.map(MLDSA_ALGORITHM, MldsaAlgorithm.MlDsa44);
        PrivateKey lattice = hsm.generatePair("ML-DSA", size, size).getPrivate();
        // Java doesn't wait for the key if the first provider returns a whole Signature. The guide says so.
        if (Security.getProviders("Signature.ML-DSA")[0].getService("Signature", "ML-DSA").newInstance(null) instanceof Signature) {
            assertSigns(Signature.getInstance("ML-DSA", hsm.provider), lattice);
        } else {
            assertSigns("ML-DSA", lattice);
        }
        Signature pss = Signature.getInstance("RSASSA-PSS");
        pss.initSign(rsa().getPrivate());
        pss.setParameter(new PSSParameterSpec("SHA-256", "MGF1", MGF1ParameterSpec.SHA256, 32, 1));
        assertTrue(hsm.verify("SHA256withRSA/PSS", rsa().getPublic(), new byte[0], pss.sign()));
        SecretKey aes = hsm.generate("AES", SIZE, 256);
        for (String name : Arrays.asList("AES/GCM/NoPadding", "AES/CBC/PKCS5Padding", "AES/CTR/NoPadding")) {
            Cipher cipher = Cipher.getInstance(name);
            cipher.init(ENCRYPT_MODE, aes);
            cipher.doFinal(bytes(10));
            assertSame(hsm.provider, cipher.getProvider(), name);
        }
        for (String name : Arrays.asList("RSA/ECB/PKCS1Padding", "RSA/ECB/OAEPWithSHA-1AndMGF1Padding")) {
            Cipher cipher = Cipher.getInstance(name);
            cipher.init(DECRYPT_MODE, rsa().getPrivate());
            byte[] sealed = Software.cipher(name, ENCRYPT_MODE, rsa().getPublic(), null).doFinal(new byte[9]);
            assertArrayEquals(new byte[9], cipher.doFinal(sealed));
        }
        Mac mac = Mac.getInstance("HmacSHA256");
        mac.init(hsm.generate("HmacSHA256", SIZE, 256));
        assertSame(hsm.provider, mac.getProvider());
    }

    private static void assertSigns(String name, PrivateKey key) throws Exception {
        assertSigns(Signature.getInstance(name), key);
    }

    private static void assertSigns(Signature signature, PrivateKey key) throws Exception {
        signature.initSign(key);
        signature.update(new byte[32]);
        signature.sign();
        assertSame(hsm.provider, signature.getProvider(), signature.getAlgorithm());
    }
}
