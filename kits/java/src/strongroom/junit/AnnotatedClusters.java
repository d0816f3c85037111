package strongroom.junit;

import java.lang.reflect.AnnotatedElement;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.platform.commons.support.AnnotationSupport;

/**
 * The extension behind {@link Strongroom}. The nearest annotation counts: that of the parameter, the method, or the
 * class.
 */
final class AnnotatedClusters extends ClusterExtension {
    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        return super.supportsParameter(parameter, context)
                && (parameter.isAnnotated(Strongroom.class)
                        || annotated(context).isPresent()
                        || Exploration.annotation(context).isPresent());
    }

    @Override
    Cluster cluster(ParameterContext parameter, ExtensionContext context) {
        Optional<Strongroom> own = parameter.findAnnotation(Strongroom.class);
        if (own.isPresent()) {
            return cluster(parameter.getParameter(), own.get(), context, context);
        }
        if (Exploration.annotation(context).isPresent()) {
            return explored(context);
        }
        // `supportsParameter` has found it.
        ExtensionContext owner = annotated(context).orElseThrow();
        AnnotatedElement element = owner.getElement().orElseThrow();
        return cluster(element, annotation(element).orElseThrow(), owner, context);
    }

    /** Returns the cluster of one run of an exploring test. No other run or test has it. */
    Cluster explored(ExtensionContext run) {
        ClusterBuilder settings = annotated(run)
                .flatMap(ExtensionContext::getElement)
                .flatMap(AnnotatedClusters::annotation)
                .map(ClusterBuilder::of)
                .orElseGet(ClusterBuilder::new);
        return cluster(List.of(Explore.class, run.getUniqueId()), settings, run, run);
    }

    private Cluster cluster(Object key, Strongroom annotation, ExtensionContext owner, ExtensionContext user) {
        ClusterBuilder settings = ClusterBuilder.of(annotation);
        return annotation.shared()
                ? cluster(settings.settings(), settings, owner.getRoot(), user)
                : cluster(key, settings, owner, user);
    }

    /** Returns the nearest context whose method or class has the annotation. */
    private static Optional<ExtensionContext> annotated(ExtensionContext context) {
        ExtensionContext at = context;
        while (at.getElement().flatMap(AnnotatedClusters::annotation).isEmpty()) {
            if (at.getParent().isEmpty()) {
                return Optional.empty();
            }
            at = at.getParent().get();
        }
        return Optional.of(at);
    }

    private static Optional<Strongroom> annotation(AnnotatedElement element) {
        return AnnotationSupport.findAnnotation(element, Strongroom.class);
    }
}
