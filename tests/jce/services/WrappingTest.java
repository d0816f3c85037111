import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.*;
import static javax.crypto.Cipher.DECRYPT_MODE;
import static javax.crypto.Cipher.ENCRYPT_MODE;
import static javax.crypto.Cipher.PRIVATE_KEY;
import static javax.crypto.Cipher.SECRET_KEY;
import static javax.crypto.Cipher.UNWRAP_MODE;
import static javax.crypto.Cipher.WRAP_MODE;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;

import com.amazonaws.cloudhsm.jce.provider.attributes.KeyType;
import java.security.*;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.Arrays;
import javax.crypto.Cipher;
import javax.crypto.KeyGenerator;
import javax.crypto.SecretKey;
import javax.crypto.spec.GCMParameterSpec;
import javax.crypto.spec.IvParameterSpec;
import javax.crypto.spec.OAEPParameterSpec;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Wrapping and unwrapping of keys. */
class WrappingTest extends Base {
    private static final String KWP = "AESWrap/ECB/ZeroPadding";
    private static final String GCM = "AES/GCM/NoPadding";

    private final byte[] value = bytes(32);
    private final byte[] payload = bytes(24);
    private SecretKey wrapping;
    private SecretKey wrapped;

    @BeforeEach
    void importKeys() throws Exception {
        wrapping = hsm.secret("AES", value);
        wrapped = hsm.secret("GenericSecret", payload);
    }

    @ParameterizedTest
    @CsvSource({"NoPadding, 8", "PKCS5Padding, 1", "PKCS5Padding, 8", "ZeroPadding, 1", "ZeroPadding, 8"})
    void aesWrapGivesTheBytesOfTheSoftware(String padding, int step) throws Exception {
        String name = "AESWrap/ECB/" + padding;
        Cipher cipher = hsm.cipher(name, WRAP_MODE, wrapping);
        for (int round = 0; round < 3; round++) {
            byte[] secret = bytes(16 + step * random.nextInt(40));
            byte[] filler = new byte[padding.equals("PKCS5Padding") ? 8 - secret.length % 8 : 0];
            Arrays.fill(filler, (byte) filler.length);
            byte[] expected = padding.equals("ZeroPadding")
                    ? Software.kwp(ENCRYPT_MODE, value, secret)
                    : Software.cipher("AESWrap", WRAP_MODE, Software.aes(value), null)
                            .wrap(Software.aes(join(secret, filler)));
            assertArrayEquals(expected, cipher.wrap(hsm.secret("GenericSecret", secret)));
            assertUnwraps(secret, hsm.cipher(name, UNWRAP_MODE, wrapping), expected);
        }
    }

    @Test
    void gcmWrapsWithAnIvOfTheHsm() throws Exception {
        Cipher cipher = hsm.cipher(GCM, WRAP_MODE, wrapping, new GCMParameterSpec(128, new byte[0]));
        byte[] sealed = cipher.wrap(wrapped);
        GCMParameterSpec spec = new GCMParameterSpec(128, cipher.getIV());
        assertArrayEquals(payload, Software.cipher(GCM, DECRYPT_MODE, Software.aes(value), spec).doFinal(sealed));
        spec = new GCMParameterSpec(128, bytes(12));
        cipher.init(UNWRAP_MODE, wrapping, spec);
        assertUnwraps(payload, cipher, Software.cipher(GCM, ENCRYPT_MODE, Software.aes(value), spec).doFinal(payload));
    }

    @Test
    void cbcUnwrapsButDoesNotWrap() throws Exception {
        String name = "AES/CBC/NoPadding";
        IvParameterSpec iv = new IvParameterSpec(bytes(16));
        byte[] secret = bytes(32);
        byte[] sealed = Software.cipher(name, ENCRYPT_MODE, Software.aes(value), iv).doFinal(secret);
        Key key = hsm.cipher(name, UNWRAP_MODE, wrapping, iv).unwrap(sealed, "AES", SECRET_KEY);
        assertEquals("AES", key.getAlgorithm());
        assertArrayEquals(secret, valueOf(hsm, key));
        refused(Exception.class, "", () -> hsm.cipher(name, WRAP_MODE, wrapping, iv).wrap(key));
    }

