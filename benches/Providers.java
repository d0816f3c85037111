import com.amazonaws.cloudhsm.jce.provider.CloudHsmProvider;
import com.amazonaws.cloudhsm.jce.provider.KeyStoreWithAttributes;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyType;
import com.amazonaws.cloudhsm.jce.provider.attributes.ObjectClassType;
import java.nio.ByteBuffer;
import java.security.GeneralSecurityException;
import java.security.Key;
import java.security.KeyFactory;
import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.Provider;
import java.security.PublicKey;
import java.security.Security;
import java.security.Signature;
import java.security.spec.X509EncodedKeySpec;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicLong;
import javax.crypto.Cipher;
import javax.crypto.KeyGenerator;
import javax.crypto.Mac;
import javax.crypto.spec.GCMParameterSpec;

/**
 * Measures the JCE provider and SunPKCS11 with the same token keys, for providers.py.
 *
 * <p>The arguments are SunPKCS11's configuration, the number of rounds, and their length in seconds. Each line of
 * output is a round: operation, threads, provider and operations a second, with tabs between them.
 */
public final class Providers {
    private static final byte[] SHORT = new byte[64];
    private static final byte[] LONG = new byte[1024];
    private static final int[] THREADS = {1, 16};
    private static final AtomicLong IVS = new AtomicLong();

    private final Provider sun;
    private final Provider own;
    private final ExecutorService pool = Executors.newCachedThreadPool();

    /** A provider and its object for a key. */
    private record Side(Provider provider, Key key) {}

    /** An operation. `start` makes the objects of one thread; `check` gets a result of either provider. */
    private record Work(String name, List<Side> sides, Start start, Check check) {}

    private interface Start {
        Callable<byte[]> with(Side side) throws GeneralSecurityException;
    }

    private interface Check {
        boolean accepts(byte[] result) throws GeneralSecurityException;
    }

    private Providers(String configuration) throws Exception {
        sun = Security.getProvider("SunPKCS11").configure(configuration);
        String pin = System.getenv("HSM_USER") + ":" + System.getenv("HSM_PASSWORD");
        KeyStore.getInstance("PKCS11", sun).load(null, pin.toCharArray());
        own = new CloudHsmProvider();
    }

    public static void main(String[] arguments) throws Exception {
        Providers bench = new Providers(arguments[0]);
        try {
            bench.run(Integer.parseInt(arguments[1]), Double.parseDouble(arguments[2]));
        } finally {
            bench.pool.shutdownNow();
        }
    }

    private void run(int rounds, double seconds) throws Exception {
        List<Work> works = List.of(
                signing("RSA-2048 sign", KeyType.RSA, 2048, "SHA256withRSA"),
                signing("P-256 sign", KeyType.EC, 256, "SHA256withECDSA"),
                encryption(),
                hmac());
        // The rounds before 0 let Java compile the code, and the clients open their connections.
        for (int round = -2; round < rounds; round++) {
            for (Work work : works) {
                for (int threads : THREADS) {
                    for (int turn = 0; turn < 2; turn++) {
                        // The order changes, so that neither provider always follows the other.
                        Side side = work.sides.get((round + turn) & 1);
                        long rate = Math.round(measure(work, side, threads, seconds));
                        if (round >= 0) {
                            System.out.printf("%s\t%s\t%s\t%s%n", work.name, threads, side.provider.getName(), rate);
                        }
                    }
                }
            }
        }
    }

    /** Returns operations a second, and checks the last result of each thread after the time has ended. */
    private double measure(Work work, Side side, int threads, double seconds) throws Exception {
        AtomicLong began = new AtomicLong();
        AtomicLong ended = new AtomicLong(Long.MIN_VALUE);
        AtomicLong total = new AtomicLong();
        CyclicBarrier ready = new CyclicBarrier(threads, () -> began.set(System.nanoTime()));
        List<Callable<byte[]>> tasks = new ArrayList<>();
        for (int thread = 0; thread < threads; thread++) {
            Callable<byte[]> operation = work.start.with(side);
            tasks.add(() -> {
                ready.await();
                long deadline = began.get() + (long) (seconds * 1e9);
                long count = 0;
                byte[] result;
                do {
                    result = operation.call();
                    count++;
                } while (System.nanoTime() < deadline);
                ended.accumulateAndGet(System.nanoTime(), Math::max);
                total.addAndGet(count);
                return result;
            });
        }
        for (Future<byte[]> result : pool.invokeAll(tasks)) {
            if (!work.check.accepts(result.get())) {
                throw new IllegalStateException(work.name + ": wrong result of " + side.provider.getName());
            }
        }
        return total.get() * 1e9 / (ended.get() - began.get());
    }

