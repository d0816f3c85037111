package strongroom.junit;

import java.util.concurrent.locks.ReentrantLock;

/**
 * The time in which a test has the provider {@code CloudHSM} for its cluster. Parallel tests wait for each other,
 * because a JVM has only one provider of a name. A turn never spans several tests: JUnit's threads could then deadlock.
 */
final class Turn {
    /** A test can have several extensions for clusters. */
    private static final ReentrantLock LOCK = new ReentrantLock(true);

    private final Runnable end;

    /** Waits for the turn. The same thread must close it. */
    Turn(Cluster cluster) {
        LOCK.lock();
        try {
            end = cluster.selection().choose();
        } catch (RuntimeException | Error error) {
            LOCK.unlock();
            throw error;
        }
    }

    void close() {
        try {
            end.run();
        } finally {
            LOCK.unlock();
        }
    }
}
