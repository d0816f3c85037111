package com.amazonaws.cloudhsm.jce.internal;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.security.Key;
import java.security.KeyStore;
import java.security.KeyStoreException;
import java.security.NoSuchAlgorithmException;
import java.security.UnrecoverableKeyException;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.Arrays;
import java.util.Collections;
import java.util.Date;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Set;

/**
 * The local part of a key store: a PKCS#12 file with certificates, and with a placeholder for each private key. An
 * alias in the file is the label's UTF-8 in hexadecimal, since PKCS#12 ignores case.
 */
final class KeyStoreFile {
    /** Protects placeholders until {@link #store} has the file's password. They are no secrets. */
    private static final char[] INTERIM = "placeholder".toCharArray();

    private final KeyStore file;
    /** The file's alias for each label. */
    private final Map<String, String> aliases = new LinkedHashMap<>();
    /** The keys that {@link #store} protects with its password. Others stay as they were loaded. */
    private final Map<String, Key> keys = new HashMap<>();

    /** Reads a file, or begins an empty one for a null stream. */
    KeyStoreFile(InputStream stream, char[] password)
            throws IOException, NoSuchAlgorithmException, CertificateException {
        try {
            file = KeyStore.getInstance("PKCS12");
            file.load(stream, password);
            for (String alias : Collections.list(file.aliases())) {
                aliases.put(label(alias), alias);
                remember(alias, password);
            }
        } catch (KeyStoreException e) {
            throw Software.missing(e);
        }
    }

    Set<String> labels() {
        return aliases.keySet();
    }

    boolean isKey(String label) {
        return ask(label, file::isKeyEntry, false);
    }

    boolean isCertificate(String label) {
        return ask(label, file::isCertificateEntry, false);
    }

    Certificate certificate(String label) {
        return ask(label, file::getCertificate, null);
    }

    Certificate[] chain(String label) {
        return ask(label, file::getCertificateChain, null);
    }

    Date creationDate(String label) {
        return ask(label, file::getCreationDate, null);
    }

    void setCertificate(String label, Certificate certificate) throws KeyStoreException {
        file.setCertificateEntry(alias(label), certificate);
        aliases.put(label, alias(label));
    }

    /** Checks a chain as the JDK's PKCS#12 key store will. */
    static void checkChain(Certificate[] chain) throws KeyStoreException {
        boolean isValid = chain != null && chain.length > 0 && Arrays.stream(chain).distinct().count() == chain.length;
        for (int at = 0; isValid && at < chain.length; at++) {
            isValid = chain[at] instanceof X509Certificate && (at == 0 || isIssuer(chain[at], chain[at - 1]));
        }
        if (!isValid) {
            throw new KeyStoreException("the chain must have the key's certificate, and then each issuer in turn");
        }
    }

    private static boolean isIssuer(Certificate issuer, Certificate of) {
        Object name = ((X509Certificate) issuer).getSubjectX500Principal();
        return name.equals(((X509Certificate) of).getIssuerX500Principal());
    }

    void setKey(String label, HsmPrivateKey key, Certificate[] chain) throws KeyStoreException {
        Key placeholder = new Placeholder(key);
        file.setKeyEntry(alias(label), placeholder, INTERIM, chain);
        aliases.put(label, alias(label));
        keys.put(alias(label), placeholder);
    }

    void delete(String label) throws KeyStoreException {
        file.deleteEntry(alias(label));
        keys.remove(alias(label));
        aliases.remove(label);
    }

    void store(OutputStream stream, char[] given) throws IOException, NoSuchAlgorithmException, CertificateException {
        char[] password = given == null ? new char[0] : given;
        try {
            for (Map.Entry<String, Key> key : keys.entrySet()) {
                file.setKeyEntry(key.getKey(), key.getValue(), password, file.getCertificateChain(key.getKey()));
            }
            file.store(stream, password);
        } catch (KeyStoreException e) {
            throw Failures.as(IOException::new, e);
        }
    }

    private void remember(String alias, char[] password) throws KeyStoreException {
        try {
            if (password != null && file.isKeyEntry(alias)) {
                keys.put(alias, file.getKey(alias, password));
            }
        } catch (UnrecoverableKeyException | NoSuchAlgorithmException e) {
            // It has a password of its own, or an algorithm that this JDK lacks. The provider doesn't need it.
        }
    }

    private String alias(String label) {
        StringBuilder hex = new StringBuilder();
        for (byte part : label.getBytes(StandardCharsets.UTF_8)) {
            hex.append(Character.forDigit(part >> 4 & 0xf, 16)).append(Character.forDigit(part & 0xf, 16));
        }
        return aliases.getOrDefault(label, hex.toString());
    }

    /** Returns the label for an alias. The aliases of a file that another tool wrote stay as they are. */
    private static String label(String alias) {
        if (alias.length() % 2 != 0 || !alias.matches("\\p{XDigit}+")) {
            return alias;
        }
        byte[] bytes = new byte[alias.length() / 2];
        for (int at = 0; at < bytes.length; at++) {
            bytes[at] = (byte) Integer.parseInt(alias.substring(2 * at, 2 * at + 2), 16);
        }
        try {
            return StandardCharsets.UTF_8.newDecoder().decode(ByteBuffer.wrap(bytes)).toString();
        } catch (CharacterCodingException e) {
            return alias;
        }
    }

    private <T> T ask(String label, Question<T> question, T absent) {
        try {
            return aliases.containsKey(label) ? question.about(aliases.get(label)) : absent;
        } catch (KeyStoreException e) {
            throw Software.missing(e);
        }
    }

    private interface Question<T> {
        T about(String alias) throws KeyStoreException;
    }
}
