import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.SIZE;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.amazonaws.cloudhsm.jce.provider.CloudHsmCluster;
import com.amazonaws.cloudhsm.jce.provider.CloudHsmProvider;
import com.amazonaws.cloudhsm.jce.provider.CloudHsmProviderConfig;
import com.amazonaws.cloudhsm.jce.provider.CloudHsmServer;
import java.security.Provider;
import java.util.ArrayList;
import java.util.List;
import javax.crypto.Mac;

/** Drops providers, and waits until the nodes have lost their connections. */
final class Dropped {
    private Dropped() {}

    /** The arguments are a node's address and the file of the CA. */
    public static void main(String[] arguments) throws Exception {
        CloudHsmServer server = CloudHsmServer.builder().withHostIP(arguments[0]).build();
        CloudHsmCluster cluster = CloudHsmCluster.builder().withServer(server).withHsmCAFilePath(arguments[1]).build();
        CloudHsmProviderConfig config = CloudHsmProviderConfig.builder().withCluster(cluster).build();
        // Only a Mac refers to this provider, which must keep its connection and its session key.
        Mac kept = macOf(new Hsm(new CloudHsmProvider(config)));
        byte[] expected = kept.doFinal();
        long connections = Admin.metric("connections");
        List<Provider> providers = new ArrayList<>();
        for (int i = 0; i < 4; i++) {
            providers.add(macOf(new Hsm(new CloudHsmProvider(config))).getProvider());
        }
        assertTrue(Admin.metric("connections") >= connections + providers.size());
        providers.clear();
        Admin.waitUntil("the dropped providers have no connections", () -> {
            System.gc();
            assertArrayEquals(expected, kept.doFinal());
            return Admin.metric("connections") <= connections;
        });
    }

    private static Mac macOf(Hsm hsm) throws Exception {
        return hsm.mac("AESCMAC", hsm.generate("AES", SIZE, 128));
    }
}
