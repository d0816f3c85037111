import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.*;
import static javax.crypto.Cipher.DECRYPT_MODE;
import static javax.crypto.Cipher.ENCRYPT_MODE;
import static org.junit.jupiter.api.Assertions.*;

import com.amazonaws.cloudhsm.jce.jni.MldsaAlgorithm;
import com.amazonaws.cloudhsm.jce.jni.exception.AddAttributeException;
import com.amazonaws.cloudhsm.jce.provider.attributes.*;
import java.security.KeyPair;
import java.util.Arrays;
import java.util.Set;
import java.util.TreeSet;
import javax.crypto.SecretKey;
import javax.crypto.SecretKeyFactory;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** The maps of attributes, and the attributes of new keys. */
class AttributeTest extends Base {
    @Test
    void aMapReturnsThePreviousValue() throws Exception {
        KeyAttributesMap map = new KeyAttributesMap();
        assertNull(map.get(LABEL));
        assertNull(map.put(LABEL, "first"));
        assertEquals("first", map.put(LABEL, "second"));
        map.putAll(new KeyAttributesMapBuilder().put(LABEL, "third").put(SIZE, 256).build());
        assertEquals(256, map.get(SIZE));
        assertEquals("third", map.remove(LABEL));
        assertNull(map.remove(LABEL));
    }

    @Test
    void aMapForAPairHasTwoParts() throws Exception {
        KeyPairAttributesMap pair = new KeyPairAttributesMapBuilder()
                .withPublic(Hsm.map(LABEL, "public"))
                .withPublic(TOKEN, true)
                .withPrivate(Hsm.map(LABEL, "private"))
                .withPrivate(SIGN, false)
                .build();
        pair.getPublic().put(VERIFY, false);
        pair.putAll(new KeyPairAttributesMap(Hsm.map(), Hsm.map(SIGN, true)));
        assertEquals("public", pair.getPublic().get(LABEL));
        assertEquals(true, pair.getPublic().get(TOKEN));
        assertEquals(false, pair.getPublic().get(VERIFY));
        assertEquals("private", pair.getPrivate().get(LABEL));
        assertEquals(true, pair.getPrivate().get(SIGN));
        assertNull(pair.getPrivate().get(TOKEN));
    }

    @Test
    void aValueOfAWrongTypeIsRefusedWithTheNameOfItsAttribute() throws Exception {
        KeyAttributesMap map = new KeyAttributesMap();
        for (KeyAttribute attribute : KeyAttribute.values()) {
            for (Object wrong : new Object[] {null, 1.5, attribute == LABEL || attribute == ID ? true : "true"}) {
                refused(AddAttributeException.class, attribute.name(), () -> map.put(attribute, wrong));
                assertNull(map.get(attribute));
            }
        }
        refused(AddAttributeException.class, "SIZE", () -> new KeyAttributesMapBuilder().put(SIZE, true));
        refused(AddAttributeException.class, "TOKEN", () -> new KeyPairAttributesMapBuilder().withPrivate(TOKEN, 1));
        refused(AddAttributeException.class, "VALUE", () -> map.put(VALUE, PASSWORD));
    }

