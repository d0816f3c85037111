import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.SIZE;
import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.TOKEN;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.FileDescriptor;
import java.io.FileInputStream;
import java.io.InputStreamReader;
import java.security.KeyPair;
import javax.crypto.SecretKey;
import javax.security.auth.callback.PasswordCallback;

/** Carries out the steps that its standard input names, and prints a line for each: `ok`, or the exception. */
final class Steps {
    private Hsm hsm;
    private KeyPair permanent;
    private SecretKey temporary;

    public static void main(String[] arguments) throws Exception {
        Steps steps = new Steps();
        // System.in asks how many bytes are waiting, which a program for Windows can't ask of a pipe from Linux.
        BufferedReader input = new BufferedReader(new InputStreamReader(new FileInputStream(FileDescriptor.in), UTF_8));
        for (String step; (step = input.readLine()) != null; ) {
            try {
                steps.run(step);
                System.out.println("ok");
            } catch (Exception failure) {
                System.out.println(failure.getClass().getSimpleName() + ": " + failure.getMessage());
            }
        }
    }

    private void run(String step) throws Exception {
        switch (step) {
            case "connect":
                hsm = Hsm.with();
                break;
            case "login":
                String pin = "web:" + Checks.PASSWORD;
                hsm.provider.login(null, asked -> ((PasswordCallback) asked[0]).setPassword(pin.toCharArray()));
                break;
            case "generate":
                permanent = hsm.generateEc(TOKEN, true);
                temporary = hsm.generate("AES", SIZE, 128);
                break;
            case "sign":
                byte[] signed = hsm.sign("SHA256withECDSA", permanent.getPrivate(), new byte[5]);
                assert Software.verify("SHA256withECDSA", permanent.getPublic(), new byte[5], signed);
                break;
            case "use the session key":
                hsm.mac("AESCMAC", temporary).doFinal();
                break;
            default:
                throw new AssertionError(step);
        }
    }
}
