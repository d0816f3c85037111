package strongroom.junit;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** Runs {@code strongroom}. */
final class Command {
    /** How long a command may take. */
    static final Duration LIMIT = Duration.ofSeconds(60);

    /** Variables that would lead a command to another cluster. */
    private static final List<String> FOREIGN = List.of(
            "STRONGROOM_HOME", "STRONGROOM_CONFIG", "STRONGROOM_ROLE", "STRONGROOM_PIN", "CLOUDHSM_ROLE",
            "CLOUDHSM_PIN");

    private Command() {}

    /** Prepares {@code strongroom} with arguments. */
    static ProcessBuilder strongroom(List<String> arguments) {
        List<String> words = new ArrayList<>(List.of(Installation.program().toString()));
        words.addAll(arguments);
        ProcessBuilder command = new ProcessBuilder(words);
        command.environment().keySet().removeAll(FOREIGN);
        return command;
    }

    /**
     * Runs a command and returns what it prints.
     *
     * @throws StrongroomException if it fails or takes too long
     */
    static String run(ProcessBuilder command) {
        return run(command, "");
    }

    /** Runs a command with this standard input, and returns what it prints. Throws as {@link #run(ProcessBuilder)}. */
    static String run(ProcessBuilder command, String input) {
        Process process = start(command);
        try (OutputStream to = process.getOutputStream()) {
            to.write(input.getBytes(StandardCharsets.UTF_8));
        } catch (IOException error) {
            // The command has ended without reading it, and says why.
        }
        FutureTask<String> output = inBackground(() -> text(process.getInputStream()));
        FutureTask<String> errors = inBackground(() -> text(process.getErrorStream()));
        try {
            String printed = await(output, process, command);
            String complaint = await(errors, process, command);
            if (process.waitFor() != 0) {
                throw failure(command, printed, complaint);
            }
            return printed;
        } catch (InterruptedException error) {
            throw interrupted(process, error);
        }
    }

    static Process start(ProcessBuilder command) {
        try {
            return command.start();
        } catch (IOException error) {
            throw new StrongroomException(error.getMessage(), error);
        }
    }

    /** Starts a thread that reads output. It's a daemon, so it doesn't keep the JVM. */
    static <T> FutureTask<T> inBackground(Callable<T> work) {
        FutureTask<T> task = new FutureTask<>(work);
        Thread thread = new Thread(task, "strongroom output");
        thread.setDaemon(true);
        thread.start();
        return task;
    }

    static String text(InputStream output) throws IOException {
        return new String(output.readAllBytes(), StandardCharsets.UTF_8);
    }

    /** Returns the standard error of a process, and prints its warnings about files as they arrive. */
    static String errorsWithWarnings(Process process) throws IOException {
        BufferedReader errors =
                new BufferedReader(new InputStreamReader(process.getErrorStream(), StandardCharsets.UTF_8));
        StringBuilder text = new StringBuilder();
        for (String line = errors.readLine(); line != null; line = errors.readLine()) {
            if (line.startsWith("warning: ")) {
                System.err.println("Strongroom: " + line);
            }
            text.append(line).append('\n');
        }
        return text.toString();
    }

    /** Waits for output until {@link #LIMIT}, and then kills the process. */
    static <T> T await(FutureTask<T> output, Process process, ProcessBuilder command) {
        try {
            return output.get(LIMIT.toSeconds(), TimeUnit.SECONDS);
        } catch (TimeoutException error) {
            process.destroyForcibly();
            throw new StrongroomException(
                    "`" + describe(command) + "` didn't respond within " + LIMIT.toSeconds() + " s, so it was killed",
                    error);
        } catch (ExecutionException error) {
            process.destroyForcibly();
            throw new StrongroomException("the output of `" + describe(command) + "` can't be read", error.getCause());
        } catch (InterruptedException error) {
            throw interrupted(process, error);
        }
    }

    /**
     * Returns the member {@code data} of the next line that a running command prints.
     *
     * @throws StrongroomException if the line reports a failure; the command has ended then
     */
    static Map<?, ?> nextData(
            BufferedReader output, FutureTask<String> errors, Process process, ProcessBuilder command) {
        String line = await(inBackground(output::readLine), process, command);
        String printed = line == null ? "" : line;
        Object data = data(printed);
        if (!(data instanceof Map)) {
            closeInput(process);
            throw failure(command, printed, await(errors, process, command));
        }
        return (Map<?, ?>) data;
    }

    /** Closes the standard input of a command, which tells it to end. */
    static void closeInput(Process process) {
        try {
            process.getOutputStream().close();
        } catch (IOException error) {
            // The process has ended.
        }
    }

    static StrongroomException interrupted(Process process, InterruptedException error) {
        process.destroy();
        Thread.currentThread().interrupt();
        return new StrongroomException("the test was interrupted while it waited for strongroom", error);
    }

    /**
     * Returns the member {@code data} of what a command prints, or null if that isn't JSON. A failure has a text
     * there.
     */
    static Object data(String output) {
        try {
            return ((Map<?, ?>) Json.read(output)).get("data");
        } catch (IllegalArgumentException | ClassCastException error) {
            return null;
        }
    }

    /** Describes the failure of a command by its output. */
    static StrongroomException failure(ProcessBuilder command, String output, String errors) {
        Object said = data(output);
        String reason = said == null ? errors + output : said.toString();
        return new StrongroomException("`" + describe(command) + "` failed: " + reason.strip());
    }

    /** Returns the command without the folder, and without passwords. */
    private static String describe(ProcessBuilder command) {
        List<String> words = new ArrayList<>(command.command());
        words.set(0, Installation.NAME);
        words.replaceAll(word -> word.replaceFirst("^(--officer-password=|--crypto-user=[^:]*:).*", "$1..."));
        return String.join(" ", words);
    }
}
