package strongroom.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.amazonaws.cloudhsm.jce.jni.exception.AuthenticationException;
import com.amazonaws.cloudhsm.jce.provider.KeyStoreWithAttributes;
import java.io.IOException;
import java.io.InputStream;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.security.InvalidKeyException;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.Provider;
import java.security.Security;
import java.security.Signature;
import java.security.SignatureException;
import java.util.List;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;

/** The provider {@code cloudhsm}. The nested classes aren't found by their names, so only the first test runs them. */
@Execution(ExecutionMode.SAME_THREAD)
@Timeout(120)
class CloudHsmTest {
    @Test
    void parallelTestsReachTheirOwnClustersAndLeaveNothing() {
        SummaryGeneratingListener listener = new SummaryGeneratingListener();
        LauncherFactory.create().execute(
                LauncherDiscoveryRequestBuilder.request()
                        .selectors(Stream.of(Implicit.class, Explicit.class, Others.class)
                                .map(DiscoverySelectors::selectClass)
                                .collect(Collectors.toList()))
                        .configurationParameter("junit.jupiter.execution.parallel.enabled", "true")
                        .configurationParameter("junit.jupiter.execution.parallel.mode.default", "concurrent")
                        .configurationParameter("junit.jupiter.execution.parallel.config.strategy", "fixed")
                        .configurationParameter("junit.jupiter.execution.parallel.config.fixed.parallelism", "4")
                        .build(),
                listener);
        StringWriter failures = new StringWriter();
        listener.getSummary().printFailuresTo(new PrintWriter(failures));
        assertEquals("", failures.toString());
        assertEquals(7, listener.getSummary().getTestsSucceededCount());
        assertNull(Security.getProvider("CloudHSM"));
        for (String name : List.of("strongroom.config", "HSM_USER", "HSM_PASSWORD")) {
            assertNull(System.getProperty(name), name);
        }
    }

    @Strongroom(provider = "cloudhsm", profile = "cloudhsm")
    static class Implicit {
        private static PrivateKey sessionKey;
        private final PrivateKey ofField;

        Implicit() throws Exception {
            ofField = Application.find("of the class");
        }

        @BeforeAll
        static void start(Cluster cluster) throws Exception {
            Application.addProviderIfMissing();
            sessionKey = Application.sessionKey();
            cluster.createKey("of the class", "EC");
        }

        @AfterAll
        static void theSessionKeyOutlastsTheOtherClusters() throws Exception {
            Application.sign(sessionKey);
        }

        @Test
        void theApplicationAndTheParametersHaveTheSameKeys(KeyStore store, Provider provider) throws Exception {
            assertSame(provider, Security.getProvider("CloudHSM"));
            assertTrue(store instanceof KeyStoreWithAttributes);
            Signature check = Signature.getInstance("SHA256withECDSA", "SunEC");
            check.initVerify(store.getCertificate("of the class"));
            assertTrue(check.verify(Application.sign(ofField)));
        }

        @Test
        @Strongroom(provider = "cloudhsm", nodes = 1)
        void aMethodWithoutParametersHasItsOwnClusterWhichRefusesOtherKeys() throws Exception {
            assertNull(Application.find("of the class"));
            Application.sign(Application.sessionKey());
            assertThrows(InvalidKeyException.class, () -> Application.sign(sessionKey));
        }
    }

    static class Explicit {
        @RegisterExtension
        static final StrongroomExtension HSM =
                new StrongroomExtension(Cluster.builder().nodes(1).provider("cloudhsm").implicitLogin(false));

        @BeforeAll
        static void nobodyIsLoggedInUntilTheApplicationLogsIn(Cluster cluster) throws Exception {
            cluster.createKey("before", "EC");
            assertThrows(AuthenticationException.class, () -> Application.find("before"));
            Application.logInOnce(cluster.pin());
            cluster.createKey("after", "EC");
        }

        @Test
        void theProviderOfTheApplicationAndItsLoginStay(KeyStore store) throws Exception {
            Application.sign(Application.find("before"));
            Application.sign((PrivateKey) store.getKey("after", null));
        }
    }

    static class Others {
        @Test
        void theFirstParameterHasTheApplicationsCluster(
                @Strongroom(provider = "cloudhsm", nodes = 1) Cluster first,
                @Strongroom(provider = "cloudhsm", nodes = 1) Cluster second) throws Exception {
            second.createKey("second", "EC");
            assertNotNull(second.keyStore().getKey("second", null));
            assertNull(Application.find("second"));
            assertSame(first.provider(), Security.getProvider("CloudHSM"));
        }

        @Explore(calls = "C_Sign", failures = {"error", "logout"})
        @Strongroom(provider = "cloudhsm", nodes = 1)
        void eachRunMeetsItsFault(Cluster cluster, Failure failure) throws Exception {
            PrivateKey key = Application.sessionKey();
            try {
                Application.sign(key);
            } catch (RuntimeException | SignatureException error) {
                assertNotNull(failure);
            }
            cluster.clearPlan();
            Application.sign(Application.sessionKey());
        }
    }

    @Test
    void aClusterOfTheBuilderHasTheApplicationUntilItEnds() throws Exception {
        Provider other = new Provider("CloudHSM", "1", "from before the test") {
            private static final long serialVersionUID = 1;
        };
        Security.insertProviderAt(other, 2);
        System.setProperty("HSM_USER", "before");
        try {
            try (Cluster cluster = Cluster.builder().nodes(1).provider("cloudhsm").start()) {
                assertSame(cluster.provider(), Security.getProvider("CloudHSM"));
                Application.main(null);
            }
            assertSame(other, Security.getProviders()[1]);
            assertEquals("before", System.getProperty("HSM_USER"));
        } finally {
            Security.removeProvider("CloudHSM");
            System.clearProperty("HSM_USER");
        }
    }

    @Test
    void aMissingJarAnotherJarAndWrongSettingsAreNamed() {
        assertTrue(refused(() -> Cluster.builder().provider("luna")).contains("use sunpkcs11 or cloudhsm"));
        assertTrue(refused(Cluster.builder().implicitLogin(false)::start).contains("set provider"));
        ClassLoader before = Thread.currentThread().getContextClassLoader();
        Thread.currentThread().setContextClassLoader(ClassLoader.getPlatformClassLoader());
        try {
            assertTrue(refused(Cluster.builder().provider("cloudhsm")::start).contains("strongroom-jce-VERSION.jar"));
            Thread.currentThread().setContextClassLoader(withAnotherProvider(before));
            assertTrue(refused(Cluster.builder().provider("cloudhsm")::start).contains("remove AWS's jar"));
        } finally {
            Thread.currentThread().setContextClassLoader(before);
        }
    }

    /** Returns a class loader that has the provider's class from another source than the rest. */
    private static ClassLoader withAnotherProvider(ClassLoader rest) {
        return new ClassLoader(rest) {
            @Override
            protected Class<?> loadClass(String name, boolean resolve) throws ClassNotFoundException {
                if (!name.endsWith(".CloudHsmProvider")) {
                    return super.loadClass(name, resolve);
                }
                try (InputStream file = getResourceAsStream(name.replace('.', '/') + ".class")) {
                    byte[] code = file.readAllBytes();
                    return defineClass(name, code, 0, code.length);
                } catch (IOException error) {
                    throw new ClassNotFoundException(name, error);
                }
            }
        };
    }

    private static String refused(Runnable action) {
        return assertThrows(StrongroomException.class, action::run).getMessage();
    }
}
