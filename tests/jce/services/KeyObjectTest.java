import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.*;
import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static javax.crypto.Cipher.ENCRYPT_MODE;
import static org.junit.jupiter.api.Assertions.*;

import com.amazonaws.cloudhsm.jce.jni.MldsaAlgorithm;
import com.amazonaws.cloudhsm.jce.provider.attributes.EcParams;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import java.io.ByteArrayOutputStream;
import java.io.NotSerializableException;
import java.io.ObjectOutputStream;
import java.math.BigInteger;
import java.security.*;
import java.security.interfaces.*;
import java.security.spec.*;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.stream.Collectors;
import javax.crypto.Cipher;
import javax.crypto.SecretKey;
import org.junit.jupiter.api.Test;

/** What the objects of keys tell, with and without the extraction of clear keys. */
class KeyObjectTest extends Base {
    @Test
    void publicKeysAreThoseOfTheJdk() throws Exception {
        KeyPair software = Software.ec("secp384r1");
        ECPublicKey ec = (ECPublicKey) hsm.copy("EC", software).getPublic();
        assertEquals(((ECPublicKey) software.getPublic()).getW(), ec.getW());
        RSAPublicKey rsa = (RSAPublicKey) rsa().getPublic();
        assertEquals(((RSAPublicKey) Software.rsa().getPublic()).getModulus(), rsa.getModulus());
        assertEquals(65537, rsa.getPublicExponent().intValue());
        assertEquals("EC X.509 RSA X.509", String.join(
                " ", ec.getAlgorithm(), ec.getFormat(), rsa.getAlgorithm(), rsa.getFormat()));
        Arrays.fill(ec.getEncoded(), (byte) 0);
        assertArrayEquals(software.getPublic().getEncoded(), ec.getEncoded());
        assertEquals(ec.getW(), hsm.factory("EC").getKeySpec(ec, ECPublicKeySpec.class).getW());
        assertArrayEquals(rsa.getEncoded(), hsm.factory("RSA").getKeySpec(rsa, X509EncodedKeySpec.class).getEncoded());
    }

    @Test
    void byDefaultNoKeyTellsItsSecret() throws Exception {
        RSAPrivateCrtKey rsa = (RSAPrivateCrtKey) rsa().getPrivate();
        ECPrivateKey ec = (ECPrivateKey) hsm.generateEc().getPrivate();
        Key[] keys = {rsa, ec, hsm.generate("AES", SIZE, 128), hsm.generate("DESede")};
        assertEquals(
                "RSA EC AES DESede", Arrays.stream(keys).map(Key::getAlgorithm).collect(Collectors.joining(" ")));
        for (Key key : keys) {
            assertHidden(key);
        }
        assertEquals(65537, rsa.getPublicExponent().intValue());
        assertThrows(InvalidKeySpecException.class, () -> hsm.factory("EC").getKeySpec(ec, PKCS8EncodedKeySpec.class));
    }

    @Test
    void withTheSettingKeysTellWhatWasImported() throws Exception {
        Hsm clear = Hsm.with(Hsm.CLEAR_KEYS, "true");
        byte[] value = bytes(32);
        for (String type : Arrays.asList("AES", "GenericSecret")) {
            SecretKey key = clear.secret(type, value);
            int keys = clear.count();
            Arrays.fill(key.getEncoded(), (byte) 0);
            assertArrayEquals(value, key.getEncoded());
            assertEquals("RAW", key.getFormat());
            assertEquals(keys, clear.count(), "A helper key stayed on the HSM");
        }
        RSAPrivateCrtKey expected = (RSAPrivateCrtKey) Software.rsa().getPrivate();
        RSAPrivateCrtKey rsa = (RSAPrivateCrtKey) clear.copy("RSA", Software.rsa()).getPrivate();
        assertEquals(expected.getPrivateExponent(), rsa.getPrivateExponent());
        assertEquals(expected.getPrimeP(), rsa.getPrimeP());
        assertEquals(expected.getPrimeQ(), rsa.getPrimeQ());
        assertEquals(expected.getPrimeExponentP(), rsa.getPrimeExponentP());
        assertEquals(expected.getPrimeExponentQ(), rsa.getPrimeExponentQ());
        assertEquals(expected.getCrtCoefficient(), rsa.getCrtCoefficient());
        KeyPair software = Software.ec("secp521r1");
        ECPrivateKey ec = (ECPrivateKey) clear.copy("EC", software).getPrivate();
        assertEquals(((ECPrivateKey) software.getPrivate()).getS(), ec.getS());
        assertFalse(ec.toString().contains(ec.getS().toString()));

        KeyPair edwards = clear.generatePair("Ed25519", Hsm.map(), Hsm.map());
        assertEncodes("RSA", Software.rsa().getPublic(), rsa);
        assertEncodes("EC", software.getPublic(), ec);
        assertEncodes("Ed25519", edwards.getPublic(), edwards.getPrivate());
    }

