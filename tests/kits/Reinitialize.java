import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.security.KeyStore;
import java.security.Provider;
import java.security.Security;
import java.security.Signature;
import java.util.Arrays;
import javax.crypto.Cipher;
import javax.crypto.KeyGenerator;
import javax.crypto.SecretKey;
import javax.crypto.spec.IvParameterSpec;

/**
 * Initializes a signature and a cipher twice, so that SunPKCS11 cancels their first operations. The arguments are
 * the PIN and lines of the provider's configuration.
 */
public final class Reinitialize {
    private static final String USAGES = """
            attributes(*, CKO_PRIVATE_KEY, *) = { CKA_SIGN = true }
            attributes(*, CKO_PUBLIC_KEY, *) = { CKA_VERIFY = true }
            attributes(*, CKO_SECRET_KEY, CKK_AES) = { CKA_ENCRYPT = true CKA_DECRYPT = true }
            """;
    private static final byte[] DATA = new byte[32];

    private Reinitialize() {}

    public static void main(String[] arguments) throws Exception {
        String lines = String.join("\n", Arrays.copyOfRange(arguments, 1, arguments.length));
        Provider provider = Security.getProvider("SunPKCS11").configure("--name = Test\n" + USAGES + lines);
        KeyStore.getInstance("PKCS11", provider).load(null, arguments[0].toCharArray());

        System.out.println("signs: " + signs(provider) + ", encrypts: " + encrypts(provider));
    }

    private static boolean signs(Provider provider) throws Exception {
        KeyPairGenerator generator = KeyPairGenerator.getInstance("EC", provider);
        generator.initialize(256);
        KeyPair pair = generator.generateKeyPair();

        Signature signature = Signature.getInstance("SHA256withECDSA", provider);
        signature.initSign(pair.getPrivate());
        signature.update(DATA);
        signature.initSign(pair.getPrivate());
        signature.update(DATA);
        byte[] signed = signature.sign();

        signature.initVerify(pair.getPublic());
        signature.initVerify(pair.getPublic());
        signature.update(DATA);
        return signature.verify(signed);
    }

    private static boolean encrypts(Provider provider) throws Exception {
        KeyGenerator generator = KeyGenerator.getInstance("AES", provider);
        generator.init(256);
        SecretKey key = generator.generateKey();
        IvParameterSpec iv = new IvParameterSpec(new byte[16]);

        Cipher cipher = Cipher.getInstance("AES/CBC/NoPadding", provider);
        cipher.init(Cipher.ENCRYPT_MODE, key, iv);
        cipher.update(DATA);
        cipher.init(Cipher.ENCRYPT_MODE, key, iv);
        byte[] encrypted = cipher.doFinal(DATA);

        cipher.init(Cipher.DECRYPT_MODE, key, iv);
        cipher.init(Cipher.DECRYPT_MODE, key, iv);
        return Arrays.equals(DATA, cipher.doFinal(encrypted));
    }
}
