package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** The keys that were set in a key store, by their aliases, until {@code store} makes them token keys. */
final class PendingKeys {
    private final Map<String, HsmKey> keys = new LinkedHashMap<>();

    void put(String alias, HsmKey key) {
        keys.put(alias, key);
    }

    void remove(String alias) {
        keys.remove(alias);
    }

    /**
     * Makes token keys of as many as possible, and then throws for the others. A key that the cluster
     * refuses stays for the next call. One that doesn't exist any more is reported once.
     */
    void persist() {
        List<String> lost = new ArrayList<>();
        InternalException refusal = null;
        for (String alias : new ArrayList<>(keys.keySet())) {
            try {
                if (!keys.get(alias).isDestroyed()) {
                    keys.get(alias).persist();
                }
                keys.remove(alias);
            } catch (InternalException e) {
                if (e.hasReturnCode(Failures.OF_LOST_KEY)) {
                    lost.add(alias);
                } else {
                    refusal = e;
                }
            }
        }
        if (refusal != null) {
            throw refusal;
        }
        if (!lost.isEmpty()) {
            keys.clear();
            String code = "CKR_OBJECT_HANDLE_INVALID";
            throw new InternalException(code + ": the session keys " + lost + " have ended with their node or "
                    + "login. All other entries are stored: call setKeyEntry for these, and store again", code);
        }
    }
}
