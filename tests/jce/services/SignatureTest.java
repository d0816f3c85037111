import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.*;
import static org.junit.jupiter.api.Assertions.*;

import com.amazonaws.cloudhsm.jce.jni.MldsaAlgorithm;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyType;
import java.security.*;
import java.security.spec.AlgorithmParameterSpec;
import java.security.spec.MGF1ParameterSpec;
import java.security.spec.PSSParameterSpec;
import java.util.Arrays;
import java.util.concurrent.Callable;
import org.bouncycastle.crypto.digests.SHAKEDigest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Signatures. */
class SignatureTest extends Base {
    private static final String[] HASHES = {"SHA-1", "SHA-224", "SHA-256", "SHA-384", "SHA-512"};

    @Test
    void rsaWithPkcs1AgreesWithTheJdk() throws Exception {
        for (String hash : HASHES) {
            String name = hash.replace("-", "") + "withRSA";
            agree(hsm.signature(name), Software.signature(name), rsa(), Software.rsa(), 40_000);
        }
        agree(hsm.signature("NONEwithRSA"), Software.signature("NONEwithRSA"), rsa(), Software.rsa(), 245);
    }

    @ParameterizedTest
    @ValueSource(strings = {"withRSA/PSS", "withRSAandMGF1", "WITHRSASSA-PSS"})
    void eachNameOfPssHasASaltAsLongAsItsHash(String ending) throws Exception {
        for (String hash : HASHES) {
            Signature theirs = Software.signature("RSASSA-PSS");
            theirs.setParameter(pss(hash, MessageDigest.getInstance(hash).getDigestLength()));
            agree(hsm.signature(hash.replace("-", "") + ending), theirs, rsa(), Software.rsa(), 1000);
        }
    }

    @Test
    void pssTakesItsParametersBeforeOrAfterTheKey() throws Exception {
        Signature ours = hsm.signature("RSASSA-PSS");
        Signature theirs = Software.signature("RSASSA-PSS");
        for (PSSParameterSpec spec : Arrays.asList(pss("SHA-256", 32), pss("SHA-384", 0), pss("SHA-512", 20))) {
            ours.setParameter(spec);
            theirs.setParameter(spec);
            agree(ours, theirs, rsa(), Software.rsa(), 1000);
            PSSParameterSpec told = ours.getParameters().getParameterSpec(PSSParameterSpec.class);
            assertEquals(spec.getSaltLength(), told.getSaltLength());
        }
        Signature late = hsm.signature("RSASSA-PSS");
        late.initSign(rsa().getPrivate());
        late.setParameter(pss("SHA-512", 20));
        theirs.initVerify(Software.rsa().getPublic());
        assertTrue(theirs.verify(late.sign()));
        refused(SignatureException.class, "", () -> hsm.sign("RSASSA-PSS", rsa().getPrivate(), bytes(5)));
        refused(InvalidAlgorithmParameterException.class, "", () -> late.setParameter(pss("MD5", 16)));
        refused(InvalidAlgorithmParameterException.class, "", () -> late.setParameter(Software.oaep("SHA-1")));
    }

    @Test
    void ecdsaAgreesWithTheJdkForEachHash() throws Exception {
        KeyPair software = Software.ec("secp256r1");
        KeyPair ours = hsm.copy("EC", software);
        for (String hash : HASHES) {
            String name = hash.replace("-", "") + "withECDSA";
            agree(hsm.signature(name), Software.signature(name), ours, software, 40_000);
        }
        agree(hsm.signature("NONEwithECDSA"), Software.signature("NONEwithECDSA"), ours, software, 64);
        assertThrows(NoSuchAlgorithmException.class, () -> hsm.signature("SHA256withECDSAinP1363Format"));
    }

    @ParameterizedTest
    @ValueSource(strings = {"secp224r1", "secp256k1", "secp384r1", "secp521r1"})
    void ecdsaWorksOnEachOtherCurve(String curve) throws Exception {
        KeyPair software = Software.ec(curve);
        Signature theirs = Signature.getInstance("SHA384withECDSA", Software.ofCurve(curve));
        agree(hsm.signature("SHA384withECDSA"), theirs, hsm.copy("EC", software), software, 1000);
    }

