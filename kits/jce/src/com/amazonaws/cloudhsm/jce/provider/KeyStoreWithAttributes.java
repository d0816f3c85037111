package com.amazonaws.cloudhsm.jce.provider;

import com.amazonaws.cloudhsm.jce.internal.HsmKeyStore;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyReferenceSpec;
import java.security.Key;
import java.security.KeyStore;
import java.security.KeyStoreException;
import java.security.NoSuchAlgorithmException;
import java.security.NoSuchProviderException;
import java.security.Provider;
import java.security.Security;
import java.security.UnrecoverableKeyException;
import java.security.spec.InvalidKeySpecException;
import java.security.spec.KeySpec;
import java.util.List;

/** A key store of the type {@code CloudHSM} that also finds keys by their attributes or references. */
public class KeyStoreWithAttributes extends KeyStore {
    private final HsmKeyStore store;

    private KeyStoreWithAttributes(HsmKeyStore store, Provider provider, String type) {
        super(store, provider, type);
        this.store = store;
    }

    /** Returns the key store of the first provider that has this type. */
    public static KeyStoreWithAttributes getInstance(String type) throws KeyStoreException {
        for (Provider provider : Security.getProviders()) {
            if (provider.getService("KeyStore", type) != null) {
                return getInstance(type, provider);
            }
        }
        throw new KeyStoreException(type + " not found: call Security.addProvider(new CloudHsmProvider()) first");
    }

    public static KeyStoreWithAttributes getInstance(String type, String provider)
            throws KeyStoreException, NoSuchProviderException {
        Provider found = Security.getProvider(provider);
        if (found == null) {
            throw new NoSuchProviderException("no such provider: " + provider);
        }
        return getInstance(type, found);
    }

    public static KeyStoreWithAttributes getInstance(String type, Provider provider) throws KeyStoreException {
        return new KeyStoreWithAttributes(HsmKeyStore.of(provider, type), provider, type);
    }

    /**
     * Returns the one key that a {@link KeyAttributesMap} or a {@link KeyReferenceSpec} describes, or null.
     *
     * @throws UnrecoverableKeyException if there are several
     */
    public Key getKey(KeySpec spec)
            throws KeyStoreException, NoSuchAlgorithmException, UnrecoverableKeyException, InvalidKeySpecException {
        List<Key> keys = getKeys(spec);
        if (keys.size() > 1) {
            throw new UnrecoverableKeyException("KeyStore should return only one key for the provided attributes, but "
                    + keys.size() + " keys have them: add attributes such as OBJECT_CLASS, or call getKeys");
        }
        return keys.isEmpty() ? null : keys.get(0);
    }

    /** Exists for binary compatibility with code compiled against this signature. */
    public Key getKey(KeyAttributesMap attributes)
            throws KeyStoreException, NoSuchAlgorithmException, UnrecoverableKeyException, InvalidKeySpecException {
        return getKey((KeySpec) attributes);
    }

    /** Returns all keys that a {@link KeyAttributesMap} or a {@link KeyReferenceSpec} describes. */
    public List<Key> getKeys(KeySpec spec)
            throws KeyStoreException, NoSuchAlgorithmException, UnrecoverableKeyException, InvalidKeySpecException {
        return store.find(spec);
    }

    /** Exists for binary compatibility with code compiled against this signature. */
    public List<Key> getKeys(KeyAttributesMap attributes)
            throws KeyStoreException, NoSuchAlgorithmException, UnrecoverableKeyException, InvalidKeySpecException {
        return getKeys((KeySpec) attributes);
    }
}
