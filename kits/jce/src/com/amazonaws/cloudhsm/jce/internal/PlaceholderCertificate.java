package com.amazonaws.cloudhsm.jce.internal;

import java.security.Key;
import java.security.PublicKey;
import java.security.cert.Certificate;
import java.security.cert.CertificateEncodingException;
import java.security.cert.CertificateException;
import java.util.List;

/**
 * A certificate that has only a public key. {@code keytool -importcert} compares the key of a new certificate
 * with that of the present one, which a key that was generated in the cluster doesn't have.
 */
final class PlaceholderCertificate extends Certificate {
    private static final long serialVersionUID = 1L;

    private final PublicKey publicKey;

    private PlaceholderCertificate(HsmPrivateKey key) {
        super("placeholder");
        publicKey = new HsmPublicKey(key.hsm, key.info, key.publicKey);
    }

    /** Returns the placeholder for the keys of an alias, or null unless that is one private key. */
    static Certificate of(List<Key> keys) {
        boolean isPrivateKey = keys.size() == 1 && keys.get(0) instanceof HsmPrivateKey;
        return isPrivateKey ? new PlaceholderCertificate((HsmPrivateKey) keys.get(0)) : null;
    }

    @Override
    public PublicKey getPublicKey() {
        return publicKey;
    }

    @Override
    public byte[] getEncoded() throws CertificateEncodingException {
        throw new CertificateEncodingException(this + " has no encoding");
    }

    @Override
    public void verify(PublicKey issuer) throws CertificateException {
        throw new CertificateException(this + " has no signature");
    }

    @Override
    public void verify(PublicKey issuer, String provider) throws CertificateException {
        verify(issuer);
    }

    @Override
    public String toString() {
        return "the placeholder for a key's first certificate";
    }
}
