package strongroom.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.Security;
import java.security.Signature;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import javax.crypto.Cipher;
import org.junit.jupiter.api.Test;

/** Clusters that a test starts by itself, and the control of their nodes. */
class ClusterTest {
    @Test
    void wrongSettingsAreRefusedWithTheReason() {
        String many = refused(Cluster.builder().nodes(99));
        assertTrue(many.contains("strongroom run --nodes=99") && many.contains("1..=28"), many);
        String unknown = refused(Cluster.builder().profile("luna").cryptoUser("app", "1234-secret"));
        assertTrue(unknown.contains("use standard, cloudhsm or strict"), unknown);
        assertFalse(unknown.contains("1234-secret"), unknown);
    }

    @Test
    @Strongroom(officers = {"olga", "peter:peters-secret"}, quorum = 3)
    void officersGetTheirQuorum(Cluster cluster) {
        String values = cluster.strongroom("quorum", "token-sign", "list-quorum-values");
        assertTrue(values.contains("\"user\":3"), values);
    }

    private static String refused(ClusterBuilder settings) {
        return assertThrows(StrongroomException.class, settings::start).getMessage();
    }

    @Test
    void clustersFollowEachOtherAndLeaveNothing() throws Exception {
        for (int round = 0; round < 2; round++) {
            Cluster cluster = Cluster.builder().nodes(1).start();
            try (cluster) {
                cluster.createKey("key", "EC");
                assertEquals(1, cluster.keyStore().size());
                Security.addProvider(cluster.provider());
            }
            assertFalse(Files.exists(cluster.home()));
            assertFalse(ProcessHandle.of(cluster.daemonPid()).isPresent());
            assertEquals(null, Security.getProvider(cluster.provider().getName()));
            cluster.close();
        }
    }

    @Test
    @Strongroom(profile = "cloudhsm", tokenLabel = "My Token")
    void createKeyHasAesAndNamesTheQuirkForCertificates(Cluster cluster) throws Exception {
        assertEquals("My Token", cluster.tokenLabel());
        cluster.createKey("data", "AES");
        Cipher cipher = Cipher.getInstance("AES/ECB/NoPadding", cluster.provider());
        cipher.init(Cipher.ENCRYPT_MODE, cluster.keyStore().getKey("data", null));
        assertEquals(16, cipher.doFinal(new byte[16]).length);
        String message = assertThrows(StrongroomException.class, () -> cluster.createKey("key", "EC")).getMessage();
        assertTrue(message.contains("certificate-storage=on"), message);
    }

    @Test
    @Strongroom(nodes = 1)
    void moduleReachesItsClusterWithoutTheEnvironment(Cluster cluster) throws Exception {
        cluster.createKey("data", "AES");
        String configuration = "--name = Own\nlibrary = \"" + cluster.module() + "\"";
        KeyStore store = KeyStore.getInstance("PKCS11", Security.getProvider("SunPKCS11").configure(configuration));
        store.load(null, cluster.pin().toCharArray());
        assertTrue(store.containsAlias("data"));
    }

    @Test
    @Strongroom
    void aPlanMakesCallsFail(Cluster cluster) throws Exception {
        cluster.createKey("signing", "EC");
        KeyStore store = cluster.keyStore();
        sign(store);
        cluster.loadPlan(Map.of("function", "C_SignFinal", "nth", 15, "return", "CKR_DEVICE_ERROR"));
        sign(store);
        assertThrows(Exception.class, () -> sign(store));
        assertEquals(List.of(1L), cluster.faultsHappened());
        cluster.clearPlan();
        sign(store);
        StrongroomException wrong = assertThrows(StrongroomException.class, () -> cluster.loadPlan("[[fault]]\nnth = 0"));
        assertTrue(wrong.getMessage().contains("line 2, column 7"), wrong.getMessage());
    }

    @Test
    @Strongroom(nodes = 1)
    void aPlanCanHaveEachKindOfValue(Cluster cluster) {
        cluster.loadPlan(List.of(
                Map.of("function", List.of("C_Sign", "C_SignFinal"), "return", "CKR_DEVICE_ERROR", "nth", 3),
                Map.of("function", new String[] {"C_Sign"}, "delay", List.of("10ms", "100ms")),
                Map.of("function", "C_Sign", "delay", Map.of("median", "20ms", "p99", "500ms")),
                Map.of("function", "C_Sign", "delay", Duration.ofSeconds(1), "probability", 0.5)));
        assertEquals(List.of(0L, 0L, 0L, 0L), cluster.faultsHappened());
        String number = refused(cluster, Map.of("delay", 0.2));
        assertTrue(number.contains("the fault plan: `delay = 0.2`: "), number);
        String type = refused(cluster, Map.of("delay", new Object()));
        assertTrue(type.contains("the member delay of the fault is a java.lang.Object: use a string"), type);
    }

    @Test
    void closeFailsForAnUnfiredFaultOfAReplacedPlan() {
        Cluster cluster = Cluster.builder().nodes(1).failOnUnfired().start();
        cluster.loadPlan(Map.of("function", "C_Sign", "hang", "1s"));
        cluster.loadPlan(Map.of("clock", "+1h"));

        String message = assertThrows(AssertionError.class, cluster::close).getMessage();
        assertTrue(message.contains("C_Sign") && !message.contains("clock"), message);
        assertFalse(Files.exists(cluster.home()));
    }

    private static String refused(Cluster cluster, Map<String, ?> fault) {
        return assertThrows(StrongroomException.class, () -> cluster.loadPlan(fault)).getMessage();
    }

    @Test
    @Strongroom(nodes = 3)
    void signingContinuesWhileNodesFail(Cluster cluster) throws Exception {
        cluster.createKey("signing", "EC");
        KeyStore store = cluster.keyStore();

        cluster.stopNode(0);
        assertEquals("stopped", cluster.node(0).state());
        sign(store);
        cluster.startNode(0);
        cluster.cut(1);
        assertEquals("cut", cluster.node(1).state());
        sign(store);
        cluster.heal(1);
        cluster.delay(2, Duration.ofMillis(20));
        cluster.dropCalls(1, 50);
        cluster.throttle(0, 50);
        sign(store);
        for (int node = 0; node < 3; node++) {
            assertEquals(1, cluster.node(node).faults().size(), cluster.nodes().toString());
            cluster.clearFaults(node);
        }
        // Calls would wait for a minute.
        cluster.hang(0);
        assertEquals(1, cluster.node(0).faults().size());
        cluster.clearFaults();
        assertEquals(0, cluster.node(0).faults().size());

        int added = cluster.addNode();
        assertEquals("running", cluster.node(added).state());
        cluster.removeNode(0);
        assertThrows(StrongroomException.class, () -> cluster.node(0));
        cluster.restart();
        sign(store);
        for (NodeStatus node : cluster.nodes()) {
            assertTrue(node.state().equals("running") && node.faults().isEmpty(), node.toString());
        }
    }

    private static void sign(KeyStore store) throws Exception {
        for (int count = 0; count < 10; count++) {
            Signature signature = Signature.getInstance("SHA256withECDSA", store.getProvider());
            signature.initSign((PrivateKey) store.getKey("signing", null));
            signature.update((byte) count);
            byte[] signed = signature.sign();
            Signature check = Signature.getInstance("SHA256withECDSA");
            check.initVerify(store.getCertificate("signing"));
            check.update((byte) count);
            assertTrue(check.verify(signed));
        }
    }
}
