package strongroom.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.net.HttpURLConnection;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Outages of KMS, and its seed files. */
class KmsTest {
    @Test
    @Strongroom(nodes = 1, options = "--aws")
    @SuppressWarnings("try")
    void kmsDownHoldsFromTheFirstCallUntilClosed(Cluster cluster) throws IOException {
        try (Outage outage = cluster.kmsDown()) {
            assertTrue(createKey(cluster).contains("DependencyTimeoutException"));
        }
        assertTrue(createKey(cluster).contains("KeyId"));

        Nodes kms = cluster.nodesOf("aws-kms");
        kms.stopNode(0);
        cluster.kmsDown().close();
        assertEquals("stopped", kms.node(0).state());
        assertEquals("running", kms.node(1).state());
        assertEquals("running", cluster.node(0).state());
    }

    @Test
    @Strongroom(nodes = 1)
    void kmsDownWithoutAwsNamesTheOption(Cluster cluster) {
        assertTrue(assertThrows(StrongroomException.class, cluster::kmsDown).getMessage().contains("--aws"));
    }

    @Test
    void ignoredAliasOfASeedFileIsReported(@TempDir Path directory) throws Exception {
        Path seed = directory.resolve("kms.yaml");
        Files.writeString(seed, "Keys: []\nAliases: [{AliasName: alias/lost, TargetKeyId: other}]\n");
        String expected = "Strongroom: warning: " + seed + ": line 2: alias/lost is ignored";

        ByteArrayOutputStream printed = new ByteArrayOutputStream();
        PrintStream original = System.err;
        System.setErr(new PrintStream(printed, true, StandardCharsets.UTF_8));
        try {
            Cluster.builder().nodes(1).option("--aws").option("--kms-seed=" + seed).start().close();
            // Another thread prints the warning.
            for (int tries = 0; tries < 1000 && !printed.toString(StandardCharsets.UTF_8).contains(expected); tries++) {
                Thread.sleep(10);
            }
        } finally {
            System.setErr(original);
        }
        assertTrue(printed.toString(StandardCharsets.UTF_8).contains(expected), printed::toString);
    }

    private static String createKey(Cluster cluster) throws IOException {
        URI endpoint = URI.create(cluster.environment().get("AWS_ENDPOINT_URL_KMS"));
        HttpURLConnection call = (HttpURLConnection) endpoint.toURL().openConnection();
        call.setRequestProperty("X-Amz-Target", "TrentService.CreateKey");
        call.setRequestProperty("Content-Type", "application/x-amz-json-1.1");
        call.setReadTimeout(60_000);
        call.setDoOutput(true);
        call.getOutputStream().write("{}".getBytes(StandardCharsets.UTF_8));
        return Command.text(call.getResponseCode() == 200 ? call.getInputStream() : call.getErrorStream());
    }
}
