import java.security.KeyPair;
import java.security.Signature;

/** An application that keeps a `Signature` for its next use, whatever has happened to the last one. */
final class Pool {
    public static void main(String[] arguments) throws Exception {
        Token token = Token.open(arguments);
        KeyPair pair = token.ec("secp256r1");
        Signature pooled = Signature.getInstance("SHA256withECDSA", token.provider);
        for (int use = 0; use < 3; use++) {
            try {
                pooled.initSign(pair.getPrivate());
                pooled.update(Token.bytes(100));
                pooled.sign();
                System.out.println("ok");
            } catch (Exception error) {
                System.out.println("failed");
            }
        }
    }
}
