import static javax.crypto.Cipher.DECRYPT_MODE;
import static javax.crypto.Cipher.WRAP_MODE;
import static org.junit.jupiter.api.Assertions.*;

import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import java.io.ByteArrayOutputStream;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.ByteBuffer;
import java.security.*;
import java.util.*;
import javax.crypto.SecretKey;
import org.junit.jupiter.api.function.Executable;

/** Random data and assertions for all tests. The variable SEED chooses other data. */
abstract class Checks {
    static final String PASSWORD = "never-print-this";

    final Random random = new Random(Long.parseLong(System.getenv().getOrDefault("SEED", "31")));

    byte[] bytes(int length) {
        byte[] bytes = new byte[length];
        random.nextBytes(bytes);
        return bytes;
    }

    /** Cuts data into parts of random lengths, some of which are empty or short. */
    List<byte[]> split(byte[] data) {
        List<byte[]> parts = new ArrayList<>();
        int at = 0;
        do {
            int most = random.nextBoolean() ? 34 : data.length + 2;
            int end = Math.min(data.length, at + random.nextInt(most));
            parts.add(Arrays.copyOfRange(data, at, end));
            at = end;
        } while (at < data.length);
        return parts;
    }

    /** Returns data in a buffer that is direct, read-only, or a part of a longer array. */
    ByteBuffer buffer(byte[] data) {
        switch (random.nextInt(3)) {
            case 0:
                ByteBuffer direct = ByteBuffer.allocateDirect(data.length).put(data);
                direct.flip();
                return direct;
            case 1:
                return ByteBuffer.wrap(data).asReadOnlyBuffer();
            default:
                return ByteBuffer.wrap(join(bytes(3), data, bytes(2)), 3, data.length).slice();
        }
    }

    /** Returns a copy with one wrong bit. */
    byte[] damaged(byte[] data) {
        byte[] copy = data.clone();
        copy[random.nextInt(copy.length)] ^= (byte) (1 << random.nextInt(8));
        return copy;
    }

    static byte[] join(byte[]... parts) {
        ByteArrayOutputStream all = new ByteArrayOutputStream();
        for (byte[] part : parts) {
            if (part != null) {
                all.write(part, 0, part.length);
            }
        }
        return all.toByteArray();
    }

    /** Returns a label that no other key has, though several processes use the cluster. */
    static String label() {
        return "Key-" + UUID.randomUUID();
    }

    /** Checks that a call throws, that the message has some words, and that no cause tells the password. */
    static <T extends Throwable> T refused(Class<T> type, String words, Executable call) {
        T thrown = assertThrows(type, call, words);
        StringWriter trace = new StringWriter();
        thrown.printStackTrace(new PrintWriter(trace));
        assertNotNull(thrown.getMessage(), trace.toString());
        assertTrue(thrown.getMessage().contains(words), "The message lacks \"" + words + "\": " + trace);
        assertFalse(trace.toString().contains(PASSWORD), "A message has the password");
        return thrown;
    }

    /** Checks a refusal for which neither AWS nor the JCA names the exception: it's the JCA's or the provider's. */
    static void refused(String words, Executable call) {
        Exception thrown = refused(Exception.class, words, call);
        assertTrue(
                thrown instanceof GeneralSecurityException
                        || thrown instanceof InvalidParameterException
                        || thrown instanceof InternalException,
                thrown.toString());
    }

    /** Returns the value of a key that can be wrapped. */
    byte[] valueOf(Hsm hsm, Key key) throws Exception {
        byte[] value = bytes(32);
        SecretKey wrapping = hsm.secret("AES", value);
        byte[] wrapped = hsm.cipher("AESWrap/ECB/ZeroPadding", WRAP_MODE, wrapping).wrap(key);
        wrapping.destroy();
        return Software.kwp(DECRYPT_MODE, value, wrapped);
    }

    /** Checks that a private key of the HSM belongs to a public key. */
    void assertPair(Hsm hsm, PublicKey publicKey, Key privateKey) throws Exception {
        String type = publicKey.getAlgorithm();
        String name = type.equals("RSA") ? "SHA256withRSA" : type.equals("EC") ? "SHA256withECDSA" : "Ed25519";
        byte[] data = bytes(40);
        assertTrue(Software.verify(name, publicKey, data, hsm.sign(name, privateKey, data)));
    }
}
