package strongroom.junit;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Provides tests with a temporary cluster, as parameters of the types {@link Cluster}, {@link java.security.KeyStore}
 * and {@link java.security.Provider}.
 *
 * <p>On a class, all its tests use one cluster, which starts when the first of them needs it. On a method, each run
 * of the test has a cluster of its own. On a parameter, that parameter has one, in addition to any other.
 */
@Documented
@ExtendWith(AnnotatedClusters.class)
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.TYPE, ElementType.METHOD, ElementType.PARAMETER})
public @interface Strongroom {
    /**
     * Returns the path of a seed file with the token's label, PIN, keys and certificates. If it's empty, the token has
     * no keys.
     */
    String seed() default "";

    /** Returns the number of nodes, 1 to 28. */
    int nodes() default 2;

    /** Returns the profile: {@code standard}, {@code cloudhsm}, {@code strict}, or the path of a twin's file. */
    String profile() default "standard";

    /** Returns the cluster's name. */
    String name() default "default";

    /** Returns the token's label, such as {@code My Token}. If it's empty, the label is the name. */
    String tokenLabel() default "";

    /**
     * Returns the crypto users, each as {@code name:password}. Without any there is {@code app}, with a random
     * password.
     */
    String[] cryptoUsers() default {};

    /**
     * Returns the officers beside {@code admin}, each as {@code name} or {@code name:password}. With any, all officers
     * get approval keys.
     */
    String[] officers() default {};

    /** Returns how many officers must approve. 1 needs no approval. */
    int quorum() default 1;

    /** Returns whether a test fails if a fault of its plan never fired. */
    boolean failOnUnfired() default false;

    /** Returns more options of {@code strongroom run}, such as {@code --quirk=certificate-storage=on}. */
    String[] options() default {};

    /**
     * Returns the provider: {@code sunpkcs11}, or {@code cloudhsm} for applications that are written for AWS's
     * {@code CloudHsmProvider}. That one needs {@code strongroom-jce-VERSION.jar} in the class path. During a test, the
     * application's own {@code CloudHsmProvider} and the name {@code CloudHSM} point at the cluster, so such tests run
     * one at a time.
     */
    String provider() default "sunpkcs11";

    /**
     * Returns whether the provider {@code cloudhsm} logs in by itself, as the first crypto user. If not, the
     * application adds the provider to Java's list, and calls {@code login}.
     */
    boolean implicitLogin() default true;

    /** Returns more lines for the configuration of SunPKCS11, such as {@code attributes = compatibility}. */
    String[] providerOptions() default {};

    /**
     * Returns whether the cluster stays until all tests of this JVM have ended, for all classes that ask for a shared
     * cluster with the same settings.
     */
    boolean shared() default false;
}
