package strongroom.junit;

import java.security.Provider;
import java.security.Security;
import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;

/**
 * The state of the JVM that leads applications to one cluster: system properties, and the provider with the name
 * {@code CloudHSM}. Only one selection is in effect. The others keep their state, with the changes of their tests.
 */
final class Selection {
    static final String CONFIG = "strongroom.config";
    static final String USER = "HSM_USER";
    static final String PASSWORD = "HSM_PASSWORD";

    /** What the JVM had before. */
    private static final Selection ORIGINAL = new Selection(Map.of(), null);
    /** The last one is in effect. */
    private static final Deque<Selection> CHOSEN = new ArrayDeque<>();
    /** The last one is in effect while none is chosen. */
    private static final Deque<Selection> FALLBACKS = new ArrayDeque<>();
    private static Selection current = ORIGINAL;

    private Map<String, String> properties;
    private Supplier<Provider> provider;
    /** The provider's place in Java's list, from 1. Zero is the end. */
    private int position;

    /** Takes the properties, and the source of the provider for Java's list, or null. */
    Selection(Map<String, String> properties, Supplier<Provider> provider) {
        this.properties = properties;
        this.provider = provider;
    }

    /** Puts this selection into effect, and returns what ends that. */
    Runnable choose() {
        return addTo(CHOSEN);
    }

    /** As {@link #choose()}, but only for the times in which no selection is chosen. */
    Runnable chooseAsFallback() {
        return addTo(FALLBACKS);
    }

    /** Returns the result of an action that sees this selection's properties. */
    <T> T withProperties(Supplier<T> action) {
        synchronized (Selection.class) {
            Map<String, String> before = readProperties();
            writeProperties(properties);
            try {
                return action.get();
            } finally {
                writeProperties(before);
            }
        }
    }

    private Runnable addTo(Deque<Selection> selections) {
        synchronized (Selection.class) {
            // If the provider can't be created, nothing has changed yet.
            provider();
            selections.addLast(this);
            update();
        }
        return () -> {
            synchronized (Selection.class) {
                selections.removeLastOccurrence(this);
                update();
            }
        };
    }

    private static void update() {
        Selection next = !CHOSEN.isEmpty() ? CHOSEN.getLast() : !FALLBACKS.isEmpty() ? FALLBACKS.getLast() : ORIGINAL;
        if (next != current) {
            current.leave();
            current = next;
            next.enter();
        }
    }

    private void leave() {
        properties = readProperties();
        Provider listed = Security.getProvider(CloudHsm.NAME);
        provider = () -> listed;
        position = Arrays.asList(Security.getProviders()).indexOf(listed) + 1;
        Security.removeProvider(CloudHsm.NAME);
    }

    private void enter() {
        writeProperties(properties);
        if (provider() != null) {
            Security.insertProviderAt(provider(), position);
        }
    }

    private Provider provider() {
        return provider == null ? null : provider.get();
    }

    private static Map<String, String> readProperties() {
        Map<String, String> values = new HashMap<>();
        List.of(CONFIG, USER, PASSWORD).forEach(name -> values.put(name, System.getProperty(name)));
        return values;
    }

    private static void writeProperties(Map<String, String> values) {
        values.forEach((name, value) -> {
            if (value == null) {
                System.clearProperty(name);
            } else {
                System.setProperty(name, value);
            }
        });
    }
}
