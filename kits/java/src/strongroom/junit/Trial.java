package strongroom.junit;

import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.extension.Extension;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;
import org.junit.jupiter.api.extension.TestTemplateInvocationContext;
import org.junit.jupiter.api.extension.TestWatcher;
import org.opentest4j.AssertionFailedError;
import org.opentest4j.TestAbortedException;

/** One run of a test with {@link Explore}. Without a failure, it records the test's calls. */
final class Trial implements TestTemplateInvocationContext, ParameterResolver, InvocationInterceptor, TestWatcher {
    private final Failure failure;
    private final List<String> arguments;
    private Recording recording;
    private List<Failure> recorded = List.of();
    private boolean hasEnded;
    private boolean hasHappened;
    private boolean hasPassed;
    private StrongroomException problem;

    /** Takes the failure, or null, and the arguments for {@code strongroom trace plans}. */
    Trial(Failure failure, List<String> arguments) {
        this.failure = failure;
        this.arguments = arguments;
    }

    /** Returns the failures for the recorded calls, or none if the run hasn't passed. */
    synchronized List<Failure> failures() {
        return hasPassed ? recorded : List.of();
    }

    @Override
    public String getDisplayName(int index) {
        return failure == null ? "without a failure" : failure.name();
    }

    @Override
    public List<Extension> getAdditionalExtensions() {
        return List.of(this);
    }

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        return parameter.getParameter().getType() == Failure.class;
    }

    @Override
    public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
        return failure;
    }

    @Override
    public synchronized void testSuccessful(ExtensionContext context) {
        hasPassed = true;
    }

    /** Limits the recording and the fault to the test method, so that the methods around it work without faults. */
    @Override
    public void interceptTestTemplateMethod(
            Invocation<Void> test, ReflectiveInvocationContext<Method> method, ExtensionContext context)
            throws Throwable {
        if (Exploration.isByCommand()) {
            // The command chooses the failures.
            test.proceed();
            return;
        }
        Cluster cluster = new AnnotatedClusters().explored(context);
        begin(cluster);
        Throwable thrown = null;
        try {
            test.proceed();
        } catch (Throwable error) {
            thrown = error;
        }
        if (end(cluster) && failure != null && problem == null) {
            cluster.clearPlan();
        }
        if (thrown != null) {
            throw thrown instanceof TestAbortedException ? thrown : new AssertionFailedError(explain(thrown), thrown);
        }
        if (problem != null) {
            throw problem;
        }
        if (failure != null && !hasHappened) {
            throw new TestAbortedException("not reached: the fault " + failure + " didn't fire");
        }
    }

    private synchronized void begin(Cluster cluster) {
        if (failure == null) {
            List<String> words = new ArrayList<>(List.of("trace", "plans"));
            words.addAll(arguments);
            recording = new Recording(cluster.commandOnNodes(words));
        } else {
            cluster.replacePlan(failure.plan());
        }
        cluster.beforePlanChanges(() -> end(cluster));
    }

    /** Ends the recording, or notes whether the fault has happened. Returns false the second time. */
    private synchronized boolean end(Cluster cluster) {
        if (hasEnded) {
            return false;
        }
        hasEnded = true;
        try {
            if (failure == null) {
                recorded = recording.finish();
            } else {
                hasHappened = cluster.faultsHappened().stream().anyMatch(times -> times > 0);
            }
        } catch (StrongroomException error) {
            // The test may be running, and could catch it.
            problem = error;
        }
        return true;
    }

    private String explain(Throwable thrown) {
        if (failure == null) {
            return "the test fails even without an HSM failure, so no failure was tried: " + thrown;
        }
        String remark = hasHappened ? "" : ", whose fault didn't fire";
        return "the test fails with " + failure + remark + ": " + thrown + "\n\n" + failure.plan().strip() + "\n";
    }
}
