import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.cert.CertPathValidator;
import java.security.cert.CertPathValidatorException;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.cert.CertificateRevokedException;
import java.security.cert.PKIXParameters;
import java.security.cert.PKIXRevocationChecker;
import java.security.cert.PKIXRevocationChecker.Option;
import java.security.cert.TrustAnchor;
import java.security.cert.X509Certificate;
import java.util.List;
import java.util.Set;

/**
 * Verifies chains, with the CRLs and OCSP responders that their certificates name. Each argument is a file with a chain from
 * the leaf to the root. Prints two lines for each: the verdicts by CRL and by OCSP.
 */
final class Revocation {
    public static void main(String[] files) throws Exception {
        for (String file : files) {
            System.out.println(verdict(Path.of(file), Set.of(Option.PREFER_CRLS, Option.NO_FALLBACK)));
            System.out.println(verdict(Path.of(file), Set.of(Option.NO_FALLBACK)));
        }
    }

    /** Returns "good", or the position of the revoked certificate and the code of the reason. Throws for other faults. */
    private static String verdict(Path file, Set<Option> options) throws Exception {
        CertificateFactory factory = CertificateFactory.getInstance("X.509");
        List<Certificate> chain;
        try (InputStream input = Files.newInputStream(file)) {
            chain = List.copyOf(factory.generateCertificates(input));
        }
        int root = chain.size() - 1;
        CertPathValidator validator = CertPathValidator.getInstance("PKIX");
        PKIXRevocationChecker checker = (PKIXRevocationChecker) validator.getRevocationChecker();
        checker.setOptions(options);
        PKIXParameters parameters = new PKIXParameters(Set.of(new TrustAnchor((X509Certificate) chain.get(root), null)));
        parameters.addCertPathChecker(checker);
        try {
            validator.validate(factory.generateCertPath(chain.subList(0, root)), parameters);
            return "good";
        } catch (CertPathValidatorException refusal) {
            if (refusal.getCause() instanceof CertificateRevokedException revoked) {
                return "certificate " + refusal.getIndex() + " is revoked for reason " + revoked.getRevocationReason().ordinal();
            }
            throw refusal;
        }
    }
}
