import static javax.crypto.Cipher.DECRYPT_MODE;
import static javax.crypto.Cipher.ENCRYPT_MODE;
import static org.junit.jupiter.api.Assertions.*;

import java.security.*;
import java.security.spec.AlgorithmParameterSpec;
import java.util.Arrays;
import java.util.HashSet;
import java.util.Set;
import javax.crypto.*;
import javax.crypto.spec.GCMParameterSpec;
import javax.crypto.spec.IvParameterSpec;
import javax.crypto.spec.SecretKeySpec;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;

/** AES and triple DES for data. */
class BlockCipherTest extends Base {
    private static final String GCM = "AES/GCM/NoPadding";
    private static final String CBC = "AES/CBC/PKCS5Padding";

    private final byte[] value = bytes(32);
    private SecretKey key;

    @BeforeEach
    void importKey() throws Exception {
        key = hsm.secret("AES", value);
    }

    @ParameterizedTest
    @CsvSource({
        "AES/CBC/NoPadding, 16", "AES/CBC/PKCS5Padding, 32", "AES/ECB/NoPadding, 24", "AES/ECB/PKCS5Padding, 16",
        "AES/CTR/NoPadding, 32", "DESede/CBC/NoPadding, 24", "DESede/CBC/PKCS5Padding, 24",
        "DESede/ECB/NoPadding, 24", "DESede/ECB/PKCS5Padding, 24"
    })
    void eachModeGivesTheJdksBytesHoweverTheDataArrives(String name, int keyLength) throws Exception {
        String algorithm = name.split("/")[0];
        int block = algorithm.equals("AES") ? 16 : 8;
        SecretKey software = new SecretKeySpec(bytes(keyLength), algorithm);
        SecretKey ours = hsm.secret(algorithm, software.getEncoded());
        IvParameterSpec iv = name.contains("ECB") ? null : new IvParameterSpec(bytes(block));
        // Each object serves all rounds, because doFinal must leave it as init did.
        Cipher encrypting = hsm.cipher(name, ENCRYPT_MODE, ours, iv);
        Cipher decrypting = hsm.cipher(name, DECRYPT_MODE, ours, iv);
        assertEquals(block, encrypting.getBlockSize());
        for (Feeding feeding : Feeding.values()) {
            // A node takes some 16 kB at once.
            for (int length : new int[] {0, block, random.nextInt(200), 16_200 + random.nextInt(200)}) {
                byte[] plain = bytes(name.endsWith("BC/NoPadding") || name.endsWith("CB/NoPadding")
                        ? length - length % block
                        : length);
                byte[] expected = Software.cipher(name, ENCRYPT_MODE, software, iv).doFinal(plain);
                String round = feeding + ", " + plain.length + " bytes";
                assertArrayEquals(expected, feeding.run(this, encrypting, plain), round);
                assertArrayEquals(plain, feeding.run(this, decrypting, expected), round);
            }
        }
    }

    @ParameterizedTest
    @ValueSource(ints = {1, 4, 8, 16})
    void theCounterOfCtrCarriesAcrossRequests(int fullBytes) throws Exception {
        byte[] counter = bytes(16);
        Arrays.fill(counter, 16 - fullBytes, 16, (byte) 0xff);
        counter[15] -= 2;
        IvParameterSpec iv = new IvParameterSpec(counter);
        byte[] plain = bytes(50_001);
        byte[] expected = Software.cipher("AES/CTR/NoPadding", ENCRYPT_MODE, Software.aes(value), iv).doFinal(plain);
        Cipher cipher = hsm.cipher("AES/CTR/NoPadding", ENCRYPT_MODE, key, iv);
        assertArrayEquals(expected, cipher.doFinal(plain));
        assertArrayEquals(expected, Feeding.PARTS.run(this, cipher, plain));
    }

    @Test
    void cbcTakesAMegabyteAndChoosesAnIvIfItGetsNone() throws Exception {
        byte[] plain = bytes(1 << 20);
        Cipher cipher = hsm.cipher(CBC, ENCRYPT_MODE, key);
        IvParameterSpec iv = new IvParameterSpec(cipher.getIV());
        byte[] sealed = cipher.doFinal(plain);
        assertArrayEquals(plain, Software.cipher(CBC, DECRYPT_MODE, Software.aes(value), iv).doFinal(sealed));
        cipher.init(DECRYPT_MODE, key, cipher.getParameters());
        assertArrayEquals(plain, cipher.doFinal(sealed));
        assertFalse(Arrays.equals(iv.getIV(), hsm.cipher(CBC, ENCRYPT_MODE, key).getIV()));
    }

    @Test
    void initForgetsTheDataOfAnUnfinishedOperation() throws Exception {
        IvParameterSpec iv = new IvParameterSpec(bytes(16));
        Cipher cipher = hsm.cipher(CBC, ENCRYPT_MODE, key, iv);
        byte[] expected = cipher.doFinal(value);
        cipher.update(bytes(37));
        cipher.init(ENCRYPT_MODE, key, iv);
        assertArrayEquals(expected, cipher.doFinal(value));
    }

