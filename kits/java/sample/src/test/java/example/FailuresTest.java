package example;

import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.ProviderException;
import org.junit.jupiter.api.BeforeEach;
import strongroom.junit.Cluster;
import strongroom.junit.Explore;
import strongroom.junit.Failure;

class FailuresTest {
    private static final byte[] DOCUMENT = "I owe you 100 euros.".getBytes();

    @BeforeEach
    void createKey(Cluster cluster) {
        cluster.createKey("documents", "EC");
    }

    // Without options, it tries all calls.
    @Explore(calls = "C_Sign*", failures = "error")
    void signingWorksAgainAfterAFailure(KeyStore store, Cluster cluster, Failure failure) throws Exception {
        DocumentSigner signer = new DocumentSigner(store, "documents");
        try {
            assertTrue(signer.verify(DOCUMENT, signer.sign(DOCUMENT)));
        } catch (GeneralSecurityException | ProviderException error) {
            assertNotNull(failure, error.toString());
        }
        cluster.clearPlan();
        assertTrue(signer.verify(DOCUMENT, signer.sign(DOCUMENT)));
    }
}
