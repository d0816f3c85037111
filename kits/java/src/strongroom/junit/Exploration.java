package strongroom.junit;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.TestTemplateInvocationContext;
import org.junit.jupiter.api.extension.TestTemplateInvocationContextProvider;
import org.junit.platform.commons.support.AnnotationSupport;

/** The extension behind {@link Explore}, which lists runs. It also names tests for {@code strongroom explore}. */
final class Exploration implements TestTemplateInvocationContextProvider {
    private static final Namespace ANNOUNCED = Namespace.create(Exploration.class);

    @Override
    public boolean supportsTestTemplate(ExtensionContext context) {
        return annotation(context).isPresent();
    }

    @Override
    public Stream<TestTemplateInvocationContext> provideTestTemplateInvocationContexts(ExtensionContext context) {
        List<String> arguments = arguments(annotation(context).orElseThrow());
        Trial first = new Trial(null, arguments);
        // A stream calls the second of these only when JUnit has run the test of the first.
        Supplier<Stream<Trial>> recorded = () -> Stream.of(first);
        Supplier<Stream<Trial>> failing = () -> first.failures().stream().map(failure -> new Trial(failure, arguments));
        return Stream.of(recorded, failing).flatMap(Supplier::get);
    }

    /** Returns the annotation of a test that explores. */
    static Optional<Explore> annotation(ExtensionContext context) {
        return AnnotationSupport.findAnnotation(context.getTestMethod(), Explore.class);
    }

    /** Returns whether {@code strongroom explore} runs this JVM. */
    static boolean isByCommand() {
        return !System.getenv().getOrDefault("STRONGROOM_EXPLORE", "").isEmpty();
    }

    /** Tells {@code strongroom explore}, if it runs this JVM, which test makes the next calls. */
    static void announce(ExtensionContext test) {
        String file = System.getenv().getOrDefault("STRONGROOM_TRACE", "");
        // A test can have several extensions for clusters.
        if (!isByCommand() || file.isEmpty() || test.getStore(ANNOUNCED).get(test.getUniqueId()) != null) {
            return;
        }
        test.getStore(ANNOUNCED).put(test.getUniqueId(), true);
        String name = test.getRequiredTestClass().getName() + "#" + test.getRequiredTestMethod().getName();
        try {
            // Other processes append to the file, too, so the line needs a single write.
            String line = "{\"test\":" + FaultPlan.text(name) + "}\n";
            Files.writeString(Path.of(file), line, StandardOpenOption.CREATE, StandardOpenOption.APPEND);
        } catch (IOException error) {
            throw new StrongroomException(
                    "the test's name can't be written to the trace file (STRONGROOM_TRACE): " + error, error);
        }
    }

    /** Returns the arguments for {@code strongroom trace plans}. */
    private static List<String> arguments(Explore options) {
        List<String> arguments = new ArrayList<>();
        if (options.failures().length > 0) {
            arguments.add("--failures=" + String.join(",", options.failures()));
        }
        if (options.calls().length > 0) {
            arguments.add("--calls=" + String.join(",", options.calls()));
        }
        if (options.thorough()) {
            arguments.add("--thorough");
        }
        return arguments;
    }
}
