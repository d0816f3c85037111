import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.Proxy;
import java.net.URI;
import java.net.URL;
import java.net.URLConnection;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.Paths;
import java.util.*;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The daemon of the test, as its commands and metrics show it. The system properties come from suite.py. */
final class Admin {
    static final Path FOLDER = Paths.get(System.getProperty("test.folder"));
    /** The tag of the tests in services/ that run `strongroom`. Java under Wine can't wait for a program for Linux. */
    static final String COMMAND = "command";

    private Admin() {}

    /** Runs `strongroom`, and returns its JSON. */
    static String run(String... arguments) throws Exception {
        List<String> line = new ArrayList<>(Arrays.asList("strongroom", "--home", FOLDER.resolve("home").toString()));
        line.addAll(Arrays.asList(arguments));
        Path output = Files.createTempFile(FOLDER, "output", ".json");
        Process process = new ProcessBuilder(line).redirectErrorStream(true).redirectOutput(output.toFile()).start();
        try {
            assertTrue(process.waitFor(60, TimeUnit.SECONDS), line + " doesn't end");
        } finally {
            process.destroyForcibly();
        }
        String said = new String(Files.readAllBytes(output), UTF_8);
        assertEquals(0, process.exitValue(), said);
        return said;
    }

    /** Returns the permanent keys that have a label, with all attributes. */
    static String keys(String label) throws Exception {
        return run("key", "list", "--verbose", "--filter", "attr.label=" + label);
    }

    /** Returns the first group of each match. */
    static List<String> all(String pattern, String text) {
        List<String> found = new ArrayList<>();
        for (Matcher matcher = Pattern.compile(pattern).matcher(text); matcher.find(); ) {
            found.add(matcher.group(1));
        }
        return found;
    }

    /** Returns the sum of all metrics whose name and labels match a pattern. */
    static long metric(String pattern) throws Exception {
        URL address = URI.create(System.getProperty("test.metrics")).toURL();
        URLConnection connection = address.openConnection(Proxy.NO_PROXY);
        connection.setReadTimeout(60_000);
        connection.setRequestProperty("Connection", "close");
        try (Scanner scanner = new Scanner(connection.getInputStream(), "UTF-8")) {
            String text = scanner.useDelimiter("\\A").next();
            return all("strongroom_" + pattern + ".*\\} (\\d+)", text).stream().mapToLong(Long::parseLong).sum();
        }
    }

    /** Returns how many requests the nodes have got. `operation` is a pattern. */
    static long requests(String operation) throws Exception {
        return metric("request_duration_seconds_count.*operation=\"" + operation + "\"");
    }

    /** Waits for a condition, for a minute at most. */
    static void waitUntil(String condition, Callable<Boolean> holds) throws Exception {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(60);
        while (!holds.call()) {
            assertTrue(System.nanoTime() < deadline, "It isn't true after a minute that " + condition);
            Thread.sleep(20);
        }
    }
}
