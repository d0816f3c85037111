package strongroom.junit;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * Reports on the plans that tests load themselves. A test whose fault never fires can pass without having tested
 * anything.
 */
final class OwnPlans {
    /** The option of {@code strongroom run} for {@link ClusterBuilder#failOnUnfired}. */
    static final String FAIL_ON_UNFIRED = "--fail-on-unfired";

    private static final String UNKNOWN = "it's unknown whether all faults fired";
    private static final Pattern FAULT = Pattern.compile("the fault in line (\\d+)");

    private final Supplier<Object> list;
    private final boolean failsOnUnfired;
    private final List<String> unmet = new ArrayList<>();
    private boolean hasPlan;
    /** When the present plan was loaded, by {@link System#nanoTime}. */
    private long loadedAt;

    /** Takes what runs {@code strongroom fault list}. */
    OwnPlans(Supplier<Object> list, boolean failsOnUnfired) {
        this.list = list;
        this.failsOnUnfired = failsOnUnfired;
    }

    /** Notes that a test has loaded a plan, and warns of its problems. Takes the output of the command. */
    synchronized void begin(Object status) {
        hasPlan = true;
        loadedAt = System.nanoTime();
        for (String problem : problems((Map<?, ?>) status)) {
            System.err.println("Strongroom: warning: " + problem);
        }
    }

    /** Prints the faults of the present plan that never fired. Does nothing the second time. */
    synchronized void end() {
        if (!hasPlan) {
            return;
        }
        hasPlan = false;

        for (String reason : reasons()) {
            System.err.println("Strongroom: " + reason);
            if (failsOnUnfired) {
                unmet.add(reason);
            }
        }
    }

    /** Judges the present plan if a test has loaded it since its start. An older plan is for several tests. */
    synchronized void endTest(long startedAt) {
        if (failsOnUnfired && loadedAt - startedAt > 0) {
            end();
        }
    }

    /** Returns why {@link ClusterBuilder#failOnUnfired} fails the test, each reason only once. */
    synchronized List<String> takeUnmet() {
        List<String> taken = List.copyOf(unmet);
        unmet.clear();
        return taken;
    }

    /** Throws an {@link AssertionError} if there are reasons. */
    static void failFor(List<String> reasons) {
        if (!reasons.isEmpty()) {
            throw new AssertionError("failOnUnfired is set, and the test may have tested nothing"
                    + " (docs/guides/troubleshooting.md#a-fault-doesnt-fire):\n" + String.join("\n", reasons));
        }
    }

    private List<String> reasons() {
        Map<?, ?> status;
        try {
            status = (Map<?, ?>) list.get();
        } catch (StrongroomException error) {
            // The test may have killed the daemon.
            return List.of(UNKNOWN + ": " + error.getMessage());
        }
        if (status.get("source") == null) {
            return List.of(UNKNOWN + ", because the plan ended without clearPlan");
        }

        List<String> reasons = new ArrayList<>();
        for (Map<?, ?> fault : faults(status)) {
            if (fault.get("happened").equals(0L)) {
                reasons.add("this fault never fired: " + fault.get("text"));
            }
        }
        if (!reasons.isEmpty()) {
            reasons.addAll(problems(status));
        }
        return reasons;
    }

    /** Returns what keeps faults from firing. They are quoted, since a test that uses maps knows no lines. */
    private static List<String> problems(Map<?, ?> status) {
        List<String> problems = new ArrayList<>();
        for (Object problem : (List<?>) status.get("problems")) {
            problems.add(FAULT.matcher((String) problem).replaceAll(found -> {
                String text = textInLine(status, Long.parseLong(found.group(1)));
                return Matcher.quoteReplacement(found.group() + " (" + text + ")");
            }));
        }
        return problems;
    }

    private static String textInLine(Map<?, ?> status, long line) {
        return faults(status).stream()
                .filter(fault -> fault.get("line").equals(line))
                .map(fault -> (String) fault.get("text"))
                .collect(Collectors.joining("; "));
    }

    /** Returns the faults in the output of {@code strongroom fault list}. */
    static List<Map<?, ?>> faults(Object status) {
        List<Map<?, ?>> faults = new ArrayList<>();
        for (Object fault : (List<?>) ((Map<?, ?>) status).get("faults")) {
            faults.add((Map<?, ?>) fault);
        }
        return faults;
    }
}
