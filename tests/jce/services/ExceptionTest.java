import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.*;
import static javax.crypto.Cipher.*;
import static org.junit.jupiter.api.Assertions.*;

import com.amazonaws.cloudhsm.jce.jni.exception.AttributeException;
import com.amazonaws.cloudhsm.jce.jni.exception.DataException;
import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import com.amazonaws.cloudhsm.jce.jni.exception.KeyUsageException;
import java.security.InvalidKeyException;
import java.security.Key;
import java.security.spec.InvalidKeySpecException;
import javax.crypto.AEADBadTagException;
import javax.crypto.Cipher;
import javax.crypto.spec.GCMParameterSpec;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** The failures for which AWS has unchecked exceptions, with and without `strongroom.awsExceptions`. */
class ExceptionTest extends Base {
    private static final String GCM = "AES/GCM/NoPadding";
    private static final String RSA = "RSA/ECB/PKCS1Padding";

    @Test
    @Tag(Admin.COMMAND)
    void forbiddenUseIsAKeyUsageExceptionOnRequest() throws Exception {
        Key key = hsm.generateEc(SIGN, false).getPrivate();
        assertForbidden("SIGN is false", () -> hsm.sign("SHA256withECDSA", key, bytes(1)));

        String label = label();
        Key changed = hsm.generate("AES", SIZE, 128, LABEL, label, TOKEN, true);
        Admin.run("key", "set-attribute", "--filter", "attr.label=" + label, "--name", "encrypt", "--value", "false");
        assertBoth(InternalException.class, KeyUsageException.class, "CKR_KEY_FUNCTION_NOT_PERMITTED", () -> {
            hsm.cipher(GCM, ENCRYPT_MODE, changed).doFinal(bytes(1));
        });
        Hsm.destroy(changed);
    }

    @Test
    void wrongHalfOfAnRsaPairIsRefusedWithARemedy() throws Exception {
        assertForbidden("sign, use the Signature NONEwithRSA", () -> hsm.cipher(RSA, ENCRYPT_MODE, rsa().getPrivate()));
        assertForbidden("verify, use the Signature", () -> hsm.cipher(RSA, DECRYPT_MODE, Software.rsa().getPublic()));
        assertForbidden("needs the public key", () -> hsm.cipher(RSA, WRAP_MODE, rsa().getPrivate()));
        assertForbidden("needs the private key", () -> hsm.cipher(RSA, UNWRAP_MODE, rsa().getPublic()));
        byte[] data = bytes(51);
        assertArrayEquals(
                Software.cipher(RSA, ENCRYPT_MODE, Software.rsa().getPrivate(), null).doFinal(data),
                hsm.sign("NONEwithRSA", rsa().getPrivate(), data));
    }

    @Test
    void incompleteImportIsAnAttributeExceptionOnRequest() {
        assertBoth(InvalidKeySpecException.class, AttributeException.class, "MODULUS is missing", () -> {
            hsm.factory("RSA").generatePrivate(Hsm.map());
        });
    }

    @Test
    void ivIsNullBeforeDoFinalAndAWrongOneIsADataExceptionOnRequest() throws Exception {
        Key key = hsm.generate("AES", SIZE, 128);
        Cipher cipher = hsm.cipher(GCM, ENCRYPT_MODE, key);
        assertNull(cipher.getIV());
        byte[] sealed = cipher.doFinal(bytes(5));
        cipher.init(DECRYPT_MODE, key, new GCMParameterSpec(128, new byte[12]));
        assertBoth(AEADBadTagException.class, DataException.class, "CKR_", () -> cipher.doFinal(sealed));
        assertBoth(AEADBadTagException.class, DataException.class, "shorter", () -> cipher.doFinal(bytes(3)));
    }

    private static void assertForbidden(String words, Executable call) {
        assertBoth(InvalidKeyException.class, KeyUsageException.class, words, call);
    }

    private static void assertBoth(
            Class<? extends Exception> usual, Class<? extends RuntimeException> ofAws, String words, Executable call) {
        refused(usual, words, call);
        System.setProperty("strongroom.awsExceptions", "true");
        try {
            refused(ofAws, words, call);
        } finally {
            System.clearProperty("strongroom.awsExceptions");
        }
    }
}
