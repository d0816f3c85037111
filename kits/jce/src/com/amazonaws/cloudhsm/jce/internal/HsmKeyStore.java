package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyReferenceSpec;
import com.amazonaws.cloudhsm.jce.provider.attributes.ObjectClassType;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.security.Key;
import java.security.KeyStore;
import java.security.KeyStoreException;
import java.security.KeyStoreSpi;
import java.security.NoSuchAlgorithmException;
import java.security.PrivateKey;
import java.security.Provider;
import java.security.UnrecoverableEntryException;
import java.security.UnrecoverableKeyException;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.spec.InvalidKeySpecException;
import java.security.spec.KeySpec;
import java.util.Arrays;
import java.util.Collections;
import java.util.Date;
import java.util.Enumeration;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.function.Predicate;
import javax.crypto.SecretKey;

/** The key store: keys are in the cluster, with their labels as aliases, and certificates in a local file. */
public final class HsmKeyStore extends KeyStoreSpi {
    private final Hsm hsm;
    /** Both are null before {@code load}. */
    private KeyStoreFile file;
    private PendingKeys pending;

    HsmKeyStore(Hsm hsm) {
        this.hsm = hsm;
    }

    /** Returns a new key store of a provider. */
    public static HsmKeyStore of(Provider provider, String type) throws KeyStoreException {
        Provider.Service service = provider.getService("KeyStore", type);
        try {
            Object store = service == null ? null : service.newInstance(null);
            if (!(store instanceof HsmKeyStore)) {
                throw new KeyStoreException(Failures.wrongClass("the key store must have the type CloudHSM", store));
            }
            return (HsmKeyStore) store;
        } catch (NoSuchAlgorithmException e) {
            throw Failures.as(KeyStoreException::new, e);
        }
    }

    /** Returns the keys that a {@link KeyAttributesMap} or a {@link KeyReferenceSpec} describes. */
    public List<Key> find(KeySpec spec) throws InvalidKeySpecException {
        return KeySearch.find(hsm, spec);
    }

    @Override
    public synchronized void engineLoad(InputStream stream, char[] password)
            throws IOException, NoSuchAlgorithmException, CertificateException {
        file = new KeyStoreFile(stream, password);
        pending = new PendingKeys();
    }

    @Override
    public synchronized void engineStore(OutputStream stream, char[] password)
            throws IOException, NoSuchAlgorithmException, CertificateException {
        try {
            pending.persist();
        } finally {
            // The caller has truncated its file by now, so a failure must not cost it the certificates.
            if (stream != null) {
                file.store(stream, password);
            }
        }
    }

    @Override
    public Key engineGetKey(String alias, char[] unused) throws UnrecoverableKeyException {
        List<KeyInfo> found = keysOf(alias);
        if (found.size() > 1) {
            throw new UnrecoverableKeyException("KeyStore should return only one key for the provided alias, but "
                    + found.size() + " keys have the label " + alias + ": search with KeyStoreWithAttributes");
        }
        return KeySearch.objects(hsm, found).stream().findAny().orElse(null);
    }

    @Override
    public KeyStore.Entry engineGetEntry(String alias, KeyStore.ProtectionParameter unused)
            throws KeyStoreException, UnrecoverableEntryException {
        if (engineIsCertificateEntry(alias)) {
            return new KeyStore.TrustedCertificateEntry(engineGetCertificate(alias));
        }
        Key key = engineGetKey(alias, null);
        Certificate[] chain = engineGetCertificateChain(alias);
        if (key == null && chain != null) {
            throw new UnrecoverableEntryException("the HSM has no key for the certificate of " + alias);
        }
        if (key == null || key instanceof SecretKey) {
            return key == null ? null : new KeyStore.SecretKeyEntry((SecretKey) key);
        }
        if (chain == null || !(key instanceof PrivateKey)) {
            throw new KeyStoreException(alias + " isn't a private key with a certificate: call getKey instead");
        }
        try {
            return new KeyStore.PrivateKeyEntry((PrivateKey) key, chain);
        } catch (IllegalArgumentException e) {
            throw new KeyStoreException("this JDK doesn't know the algorithm of " + alias + ": call getKey instead", e);
        }
    }