    @ParameterizedTest
    @CsvSource({
        "PKCS1Padding,", "OAEPPadding, SHA-1", "OAEPWithSHA-1ANDMGF1Padding, SHA-1",
        "OAEPWithSHA-224ANDMGF1Padding, SHA-224", "OAEPWithSHA-256ANDMGF1Padding, SHA-256",
        "OAEPWithSHA-384ANDMGF1Padding, SHA-384", "OAEPWithSHA-512ANDMGF1Padding, SHA-512"
    })
    void rsaWrapsAloneAndWithAes(String padding, String hash) throws Exception {
        String name = hash == null ? "RSA/ECB/PKCS1Padding" : "RSA/ECB/OAEPPadding";
        OAEPParameterSpec spec = hash == null ? null : Software.oaep(hash);
        Cipher sealing = Software.cipher(name, ENCRYPT_MODE, Software.rsa().getPublic(), spec);
        Cipher opening = Software.cipher(name, DECRYPT_MODE, Software.rsa().getPrivate(), spec);
        byte[] sealed = hsm.cipher("RSA/ECB/" + padding, WRAP_MODE, rsa().getPublic()).wrap(wrapped);
        assertArrayEquals(payload, opening.doFinal(sealed));
        Cipher ours = hsm.cipher("RSA/ECB/" + padding, UNWRAP_MODE, rsa().getPrivate());
        assertUnwraps(payload, ours, sealing.doFinal(payload));
        if (hash == null) {
            return;
        }
        // PKCS#11's CKM_RSA_AES_KEY_WRAP: an AES key under OAEP, then the payload under that key.
        sealed = hsm.cipher("RSAAESWrap/ECB/" + padding, WRAP_MODE, rsa().getPublic()).wrap(wrapped);
        byte[] rest = Arrays.copyOfRange(sealed, 256, sealed.length);
        assertArrayEquals(payload, Software.kwp(DECRYPT_MODE, opening.doFinal(sealed, 0, 256), rest));
        ours = hsm.cipher("RSAAESWrap/ECB/" + padding, UNWRAP_MODE, rsa().getPrivate());
        assertUnwraps(payload, ours, join(sealing.doFinal(value), Software.kwp(ENCRYPT_MODE, value, payload)));
    }

    @Test
    void rsaUnwrapsWithTheParametersOfOaep() throws Exception {
        String name = "RSA/ECB/OAEPPadding";
        OAEPParameterSpec spec = Software.oaep("SHA-256");
        byte[] sealed = Software.cipher(name, ENCRYPT_MODE, Software.rsa().getPublic(), spec).doFinal(payload);
        assertUnwraps(payload, hsm.cipher(name, UNWRAP_MODE, rsa().getPrivate(), spec), sealed);
    }

    @ParameterizedTest
    @ValueSource(strings = {"RSA", "EC", "Ed25519"})
    void privateKeysTravelAsPkcs8(String type) throws Exception {
        KeyPair pair =
                type.equals("RSA") ? Software.rsa() : type.equals("EC") ? Software.ec("secp384r1") : Software.ed25519();
        byte[] sealed = Software.kwp(ENCRYPT_MODE, value, pair.getPrivate().getEncoded());
        Key key = hsm.cipher(KWP, UNWRAP_MODE, wrapping).unwrap(sealed, type, PRIVATE_KEY);
        assertPair(hsm, pair.getPublic(), key);
        PrivateKey back = KeyFactory.getInstance(type, Software.of("KeyFactory", type))
                .generatePrivate(new PKCS8EncodedKeySpec(valueOf(hsm, key)));
        assertPair(hsm, pair.getPublic(), hsm.factory(type).translateKey(back));
    }

