import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.Signature;
import strongroom.junit.Cluster;

/** Signs with the JUnit kit under each profile, while a node is stopped. */
final class Program {
    private Program() {}

    public static void main(String[] profiles) throws Exception {
        for (String profile : profiles) {
            var builder = Cluster.builder().profile(profile).nodes(3);
            if (profile.equals("cloudhsm")) {
                // SunPKCS11 lists only keys that have a certificate.
                builder.option("--quirk=certificate-storage=on");
            }

            try (Cluster cluster = builder.start()) {
                cluster.createKey("key", "EC");
                cluster.stopNode(0);

                KeyStore keys = cluster.keyStore();
                Signature signer = Signature.getInstance("SHA256withECDSA", cluster.provider());
                signer.initSign((PrivateKey) keys.getKey("key", null));
                signer.update((byte) 1);

                Signature verifier = Signature.getInstance("SHA256withECDSA", "SunEC");
                verifier.initVerify(keys.getCertificate("key").getPublicKey());
                verifier.update((byte) 1);
                System.out.println(verifier.verify(signer.sign()) ? profile : "a wrong signature");
            }
        }
    }
}