    @Test
    void withTheSettingProtectedKeysAndThoseOfOtherProvidersStayHidden() throws Exception {
        Hsm clear = Hsm.with(Hsm.CLEAR_KEYS, "true");
        assertHidden(clear.generate("AES", SIZE, 128, EXTRACTABLE, false));
        assertHidden(clear.generate("AES", SIZE, 128, WRAP_WITH_TRUSTED, true));
        assertHidden(clear.generateEc(EXTRACTABLE, false).getPrivate());
        assertHidden(clear.generateEc(WRAP_WITH_TRUSTED, true).getPrivate());
        KeyAttributesMap size = Hsm.map(MLDSA_ALGORITHM, MldsaAlgorithm.MlDsa44);
        assertHidden(clear.generatePair("ML-DSA", size, size).getPrivate());
        assertHidden(hsm.generate("AES", SIZE, 128));
    }

    @Test
    void destroyDeletesTheKeyOnTheHsm() throws Exception {
        String label = label();
        SecretKey key = hsm.generate("AES", SIZE, 128, LABEL, label, TOKEN, true);
        Key sameKey = store().getKey(label, null);
        assertEquals(key, sameKey);
        assertEquals(key.hashCode(), sameKey.hashCode());
        Cipher cipher = hsm.cipher("AES/GCM/NoPadding", ENCRYPT_MODE, key);
        assertFalse(key.isDestroyed());
        key.destroy();
        assertTrue(key.isDestroyed());
        assertTrue(((SecretKey) sameKey).isDestroyed());
        assertNull(store().getKey(label, null));
        refused("", () -> cipher.doFinal(bytes(16)));
        refused("", () -> hsm.mac("AESCMAC", sameKey).doFinal());
        refused(Exception.class, "", () -> hsm.mac("AESCMAC", key).doFinal());

        KeyPair pair = hsm.generatePair(
                "EC", Hsm.map(LABEL, label, EC_PARAMS, EcParams.EC_CURVE_PRIME256), Hsm.map(LABEL, label));
        Hsm.destroy(pair.getPublic());
        assertEquals(pair.getPrivate(), store().getKey(label, null));
        pair.getPrivate().destroy();
        assertEquals(0, hsm.count(LABEL, label));
    }

    @Test
    void serializationWritesNoSecret() throws Exception {
        byte[] value = bytes(32);
        ByteArrayOutputStream written = new ByteArrayOutputStream();
        try (ObjectOutputStream stream = new ObjectOutputStream(written)) {
            stream.writeObject(hsm.secret("AES", value));
        } catch (NotSerializableException allowed) {
            assertNotNull(allowed.getMessage());
        }
        assertFalse(written.toString("ISO-8859-1").contains(new String(value, ISO_8859_1)));
        assertFalse(written.toString("ISO-8859-1").contains(PASSWORD));
    }

    @Test
    void providerAndItsSecureRandomRefuseSerialization() throws Exception {
        for (Object object : Arrays.asList(hsm.provider, SecureRandom.getInstance("AES-CTR-DRBG"))) {
            ObjectOutputStream stream = new ObjectOutputStream(new ByteArrayOutputStream());
            refused(NotSerializableException.class, "transient", () -> stream.writeObject(object));
        }
    }

    @Test
    void publicKeyHasTheHashCodeOfTheKeyInItsCertificate() throws Exception {
        KeyPair edwards = hsm.generatePair("Ed25519", Hsm.map(), Hsm.map());
        KeyPair lattice = hsm.generatePair("ML-DSA", Hsm.map(MLDSA_ALGORITHM, MldsaAlgorithm.MlDsa44), Hsm.map());
        for (KeyPair pair : Arrays.asList(rsa(), hsm.generateEc(), edwards, lattice)) {
            PublicKey certified = chain(pair.getPublic())[0].getPublicKey();
            // A JDK that doesn't know an algorithm may encode its keys in another way.
            int knownSince = pair == lattice ? 24 : pair == edwards ? 15 : 8;
            if (Software.JAVA >= knownSince || pair.getPublic().equals(certified)) {
                assertEquals(pair.getPublic(), certified);
                assertEquals(certified.hashCode(), pair.getPublic().hashCode(), certified.getAlgorithm());
            }
        }
    }

    private void assertEncodes(String type, PublicKey publicKey, PrivateKey key) throws Exception {
        assertEquals("PKCS#8", key.getFormat());
        PrivateKey read = KeyFactory.getInstance(type, Software.of("KeyFactory", type))
                .generatePrivate(new PKCS8EncodedKeySpec(key.getEncoded()));
        assertPair(hsm, publicKey, hsm.factory(type).translateKey(read));
    }

    private static void assertHidden(Key key) {
        assertNull(key.getEncoded());
        assertNull(key.getFormat());
        List<Callable<BigInteger>> numbers = new ArrayList<>();
        if (key instanceof ECPrivateKey) {
            numbers.add(((ECPrivateKey) key)::getS);
        } else if (key instanceof RSAPrivateCrtKey) {
            RSAPrivateCrtKey rsa = (RSAPrivateCrtKey) key;
            numbers.addAll(Arrays.asList(
                    rsa::getPrivateExponent, rsa::getPrimeP, rsa::getPrimeQ, rsa::getPrimeExponentP,
                    rsa::getPrimeExponentQ, rsa::getCrtCoefficient));
        }
        for (Callable<BigInteger> number : numbers) {
            refused(UnsupportedOperationException.class, "only the CloudHSM provider", number::call);
        }
    }
}