    @Test
    void ecdsaWritesShortNumbersInDer() throws Exception {
        // One number in 256 begins with a zero byte. The loop ends when it has seen a short signature.
        KeyPair pair = hsm.generateEc();
        byte[] data = bytes(10);
        for (int round = 0; ; round++) {
            assertTrue(round < 20_000, "No signature is shorter than 70 bytes");
            byte[] signed = hsm.sign("SHA256withECDSA", pair.getPrivate(), data);
            if (signed.length < 70) {
                assertTrue(Software.verify("SHA256withECDSA", pair.getPublic(), data, signed));
                return;
            }
        }
    }

    @Test
    void ed25519AgreesWithTheJdk() throws Exception {
        KeyPair software = Software.ed25519();
        agree(hsm.signature("Ed25519"), Software.signature("Ed25519"), hsm.copy("Ed25519", software), software, 16_000);
    }

    @Test
    void ed25519phAgreesWithTheJdk() throws Exception {
        KeyPair software = Software.ed25519();
        KeyPair ours = hsm.copy("Ed25519", software);
        byte[] data = bytes(500);
        byte[] signed = hsm.sign("Ed25519ph", ours.getPrivate(), data);
        assertTrue(hsm.verify("Ed25519ph", ours.getPublic(), data, signed));
        assertFalse(hsm.verify("Ed25519", ours.getPublic(), data, signed));
        if (Software.JAVA >= 15) {
            Signature theirs = Software.signature("Ed25519");
            theirs.setParameter((AlgorithmParameterSpec) Class.forName("java.security.spec.EdDSAParameterSpec")
                    .getConstructor(boolean.class)
                    .newInstance(true));
            agree(hsm.signature("Ed25519ph"), theirs, ours, software, 16_000);
        }
    }

    @ParameterizedTest
    @CsvSource({"MlDsa44, 1312, 2420", "MlDsa65, 1952, 3309", "MlDsa87, 2592, 4627"})
    void mlDsaSignsMessagesAndTheirMu(MldsaAlgorithm size, int keyLength, int length) throws Exception {
        KeyPair pair = hsm.generatePair(
                "ML-DSA",
                Hsm.map(KEY_TYPE, KeyType.MLDSA, MLDSA_ALGORITHM, size, VERIFY, true),
                Hsm.map(KEY_TYPE, KeyType.MLDSA, MLDSA_ALGORITHM, size, SIGN, true));
        assertEquals("ML-DSA", pair.getPublic().getAlgorithm());
        assertEquals("ML-DSA", pair.getPrivate().getAlgorithm());
        byte[] data = bytes(random.nextInt(3000));
        byte[] encoded = pair.getPublic().getEncoded();
        byte[] key = Arrays.copyOfRange(encoded, encoded.length - keyLength, encoded.length);
        // FIPS 204, algorithms 2 and 7, with an empty context.
        byte[] mu = shake(join(shake(key), new byte[2], data));
        byte[] ofData = hsm.sign("ML-DSA", pair.getPrivate(), data);
        byte[] ofMu = hsm.sign("ML-DSA-EXTERNAL-MU", pair.getPrivate(), mu);
        assertEquals(length, ofData.length);
        assertTrue(hsm.verify("ML-DSA", pair.getPublic(), data, ofMu));
        assertTrue(hsm.verify("ML-DSA-EXTERNAL-MU", pair.getPublic(), mu, ofData));
        assertFalse(hsm.verify("ML-DSA", pair.getPublic(), data, damaged(ofData)));
        refused(SignatureException.class, "64", () -> hsm.sign("ML-DSA-EXTERNAL-MU", pair.getPrivate(), bytes(63)));
        String name = size.name().replace("MlDsa", "ML-DSA-");
        if (Software.JAVA >= 24) {
            assertTrue(Software.verify(name, pair.getPublic(), data, hsm.sign(name, pair.getPrivate(), data)));
            assertTrue(Software.verify(name, pair.getPublic(), data, ofMu));
            KeyPair software = KeyPairGenerator.getInstance(name, "SUN").generateKeyPair();
            Signature theirs = Software.signature(name);
            theirs.initSign(software.getPrivate());
            theirs.update(data);
            assertTrue(hsm.verify("ML-DSA", software.getPublic(), data, theirs.sign()));
        }
        Hsm.destroy(pair.getPublic(), pair.getPrivate());
    }

