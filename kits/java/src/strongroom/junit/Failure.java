package strongroom.junit;

import java.util.Map;

/** The way in which the HSM fails in one run of a test with {@link Explore}. */
public final class Failure {
    private final Map<?, ?> printed;

    Failure(Object printed) {
        this.printed = (Map<?, ?>) printed;
    }

    /** Returns the call and the kind, such as {@code C_Sign #2: logout}. */
    public String name() {
        return (String) printed.get("name");
    }

    /** Returns the kind, such as {@code logout}. */
    public String kind() {
        return (String) printed.get("failure");
    }

    /** Returns the function whose call fails, such as {@code C_Sign}. */
    public String function() {
        return (String) printed.get("function");
    }

    /** Returns the fault plan in TOML, as {@link Cluster#loadPlan(String)} takes it. */
    public String plan() {
        return (String) printed.get("plan");
    }

    @Override
    public String toString() {
        return name();
    }
}
