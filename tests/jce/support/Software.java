import static javax.crypto.Cipher.ENCRYPT_MODE;

import com.amazonaws.cloudhsm.jce.provider.CloudHsmProvider;
import java.nio.file.Files;
import java.security.*;
import java.security.interfaces.RSAPrivateCrtKey;
import java.security.spec.*;
import javax.crypto.Cipher;
import javax.crypto.Mac;
import javax.crypto.SecretKey;
import javax.crypto.spec.OAEPParameterSpec;
import javax.crypto.spec.PSource;
import javax.crypto.spec.SecretKeySpec;
import org.bouncycastle.crypto.engines.AESEngine;
import org.bouncycastle.crypto.engines.RFC5649WrapEngine;
import org.bouncycastle.crypto.macs.CMac;
import org.bouncycastle.crypto.params.KeyParameter;
import org.bouncycastle.jce.provider.BouncyCastleProvider;

/** The JDK's own providers, which judge the results. BouncyCastle has what a JDK lacks. */
final class Software {
    /** The version of Java: 8, 11 and so on. */
    static final int JAVA = Integer.parseInt(System.getProperty("java.specification.version").replace("1.", ""));

    private static Provider bouncyCastle;

    private Software() {}

    /** Returns the same pair each time. */
    static KeyPair rsa() throws Exception {
        return rsa(2048, 65537);
    }

    /** Returns one of the pairs of suite.py. */
    static KeyPair rsa(int bits, int exponent) throws Exception {
        KeyFactory factory = KeyFactory.getInstance("RSA", "SunRsaSign");
        byte[] encoded = Files.readAllBytes(Admin.FOLDER.resolve("rsa-" + bits + "-" + exponent + ".der"));
        RSAPrivateCrtKey key = (RSAPrivateCrtKey) factory.generatePrivate(new PKCS8EncodedKeySpec(encoded));
        KeySpec numbers = new RSAPublicKeySpec(key.getModulus(), key.getPublicExponent());
        return new KeyPair(factory.generatePublic(numbers), key);
    }

    static KeyPair ec(String curve) throws Exception {
        KeyPairGenerator generator = KeyPairGenerator.getInstance("EC", ofCurve(curve));
        generator.initialize(new ECGenParameterSpec(curve));
        return generator.generateKeyPair();
    }

    static KeyPair ed25519() throws Exception {
        return KeyPairGenerator.getInstance("Ed25519", of("KeyPairGenerator", "Ed25519")).generateKeyPair();
    }

    static ECParameterSpec curve(String name) throws Exception {
        AlgorithmParameters parameters = AlgorithmParameters.getInstance("EC", "SunEC");
        parameters.init(new ECGenParameterSpec(name));
        return parameters.getParameterSpec(ECParameterSpec.class);
    }

    /** Returns a provider that computes on a curve. Newer JDKs have only three. */
    static Provider ofCurve(String curve) {
        return curve.matches("secp(256|384|521)r1") ? Security.getProvider("SunEC") : bouncyCastle();
    }

    /** Returns the JDK's provider of a service, if there is one. */
    static Provider of(String type, String algorithm) {
        for (Provider provider : Security.getProviders()) {
            // Only Windows has SunMSCAPI, and the same providers judge on each system.
            boolean isJudge = !(provider instanceof CloudHsmProvider) && !provider.getName().equals("SunMSCAPI");
            if (isJudge && provider.getService(type, algorithm) != null) {
                return provider;
            }
        }
        return bouncyCastle();
    }

    static synchronized Provider bouncyCastle() {
        if (bouncyCastle == null) {
            bouncyCastle = new BouncyCastleProvider();
        }
        return bouncyCastle;
    }

    /** Reads the encoding of a public key. */
    static PublicKey copy(PublicKey key) throws Exception {
        String algorithm = key.getAlgorithm().equals("EdDSA") ? "Ed25519" : key.getAlgorithm();
        return KeyFactory.getInstance(algorithm, of("KeyFactory", algorithm))
                .generatePublic(new X509EncodedKeySpec(key.getEncoded()));
    }

    static Signature signature(String name) throws Exception {
        return Signature.getInstance(name, of("Signature", name));
    }

    static boolean verify(String name, PublicKey key, byte[] data, byte[] signed) throws Exception {
        Signature signature = signature(name);
        signature.initVerify(copy(key));
        signature.update(data);
        return signature.verify(signed);
    }

    static Cipher cipher(String name, int mode, Key key, AlgorithmParameterSpec parameters) throws Exception {
        Cipher cipher = Cipher.getInstance(name, "SunJCE");
        cipher.init(mode, key, parameters);
        return cipher;
    }

    static SecretKey aes(byte[] value) {
        return new SecretKeySpec(value, "AES");
    }

    static OAEPParameterSpec oaep(String hash) {
        return new OAEPParameterSpec(hash, "MGF1", new MGF1ParameterSpec(hash), PSource.PSpecified.DEFAULT);
    }

    static byte[] mac(String name, byte[] key, byte[] data) throws Exception {
        if (name.equals("AESCMAC")) {
            CMac cmac = new CMac(new AESEngine());
            cmac.init(new KeyParameter(key));
            cmac.update(data, 0, data.length);
            byte[] tag = new byte[16];
            cmac.doFinal(tag, 0);
            return tag;
        }
        Mac mac = Mac.getInstance(name, "SunJCE");
        mac.init(new SecretKeySpec(key, name));
        return mac.doFinal(data);
    }

    /** Wraps or unwraps as RFC 5649 says. */
    static byte[] kwp(int mode, byte[] key, byte[] data) throws Exception {
        if (JAVA >= 17) {
            return cipher("AES/KWP/NoPadding", mode, aes(key), null).doFinal(data);
        }
        RFC5649WrapEngine engine = new RFC5649WrapEngine(new AESEngine());
        engine.init(mode == ENCRYPT_MODE, new KeyParameter(key));
        return mode == ENCRYPT_MODE ? engine.wrap(data, 0, data.length) : engine.unwrap(data, 0, data.length);
    }
}
