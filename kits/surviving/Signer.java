import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.KeyStoreException;
import java.security.PrivateKey;
import java.security.Provider;
import java.security.ProviderException;
import java.security.Security;
import java.security.Signature;
import java.util.concurrent.ThreadLocalRandom;

/**
 * Signs a file with the EC key {@code signing}, which needs a certificate, and survives failures of the HSM.
 * docs/guides/surviving-hsm-failures.md explains it.
 *
 * <pre>PKCS11_MODULE=... PKCS11_PIN=... java Signer.java FILE SIGNATURE</pre>
 */
final class Signer {
    private static final int ATTEMPTS = 6;

    private Provider provider;
    private PrivateKey key;

    public static void main(String[] arguments) throws Exception {
        if (arguments.length != 2) {
            System.err.println("usage: PKCS11_MODULE=... PKCS11_PIN=... java Signer.java FILE SIGNATURE");
            System.exit(1);
        }
        save(Path.of(arguments[1]), new Signer().sign(Files.readAllBytes(Path.of(arguments[0]))));
    }

    byte[] sign(byte[] data) throws GeneralSecurityException, IOException, InterruptedException {
        for (int attempt = 1, pauseMs = 50; ; attempt++, pauseMs *= 2) {
            try {
                if (key == null) connect();
                Signature signature = Signature.getInstance("SHA256withECDSA", provider);
                signature.initSign(key);
                signature.update(data);
                return signature.sign();
            } catch (GeneralSecurityException | IOException | ProviderException error) {
                key = null;
                if (attempt == ATTEMPTS || isPinRefused(error)) throw error;
                Thread.sleep(pauseMs + ThreadLocalRandom.current().nextInt(pauseMs));
            }
        }
    }

    private void connect() throws GeneralSecurityException, IOException {
        String configuration = "--name = HSM\nlibrary = " + System.getenv("PKCS11_MODULE");
        provider = Security.getProvider("SunPKCS11").configure(configuration);
        KeyStore store = KeyStore.getInstance("PKCS11", provider);
        store.load(null, System.getenv("PKCS11_PIN").toCharArray());
        key = (PrivateKey) store.getKey("signing", null);
        if (key == null) throw new KeyStoreException("the token has no key `signing`");
    }

    /** Reads the return code from the messages, because the JDK doesn't export the class that has it. */
    private static boolean isPinRefused(Throwable error) {
        return error != null && (error.toString().contains("CKR_PIN_") || isPinRefused(error.getCause()));
    }

    private static void save(Path path, byte[] data) throws IOException {
        Path temporary = Files.createTempFile(path.toAbsolutePath().getParent(), null, null);
        try {
            Files.write(temporary, data, StandardOpenOption.WRITE, StandardOpenOption.SYNC);
            Files.move(temporary, path, StandardCopyOption.ATOMIC_MOVE);
        } finally {
            Files.deleteIfExists(temporary);
        }
    }
}
