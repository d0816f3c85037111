import com.amazonaws.cloudhsm.jce.provider.CloudHsmProvider;
import java.security.*;
import java.security.interfaces.EdECPrivateKey;
import java.security.interfaces.EdECPublicKey;
import java.security.spec.EdECPrivateKeySpec;
import java.security.spec.EdECPublicKeySpec;
import java.security.spec.NamedParameterSpec;
import java.util.Arrays;

/** Uses the provider's keys through the interfaces and specs that Java 8 lacks. It needs `java -ea`. */
public final class Edwards {
    private Edwards() {}

    public static void main(String[] unused) throws Exception {
        KeyPair hidden = generate("Ed25519", "Ed25519");
        assert ((EdECPrivateKey) hidden.getPrivate()).getBytes().isEmpty();
        assert generate("ML-DSA", "ML-DSA-65").getPublic().getEncoded().length == 1974;
        try {
            throw new AssertionError(generate("Ed25519", "Ed448"));
        } catch (InvalidAlgorithmParameterException e) {
            assert e.getMessage().contains("Ed448") : e;
        }

        System.setProperty("strongroom.clearKeyExtraction", "true");
        Security.addProvider(new CloudHsmProvider());
        importAndSign(true);
        importAndSign(false);
        System.out.println("done");
    }

    private static KeyPair generate(String algorithm, String name) throws Exception {
        KeyPairGenerator generator = KeyPairGenerator.getInstance(algorithm, new CloudHsmProvider());
        generator.initialize(new NamedParameterSpec(name));
        return generator.generateKeyPair();
    }

    private static void importAndSign(boolean isXOdd) throws Exception {
        KeyPair software;
        do {
            software = KeyPairGenerator.getInstance("Ed25519", "SunEC").generateKeyPair();
        } while (((EdECPublicKey) software.getPublic()).getPoint().isXOdd() != isXOdd);
        KeyFactory factory = KeyFactory.getInstance("Ed25519", "CloudHSM");
        EdECPrivateKeySpec secret = factory.getKeySpec(software.getPrivate(), EdECPrivateKeySpec.class);
        EdECPrivateKey key = (EdECPrivateKey) factory.generatePrivate(secret);
        assert Arrays.equals(secret.getBytes(), key.getBytes().orElseThrow());

        Signature signer = Signature.getInstance("Ed25519");
        signer.initSign(key);
        signer.update((byte) 1);
        Signature verifier = Signature.getInstance("Ed25519", "SunEC");
        verifier.initVerify(factory.generatePublic(factory.getKeySpec(software.getPublic(), EdECPublicKeySpec.class)));
        verifier.update((byte) 1);
        assert verifier.verify(signer.sign());
    }
}
