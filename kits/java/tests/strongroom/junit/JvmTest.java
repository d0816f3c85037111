package strongroom.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** What needs a JVM of its own. */
@Timeout(60)
class JvmTest {
    @Test
    void aFailedTestPrintsTheLogOfItsCluster() throws Exception {
        Process process = launcher(Fails.class).start();
        String printed = Command.text(process.getInputStream());
        assertEquals(1, process.waitFor(), printed);
        String title = "--- last lines of the log of cluster failing, used by fails(Cluster), which failed\n";
        assertTrue(printed.contains(title), printed);
        String log = printed.substring(printed.indexOf(title));
        assertTrue(log.contains("has a fault plan") && !log.contains("root.key"), printed);
        assertTrue(printed.contains("which failed\nC_Login returned CKR_PIN_INCORRECT"), printed);
        assertTrue(printed.contains("this fault never fired: function = \"C_Sign\""), printed);
        assertEquals(2, printed.split("--- last lines of the log").length, printed);
    }

    /** Isn't found by its name, so only the test above runs it. */
    @Strongroom(nodes = 1, name = "failing")
    static class Fails {
        @Test
        void fails(Cluster cluster) {
            cluster.loadPlan("[[fault]]\nfunction = \"C_Sign\"\nhang = \"1s\"");
            cluster.strongroom("login", "--username=app", "--role=crypto-user", "--password=a-wrong-one");
        }

        @Test
        void succeeds(Cluster cluster) {}
    }

    @Test
    void unfiredFaultFailsOnlyItsOwnTest() throws Exception {
        Process process = launcher(Unfired.class).start();
        String printed = Command.text(process.getInputStream());

        assertEquals(1, process.waitFor(), printed);
        assertTrue(printed.contains(" 1 tests failed") && printed.contains(" 0 containers failed"), printed);
        assertTrue(printed.contains("methodName = 'hides'") && printed.contains("failOnUnfired is set"), printed);
        assertTrue(printed.contains("warning: the fault in line 3 (nth = 2, hang = '1s') never fires"), printed);
    }

    /** Isn't found by its name, so only the test above runs it. */
    @Strongroom(nodes = 1, failOnUnfired = true)
    static class Unfired {
        @Test
        void hides(Cluster cluster) {
            cluster.loadPlan("[[fault]]\ndelay = '1ms'\n[[fault]]\nnth = 2\nhang = '1s'");
        }

        @Test
        void fires(Cluster cluster) {
            cluster.loadPlan("[[fault]]\nclock = '+1h'");
        }
    }

    @Test
    void nothingRemainsOfAJvmThatIsKilled() throws Exception {
        Process process = java(Holds.class.getName()).start();
        BufferedReader output = new BufferedReader(new InputStreamReader(process.getInputStream()));
        Path home = Path.of(output.readLine());
        ProcessHandle daemon = ProcessHandle.of(Long.parseLong(output.readLine())).orElseThrow();
        assertTrue(Files.exists(home.resolve("java.so")));
        process.destroyForcibly().waitFor();
        daemon.onExit().get(30, TimeUnit.SECONDS);
        for (int waited = 0; Files.exists(home); waited++) {
            assertTrue(waited < 1000, home + " is still there");
            Thread.sleep(10);
        }
    }

    static class Holds {
        public static void main(String[] arguments) throws Exception {
            Cluster cluster = Cluster.builder().nodes(1).start();
            cluster.keyStore();
            System.out.println(cluster.home() + "\n" + cluster.daemonPid());
            Thread.sleep(60_000);
        }
    }

    @Test
    void aMissingProgramIsNamed(@TempDir Path empty) throws Exception {
        ProcessBuilder command = java("-DSTRONGROOM_BIN_DIR=" + empty, Holds.class.getName());
        String printed = Command.text(command.start().getInputStream());
        String expected = "STRONGROOM_BIN_DIR is " + empty + ", and there is no program strongroom in it";
        assertTrue(printed.contains(expected), printed);
        command = java("-DSTRONGROOM_BIN_DIR=", Holds.class.getName());
        command.environment().remove("STRONGROOM_BIN_DIR");
        command.environment().put("PATH", empty.toString());
        printed = Command.text(command.start().getInputStream());
        assertTrue(printed.contains("install Strongroom, or set STRONGROOM_BIN_DIR"), printed);
    }

    @Test
    void anOldProgramIsRefused(@TempDir Path folder) throws Exception {
        Path program = Files.writeString(folder.resolve("strongroom"), "#!/bin/sh\necho strongroom 0.5.0\n");
        assertTrue(program.toFile().setExecutable(true));

        ProcessBuilder command = java("-DSTRONGROOM_BIN_DIR=" + folder, Holds.class.getName());
        String printed = Command.text(command.start().getInputStream());
        assertTrue(
                printed.contains("0.5.0\", but the JUnit extension needs at least 0.6; install Strongroom"), printed);
    }

    /** The sample, as it's used without tests. */
    @Test
    @Strongroom
    void anApplicationCanConfigureSunPkcs11ByItself(Cluster cluster, @TempDir Path folder) throws Exception {
        cluster.createKey("documents", "EC");
        Path document = Files.writeString(folder.resolve("letter"), "content");
        ProcessBuilder command =
                java("example.DocumentSigner", cluster.providerConfig().toString(), "documents", document.toString());
        command.environment().put("HSM_PIN", cluster.pin());
        assertEquals("", Command.text(command.start().getInputStream()));
        byte[] signed = Files.readAllBytes(folder.resolve("letter.sig"));
        assertTrue(new example.DocumentSigner(cluster.keyStore(), "documents").verify("content".getBytes(), signed));
    }

    /** Prepares JUnit's console launcher. check.sh names the subcommand if this version of JUnit needs one. */
    private static ProcessBuilder launcher(Class<?> tests) {
        ProcessBuilder command = java("org.junit.platform.console.ConsoleLauncher");
        if (System.getenv("JUNIT_COMMAND") != null) {
            command.command().add(System.getenv("JUNIT_COMMAND"));
        }
        command.command().add("--select-class=" + tests.getName());
        return command;
    }

    private static ProcessBuilder java(String... arguments) {
        List<String> words = new ArrayList<>(List.of(Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", System.getProperty("java.class.path")));
        words.addAll(List.of(arguments));
        return new ProcessBuilder(words).redirectErrorStream(true);
    }
}
