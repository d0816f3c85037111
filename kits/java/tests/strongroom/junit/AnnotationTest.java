package strongroom.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.Provider;
import java.security.Signature;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;

/** Which cluster the annotation gives to a test, and how it's set up. */
@Strongroom(nodes = 1, name = "bank", cryptoUsers = {"alice:1234-secret", "bob:4321-secret"})
class AnnotationTest {
    private final Cluster ofClass;
    private Cluster ofTest;

    AnnotationTest(Cluster cluster) {
        ofClass = cluster;
    }

    @BeforeEach
    void remember(Cluster cluster) {
        ofTest = cluster;
    }

    @Test
    @Strongroom(seed = "hsm.toml")
    void seedFillsTheKeyStore(Cluster cluster, KeyStore store) throws Exception {
        assertEquals("app:1234", cluster.pin());
        assertEquals("EC", store.getKey("signer", null).getAlgorithm());
    }

    @Test
    void settingsReachTheCluster(Cluster cluster) {
        assertEquals(ofClass.daemonPid(), cluster.daemonPid());
        assertEquals(1, cluster.nodes().size());
        assertEquals("bank", cluster.tokenLabel());
        assertEquals("alice:1234-secret", cluster.pin());
        assertEquals("bob:4321-secret", cluster.pinOf("bob"));
        assertTrue(cluster.officerPin().startsWith("admin:"));
        assertEquals(cluster.pin(), cluster.environment().get("STRONGROOM_PIN"));
    }

    @Test
    @Strongroom(nodes = 2)
    void aMethodCanHaveItsOwn(Cluster cluster) {
        assertNotEquals(ofClass.daemonPid(), cluster.daemonPid());
        assertEquals(ofTest.daemonPid(), cluster.daemonPid());
        assertEquals(2, cluster.nodes().size());
    }

    @Test
    void aParameterCanHaveItsOwn(Cluster first, @Strongroom(name = "other") Cluster second) throws Exception {
        first.createKey("only here", "EC");
        second.createKey("only there", "EC");
        assertTrue(first.keyStore().containsAlias("only here"));
        assertFalse(first.keyStore().containsAlias("only there"));
        assertTrue(second.keyStore().containsAlias("only there"));
        assertFalse(second.keyStore().containsAlias("only here"));
    }

    @Test
    void theProviderIsLoggedIn(Provider provider) throws Exception {
        KeyPairGenerator generator = KeyPairGenerator.getInstance("EC", provider);
        generator.initialize(256);
        KeyPair pair = generator.generateKeyPair();
        Signature signature = Signature.getInstance("SHA256withECDSA", provider);
        signature.initSign(pair.getPrivate());
        assertTrue(signature.sign().length > 60);
    }

    @Test
    @Strongroom(profile = "cloudhsm", options = "--quirk=certificate-storage=on")
    void cloudhsmStoresKeysOfJava(Cluster cluster) throws Exception {
        cluster.createKey("web", "RSA");
        KeyStore store = cluster.keyStore();
        Signature signature = Signature.getInstance("SHA256withRSA", store.getProvider());
        signature.initSign((PrivateKey) store.getKey("web", null));
        signature.update(new byte[100]);
        assertEquals(256, signature.sign().length);
    }

    @Nested
    class Inside {
        @Test
        void theClusterOfTheOuterClassCounts(Cluster cluster) {
            assertEquals(ofClass.daemonPid(), cluster.daemonPid());
        }
    }

    /** Two classes, of which the one that runs last finds the cluster of the other. */
    private static final Set<Long> SHARED = ConcurrentHashMap.newKeySet();

    @Strongroom(shared = true, name = "shared")
    static class OneTest {
        @Test
        void aSharedClusterStays(KeyStore store, Cluster cluster) {
            SHARED.add(cluster.daemonPid());
            assertEquals(1, SHARED.size());
        }
    }

    static class AnotherTest extends OneTest {}
}