    @Test
    @Tag(Admin.COMMAND)
    void newKeysHaveTheDefaultsOfCloudHsm() throws Exception {
        String label = label();
        Object[] permanent = {LABEL, label, TOKEN, true};
        KeyAttributesMap ofPublic = Hsm.map(MODULUS_BITS, 2048, PUBLIC_EXPONENT, new byte[] {1, 0, 1});
        ofPublic.putAll(Hsm.map(permanent));
        KeyPair pair = hsm.generatePair("RSA", ofPublic, Hsm.map(permanent));
        SecretKey generated = hsm.generate("AES", SIZE, 128, LABEL, label, TOKEN, true, ID, new byte[] {1, 2});
        SecretKey imported = hsm.secret("AES", bytes(16), permanent);
        String listed = Admin.keys(label);
        Hsm.destroy(pair.getPublic(), pair.getPrivate(), generated, imported);
        String names = "decrypt|derive|encrypt|extractable|local|private|sign|unwrap|verify|wrap|wrap-with-trusted";
        Set<String> found = new TreeSet<>();
        for (String attributes : Admin.all("\"attributes\":\\{([^}]*)", listed)) {
            found.add(String.join(" ", new TreeSet<>(Admin.all("\"(" + names + ")\":true", attributes))));
        }
        assertEquals(
                new TreeSet<>(Arrays.asList(
                        // Like cloudhsm-cli, the command lists public keys as extractable.
                        "encrypt extractable local private verify wrap",
                        "decrypt extractable local private sign unwrap",
                        "decrypt encrypt extractable local private sign unwrap verify wrap",
                        "decrypt encrypt extractable private sign unwrap verify wrap")),
                found);
        assertTrue(listed.contains("\"id\":\"0x0102\""), listed);
    }

    @Test
    void everyKeyNeedsALoginOnCloudHsm() throws Exception {
        String label = label();
        KeyAttributesMap size = Hsm.map(MLDSA_ALGORITHM, MldsaAlgorithm.MlDsa44, LABEL, label);
        hsm.generatePair("ML-DSA", size, size);
        hsm.generate("AES", SIZE, 128, LABEL, label, PRIVATE, false);
        assertEquals(3, hsm.count(LABEL, label, PRIVATE, true));
    }

    @Test
    @Tag(Admin.COMMAND)
    void newKeysAreSessionKeys() throws Exception {
        String label = label();
        hsm.generate("DESede", LABEL, label);
        hsm.secret("GenericSecret", bytes(20), LABEL, label);
        hsm.generatePair("EC", Hsm.map(LABEL, label, EC_PARAMS, EcParams.EC_CURVE_PRIME256), Hsm.map(LABEL, label));
        hsm.generatePair("Ed25519", Hsm.map(LABEL, label), Hsm.map(LABEL, label));
        assertEquals(6, hsm.count(LABEL, label, TOKEN, false));
        assertEquals(Arrays.asList("0"), Admin.all("\"total_key_count\":(\\d+)", Admin.keys(label)));
    }

    @Test
    void aUsageThatIsFalseIsRefusedWithItsName() throws Exception {
        String name = "AES/ECB/NoPadding";
        SecretKey key = hsm.generate("AES", SIZE, 128, ENCRYPT, false, DECRYPT, false, SIGN, false);
        refused("ENCRYPT", () -> hsm.cipher(name, ENCRYPT_MODE, key).doFinal(bytes(16)));
        refused("DECRYPT", () -> hsm.cipher(name, DECRYPT_MODE, key).doFinal(bytes(16)));
        refused("SIGN", () -> hsm.mac("AESCMAC", key).doFinal(bytes(16)));
        refused("SIGN", () -> hsm.sign("SHA256withECDSA", hsm.generateEc(SIGN, false).getPrivate(), bytes(5)));
        KeyPair pair = hsm.generatePair("EC", Hsm.map(EC_PARAMS, EcParams.EC_CURVE_PRIME256, VERIFY, false), Hsm.map());
        byte[] signed = hsm.sign("SHA256withECDSA", pair.getPrivate(), new byte[5]);
        refused("VERIFY", () -> hsm.verify("SHA256withECDSA", pair.getPublic(), new byte[5], signed));
    }

    @Test
    void aCallLeavesTheMapAndItsArraysAsTheyWere() throws Exception {
        byte[] value = bytes(16);
        byte[] expected = value.clone();
        KeyAttributesMap map = Hsm.map(VALUE, value);
        SecretKeyFactory factory = SecretKeyFactory.getInstance("AES", hsm.provider);
        factory.generateSecret(map);
        assertArrayEquals(expected, valueOf(hsm, factory.generateSecret(map)));
        assertArrayEquals(expected, value);
        assertNull(map.get(TOKEN));
    }
}
