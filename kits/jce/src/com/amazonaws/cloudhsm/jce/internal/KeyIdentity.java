package com.amazonaws.cloudhsm.jce.internal;

import java.lang.ref.Reference;
import java.lang.ref.WeakReference;
import java.util.Map;
import java.util.WeakHashMap;

/** The state that all objects for one key of a connection share. */
final class KeyIdentity {
    /** A session key gets a new handle when it becomes a token key. This one stays. */
    final long firstHandle;
    private volatile boolean isDestroyed;

    private KeyIdentity(long firstHandle) {
        this.firstHandle = firstHandle;
    }

    boolean isDestroyed() {
        return isDestroyed;
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof KeyIdentity && ((KeyIdentity) other).firstHandle == firstHandle;
    }

    @Override
    public int hashCode() {
        return Long.hashCode(firstHandle);
    }

    /** The identities of one connection. Each stays only as long as an object for its key. */
    static final class Registry {
        private final Map<KeyIdentity, Reference<KeyIdentity>> inUse = new WeakHashMap<>();

        synchronized KeyIdentity of(long firstHandle) {
            KeyIdentity fresh = new KeyIdentity(firstHandle);
            Reference<KeyIdentity> entry = inUse.get(fresh);
            KeyIdentity known = entry == null ? null : entry.get();
            if (known != null) {
                return known;
            }
            inUse.put(fresh, new WeakReference<>(fresh));
            return fresh;
        }

        synchronized void markDestroyed(KeyIdentity identity) {
            identity.isDestroyed = true;
            inUse.remove(identity);
        }
    }
}
