package strongroom.junit;

import java.util.Optional;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;

/**
 * An extension for a field with {@code @RegisterExtension}, for settings that an annotation can't have, and for code
 * that JUnit passes no parameters. In a static field it has one cluster for the class, otherwise one for each test.
 */
public final class StrongroomExtension extends ClusterExtension {
    private final ClusterBuilder settings;
    private volatile Cluster cluster;

    /** Provides clusters with these settings. */
    public StrongroomExtension(ClusterBuilder settings) {
        this.settings = settings;
    }

    /** Returns the cluster, which starts before the first {@code @BeforeAll} or {@code @BeforeEach} method. */
    public Cluster cluster() {
        if (cluster == null) {
            throw new StrongroomException(
                    "the cluster hasn't started; add @RegisterExtension to the field, and use it only in tests");
        }
        return cluster;
    }

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        // The parameters of an exploring test have a new cluster in each run.
        return super.supportsParameter(parameter, context) && Exploration.annotation(context).isEmpty();
    }

    @Override
    public void beforeAll(ExtensionContext context) {
        cluster = cluster(null, context);
        super.beforeAll(context);
    }

    @Override
    public void beforeEach(ExtensionContext context) {
        super.beforeEach(context);
        cluster = cluster(null, context);
    }

    @Override
    Cluster cluster(ParameterContext parameter, ExtensionContext context) {
        return cluster(this, settings, context, context);
    }

    @Override
    Optional<Cluster> ofApplication(ExtensionContext context) {
        return settings.isCloudHsm() ? Optional.of(cluster(null, context)) : Optional.empty();
    }
}
