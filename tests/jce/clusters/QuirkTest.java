import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.*;
import static javax.crypto.Cipher.DECRYPT_MODE;
import static javax.crypto.Cipher.ENCRYPT_MODE;
import static org.junit.jupiter.api.Assertions.*;

import com.amazonaws.cloudhsm.jce.jni.exception.AttributeException;
import com.amazonaws.cloudhsm.jce.jni.exception.DataException;
import com.amazonaws.cloudhsm.jce.jni.exception.KeyUsageException;
import java.security.InvalidKeyException;
import java.security.Key;
import java.security.KeyPair;
import java.security.spec.InvalidKeySpecException;
import java.util.Arrays;
import java.util.Collections;
import javax.crypto.AEADBadTagException;
import javax.crypto.Cipher;
import javax.crypto.spec.GCMParameterSpec;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** Quirks in the provider. The cluster `fips` has the usual ones; `jca` lacks `vendor-exceptions`. */
class QuirkTest extends Clusters {
    private static final String GCM = "AES/GCM/NoPadding";
    private static final String PROPERTY = "strongroom.awsExceptions";

    @AfterEach
    void clearProperty() {
        System.clearProperty(PROPERTY);
    }

    @Test
    void quirkGivesAwsExceptionsThatNameIt() throws Exception {
        assertFollowsAws(explicit("fips"), "--quirk vendor-exceptions=off");
    }

    @Test
    void clustersWithoutTheQuirkFollowTheJca() throws Exception {
        assertFollowsJca(explicit("jca"));
        assertFollowsJca(explicit("standard"));
    }

    @Test
    void propertyOverridesTheQuirkBothWays() throws Exception {
        System.setProperty(PROPERTY, "false");
        assertFollowsJca(explicit("fips"));
        System.setProperty(PROPERTY, "true");
        assertFollowsAws(explicit("jca"), PROPERTY + "=false");
    }

    @Test
    void fipsModeRefusesAWeakHashForEcdsa() throws Exception {
        Hsm hsm = explicit("fips");
        KeyPair pair = hsm.generateEc();
        refused("fips-strength", () -> hsm.sign("SHA1withECDSA", pair.getPrivate(), bytes(1)));
        assertPair(hsm, pair.getPublic(), pair.getPrivate());
    }

    @Test
    void labelHasAtMost127Characters() throws Exception {
        Hsm hsm = explicit("fips");
        String label = String.join("", Collections.nCopies(127, "a"));
        hsm.generate("AES", SIZE, 128, LABEL, label);
        refused("short-labels", () -> hsm.generate("AES", SIZE, 128, LABEL, label + "a"));
    }

    private void assertFollowsAws(Hsm hsm, String remedy) throws Exception {
        assertFailures(
                hsm, remedy, KeyUsageException.class, AttributeException.class, DataException.class, new byte[12]);
    }

    private void assertFollowsJca(Hsm hsm) throws Exception {
        assertFailures(
                hsm, "", InvalidKeyException.class, InvalidKeySpecException.class, AEADBadTagException.class, null);
    }

    private void assertFailures(
            Hsm hsm,
            String words,
            Class<? extends Exception> forbiddenUse,
            Class<? extends Exception> incompleteImport,
            Class<? extends Exception> badTag,
            byte[] earlyIv)
            throws Exception {
        Key forbidden = hsm.generate("AES", SIZE, 128, ENCRYPT, false);
        refused(forbiddenUse, words, () -> hsm.cipher(GCM, ENCRYPT_MODE, forbidden));
        refused(incompleteImport, words, () -> hsm.factory("RSA").generatePrivate(Hsm.map()));

        Key key = hsm.generate("AES", SIZE, 128);
        Cipher cipher = hsm.cipher(GCM, ENCRYPT_MODE, key);
        assertArrayEquals(earlyIv, cipher.getIV());
        byte[] sealed = cipher.doFinal(bytes(5));
        assertFalse(Arrays.equals(new byte[12], cipher.getIV()));
        cipher.init(DECRYPT_MODE, key, new GCMParameterSpec(128, new byte[12]));
        refused(badTag, words, () -> cipher.doFinal(sealed));
    }
}
