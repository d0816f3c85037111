import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.*;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.*;

import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import com.amazonaws.cloudhsm.jce.jni.exception.ProviderInitializationException;
import com.amazonaws.cloudhsm.jce.provider.CloudHsmCluster;
import com.amazonaws.cloudhsm.jce.provider.CloudHsmLoggingConfig;
import com.amazonaws.cloudhsm.jce.provider.CloudHsmProvider;
import com.amazonaws.cloudhsm.jce.provider.CloudHsmProviderConfig;
import com.amazonaws.cloudhsm.jce.provider.CloudHsmServer;
import com.amazonaws.cloudhsm.jce.provider.OptionalParameters;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.InvalidKeyException;
import java.security.KeyStore;
import java.security.Security;
import java.util.Arrays;
import java.util.HashSet;
import java.util.Set;
import javax.crypto.KeyAgreement;
import javax.crypto.Mac;
import javax.crypto.SecretKey;
import org.junit.jupiter.api.Test;

/** Configuration by code and by files. */
class ConfigurationTest extends Clusters {
    private static final String CA = Admin.FOLDER.resolve("home/authorities/customerCA.crt").toString();

    @Test
    void keyStoreIgnoresPublicObjectsOfOtherUsers() throws Exception {
        Hsm web = login("owner", "standard", PIN);
        Hsm second = login("stranger", "standard", "second:" + PASSWORD);
        String label = label();
        second.secret("AES", bytes(16), LABEL, label, TOKEN, true, PRIVATE, false);
        assertNotNull(second.store().getKey(label, null));
        assertNull(web.store().getKey(label, null));
        SecretKey own = web.secret("AES", bytes(16), LABEL, label, TOKEN, true);
        assertEquals(own, web.store().getKey(label, null));
    }

    @Test
    void eachProviderHasItsOwnClusterUserAndKeys() throws Exception {
        Hsm web = login("first", "default", PIN);
        Hsm second = login("second", "default", "second:" + PASSWORD + ":ä");
        Hsm far = login("far", "standard", PIN);
        assertEquals("far", far.provider.getName());
        String label = label();
        byte[] value = bytes(16);
        SecretKey key = web.secret("AES", value, LABEL, label, TOKEN, true);
        assertNull(second.store().getKey(label, null));
        assertNull(far.store().getKey(label, null));
        SecretKey farKey = far.secret("AES", bytes(16), LABEL, label, TOKEN, true);
        assertNotEquals(key, farKey);
        // Clusters number their keys alike, so a provider that took this key could use a wrong one.
        refused(InvalidKeyException.class, "", () -> far.mac("AESCMAC", key));
        refused("", () -> second.mac("AESCMAC", key).doFinal());

        Security.addProvider(far.provider);
        Security.addProvider(web.provider);
        try {
            Mac mac = Mac.getInstance("AESCMAC");
            mac.init(key);
            assertSame(web.provider, mac.getProvider());
            assertArrayEquals(Software.mac("AESCMAC", value, value), mac.doFinal(value));
            KeyStore store = KeyStore.getInstance("CloudHSM", "far");
            store.load(null, null);
            assertEquals(farKey, store.getKey(label, null));
        } finally {
            Security.removeProvider("far");
            Security.removeProvider("first");
        }
        Hsm.destroy(key, farKey);
        web.provider.logout();
        assertLoggedOut(() -> web.generate("DESede"));
        assertWorks(second);
        assertWorks(far);
    }

    @Test
    void aProviderWithoutAnIdentifierHasARandomName() throws Exception {
        CloudHsmServer server = CloudHsmServer.builder().withHostIP(host("default")).withPort(2223).build();
        Set<String> names = new HashSet<>(Arrays.asList(CloudHsmProvider.PROVIDER_NAME));
        for (int i = 0; i < 2; i++) {
            CloudHsmCluster cluster = CloudHsmCluster.builder().withHsmCAFilePath(CA).withServer(server).build();
            assertTrue(names.add(new CloudHsmProvider(config(cluster)).getName()));
        }
    }

