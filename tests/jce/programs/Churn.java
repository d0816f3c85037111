import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.SIZE;
import static java.nio.charset.StandardCharsets.UTF_8;
import static javax.crypto.Cipher.ENCRYPT_MODE;

import java.io.File;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.security.KeyPair;
import java.security.PublicKey;
import java.security.Signature;
import javax.crypto.SecretKey;

/** Makes and drops ciphers and signatures, and prints what the process and the nodes hold before and after. */
final class Churn {
    private static final int KINDS = 20;

    private final Hsm hsm = Hsm.with();
    private final SecretKey aes = hsm.generate("AES", SIZE, 256);
    private final KeyPair ec = hsm.generateEc();
    private final PublicKey softwareEc = Software.copy(ec.getPublic());
    private final PublicKey softwareRsa = Software.rsa().getPublic();
    private final byte[] data = new byte[1008];
    private final byte[] signed = hsm.sign("SHA256withECDSA", ec.getPrivate(), data);

    private Churn() throws Exception {}

    /** The argument is the number of objects. A fifth as many come before, while Java loads and compiles the code. */
    public static void main(String[] arguments) throws Exception {
        int objects = Integer.parseInt(arguments[0]);
        Churn churn = new Churn();
        for (int number : new int[] {objects / 5, objects}) {
            for (int i = 0; i < number; i++) {
                churn.makeAndDrop(i);
            }
            churn.report();
        }
    }

    /** A fifth of the objects finish. Software keys cost most, so only one round in five finishes with them. */
    private void makeAndDrop(int number) throws Exception {
        boolean rare = number / KINDS % 5 == 0;
        switch (number % KINDS) {
            case 0:
                hsm.cipher("AES/GCM/NoPadding", ENCRYPT_MODE, aes).doFinal(data);
                return;
            case 1:
                hsm.cipher("AES/CBC/PKCS5Padding", ENCRYPT_MODE, aes).doFinal(data);
                return;
            case 2:
                hsm.sign("SHA256withECDSA", ec.getPrivate(), data);
                return;
            case 3:
                if (!rare) {
                    hsm.mac("AESCMAC", aes).doFinal(data);
                } else if (number / KINDS % 2 == 0) {
                    hsm.cipher("RSA/ECB/OAEPPadding", ENCRYPT_MODE, softwareRsa).doFinal(data, 0, 32);
                } else {
                    // Every other verification fails, which must not leave the key either.
                    boolean whole = number / KINDS % 4 == 1;
                    assert whole == hsm.verify("SHA256withECDSA", softwareEc, whole ? data : new byte[1], signed);
                }
                return;
            case 4:
                hsm.cipher("AES/CBC/NoPadding", ENCRYPT_MODE, aes).update(data);
                return;
            default:
                abandon(number % KINDS % 5);
        }
    }

    private void abandon(int kind) throws Exception {
        if (kind == 0) {
            hsm.cipher("AES/GCM/NoPadding", ENCRYPT_MODE, aes).update(data);
        } else if (kind == 1) {
            hsm.cipher("RSA/ECB/OAEPPadding", ENCRYPT_MODE, softwareRsa).update(data, 0, 32);
        } else if (kind == 2) {
            hsm.mac("AESCMAC", aes).update(data);
        } else {
            Signature signature = hsm.signature("SHA256withECDSA");
            if (kind == 3) {
                signature.initSign(ec.getPrivate());
            } else {
                signature.initVerify(softwareEc);
            }
            signature.update(data);
        }
    }

    /** The lowest of several counts, because the JVM's own threads open files for a moment. */
    private static int openFiles() throws InterruptedException {
        int fewest = Integer.MAX_VALUE;
        for (int i = 0; i < 20; i++) {
            fewest = Math.min(fewest, new File("/proc/self/fd").list().length);
            Thread.sleep(20);
        }
        return fewest;
    }

    private void report() throws Exception {
        int keys = hsm.count();
        long connections = Admin.metric("connections");
        System.gc();
        String status = new String(Files.readAllBytes(Paths.get("/proc/self/status")), UTF_8);
        System.out.printf(
                "{\"heap_kb\": %d, \"resident_kb\": %s, \"files\": %d, \"threads\": %d, \"keys\": %d,"
                        + " \"connections\": %d, \"logins\": %d}%n",
                (Runtime.getRuntime().totalMemory() - Runtime.getRuntime().freeMemory()) / 1024,
                Admin.all("VmRSS:\\s*(\\d+)", status).get(0),
                openFiles(),
                Thread.activeCount(),
                keys,
                connections,
                Admin.requests("login"));
    }
}