    private Work signing(String name, KeyType type, int bits, String algorithm) throws Exception {
        KeyPairGenerator generator = KeyPairGenerator.getInstance(type.name(), sun);
        generator.initialize(bits);
        KeyPair pair = generator.generateKeyPair();
        X509EncodedKeySpec encoded = new X509EncodedKeySpec(pair.getPublic().getEncoded());
        PublicKey inSoftware = KeyFactory.getInstance(type.name()).generatePublic(encoded);
        Start start = side -> {
            Signature signature = Signature.getInstance(algorithm, side.provider);
            signature.initSign((PrivateKey) side.key);
            return () -> {
                signature.update(SHORT);
                return signature.sign();
            };
        };
        return new Work(name, sides(pair.getPrivate(), type, ObjectClassType.PRIVATE_KEY), start, result -> {
            Signature signature = Signature.getInstance(algorithm);
            signature.initVerify(inSoftware);
            signature.update(SHORT);
            return signature.verify(result);
        });
    }

    /** Returns work whose results are the IV and then the ciphertext. Each encryption needs its own `init`. */
    private Work encryption() throws Exception {
        Key key = secret("AES");
        Start start = side -> {
            Cipher cipher = Cipher.getInstance("AES/GCM/NoPadding", side.provider);
            return () -> {
                if (side.provider == sun) {
                    // SunPKCS11 needs an IV from its caller, and a counter is the cheapest.
                    byte[] iv = ByteBuffer.allocate(12).putLong(IVS.incrementAndGet()).array();
                    cipher.init(Cipher.ENCRYPT_MODE, side.key, new GCMParameterSpec(128, iv));
                } else {
                    cipher.init(Cipher.ENCRYPT_MODE, side.key);
                }
                byte[] ciphertext = cipher.doFinal(LONG);
                return ByteBuffer.allocate(12 + ciphertext.length).put(cipher.getIV()).put(ciphertext).array();
            };
        };
        return new Work("AES-GCM, 1 KiB", sides(key, KeyType.AES, ObjectClassType.SECRET_KEY), start, result -> {
            Cipher cipher = Cipher.getInstance("AES/GCM/NoPadding", sun);
            cipher.init(Cipher.DECRYPT_MODE, key, new GCMParameterSpec(128, result, 0, 12));
            return Arrays.equals(LONG, cipher.doFinal(result, 12, result.length - 12));
        });
    }

    private Work hmac() throws Exception {
        List<Side> sides = sides(secret("HmacSHA256"), KeyType.GENERIC_SECRET, ObjectClassType.SECRET_KEY);
        Start start = side -> {
            Mac mac = Mac.getInstance("HmacSHA256", side.provider);
            mac.init(side.key);
            return () -> mac.doFinal(SHORT);
        };
        byte[] expected = start.with(sides.get(0)).call();
        return new Work("HMAC-SHA256, 64 bytes", sides, start, result -> Arrays.equals(expected, result));
    }

    private Key secret(String algorithm) throws GeneralSecurityException {
        KeyGenerator generator = KeyGenerator.getInstance(algorithm, sun);
        generator.init(256);
        return generator.generateKey();
    }

    /** Returns a key of SunPKCS11, and the same key as the JCE provider finds it. */
    private List<Side> sides(Key key, KeyType type, ObjectClassType kind) throws Exception {
        KeyStoreWithAttributes store = KeyStoreWithAttributes.getInstance("CloudHSM", own);
        store.load(null, null);
        KeyAttributesMap wanted = new KeyAttributesMap();
        wanted.put(KeyAttribute.KEY_TYPE, type);
        wanted.put(KeyAttribute.OBJECT_CLASS, kind);
        return List.of(new Side(sun, key), new Side(own, store.getKey(wanted)));
    }
}
