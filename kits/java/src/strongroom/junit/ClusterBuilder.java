package strongroom.junit;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;

/** The settings of a new cluster, from {@link Cluster#builder()}. */
public final class ClusterBuilder {
    private final List<String> options = new ArrayList<>();
    private final List<String> providerOptions = new ArrayList<>();
    private boolean isCloudHsm;
    private boolean implicitLogin = true;

    ClusterBuilder() {}

    static ClusterBuilder of(Strongroom settings) {
        ClusterBuilder builder = new ClusterBuilder()
                .nodes(settings.nodes())
                .profile(settings.profile())
                .name(settings.name())
                .provider(settings.provider())
                .implicitLogin(settings.implicitLogin());
        if (!settings.seed().isEmpty()) {
            builder.seed(Path.of(settings.seed()));
        }
        if (!settings.tokenLabel().isEmpty()) {
            builder.tokenLabel(settings.tokenLabel());
        }
        for (String user : settings.cryptoUsers()) {
            builder.option("--crypto-user=" + user);
        }
        for (String officer : settings.officers()) {
            builder.officer(officer);
        }
        if (settings.quorum() != 1) {
            builder.quorum(settings.quorum());
        }
        if (settings.failOnUnfired()) {
            builder.failOnUnfired();
        }
        for (String option : settings.options()) {
            builder.option(option);
        }
        for (String line : settings.providerOptions()) {
            builder.providerOption(line);
        }
        return builder;
    }

    /** Creates the tokens, keys and certificates of a seed file. The other settings override its label and PINs. */
    public ClusterBuilder seed(Path file) {
        return option("--seed=" + file);
    }

    /** Sets the number of nodes, 1 to 28. The default is 2. */
    public ClusterBuilder nodes(int nodes) {
        return option("--nodes=" + nodes);
    }

    /** Sets the profile: {@code standard} (the default), {@code cloudhsm}, {@code strict}, or a twin's file. */
    public ClusterBuilder profile(String profile) {
        return option("--profile=" + profile);
    }

    /** Sets the cluster's name. The default is {@code default}. */
    public ClusterBuilder name(String name) {
        return option("--cluster=" + name);
    }

    /** Sets the token's label, such as {@code My Token}. The default is the cluster's name. */
    public ClusterBuilder tokenLabel(String label) {
        return option("--token-label=" + label);
    }

    /** Adds a crypto user. Without any there is {@code app}, with a random password. */
    public ClusterBuilder cryptoUser(String name, String password) {
        return option("--crypto-user=" + name + ":" + password);
    }

    /** Sets the officer's password. The default is a random one. */
    public ClusterBuilder officerPassword(String password) {
        return option("--officer-password=" + password);
    }

    /**
     * Adds an officer beside {@code admin}, as {@code name} or {@code name:password}. All officers then get approval
     * keys.
     */
    public ClusterBuilder officer(String officer) {
        return option("--officer=" + officer);
    }

    /** Sets how many officers must approve. The default is 1, which needs no approval. */
    public ClusterBuilder quorum(int quorum) {
        return option("--quorum=" + quorum);
    }

    /**
     * Fails the test if a fault of its plan never fired. Without an extension, {@link Cluster#close()} throws an
     * {@link AssertionError}.
     */
    public ClusterBuilder failOnUnfired() {
        return option(OwnPlans.FAIL_ON_UNFIRED);
    }

    /** Adds an option of {@code strongroom run}, such as {@code --quirk=certificate-storage=on}. */
    public ClusterBuilder option(String option) {
        options.add(Objects.requireNonNull(option));
        return this;
    }

    /**
     * Sets the provider: {@code sunpkcs11}, which is the default, or {@code cloudhsm}. See
     * {@link Strongroom#provider()}.
     */
    public ClusterBuilder provider(String provider) {
        isCloudHsm = provider.equalsIgnoreCase("cloudhsm");
        if (!isCloudHsm && !provider.equalsIgnoreCase("sunpkcs11")) {
            throw new StrongroomException("there is no provider \"" + provider + "\"; use sunpkcs11 or cloudhsm");
        }
        return this;
    }

    /** Sets whether the provider {@code cloudhsm} logs in by itself, which is the default. */
    public ClusterBuilder implicitLogin(boolean implicitLogin) {
        this.implicitLogin = implicitLogin;
        return this;
    }

    /** Adds a line to the configuration of SunPKCS11, such as {@code attributes = compatibility}. */
    public ClusterBuilder providerOption(String line) {
        providerOptions.add(Objects.requireNonNull(line));
        return this;
    }

    /**
     * Starts the cluster. {@link Cluster#close()} removes it; if the JVM exits first, it's removed, too. With the
     * provider {@code cloudhsm}, applications reach the newest cluster that is still open.
     *
     * @throws StrongroomException if that fails; the message says why
     */
    public Cluster start() {
        Cluster cluster = startUnselected();
        if (isCloudHsm) {
            cluster.select();
        }
        return cluster;
    }

    /** Starts the cluster without leading applications to it. */
    Cluster startUnselected() {
        if (!isCloudHsm && !implicitLogin) {
            throw new StrongroomException("only the cloudhsm provider has an implicit login to turn off; set provider");
        }
        return new Cluster(List.copyOf(options), List.copyOf(providerOptions), isCloudHsm, implicitLogin);
    }

    boolean isCloudHsm() {
        return isCloudHsm;
    }

    /** Returns what clusters with the same settings have in common. */
    Object settings() {
        return List.of(List.copyOf(options), List.copyOf(providerOptions), isCloudHsm, implicitLogin);
    }
}