    @Test
    @Tag(Admin.COMMAND)
    void anUnwrappedKeyHasTheDefaultsOrTheAttributesOfInit() throws Exception {
        byte[] withParity = KeyGenerator.getInstance("DESede", "SunJCE").generateKey().getEncoded();
        byte[] sealed = Software.kwp(ENCRYPT_MODE, value, withParity);
        String label = label();
        hsm.cipher(KWP, UNWRAP_MODE, wrapping, Hsm.map(LABEL, label)).unwrap(sealed, "DESede", SECRET_KEY);
        assertEquals(1, hsm.count(LABEL, label, KEY_TYPE, KeyType.DESEDE, TOKEN, false, ENCRYPT, true));
        Key key = hsm.cipher(KWP, UNWRAP_MODE, wrapping, Hsm.map(LABEL, label, TOKEN, true, EXTRACTABLE, false))
                .unwrap(sealed, "AES", SECRET_KEY);
        assertEquals(Arrays.asList("false"), Admin.all("\"extractable\":(\\w+)", Admin.keys(label)));
        Hsm.destroy(key);
    }

    @Test
    void keysThatMustNotLeaveOrWrapAreRefused() throws Exception {
        Cipher cipher = hsm.cipher(KWP, WRAP_MODE, wrapping);
        refused(InvalidKeyException.class, "Non CloudHsm key", () -> cipher.wrap(Software.aes(payload)));
        refused(InvalidKeyException.class, "", () -> hsm.cipher(KWP, WRAP_MODE, Software.aes(value)));
        refused("EXTRACTABLE", () -> cipher.wrap(hsm.secret("AES", payload, EXTRACTABLE, false)));
        refused("TRUSTED", () -> cipher.wrap(hsm.generate("AES", SIZE, 128, WRAP_WITH_TRUSTED, true)));
        SecretKey useless = hsm.secret("AES", value, WRAP, false, UNWRAP, false);
        byte[] sealed = cipher.wrap(wrapped);
        refused("WRAP", () -> hsm.cipher(KWP, WRAP_MODE, useless).wrap(wrapped));
        refused("UNWRAP", () -> hsm.cipher(KWP, UNWRAP_MODE, useless).unwrap(sealed, "AES", SECRET_KEY));
        refused(Exception.class, "", () -> hsm.cipher(KWP, ENCRYPT_MODE, wrapping).doFinal(payload));
        refused("", () -> hsm.cipher("AESWrap/ECB/NoPadding", WRAP_MODE, wrapping)
                .wrap(hsm.secret("GenericSecret", bytes(21))));
    }

    @Test
    void changedOrUnfittingDataGivesNoKey() throws Exception {
        Cipher cipher = hsm.cipher(KWP, UNWRAP_MODE, wrapping);
        byte[] sealed = Software.kwp(ENCRYPT_MODE, value, bytes(20));
        refused(InvalidKeyException.class, "", () -> cipher.unwrap(damaged(sealed), "HmacSHA1", SECRET_KEY));
        refused(InvalidKeyException.class, "", () -> cipher.unwrap(bytes(7), "HmacSHA1", SECRET_KEY));
        refused(InvalidKeyException.class, "", () -> cipher.unwrap(sealed, "AES", SECRET_KEY));
        refused(InvalidKeyException.class, "", () -> cipher.unwrap(sealed, "RSA", PRIVATE_KEY));
        refused(NoSuchAlgorithmException.class, "Blowfish", () -> cipher.unwrap(sealed, "Blowfish", SECRET_KEY));
    }

    private void assertUnwraps(byte[] expected, Cipher cipher, byte[] sealed) throws Exception {
        Key key = cipher.unwrap(sealed, "HmacSHA1", SECRET_KEY);
        assertArrayEquals(Software.mac("HmacSHA1", expected, value), hsm.mac("HmacSHA1", key).doFinal(value));
        Hsm.destroy(key);
    }
}
