package strongroom.junit;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.Provider;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;

/**
 * A temporary cluster with a daemon of its own. All methods throw {@link StrongroomException} if they fail, and wait
 * only for a limited time. Several threads can use it.
 */
public final class Cluster extends Nodes implements AutoCloseable {
    /** How long the cluster may take to end. */
    private static final long END_SECONDS = 30;

    private final Process process;
    private final Map<?, ?> started;
    private final List<String> providerOptions;
    /** Null if the provider is SunPKCS11. */
    private final CloudHsm cloudHsm;
    private Token token;
    private Runnable deselect;
    private volatile Runnable beforePlanChanges = () -> {};
    /** The plans that tests load themselves. An exploration reports its own. */
    private final OwnPlans ownPlans;
    /** The length of the log after the start, which is the same in all tests. */
    private final int logStart;

    Cluster(List<String> options, List<String> providerOptions, boolean isCloudHsm, boolean implicitLogin) {
        Class<?> providerType = isCloudHsm ? CloudHsm.find() : null;
        this.providerOptions = providerOptions;
        List<String> arguments = new ArrayList<>(List.of("run"));
        arguments.addAll(options);
        // The kit applies this option itself, because it knows the test that a plan belongs to.
        boolean failsOnUnfired = arguments.removeIf(OwnPlans.FAIL_ON_UNFIRED::equals);
        ownPlans = new OwnPlans(this::listPlan, failsOnUnfired);
        ProcessBuilder command = Command.strongroom(arguments);
        // It ends when its standard input does, and thus with this JVM.
        process = Command.start(command);
        FutureTask<String> errors = Command.inBackground(() -> Command.errorsWithWarnings(process));
        BufferedReader output =
                new BufferedReader(new InputStreamReader(process.getInputStream(), StandardCharsets.UTF_8));
        started = Command.nextData(output, errors, process, command);
        logStart = log().length();
        cloudHsm = isCloudHsm ? new CloudHsm(this, providerType, implicitLogin) : null;
        if (options.stream().anyMatch(option -> option.equals("--faults") || option.startsWith("--faults="))) {
            ownPlans.begin(listPlan());
        }
    }

    /** Returns a builder for a cluster with other than the default settings. */
    public static ClusterBuilder builder() {
        return new ClusterBuilder();
    }

    /**
     * Starts the default cluster: 2 nodes, profile {@code standard}, officer {@code admin}, crypto user {@code app}.
     */
    public static Cluster start() {
        return builder().start();
    }

    /**
     * Returns a new key store with the keys of the first crypto user. It lists the keys that exist now. That of
     * the provider {@code cloudhsm} is a {@code KeyStoreWithAttributes}.
     */
    public KeyStore keyStore() {
        return cloudHsm == null ? token().keyStore() : cloudHsm.keyStore();
    }

    /**
     * Returns the cluster's own provider, a SunPKCS11 or a {@code CloudHsmProvider}. It's logged in as the first crypto
     * user, unless {@link ClusterBuilder#implicitLogin} is false.
     */
    public Provider provider() {
        return cloudHsm == null ? token().provider() : cloudHsm.provider();
    }

    /** Returns the path of the provider's configuration, for applications that configure SunPKCS11 themselves. */
    public Path providerConfig() {
        return token().configuration();
    }

    /**
     * Creates a token key. A private key can sign, and gets a self-signed certificate, without which Java doesn't list
     * it. An AES key can encrypt and decrypt.
     *
     * @param algorithm {@code RSA} for 2048 bits, {@code EC} for the curve P-256, or {@code AES} for 256 bits
     */
    public void createKey(String alias, String algorithm) {
        if (algorithm.equalsIgnoreCase("AES")) {
            onNodes("key", "generate-symmetric", "aes", "--label=" + alias, "--key-length-bytes=32",
                    "--attributes", "encrypt=true", "decrypt=true");
        } else if (cloudHsm == null) {
            token().createKey(alias, algorithm);
        } else {
            cloudHsm.createKey(alias, algorithm);
        }
    }

    /**
     * Returns the path of a copy of the module that uses this cluster, whatever the environment says. If the
     * data directory is mounted with noexec, returns the installed module, which needs {@link #environment()}.
     */
    public synchronized Path module() {
        // With this name, the module reads the client.toml beside it (pkcs11-shim/src/library_name.rs).
        Path copy = home().resolve("strongroom-bound.so");
        if (!Files.exists(copy)) {
            try {
                Files.copy(installedModule(), copy).toFile().setExecutable(true);
            } catch (IOException error) {
                throw new StrongroomException("the module can't be copied: " + error, error);
            }
        }
        return Files.isExecutable(copy) ? copy : installedModule();
    }

