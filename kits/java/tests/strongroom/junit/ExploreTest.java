package strongroom.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;

import java.security.KeyPairGenerator;
import java.security.Provider;
import java.security.SecureRandom;
import java.util.Arrays;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.TestExecutionResult.Status;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/** Exploring tests. The nested classes aren't found by their names, so only these tests run them. */
@Timeout(120)
class ExploreTest {
    private static final String FIRST = "without a failure";

    @Test
    void eachFailureHasARunWithItsOwnCluster() throws Exception {
        Map<String, TestExecutionResult> runs = run(Careless.class, "generates");
        String random = "C_GenerateRandom #1: error";
        String pair = "C_GenerateKeyPair #1: error";
        assertEquals(Set.of(FIRST, random, pair), runs.keySet());
        assertEquals(3, Careless.DAEMONS.size());
        assertEquals(Status.SUCCESSFUL, runs.get(FIRST).getStatus());

        assertEquals(Status.FAILED, runs.get(random).getStatus());
        String message = message(runs.get(random));
        assertTrue(message.startsWith("the test fails with " + random + ": "), message);
        assertTrue(message.contains("[[fault]]\nfunction = \"C_GenerateRandom\"\n"), message);
        assertEquals(0, runs.get(random).getThrowable().orElseThrow().getSuppressed().length);

        assertEquals(Status.ABORTED, runs.get(pair).getStatus());
        assertEquals("not reached: the fault " + pair + " didn't fire", message(runs.get(pair)));
    }

    @Strongroom(nodes = 1, name = "explored", shared = true)
    static class Careless {
        static final Set<Long> DAEMONS = ConcurrentHashMap.newKeySet();

        /** Would use up the fault if it met it. */
        @BeforeEach
        @AfterEach
        void around(Cluster cluster, Provider provider) throws Exception {
            assertEquals("explored", cluster.tokenLabel());
            assertEquals(List.of(), cluster.faultsHappened());
            DAEMONS.add(cluster.daemonPid());
            random(provider);
        }

        @Explore(calls = {"C_GenerateRandom", "C_GenerateKey*", "C_SeedRandom"}, failures = "error")
        void generates(Cluster cluster, Provider provider, Failure failure) throws Exception {
            random(provider);
            if (failure == null) {
                KeyPairGenerator.getInstance("EC", provider).generateKeyPair();
            } else {
                assertEquals(List.of("error", "C_GenerateKeyPair"), List.of(failure.kind(), failure.function()));
            }
            cluster.clearPlan();
            // No plan is made for this call.
            SecureRandom.getInstance("PKCS11", provider).setSeed(new byte[8]);
        }
    }

    @Test
    void nothingFollowsAFirstRunThatFailsOrMakesNoCall() throws Exception {
        Map<String, String> expected = Map.of(
                "fails", "the test fails even without an HSM failure, so no failure was tried",
                "callsNothing", "no failure was tried, because `strongroom trace plans");
        for (String method : expected.keySet()) {
            Map<String, TestExecutionResult> runs = run(Useless.class, method);
            assertEquals(Set.of(FIRST), runs.keySet());
            assertEquals(Status.FAILED, runs.get(FIRST).getStatus());
            assertTrue(message(runs.get(FIRST)).startsWith(expected.get(method)), message(runs.get(FIRST)));
        }
    }

    static class Useless {
        @Explore
        void fails(Provider provider) throws Exception {
            random(provider);
            fail("as it should");
        }

        @Explore
        void callsNothing(Failure failure) {
            assertNull(failure);
        }
    }

    private static void random(Provider provider) throws Exception {
        SecureRandom.getInstance("PKCS11", provider).nextBytes(new byte[512]);
    }

    private static String message(TestExecutionResult result) {
        return result.getThrowable().orElseThrow().getMessage();
    }

    /** Runs a method while tests may run in parallel, and returns the results by name. */
    private static Map<String, TestExecutionResult> run(Class<?> type, String name) {
        var method = Arrays.stream(type.getDeclaredMethods()).filter(found -> found.getName().equals(name)).findFirst();
        Map<String, TestExecutionResult> runs = Collections.synchronizedMap(new LinkedHashMap<>());
        LauncherFactory.create().execute(
                LauncherDiscoveryRequestBuilder.request()
                        .selectors(DiscoverySelectors.selectMethod(type, method.orElseThrow()))
                        .configurationParameter("junit.jupiter.execution.parallel.enabled", "true")
                        .configurationParameter("junit.jupiter.execution.parallel.mode.default", "concurrent")
                        .build(),
                new TestExecutionListener() {
                    @Override
                    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
                        if (test.isTest()) {
                            runs.put(test.getDisplayName(), result);
                        }
                    }
                });
        return runs;
    }
}