    @Test
    void wrongKeysAndSignaturesGetTheExceptionsOfTheJca() throws Exception {
        Signature signature = hsm.signature("SHA256withRSA");
        KeyPair ec = hsm.generateEc();
        refused(InvalidKeyException.class, "", () -> signature.initSign(Software.rsa().getPrivate()));
        refused(InvalidKeyException.class, "", () -> signature.initSign(ec.getPrivate()));
        refused(InvalidKeyException.class, "", () -> signature.initVerify(ec.getPublic()));
        refused(InvalidKeyException.class, "", () -> signature.initSign(null));
        refused(SignatureException.class, "", () -> hsm.sign("NONEwithRSA", rsa().getPrivate(), bytes(246)));
        for (byte[] wrong : new byte[][] {{}, {0x30}, {0x30, (byte) 0x84, -1, -1, -1, -1}, bytes(64), bytes(300)}) {
            assertRejects(() -> hsm.verify("SHA256withECDSA", ec.getPublic(), bytes(5), wrong));
            assertRejects(() -> hsm.verify("SHA256withRSA", rsa().getPublic(), bytes(5), wrong));
        }
    }

    @Test
    void initForgetsTheDataOfAnUnfinishedSignature() throws Exception {
        Signature signature = hsm.signature("SHA256withRSA");
        signature.initSign(rsa().getPrivate());
        signature.update(bytes(10));
        signature.initSign(rsa().getPrivate());
        byte[] output = new byte[260];
        assertEquals(256, signature.sign(output, 4, 256));
        byte[] signed = Arrays.copyOfRange(output, 4, 260);
        assertTrue(Software.verify("SHA256withRSA", rsa().getPublic(), new byte[0], signed));
        signature.initVerify(rsa().getPublic());
        assertTrue(signature.verify(output, 4, 256));
    }

    /** Checks that each provider accepts what the other signs, and that ours takes the software's public key, too. */
    private void agree(Signature ours, Signature theirs, KeyPair ourKeys, KeyPair theirKeys, int most)
            throws Exception {
        String name = ours.getAlgorithm();
        byte[] data = bytes(1 + random.nextInt(most));
        ours.initSign(ourKeys.getPrivate());
        // The first round shows that sign and verify leave the object as init did.
        feed(ours, bytes(20));
        ours.sign();
        feed(ours, data);
        theirs.initVerify(theirKeys.getPublic());
        theirs.update(data);
        assertTrue(theirs.verify(ours.sign()), name);

        theirs.initSign(theirKeys.getPrivate());
        theirs.update(data);
        byte[] signed = theirs.sign();
        byte[] other = data.clone();
        other[0] ^= 1;
        for (PublicKey key : Arrays.asList(ourKeys.getPublic(), theirKeys.getPublic())) {
            ours.initVerify(key);
            feed(ours, other);
            assertFalse(ours.verify(signed), name);
            feed(ours, data);
            assertTrue(ours.verify(signed), name);
        }
    }

    private void feed(Signature signature, byte[] data) throws Exception {
        for (byte[] part : split(data)) {
            if (part.length == 1) {
                signature.update(part[0]);
            } else if (random.nextBoolean()) {
                signature.update(buffer(part));
            } else {
                signature.update(join(bytes(2), part, bytes(1)), 2, part.length);
            }
        }
    }

    /** The JCA allows both answers to a signature with a wrong form. */
    private static void assertRejects(Callable<Boolean> verification) throws Exception {
        try {
            assertFalse(verification.call());
        } catch (SignatureException allowed) {
            assertNotNull(allowed.getMessage());
        }
    }

    private static PSSParameterSpec pss(String hash, int salt) {
        return new PSSParameterSpec(hash, "MGF1", new MGF1ParameterSpec(hash), salt, 1);
    }

    private static byte[] shake(byte[] data) {
        SHAKEDigest shake = new SHAKEDigest(256);
        shake.update(data, 0, data.length);
        byte[] hash = new byte[64];
        shake.doFinal(hash, 0, 64);
        return hash;
    }
}