    Path installedModule() {
        return Path.of(text("module"));
    }

    /** Returns the path of the client's configuration, {@code client.toml}. */
    public Path config() {
        return Path.of(text("config"));
    }

    /** Returns the daemon's data directory, which {@link #close()} deletes with all files in it. */
    public Path home() {
        return Path.of(text("home"));
    }

    /** Returns the number of the cluster's slot. */
    public long slot() {
        // For a JVM, the member `slot` can be an alias.
        return Long.parseLong(environment().get("STRONGROOM_SLOT"));
    }

    /** Returns the slot's position in the list of slots. SunPKCS11 needs it, since CloudHSM's IDs are too large for it. */
    long slotIndex() {
        return (Long) started.get("slot_index");
    }

    /** Returns the label of the token. */
    public String tokenLabel() {
        return text("token_label");
    }

    /** Returns the PIN of the first crypto user, {@code name:password}. */
    public String pin() {
        return users().values().stream()
                .findFirst()
                .orElseThrow(() -> new StrongroomException("the cluster has no crypto user"));
    }

    /** Returns the PIN of a crypto user, {@code name:password}. */
    public String pinOf(String user) {
        String pin = users().get(user);
        if (pin == null) {
            throw new StrongroomException("no crypto user " + user + " was created, only " + users().keySet());
        }
        return pin;
    }

    /** Returns the officer's PIN, {@code admin:password}. */
    public String officerPin() {
        String pin = environment().get("STRONGROOM_OFFICER_PIN");
        if (pin == null) {
            throw new StrongroomException("the cluster has no officer");
        }
        return pin;
    }

    /** Returns the daemon's process id. */
    public long daemonPid() {
        return (Long) started.get("pid");
    }

    /** Returns the environment variables through which {@code strongroom} and other clients find the cluster. */
    public Map<String, String> environment() {
        Map<String, String> variables = new LinkedHashMap<>();
        Map<?, ?> printed = (Map<?, ?>) started.get("environment");
        printed.forEach((name, value) -> variables.put((String) name, (String) value));
        return variables;
    }

    /** Returns the nodes of another cluster of the same daemon, such as {@code aws-kms}. */
    public Nodes nodesOf(String cluster) {
        return new NamedNodes(this, cluster);
    }

    /**
     * Stops all nodes of KMS until the result is closed. Calls that need key material then get
     * {@code DependencyTimeoutException}. The cluster needs the option {@code --aws}.
     */
    public Outage kmsDown() {
        return new Outage(nodesOf(NamedNodes.KMS));
    }

    /**
     * Loads a fault plan, replacing the current one: which PKCS#11 calls fail, when, and how.
     * {@code docs/guides/faults.md} describes it. Prints a warning for each fault that an earlier one hides.
     *
     * @param plan a TOML string with one or more {@code [[fault]]}
     */
    public void loadPlan(String plan) {
        ownPlans.begin(replacePlan(plan));
    }

    /** Loads a plan whose faults needn't happen, and returns the output of the command. */
    Object replacePlan(String plan) {
        beforePlanChanges.run();
        ownPlans.end();
        return Command.data(Command.run(commandOnNodes(List.of("fault", "load", "-")), plan));
    }

    /**
     * Loads a fault plan with one fault, such as {@code Map.of("function", "C_Sign", "return", "CKR_DEVICE_ERROR")}.
     *
     * @param fault the members; a value is a string, a number, a boolean, a {@link Duration}, or a list or map of these
     */
    public void loadPlan(Map<String, ?> fault) {
        loadPlan(List.of(fault));
    }

    /** Loads a fault plan with several faults, each as for {@link #loadPlan(Map)}. */
    public void loadPlan(List<? extends Map<String, ?>> faults) {
        String plan = FaultPlan.of(faults);
        try {
            loadPlan(plan);
        } catch (StrongroomException error) {
            throw new StrongroomException(FaultPlan.withoutNumbers(error.getMessage(), plan));
        }
    }

