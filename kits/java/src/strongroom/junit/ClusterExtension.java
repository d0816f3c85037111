package strongroom.junit;

import java.lang.reflect.Constructor;
import java.lang.reflect.Method;
import java.security.KeyStore;
import java.security.Provider;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ExtensionContext.Store;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;
import org.opentest4j.TestAbortedException;

/** Passes clusters to tests, and prints their logs if a test fails. Subclasses decide which cluster a test gets. */
abstract class ClusterExtension implements ParameterResolver, InvocationInterceptor,
        BeforeAllCallback, BeforeEachCallback, AfterEachCallback, AfterAllCallback {
    /** How many lines of a log a failed test prints. */
    private static final int LOG_LINES = 30;

    private static final Namespace CLUSTERS = Namespace.create(ClusterExtension.class);

    /** The key of the time at which a test started, by {@link System#nanoTime}. */
    private static final Object STARTED_AT = new Object();

    /** Returns the cluster for a parameter. */
    abstract Cluster cluster(ParameterContext parameter, ExtensionContext context);

    /** Returns the cluster that the application's provider {@code CloudHSM} must reach, if the test asks for that. */
    abstract Optional<Cluster> ofApplication(ExtensionContext context);

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        Class<?> type = parameter.getParameter().getType();
        return type == Cluster.class || type == KeyStore.class || type == Provider.class;
    }

    @Override
    public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
        Cluster cluster = cluster(parameter, context);
        Class<?> type = parameter.getParameter().getType();
        if (type == KeyStore.class) {
            return cluster.keyStore();
        }
        return type == Provider.class ? cluster.provider() : cluster;
    }

    /** Other extensions can start the application between the turns, such as those that inject dependencies. */
    @Override
    public void beforeAll(ExtensionContext context) {
        ofApplication(context).ifPresent(cluster -> {
            // The provider is created in a turn, because that changes properties for a moment.
            new Turn(cluster).close();
            atEnd(context, cluster.selection().chooseAsFallback());
        });
    }

    @Override
    public void beforeEach(ExtensionContext context) {
        context.getStore(CLUSTERS).put(STARTED_AT, System.nanoTime());
        Exploration.announce(context);
        ofApplication(context).ifPresent(cluster -> atEnd(context, new Turn(cluster)::close));
    }

    @Override
    public <T> T interceptTestClassConstructor(
            Invocation<T> call, ReflectiveInvocationContext<Constructor<T>> constructor, ExtensionContext context)
            throws Throwable {
        return inTurn(call, context);
    }

    @Override
    public void interceptBeforeAllMethod(
            Invocation<Void> call, ReflectiveInvocationContext<Method> method, ExtensionContext context)
            throws Throwable {
        inTurn(call, context);
    }

    @Override
    public void interceptAfterAllMethod(
            Invocation<Void> call, ReflectiveInvocationContext<Method> method, ExtensionContext context)
            throws Throwable {
        inTurn(call, context);
    }

    private <T> T inTurn(Invocation<T> call, ExtensionContext context) throws Throwable {
        Optional<Turn> turn = ofApplication(context).map(Turn::new);
        try {
            return call.proceed();
        } finally {
            turn.ifPresent(Turn::close);
        }
    }

    @Override
    public void afterEach(ExtensionContext context) {
        printLogs(context);
        failOnUnfired(context);
    }

    @Override
    public void afterAll(ExtensionContext context) {
        printLogs(context);
    }

    /**
     * Returns the cluster with this key, and starts it if there is none yet.
     *
     * @param owner the context whose end removes the cluster
     * @param user the context that uses it, the same or one in it
     */
    final Cluster cluster(Object key, ClusterBuilder settings, ExtensionContext owner, ExtensionContext user) {
        // JUnit starts it only once, whatever the number of threads, and closes it with the context.
        Held held = owner.getStore(CLUSTERS)
                .getOrComputeIfAbsent(key, any -> new Held(settings.startUnselected()), Held.class);
        used(user).add(held.cluster);
        return held.cluster;
    }

    /** Runs an action when the context ends, after the callbacks of all extensions. */
    private static void atEnd(ExtensionContext context, Runnable action) {
        context.getStore(CLUSTERS).put(new Object(), (Ending) action::run);
    }

    @SuppressWarnings("unchecked")
    private Set<Cluster> used(ExtensionContext user) {
        // A store also finds what belongs to the contexts around, and to other extensions of this kind.
        Object key = List.of(this, user.getUniqueId());
        return user.getStore(CLUSTERS).getOrComputeIfAbsent(key, any -> ConcurrentHashMap.newKeySet(), Set.class);
    }

    private Set<Cluster> usedWithParents(ExtensionContext context) {
        Set<Cluster> clusters = new LinkedHashSet<>();
        for (ExtensionContext user = context; user != null; user = user.getParent().orElse(null)) {
            clusters.addAll(used(user));
        }
        return clusters;
    }

    /** Fails a test whose fault never fired. One that has failed or was aborted keeps its outcome. */
    private void failOnUnfired(ExtensionContext context) {
        // If another extension has failed before the test, there is no such time.
        Long startedAt = context.getStore(CLUSTERS).get(STARTED_AT, Long.class);
        if (startedAt == null) {
            return;
        }

        List<String> unmet = new ArrayList<>();
        for (Cluster cluster : usedWithParents(context)) {
            cluster.ownPlans().endTest(startedAt);
            unmet.addAll(cluster.ownPlans().takeUnmet());
        }
        if (context.getExecutionException().isEmpty()) {
            OwnPlans.failFor(unmet);
        }
    }

    private void printLogs(ExtensionContext context) {
        Throwable failure = context.getExecutionException().orElse(null);
        if (failure == null || failure instanceof TestAbortedException) {
            return;
        }
        StringBuilder report = new StringBuilder();
        for (Cluster cluster : usedWithParents(context)) {
            String whose = " of cluster " + cluster.tokenLabel() + ", used by " + context.getDisplayName();
            append(report, "last failed calls" + whose, cluster.failedCallsOrWhyNot());
            List<String> log = cluster.logSinceStart();
            List<String> last = log.subList(Math.max(0, log.size() - LOG_LINES), log.size());
            append(report, "last lines of the log" + whose, last);
        }
        // At once, so that the reports of parallel tests stay apart.
        System.err.print(report);
    }

    private static void append(StringBuilder report, String title, List<String> lines) {
        if (!lines.isEmpty()) {
            report.append("--- ").append(title).append(", which failed\n").append(String.join("\n", lines)).append('\n');
        }
    }

    /** What JUnit closes, in old and new versions. */
    private interface Ending extends Store.CloseableResource, AutoCloseable {
        @Override
        void close();
    }

    private static final class Held implements Ending {
        private final Cluster cluster;

        Held(Cluster cluster) {
            this.cluster = cluster;
        }

        @Override
        public void close() {
            cluster.close();
        }
    }
}
