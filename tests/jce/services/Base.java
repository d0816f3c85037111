import com.amazonaws.cloudhsm.jce.provider.CloudHsmProvider;
import com.amazonaws.cloudhsm.jce.provider.KeyStoreWithAttributes;
import java.io.ByteArrayInputStream;
import java.math.BigInteger;
import java.security.KeyPair;
import java.security.PublicKey;
import java.security.Security;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.util.Date;
import org.bouncycastle.asn1.x500.X500Name;
import org.bouncycastle.asn1.x509.SubjectPublicKeyInfo;
import org.bouncycastle.cert.X509v3CertificateBuilder;
import org.bouncycastle.operator.jcajce.JcaContentSignerBuilder;
import org.junit.jupiter.api.BeforeAll;

/** A provider with an implicit login under `cloudhsm`, which is the last in Java's list. */
abstract class Base extends Checks {
    static Hsm hsm;
    private static KeyPair rsa;

    @BeforeAll
    static void addProvider() throws Exception {
        if (hsm == null) {
            hsm = Hsm.with();
            Security.addProvider(hsm.provider);
        }
    }

    /** Returns the HSM's copy of `Software.rsa()`. */
    static KeyPair rsa() throws Exception {
        if (rsa == null) {
            rsa = hsm.copy("RSA", Software.rsa());
        }
        return rsa;
    }

    static KeyStoreWithAttributes store() throws Exception {
        KeyStoreWithAttributes store = KeyStoreWithAttributes.getInstance(CloudHsmProvider.CLOUDHSM_KEYSTORE_TYPE);
        store.load(null, null);
        return store;
    }

    /** Returns the certificate of a key, and that of its issuer. */
    static Certificate[] chain(PublicKey key) throws Exception {
        return new Certificate[] {certificate("CN=leaf", key), certificate("CN=issuer", rsa().getPublic())};
    }

    private static Certificate certificate(String subject, PublicKey key) throws Exception {
        SubjectPublicKeyInfo info = SubjectPublicKeyInfo.getInstance(key.getEncoded());
        X509v3CertificateBuilder builder = new X509v3CertificateBuilder(
                new X500Name("CN=issuer"), BigInteger.ONE, new Date(), new Date(), new X500Name(subject), info);
        JcaContentSignerBuilder signer = new JcaContentSignerBuilder("SHA512withRSA").setProvider("CloudHSM");
        byte[] encoded = builder.build(signer.build(rsa().getPrivate())).getEncoded();
        return CertificateFactory.getInstance("X.509").generateCertificate(new ByteArrayInputStream(encoded));
    }
}