    /** Returns how often each fault of the current plan fired, in the order of the plan. */
    public List<Long> faultsHappened() {
        return OwnPlans.faults(listPlan()).stream()
                .map(fault -> (Long) fault.get("happened"))
                .collect(Collectors.toList());
    }

    /** Removes the fault plan, and ends all that it caused. In a test with {@link Explore}, no later call fails. */
    public void clearPlan() {
        beforePlanChanges.run();
        ownPlans.end();
        onNodes("fault", "clear");
    }

    /**
     * Runs a {@code strongroom} command on the cluster, and returns what it prints. It logs in as the officer or the
     * first crypto user, whichever the command needs.
     */
    public String strongroom(String... arguments) {
        ProcessBuilder command = Command.strongroom(List.of(arguments));
        command.environment().put("STRONGROOM_HOME", text("home"));
        return Command.run(command);
    }

    /** Returns the last ten calls that failed, each with the cluster's reason. The oldest comes first. */
    public List<String> failedCalls() {
        List<?> lines = (List<?>) ((Map<?, ?>) onNodes("trace", "errors")).get("lines");
        return lines.stream().map(String.class::cast).collect(Collectors.toList());
    }

    /** Returns the daemon's log, which is empty if there is none. */
    public String log() {
        try {
            return new String(Files.readAllBytes(home().resolve("daemon.log")), StandardCharsets.UTF_8);
        } catch (IOException error) {
            return "";
        }
    }

    /**
     * Removes the cluster and its files. Does nothing the second time.
     *
     * @throws AssertionError with {@link ClusterBuilder#failOnUnfired}, if a fault never fired
     */
    @Override
    public void close() {
        ownPlans.end();
        synchronized (this) {
            if (token != null) {
                token.close();
            }
            if (deselect != null) {
                deselect.run();
                deselect = null;
            }
        }
        Command.closeInput(process);
        try {
            if (!process.waitFor(END_SECONDS, TimeUnit.SECONDS)) {
                process.destroyForcibly();
                throw new StrongroomException(
                        "the cluster in " + home() + " didn't stop within " + END_SECONDS + " s, so it was killed");
            }
        } catch (InterruptedException error) {
            // It ends by itself, because its input has ended.
            Thread.currentThread().interrupt();
        }
        OwnPlans.failFor(ownPlans.takeUnmet());
    }

    private synchronized Token token() {
        if (token == null) {
            token = new Token(this, providerOptions);
        }
        return token;
    }

    /** Returns what leads applications to this cluster, which must have the provider {@code cloudhsm}. */
    Selection selection() {
        return cloudHsm.selection();
    }

    /** Leads applications to this cluster until it's closed. Closes it if that fails. */
    synchronized void select() {
        try {
            deselect = selection().choose();
        } catch (StrongroomException error) {
            close();
            throw error;
        }
    }

    /** Sets what ends the recording or the fault of an exploring test, before the test changes the plan. */
    void beforePlanChanges(Runnable action) {
        beforePlanChanges = action;
    }

    /** Prepares a command that has the option {@code --cluster}. */
    ProcessBuilder commandOnNodes(List<String> arguments) {
        ProcessBuilder command = Command.strongroom(arguments);
        command.command().add("--cluster=" + text("cluster"));
        command.environment().put("STRONGROOM_HOME", text("home"));
        return command;
    }

    /** Returns the failed calls for a report, or why there are none: the test may have killed the daemon. */
    List<String> failedCallsOrWhyNot() {
        try {
            return failedCalls();
        } catch (StrongroomException error) {
            return List.of(error.getMessage());
        }
    }

    List<String> logSinceStart() {
        String log = log();
        return log.substring(Math.min(logStart, log.length())).lines().collect(Collectors.toList());
    }

    OwnPlans ownPlans() {
        return ownPlans;
    }

    private Object listPlan() {
        return onNodes("fault", "list");
    }

    boolean hasCryptoUser() {
        return !users().isEmpty();
    }

    private Map<String, String> users() {
        Map<String, String> users = new LinkedHashMap<>();
        for (Object user : (List<?>) started.get("crypto_users")) {
            users.put((String) ((Map<?, ?>) user).get("username"), (String) ((Map<?, ?>) user).get("pin"));
        }
        return users;
    }

    private String text(String member) {
        return (String) started.get(member);
    }

    @Override
    Object onNodes(String... arguments) {
        return Command.data(Command.run(commandOnNodes(List.of(arguments))));
    }
}
