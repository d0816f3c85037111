import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.*;
import static javax.crypto.Cipher.DECRYPT_MODE;
import static javax.crypto.Cipher.ENCRYPT_MODE;
import static javax.crypto.Cipher.SECRET_KEY;
import static javax.crypto.Cipher.UNWRAP_MODE;
import static javax.crypto.Cipher.WRAP_MODE;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.security.Key;
import java.security.KeyPair;
import javax.crypto.Cipher;
import javax.crypto.SecretKey;
import javax.crypto.spec.GCMParameterSpec;
import org.junit.jupiter.api.Test;

/** FIPS mode, and the profiles `standard` and `strict`. */
class ProfileTest extends Clusters {
    private static final String GCM = "AES/GCM/NoPadding";
    private static final String KWP = "AESWrap/ECB/ZeroPadding";

    @Test
    void fipsModeRefusesTripleDesPkcs1EncryptionAndEd25519() throws Exception {
        Hsm hsm = explicit("fips");
        KeyPair pair = hsm.copy("RSA", Software.rsa());
        String pkcs1 = "RSA/ECB/PKCS1Padding";
        byte[] sealed = Software.cipher(pkcs1, ENCRYPT_MODE, Software.rsa().getPublic(), null).doFinal(bytes(16));
        refused("FIPS", () -> hsm.generate("DESede"));
        refused("FIPS", () -> hsm.generatePair("Ed25519", Hsm.map(), Hsm.map()));
        refused("FIPS", () -> hsm.cipher(pkcs1, ENCRYPT_MODE, pair.getPublic()).doFinal(bytes(16)));
        refused("FIPS", () -> hsm.cipher(pkcs1, DECRYPT_MODE, pair.getPrivate()).doFinal(sealed));
        refused("FIPS", () -> hsm.cipher(pkcs1, UNWRAP_MODE, pair.getPrivate()).unwrap(sealed, "AES", SECRET_KEY));
        assertPair(hsm, pair.getPublic(), pair.getPrivate());
        assertGcm(hsm, 100);
    }

    @Test
    void standardHasNoLimitsOfCloudHsm() throws Exception {
        Hsm hsm = explicit("standard", "clear_key_extraction = true");
        assertGcm(hsm, 300_000);
        SecretKey key = hsm.generate("HmacSHA256", SIZE, 256);
        byte[] data = bytes(300_000);
        assertArrayEquals(Software.mac("HmacSHA256", key.getEncoded(), data), hsm.mac("HmacSHA256", key).doFinal(data));
        KeyPair pair = hsm.generateEc();
        assertPair(hsm, pair.getPublic(), pair.getPrivate());
        pair = hsm.generatePair("Ed25519", Hsm.map(), Hsm.map());
        assertTrue(Software.verify("Ed25519", pair.getPublic(), data, hsm.sign("Ed25519", pair.getPrivate(), data)));
        refused("", () -> hsm.mac("HmacSHA256", key).doFinal(new byte[(16 << 20) + 1]));
    }

    @Test
    void strictWorksWithKeysThatHaveOnePurpose() throws Exception {
        Hsm hsm = explicit("strict", "clear_key_extraction = true");
        assertGcm(hsm, 100);
        KeyPair pair = hsm.copy("RSA", Software.rsa());
        assertPair(hsm, pair.getPublic(), pair.getPrivate());
        assertTrue(hsm.verify(
                "SHA256withRSA",
                Software.rsa().getPublic(),
                new byte[3],
                hsm.sign("SHA256withRSA", pair.getPrivate(), new byte[3])));
        SecretKey key = hsm.generate("AES", SIZE, 256);
        assertNull(key.getEncoded());
        SecretKey wrapping = hsm.generate(
                "AES", SIZE, 256, WRAP, true, UNWRAP, true, ENCRYPT, false, DECRYPT, false, SIGN, false, VERIFY, false,
                EXTRACTABLE, false);
        byte[] wrapped = hsm.cipher(KWP, WRAP_MODE, wrapping).wrap(key);
        Key copy = hsm.cipher(KWP, UNWRAP_MODE, wrapping).unwrap(wrapped, "AES", SECRET_KEY);
        assertArrayEquals(hsm.mac("AESCMAC", key).doFinal(), hsm.mac("AESCMAC", copy).doFinal());
        refused("WRAP", () -> hsm.generate("AES", SIZE, 256, WRAP, true, DECRYPT, true));
    }

    private void assertGcm(Hsm hsm, int length) throws Exception {
        byte[] value = bytes(16);
        byte[] plain = bytes(length);
        SecretKey key = hsm.secret("AES", value);
        Cipher cipher = hsm.cipher(GCM, ENCRYPT_MODE, key);
        byte[] sealed = cipher.doFinal(plain);
        GCMParameterSpec spec = new GCMParameterSpec(128, cipher.getIV());
        assertArrayEquals(plain, Software.cipher(GCM, DECRYPT_MODE, Software.aes(value), spec).doFinal(sealed));
        assertArrayEquals(plain, hsm.cipher(GCM, DECRYPT_MODE, key, spec).doFinal(sealed));
    }
}