    /** Takes no password, since the keys stay in the HSM. */
    @Override
    public void engineSetEntry(String alias, KeyStore.Entry entry, KeyStore.ProtectionParameter unused)
            throws KeyStoreException {
        boolean isKey = !(entry instanceof KeyStore.TrustedCertificateEntry);
        super.engineSetEntry(alias, entry, isKey ? new KeyStore.PasswordProtection(new char[0]) : null);
    }

    @Override
    public synchronized void engineSetKeyEntry(String alias, Key key, char[] unused, Certificate[] chain)
            throws KeyStoreException {
        if (alias == null || alias.isEmpty()) {
            throw new KeyStoreException("the alias is empty, so the attribute LABEL would be, too");
        }
        List<KeyInfo> present = keysOf(alias);
        boolean isOwn = Keys.isOwn(hsm, key);
        boolean hasAlias = isOwn && present.stream().anyMatch(other -> other.handle == ((HsmKey) key).handle());
        if (file.isCertificate(alias) || !present.isEmpty() && !hasAlias) {
            throw new KeyStoreException("the alias " + alias + " is in use: choose another, or destroy its key first");
        }
        // Before anything changes in the HSM.
        if (key instanceof PrivateKey) {
            KeyStoreFile.checkChain(chain);
        }
        HsmKey own = isOwn ? (HsmKey) key : imported(alias, key);
        if (isOwn && !hasAlias) {
            assign(alias, own, chain);
        }
        if (own instanceof HsmPrivateKey) {
            file.setKey(alias, (HsmPrivateKey) own, chain);
        }
        pending.put(alias, own);
    }

    @Override
    public void engineSetKeyEntry(String alias, byte[] key, Certificate[] chain) throws KeyStoreException {
        throw new KeyStoreException("this key store takes no protected keys in bytes: pass a Key");
    }

    @Override
    public synchronized void engineSetCertificateEntry(String alias, Certificate certificate) throws KeyStoreException {
        if (engineContainsAlias(alias)) {
            throw new KeyStoreException("the alias " + alias + " is in use: choose another, or call setKeyEntry");
        }
        file.setCertificate(alias, certificate);
    }

    @Override
    public synchronized void engineDeleteEntry(String alias) throws KeyStoreException {
        if (!file.isCertificate(alias) && !KeySearch.withLabel(hsm, alias).isEmpty()) {
            throw new KeyStoreException(alias + " is a key in the HSM, and the key store deletes only certificates: "
                    + "call ((Destroyable) key).destroy(), or run `strongroom key delete`");
        }
        if (file.labels().contains(alias)) {
            file.delete(alias);
        }
        pending.remove(alias);
    }

    @Override
    public synchronized Enumeration<String> engineAliases() {
        Set<String> aliases = new LinkedHashSet<>(file.labels());
        hsm.find(new Template()).forEach(key -> aliases.add(KeySearch.label(hsm, key.handle)));
        aliases.remove("");
        return Collections.enumeration(aliases);
    }

    @Override
    public int engineSize() {
        return Collections.list(engineAliases()).size();
    }

    @Override
    public boolean engineContainsAlias(String alias) {
        return engineIsCertificateEntry(alias) || engineIsKeyEntry(alias);
    }

    @Override
    public boolean engineIsKeyEntry(String alias) {
        synchronized (this) {
            if (file.isKey(alias)) {
                return true;
            }
        }
        return !KeySearch.withLabel(hsm, alias).isEmpty();
    }

