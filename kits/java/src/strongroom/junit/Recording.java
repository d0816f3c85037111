package strongroom.junit;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.concurrent.FutureTask;
import java.util.stream.Collectors;

/** A running {@code strongroom trace plans}. It ends when its standard input does, and thus with this JVM. */
final class Recording {
    private final ProcessBuilder command;
    private final Process process;
    private final BufferedReader output;
    private final FutureTask<String> errors;

    /** Starts the command, and waits until it records. */
    Recording(ProcessBuilder command) {
        this.command = command;
        Process started = Command.start(command);
        process = started;
        output = new BufferedReader(new InputStreamReader(started.getInputStream(), StandardCharsets.UTF_8));
        errors = Command.inBackground(() -> Command.text(started.getErrorStream()));
        Command.nextData(output, errors, process, command);
    }

    /** Ends the recording, and returns the failures of its calls. Throws an exception if there are none. */
    List<Failure> finish() {
        Command.closeInput(process);
        Map<?, ?> recorded;
        try {
            recorded = Command.nextData(output, errors, process, command);
        } catch (StrongroomException error) {
            throw new StrongroomException("no failure was tried, because " + error.getMessage()
                    + ". The trace contains only the calls that the test method makes before clearPlan,"
                    + " on the cluster of its parameters");
        }
        List<?> plans = (List<?>) recorded.get("plans");
        if (plans.isEmpty()) {
            throw new StrongroomException("no failure was tried, because none applies to the test's "
                    + recorded.get("calls") + " calls; change failures or calls");
        }
        return plans.stream().map(Failure::new).collect(Collectors.toList());
    }
}