    @Test
    void wrongLengthsPaddingsAndKeysGetTheExceptionsOfTheJca() throws Exception {
        IvParameterSpec iv = new IvParameterSpec(bytes(16));
        Cipher plain = hsm.cipher("AES/CBC/NoPadding", ENCRYPT_MODE, key, iv);
        byte[] zeros = plain.doFinal(new byte[32]);
        Cipher padded = hsm.cipher(CBC, DECRYPT_MODE, key, iv);
        refused(BadPaddingException.class, "", () -> padded.doFinal(zeros));
        refused(IllegalBlockSizeException.class, "", () -> plain.doFinal(bytes(17)));
        refused(IllegalBlockSizeException.class, "", () -> hsm.cipher(CBC, DECRYPT_MODE, key, iv).doFinal(bytes(17)));
        for (AlgorithmParameterSpec wrong : Arrays.asList(new IvParameterSpec(bytes(15)), Software.oaep("SHA-1"))) {
            refused(InvalidAlgorithmParameterException.class, "", () -> hsm.cipher(CBC, ENCRYPT_MODE, key, wrong));
        }
        refused(InvalidKeyException.class, "IV", () -> hsm.cipher(CBC, DECRYPT_MODE, key));
        for (Key wrong : new Key[] {Software.aes(value), hsm.generate("DESede"), rsa().getPublic()}) {
            refused(InvalidKeyException.class, "", () -> hsm.cipher(CBC, ENCRYPT_MODE, wrong, iv));
        }
        assertThrows(GeneralSecurityException.class, () -> Cipher.getInstance("AES/OFB/NoPadding", hsm.provider));
        assertThrows(GeneralSecurityException.class, () -> Cipher.getInstance("AES/GCM/PKCS5Padding", hsm.provider));
    }

    @ParameterizedTest
    @EnumSource(Feeding.class)
    void gcmAgreesWithTheJdkInBothDirections(Feeding feeding) throws Exception {
        for (int length : new int[] {0, 1, random.nextInt(2000), 15_900}) {
            byte[] plain = bytes(length);
            byte[] header = bytes(length == 1 ? 0 : random.nextInt(100));
            Cipher ours = hsm.cipher(GCM, ENCRYPT_MODE, key);
            split(header).forEach(ours::updateAAD);
            byte[] sealed = feeding.run(this, ours, plain);
            assertEquals(12, ours.getIV().length);
            assertArrayEquals(plain, softwareGcm(DECRYPT_MODE, ours.getIV(), header).doFinal(sealed));

            byte[] iv = bytes(12);
            ours.init(DECRYPT_MODE, key, new GCMParameterSpec(128, iv));
            split(header).forEach(part -> ours.updateAAD(buffer(part)));
            assertArrayEquals(plain, feeding.run(this, ours, softwareGcm(ENCRYPT_MODE, iv, header).doFinal(plain)));
        }
    }

    @Test
    void gcmIgnoresTheIvOfInitAndChoosesANewOneForEachMessage() throws Exception {
        Set<String> seen = new HashSet<>();
        for (byte[] ignored : new byte[][] {{}, new byte[12], new byte[16]}) {
            seen.add(Arrays.toString(ignored));
            Cipher cipher = hsm.cipher(GCM, ENCRYPT_MODE, key, new GCMParameterSpec(128, ignored));
            for (int round = 0; round < 2; round++) {
                byte[] sealed = cipher.doFinal(value);
                assertTrue(seen.add(Arrays.toString(cipher.getIV())));
                Cipher opening = Cipher.getInstance(GCM, hsm.provider);
                opening.init(DECRYPT_MODE, key, cipher.getParameters());
                assertArrayEquals(value, opening.doFinal(sealed));
            }
        }
    }

    @Test
    void gcmReturnsNothingOfAChangedMessage() throws Exception {
        byte[] iv = bytes(12);
        byte[] sealed = softwareGcm(ENCRYPT_MODE, iv, new byte[0]).doFinal(bytes(100));
        Cipher cipher = Cipher.getInstance(GCM, hsm.provider);
        for (byte[] wrong : new byte[][] {damaged(sealed), Arrays.copyOf(sealed, 115), bytes(15), {}}) {
            cipher.init(DECRYPT_MODE, key, new GCMParameterSpec(128, iv));
            assertEquals(0, join(cipher.update(wrong)).length);
            refused(AEADBadTagException.class, "", cipher::doFinal);
        }
        cipher.init(DECRYPT_MODE, key, new GCMParameterSpec(128, iv));
        cipher.updateAAD(bytes(1));
        refused(AEADBadTagException.class, "", () -> cipher.doFinal(sealed));
        cipher.init(DECRYPT_MODE, key, new GCMParameterSpec(128, iv));
        cipher.update(sealed);
        assertThrows(IllegalStateException.class, () -> cipher.updateAAD(bytes(1)));
        refused(InvalidKeyException.class, "", () -> cipher.init(DECRYPT_MODE, key));
    }

    @Test
    void gcmTakes16000Bytes() throws Exception {
        byte[] plain = bytes(16_000);
        Cipher cipher = hsm.cipher(GCM, ENCRYPT_MODE, key);
        byte[] sealed = cipher.doFinal(plain);
        cipher.init(DECRYPT_MODE, key, new GCMParameterSpec(128, cipher.getIV()));
        assertArrayEquals(plain, cipher.doFinal(sealed));
        refused("16", () -> hsm.cipher(GCM, ENCRYPT_MODE, key).doFinal(bytes(16_001)));
    }

    private Cipher softwareGcm(int mode, byte[] iv, byte[] header) throws Exception {
        Cipher cipher = Software.cipher(GCM, mode, Software.aes(value), new GCMParameterSpec(128, iv));
        cipher.updateAAD(header);
        return cipher;
    }
}
