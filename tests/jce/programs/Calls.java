import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.DERIVE;
import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.EC_PARAMS;
import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.VALUE;
import static java.nio.charset.StandardCharsets.UTF_8;
import static javax.crypto.Cipher.DECRYPT_MODE;
import static javax.crypto.Cipher.ENCRYPT_MODE;
import static javax.crypto.Cipher.SECRET_KEY;
import static javax.crypto.Cipher.UNWRAP_MODE;
import static javax.crypto.Cipher.WRAP_MODE;

import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import java.io.BufferedOutputStream;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.security.*;
import java.security.spec.*;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.Callable;
import javax.crypto.Cipher;
import javax.crypto.KeyAgreement;
import javax.crypto.spec.GCMParameterSpec;
import javax.crypto.spec.IvParameterSpec;
import javax.crypto.spec.OAEPParameterSpec;
import javax.crypto.spec.PSource;
import org.bouncycastle.util.encoders.Hex;

/**
 * Makes the call of each line of its standard input, and prints a line for it. vectors.py writes the lines: the name of
 * a method, a profile, an algorithm and further arguments. The answer is `ok` and a result, or `refused` and one of the
 * JCA's checked exceptions, or `failed` and another exception.
 */
final class Calls {
    private final Map<String, Hsm> providers = new HashMap<>();
    /** The keys of the latest lines, because most lines repeat them. */
    private final Map<String, Key> keys = new HashMap<>();

    private Hsm hsm;
    private String[] words;

    public static void main(String[] arguments) throws Exception {
        Calls calls = new Calls();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        PrintStream output = new PrintStream(new BufferedOutputStream(System.out));
        for (String line; (line = input.readLine()) != null; ) {
            try {
                output.println("ok " + Hex.toHexString(calls.call(line.split(" ", -1))));
            } catch (GeneralSecurityException refusal) {
                output.println("refused " + refusal);
            } catch (RuntimeException failure) {
                output.println("failed " + failure);
            }
        }
        output.flush();
    }

    private byte[] call(String[] line) throws Exception {
        words = line;
        if (!providers.containsKey(words[1])) {
            String config = Admin.FOLDER.resolve(words[1] + ".toml").toString();
            String[] properties = {"strongroom.config", config, Hsm.CLEAR_KEYS, "true", Hsm.PLAIN_ECDH, "true"};
            providers.put(words[1], Hsm.with(properties));
        }
        hsm = providers.get(words[1]);
        if (keys.size() > 100) {
            Hsm.destroy(keys.values().toArray(new Key[0]));
            keys.clear();
        }
        String name = words[2];
        switch (words[0]) {
            case "verify":
                return verify(name);
            case "sign":
                return hsm.sign(name, privateKey("RSA"), bytes(4));
            case "rsa":
                return hsm.cipher(name, DECRYPT_MODE, privateKey("RSA"), words.length > 5 ? oaep() : null)
                        .doFinal(bytes(4));
            case "cbc":
                int mode = words[6].equals("encrypt") ? ENCRYPT_MODE : DECRYPT_MODE;
                return hsm.cipher(name, mode, secret("AES"), new IvParameterSpec(bytes(4))).doFinal(bytes(5));
            case "gcm":
                Cipher cipher = hsm.cipher(name, DECRYPT_MODE, secret("AES"), new GCMParameterSpec(128, bytes(4)));
                cipher.updateAAD(bytes(5));
                return cipher.doFinal(bytes(6));
            case "wrap":
                return hsm.cipher(name, WRAP_MODE, secret("AES"))
                        .wrap(key(4, () -> hsm.secret("GenericSecret", bytes(4))));
            case "unwrap":
                Key key = hsm.cipher(name, UNWRAP_MODE, secret("AES")).unwrap(bytes(4), "GenericSecret", SECRET_KEY);
                byte[] value = key.getEncoded();
                Hsm.destroy(key);
                return value;
            case "mac":
                return hsm.mac(name, secret(name.equals("AESCMAC") ? "AES" : "GenericSecret")).doFinal(bytes(4));
            case "agree":
                return agree();
            default:
                throw new AssertionError(words[0]);
        }
    }

    private byte[] verify(String name) throws Exception {
        Signature signature = hsm.signature(name);
        if (name.equals("RSASSA-PSS")) {
            MGF1ParameterSpec mask = new MGF1ParameterSpec(words[8]);
            signature.setParameter(new PSSParameterSpec(words[7], "MGF1", mask, Integer.parseInt(words[9]), 1));
        }
        // CloudHSM has no KeyFactory for ML-DSA.
        signature.initVerify(words[4].equals("ML-DSA") ? new MlDsaKey(bytes(3)) : publicKey(words[4], 3));
        signature.update(bytes(5));
        if (!signature.verify(bytes(6))) {
            throw new SignatureException("verify returned false");
        }
        return new byte[0];
    }

    private byte[] agree() throws Exception {
        KeyAttributesMap map = Hsm.map(EC_PARAMS, Software.curve(words[2]), VALUE, bytes(3), DERIVE, true);
        KeyAgreement agreement = KeyAgreement.getInstance("ECDH", hsm.provider);
        agreement.init(key(3, () -> hsm.factory("EC").generatePrivate(map)));
        agreement.doPhase(publicKey("EC", 4), true);
        return agreement.generateSecret();
    }

    private OAEPParameterSpec oaep() {
        PSource label = new PSource.PSpecified(bytes(7));
        return new OAEPParameterSpec(words[5], "MGF1", new MGF1ParameterSpec(words[6]), label);
    }

    private Key secret(String type) throws Exception {
        return key(3, () -> hsm.secret(type, bytes(3)));
    }

    private Key privateKey(String type) throws Exception {
        return key(3, () -> hsm.factory(type).generatePrivate(new PKCS8EncodedKeySpec(bytes(3))));
    }

    private PublicKey publicKey(String type, int at) throws Exception {
        return (PublicKey) key(at, () -> hsm.factory(type).generatePublic(new X509EncodedKeySpec(bytes(at))));
    }

    private Key key(int at, Callable<Key> importer) throws Exception {
        String name = String.join(" ", words[0], words[1], words[2], "" + at, words[at]);
        if (!keys.containsKey(name)) {
            keys.put(name, importer.call());
        }
        return keys.get(name);
    }

    private byte[] bytes(int at) {
        return Hex.decode(words[at]);
    }

    /** A public key of another provider, which Java has only since version 24. */
    private static final class MlDsaKey implements PublicKey {
        private static final long serialVersionUID = 1;

        private final byte[] encoded;

        MlDsaKey(byte[] encoded) {
            this.encoded = encoded;
        }

        @Override
        public String getAlgorithm() {
            return "ML-DSA";
        }

        @Override
        public String getFormat() {
            return "X.509";
        }

        @Override
        public byte[] getEncoded() {
            return encoded.clone();
        }
    }
}