    @Override
    public boolean engineEntryInstanceOf(String alias, Class<? extends KeyStore.Entry> type) {
        if (type == KeyStore.SecretKeyEntry.class) {
            return hasKey(alias, ObjectClassType.SECRET_KEY);
        }
        if (type == KeyStore.PrivateKeyEntry.class) {
            return engineGetCertificateChain(alias) != null || hasKey(alias, ObjectClassType.PRIVATE_KEY);
        }
        // `keytool -importcert` reports that an alias is in use only if it's that of a certificate.
        return type == KeyStore.TrustedCertificateEntry.class
                && (engineIsCertificateEntry(alias) || Callers.isKeytool("doCommands") && engineIsKeyEntry(alias));
    }

    @Override
    public synchronized boolean engineIsCertificateEntry(String alias) {
        return file.isCertificate(alias);
    }

    @Override
    public synchronized Certificate engineGetCertificate(String alias) {
        Certificate certificate = file.certificate(alias);
        return certificate == null && Callers.isKeytool("installReply")
                ? PlaceholderCertificate.of(KeySearch.objects(hsm, keysOf(alias)))
                : certificate;
    }

    @Override
    public synchronized Certificate[] engineGetCertificateChain(String alias) {
        return file.chain(alias);
    }

    @Override
    public synchronized String engineGetCertificateAlias(Certificate certificate) {
        Predicate<String> hasIt = label -> certificate != null && certificate.equals(file.certificate(label));
        return file.labels().stream().filter(hasIt).findFirst().orElse(null);
    }

    /** Returns the beginning of 1970 for a key that isn't in the file, since an HSM keeps no date. */
    @Override
    public synchronized Date engineGetCreationDate(String alias) {
        Date date = file.creationDate(alias);
        return date == null && engineIsKeyEntry(alias) ? new Date(0) : date;
    }

    /** Returns the keys that an alias may mean. A certificate in the file decides between them, or names the key. */
    private List<KeyInfo> keysOf(String alias) {
        List<KeyInfo> labelled = KeySearch.withLabel(hsm, alias);
        Certificate[] chain = engineGetCertificateChain(alias);
        if (chain == null || labelled.size() == 1 && labelled.get(0).keyClass == ObjectClassType.PRIVATE_KEY) {
            return labelled;
        }
        List<KeyInfo> certified = KeySearch.forCertificate(hsm, chain[0]);
        certified.sort((a, b) -> Boolean.compare(contains(labelled, b), contains(labelled, a)));
        return certified.isEmpty() ? labelled : certified.subList(0, 1);
    }

    private boolean hasKey(String alias, ObjectClassType keyClass) {
        return keysOf(alias).stream().anyMatch(key -> key.keyClass == keyClass);
    }

    private static boolean contains(List<KeyInfo> keys, KeyInfo wanted) {
        return keys.stream().anyMatch(key -> key.handle == wanted.handle);
    }

    /** Makes an alias mean a key. A key keeps its label, since other programs may search for it. */
    private void assign(String alias, HsmKey key, Certificate[] chain) throws KeyStoreException {
        if (key.isDestroyed()) {
            throw new KeyStoreException("the key was destroyed");
        }
        String label = KeySearch.label(hsm, key.handle());
        if (label.isEmpty()) {
            try {
                hsm.change(key.handle(), new Template().set(KeyAttribute.LABEL, alias));
            } catch (InternalException e) {
                throw Failures.as(KeyStoreException::new, e);
            }
        } else if (!(key instanceof HsmPrivateKey)
                || !Arrays.equals(((HsmPrivateKey) key).publicKey, chain[0].getPublicKey().getEncoded())) {
            throw new KeyStoreException("the key has the attribute LABEL " + label + ": use that as its alias");
        }
    }

    private HsmKey imported(String alias, Key key) throws KeyStoreException {
        try {
            Encodings software = Encodings.of(key);
            software.attributes.put(KeyAttribute.LABEL, alias);
            return Keys.create(hsm, software, key.getAlgorithm());
        } catch (InvalidKeySpecException e) {
            throw Failures.as(KeyStoreException::new, e);
        }
    }
}
