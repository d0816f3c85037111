import com.amazonaws.cloudhsm.jce.provider.CloudHsmProvider;
import java.io.FileWriter;
import java.math.BigInteger;
import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.security.Security;
import java.time.Duration;
import java.time.Instant;
import java.util.Date;
import org.bouncycastle.asn1.x500.X500Name;
import org.bouncycastle.cert.X509CertificateHolder;
import org.bouncycastle.cert.jcajce.JcaX509v3CertificateBuilder;
import org.bouncycastle.openssl.jcajce.JcaPEMWriter;
import org.bouncycastle.operator.ContentSigner;
import org.bouncycastle.operator.jcajce.JcaContentSignerBuilder;

/** Writes a self-signed certificate to ALGORITHM.crt for each signature algorithm among the arguments. */
public final class Certificates {
    private Certificates() {}

    public static void main(String[] algorithms) throws Exception {
        Security.addProvider(new CloudHsmProvider());
        KeyPair rsa = generate("RSA", 2048);
        KeyPair ec = generate("EC", 256);
        for (String algorithm : algorithms) {
            try (JcaPEMWriter file = new JcaPEMWriter(new FileWriter(algorithm + ".crt"))) {
                file.writeObject(certify(algorithm.endsWith("ECDSA") ? ec : rsa, algorithm));
            }
        }
    }

    private static KeyPair generate(String algorithm, int bits) throws Exception {
        KeyPairGenerator generator = KeyPairGenerator.getInstance(algorithm, CloudHsmProvider.PROVIDER_NAME);
        generator.initialize(bits);
        return generator.generateKeyPair();
    }

    private static X509CertificateHolder certify(KeyPair pair, String algorithm) throws Exception {
        X500Name name = new X500Name("CN=" + algorithm);
        Date from = Date.from(Instant.now().minus(Duration.ofDays(1)));
        Date until = Date.from(Instant.now().plus(Duration.ofDays(1)));
        ContentSigner signer = new JcaContentSignerBuilder(algorithm)
                .setProvider(CloudHsmProvider.PROVIDER_NAME)
                .build(pair.getPrivate());
        return new JcaX509v3CertificateBuilder(name, BigInteger.ONE, from, until, name, pair.getPublic()).build(signer);
    }
}
