package strongroom.junit;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.TestTemplate;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;

/**
 * Replaces {@code @Test}. The test runs without a failure while its PKCS#11 calls are recorded, and then once
 * for each failure of these calls. A parameter of the type {@link Failure} tells which; it's null in the first run.
 *
 * <p>Each run has a new cluster, with the settings of the nearest {@link Strongroom}. Methods with {@code @BeforeEach}
 * and {@code @AfterEach} get it, too, and aren't hit by faults. {@link Cluster#clearPlan()} ends the recording or the
 * fault. Under {@code strongroom explore} the test runs once, without a failure of its own.
 */
@Documented
// The first run must end before JUnit asks for the second.
@Execution(ExecutionMode.SAME_THREAD)
@ExtendWith({AnnotatedClusters.class, Exploration.class})
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.METHOD, ElementType.ANNOTATION_TYPE})
@TestTemplate
public @interface Explore {
    /** Returns the kinds of failures, such as {@code logout}. The default is that of {@code strongroom trace plans}. */
    String[] failures() default {};

    /** Returns the functions whose calls fail, such as {@code C_Sign*}. The default is all. */
    String[] calls() default {};

    /** Returns whether every call fails, instead of one of each group. */
    boolean thorough() default false;
}
