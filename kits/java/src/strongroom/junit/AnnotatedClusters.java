package strongroom.junit;

import java.lang.reflect.AnnotatedElement;
import java.lang.reflect.Method;
import java.lang.reflect.Parameter;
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
        return nearest(context);
    }

    /** That of the method or class comes before those of the test's parameters. */
    @Override
    Optional<Cluster> ofApplication(ExtensionContext context) {
        if (isCloudHsm(nearestAnnotation(context))) {
            return Optional.of(Exploration.annotation(context).isPresent() ? explored(context) : nearest(context));
        }
        for (Parameter parameter : context.getTestMethod().map(Method::getParameters).orElse(new Parameter[0])) {
            Optional<Strongroom> own = annotation(parameter);
            if (isCloudHsm(own)) {
                return Optional.of(cluster(parameter, own.get(), context, context));
            }
        }
        return Optional.empty();
    }

    private static boolean isCloudHsm(Optional<Strongroom> annotation) {
        return annotation.filter(found -> ClusterBuilder.of(found).isCloudHsm()).isPresent();
    }

    /** Returns the cluster of the nearest method or class with the annotation. The caller has found one. */
    private Cluster nearest(ExtensionContext context) {
        ExtensionContext owner = annotated(context).orElseThrow();
        AnnotatedElement element = owner.getElement().orElseThrow();
        return cluster(element, annotation(element).orElseThrow(), owner, context);
    }

    /** Returns the cluster of one run of an exploring test. No other run or test has it. */
    Cluster explored(ExtensionContext run) {
        ClusterBuilder settings = nearestAnnotation(run).map(ClusterBuilder::of).orElseGet(ClusterBuilder::new);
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

    private static Optional<Strongroom> nearestAnnotation(ExtensionContext context) {
        return annotated(context).flatMap(ExtensionContext::getElement).flatMap(AnnotatedClusters::annotation);
    }

    private static Optional<Strongroom> annotation(AnnotatedElement element) {
        return AnnotationSupport.findAnnotation(element, Strongroom.class);
    }
}
