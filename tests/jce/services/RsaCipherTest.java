import static javax.crypto.Cipher.DECRYPT_MODE;
import static javax.crypto.Cipher.ENCRYPT_MODE;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;

import java.security.InvalidKeyException;
import java.security.KeyPair;
import java.security.PublicKey;
import java.security.spec.MGF1ParameterSpec;
import java.util.Arrays;
import javax.crypto.BadPaddingException;
import javax.crypto.Cipher;
import javax.crypto.IllegalBlockSizeException;
import javax.crypto.spec.OAEPParameterSpec;
import javax.crypto.spec.PSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;

/** RSA for data. */
class RsaCipherTest extends Base {
    private static final String OAEP = "RSA/ECB/OAEPPadding";

    @ParameterizedTest
    @CsvSource({
        "PKCS1Padding,, 245", "OAEPPadding, SHA-1, 214", "OAEPWithSHA-1ANDMGF1Padding, SHA-1, 214",
        "OAEPWithSHA-224ANDMGF1Padding, SHA-224, 198", "OAEPWithSHA-256AndMGF1Padding, SHA-256, 190",
        "OAEPWithSHA-384ANDMGF1Padding, SHA-384, 158", "OAEPWithSHA-512ANDMGF1Padding, SHA-512, 126"
    })
    void eachPaddingAgreesWithTheJdkAndUsesOneHashForBothParts(String padding, String hash, int most) throws Exception {
        String name = "RSA/ECB/" + padding;
        String theirName = hash == null ? name : OAEP;
        OAEPParameterSpec spec = hash == null ? null : Software.oaep(hash);
        KeyPair software = Software.rsa();
        Cipher theirs = Software.cipher(theirName, DECRYPT_MODE, software.getPrivate(), spec);
        Cipher ours = hsm.cipher(name, DECRYPT_MODE, rsa().getPrivate());
        for (PublicKey key : Arrays.asList(rsa().getPublic(), software.getPublic())) {
            for (int length : new int[] {random.nextInt(most), most}) {
                byte[] plain = bytes(length);
                assertArrayEquals(plain, theirs.doFinal(hsm.cipher(name, ENCRYPT_MODE, key).doFinal(plain)));
                byte[] sealed = Software.cipher(theirName, ENCRYPT_MODE, software.getPublic(), spec).doFinal(plain);
                assertArrayEquals(plain, ours.doFinal(sealed));
            }
            Cipher cipher = hsm.cipher(name, ENCRYPT_MODE, key);
            refused(IllegalBlockSizeException.class, "", () -> cipher.doFinal(bytes(most + 1)));
        }
    }

    @ParameterizedTest
    @EnumSource(Feeding.class)
    void oaepTakesItsParametersHoweverTheDataArrives(Feeding feeding) throws Exception {
        OAEPParameterSpec spec = Software.oaep("SHA-256");
        byte[] plain = bytes(1 + random.nextInt(190));
        byte[] sealed = feeding.run(this, hsm.cipher(OAEP, ENCRYPT_MODE, rsa().getPublic(), spec), plain);
        Cipher theirs = Software.cipher(OAEP, DECRYPT_MODE, Software.rsa().getPrivate(), spec);
        assertArrayEquals(plain, theirs.doFinal(sealed));
        assertArrayEquals(plain, feeding.run(this, hsm.cipher(OAEP, DECRYPT_MODE, rsa().getPrivate(), spec), sealed));
    }

    @Test
    void withoutPaddingShortDataIsANumber() throws Exception {
        String name = "RSA/ECB/NoPadding";
        for (byte[] plain : new byte[][] {join(new byte[1], bytes(255)), bytes(20)}) {
            byte[] sealed = hsm.cipher(name, ENCRYPT_MODE, rsa().getPublic()).doFinal(plain);
            Cipher theirs = Software.cipher(name, ENCRYPT_MODE, Software.rsa().getPublic(), null);
            assertArrayEquals(theirs.doFinal(plain), sealed);
            byte[] opened = hsm.cipher(name, DECRYPT_MODE, rsa().getPrivate()).doFinal(sealed);
            assertArrayEquals(join(new byte[256 - plain.length], plain), opened);
        }
    }

    @Test
    void changedDataAndWrongKeysAreRefused() throws Exception {
        byte[] sealed = hsm.cipher(OAEP, ENCRYPT_MODE, rsa().getPublic()).doFinal(bytes(20));
        Cipher cipher = hsm.cipher(OAEP, DECRYPT_MODE, rsa().getPrivate());
        refused(BadPaddingException.class, "", () -> cipher.doFinal(damaged(sealed)));
        refused(IllegalBlockSizeException.class, "", () -> cipher.doFinal(join(sealed, bytes(1))));
        refused(InvalidKeyException.class, "", () -> cipher.init(DECRYPT_MODE, Software.rsa().getPrivate()));
        refused(InvalidKeyException.class, "", () -> cipher.init(DECRYPT_MODE, hsm.generateEc().getPrivate()));
        refused(InvalidKeyException.class, "", () -> cipher.init(DECRYPT_MODE, rsa().getPublic()));
        OAEPParameterSpec twoHashes =
                new OAEPParameterSpec("SHA-256", "MGF1", MGF1ParameterSpec.SHA1, PSource.PSpecified.DEFAULT);
        refused("", () -> hsm.cipher(OAEP, ENCRYPT_MODE, rsa().getPublic(), twoHashes).doFinal(bytes(20)));
    }
}