    @Test
    void theOptionForTheAvailabilityCheckTurnsItOffIfItIsTrue() throws Exception {
        // The cluster has one node.
        for (boolean off : new boolean[] {false, true}) {
            Hsm hsm = new Hsm(new CloudHsmProvider(config(CloudHsmCluster.builder()
                    .withHsmCAFilePath(CA)
                    .withServer(CloudHsmServer.builder().withHostIP(host("fips")).build())
                    .withOptions(OptionalParameters.KEY_AVAILABILITY_CHECK, off)
                    .build())));
            hsm.provider.login(null, answering(PIN));
            if (off) {
                hsm.generate("AES", SIZE, 128, TOKEN, true).destroy();
            } else {
                refused(InternalException.class, "2 HSMs", () -> hsm.generate("AES", SIZE, 128, TOKEN, true));
            }
        }
    }

    @Test
    void mistakesInTheConfigurationAreNamed() throws Exception {
        CloudHsmServer server = CloudHsmServer.builder().withHostIP(host("default")).build();
        String missing = Admin.FOLDER.resolve("missing.crt").toString();
        refused(Exception.class, missing, () -> new CloudHsmProvider(
                config(CloudHsmCluster.builder().withHsmCAFilePath(missing).withServer(server).build())));
        refused(Exception.class, "withServer", () -> new CloudHsmProvider(
                config(CloudHsmCluster.builder().withHsmCAFilePath(CA).build())));
        refused(Exception.class, "withCluster", () -> new CloudHsmProvider(CloudHsmProviderConfig.builder().build()));
        refused(Exception.class, "withHostIP", () -> new CloudHsmProvider(config(CloudHsmCluster.builder()
                .withHsmCAFilePath(CA)
                .withServer(CloudHsmServer.builder().build())
                .build())));
        refused(InternalException.class, missing, () -> Hsm.with("strongroom.config", missing));
        refused(InternalException.class, "colour", () -> anonymous("default", "colour = 1"));
        String silent = "[[cluster]]\nname = 'none'\nnodes = ['unix:" + missing + "']\nreconnect_ms = 10\n";
        Path file = Files.write(Admin.FOLDER.resolve("silent.toml"), silent.getBytes(UTF_8));
        refused(ProviderInitializationException.class, "", () -> Hsm.with("strongroom.config", file.toString()));
    }

    @Test
    void bothKindsOfFileHaveTheSettings() throws Exception {
        String json = "{'clusters': [{'type': 'hsm1', 'cluster': {'hsm_ca_file': '" + CA + "',"
                + "'servers': [{'hostname': '" + host("default") + "', 'port': 2223, 'enable': true}],"
                + "'options': {'enable_clear_key_extraction_in_software': true, 'enable_ecdh_without_kdf': true}}}]}";
        Path cfg = Files.write(Admin.FOLDER.resolve("cloudhsm-jce.cfg"), json.replace('\'', '"').getBytes(UTF_8));
        String toml = config("default", "clear_key_extraction = true", "ecdh_without_kdf = true");
        for (String file : Arrays.asList(cfg.toString(), toml)) {
            Hsm hsm = implicit(file, "web", PASSWORD);
            assertEquals(16, hsm.generate("AES", SIZE, 128).getEncoded().length);
            KeyAgreement agreement = KeyAgreement.getInstance("ECDH", hsm.provider);
            agreement.init(hsm.generateEc(DERIVE, true).getPrivate());
            agreement.doPhase(Software.ec("secp256r1").getPublic(), true);
            assertEquals(32, agreement.generateSecret().length);
        }
    }

    private static String host(String cluster) {
        return System.getProperty("test.host." + cluster);
    }

    private static CloudHsmProviderConfig config(CloudHsmCluster cluster) {
        return CloudHsmProviderConfig.builder().withCluster(cluster).build();
    }

    private static Hsm login(String name, String cluster, String pin) throws Exception {
        CloudHsmProviderConfig config = CloudHsmProviderConfig.builder()
                .withCluster(CloudHsmCluster.builder()
                        .withClusterUniqueIdentifier(name)
                        .withHsmCAFilePath(CA)
                        .withOptions(OptionalParameters.VALIDATE_KEY_AT_INIT, false)
                        .withServer(CloudHsmServer.builder().withHostIP(host(cluster)).build())
                        .build())
                .withCloudHsmLogging(CloudHsmLoggingConfig.builder()
                        .withLogFile(Admin.FOLDER.resolve("provider.log").toString())
                        .withLogInterval("daily")
                        .withLogType("file")
                        .withLogLevel("trace")
                        .build())
                .build();
        Hsm hsm = new Hsm(new CloudHsmProvider(config));
        hsm.provider.login(null, answering(pin));
        return hsm;
    }
}
