import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.amazonaws.cloudhsm.jce.provider.CloudHsmProvider;
import java.lang.ref.WeakReference;
import java.net.URL;
import java.net.URLClassLoader;
import java.security.*;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;

/** Loads the provider with several class loaders, as a server does for its applications, and drops them. */
final class Loaders {
    private Loaders() {}

    public static void main(String[] arguments) throws Exception {
        URL jar = CloudHsmProvider.class.getProtectionDomain().getCodeSource().getLocation();
        // The pool's thread outlives the loaders. It ends when the library that it called is gone.
        ExecutorService pool = Executors.newSingleThreadExecutor();
        List<URLClassLoader> loaders = new ArrayList<>();
        List<WeakReference<ClassLoader>> references = new ArrayList<>();
        for (int i = 0; i < 2; i++) {
            loaders.add(new URLClassLoader(new URL[] {jar}, ClassLoader.getSystemClassLoader().getParent()));
            references.add(new WeakReference<>(loaders.get(i)));
        }
        try {
            pool.submit(() -> useAll(loaders)).get(60, TimeUnit.SECONDS);
            assertTrue(Admin.metric("connections") >= 2);
            loaders.clear();
            Admin.waitUntil("the class loaders are collected", () -> {
                System.gc();
                return references.stream().allMatch(reference -> reference.get() == null);
            });
            Admin.waitUntil("their connections are closed", () -> {
                System.gc();
                return Admin.metric("connections") == 0;
            });
        } finally {
            pool.shutdown();
        }
        assertTrue(pool.awaitTermination(60, TimeUnit.SECONDS));
        use(new CloudHsmProvider());
    }

    private static Void useAll(List<URLClassLoader> loaders) throws Exception {
        for (URLClassLoader loader : loaders) {
            Class<?> type = loader.loadClass(CloudHsmProvider.class.getName());
            assertSame(loader, type.getClassLoader());
            use((Provider) type.getConstructor().newInstance());
        }
        return null;
    }

    /** Uses only java.security: in older versions of Java, javax.crypto keeps each provider that it has seen. */
    private static void use(Provider provider) throws Exception {
        KeyPairGenerator generator = KeyPairGenerator.getInstance("EC", provider);
        generator.initialize(256);
        KeyPair pair = generator.generateKeyPair();
        Signature signature = Signature.getInstance("SHA256withECDSA", provider);
        signature.initSign(pair.getPrivate());
        assertTrue(Software.verify("SHA256withECDSA", pair.getPublic(), new byte[0], signature.sign()));
    }
}
