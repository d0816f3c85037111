import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.security.GeneralSecurityException;
import java.security.Key;
import java.security.KeyStore;
import java.security.Provider;
import java.security.ProviderException;
import java.security.SecureRandom;
import java.security.Security;
import javax.crypto.Cipher;
import javax.crypto.spec.GCMParameterSpec;

/**
 * Encrypts two files with SunPKCS11. It goes on after a file that fails, and its exit code says so.
 *
 * <p>The mistake: its exit code is 0 if any file was encrypted.
 */
final class Archive {
    private Archive() {}

    public static void main(String[] arguments) throws Exception {
        boolean mistaken = arguments[0].equals("mistaken");
        String configuration = "--name = HSM\nlibrary = ".concat(System.getenv("PKCS11_MODULE"));
        Provider provider = Security.getProvider("SunPKCS11").configure(configuration);
        KeyStore store = KeyStore.getInstance("PKCS11", provider);
        store.load(null, System.getenv("PKCS11_PIN").toCharArray());
        Key key = store.getKey("storage", null);

        String[] names = {"contract.txt", "letter.txt"};
        int encrypted = 0;
        for (String name : names) {
            try {
                save(name.concat(".enc"), encrypt(provider, key, Files.readAllBytes(Path.of(name))));
                encrypted++;
            } catch (GeneralSecurityException | ProviderException error) {
                error.printStackTrace();
            }
        }
        System.exit(encrypted >= (mistaken ? 1 : names.length) ? 0 : 1);
    }

    private static byte[] encrypt(Provider provider, Key key, byte[] data) throws GeneralSecurityException {
        byte[] nonce = new byte[12];
        new SecureRandom().nextBytes(nonce);
        Cipher cipher = Cipher.getInstance("AES/GCM/NoPadding", provider);
        cipher.init(Cipher.ENCRYPT_MODE, key, new GCMParameterSpec(128, nonce));
        byte[] encrypted = cipher.doFinal(data);
        return ByteBuffer.allocate(nonce.length + encrypted.length).put(nonce).put(encrypted).array();
    }

    private static void save(String name, byte[] data) throws IOException {
        Path temporary = Files.write(Path.of(name.concat(".part")), data);
        Files.move(temporary, Path.of(name), StandardCopyOption.ATOMIC_MOVE);
    }
}
