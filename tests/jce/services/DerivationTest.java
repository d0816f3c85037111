import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.*;
import static org.junit.jupiter.api.Assertions.*;

import com.amazonaws.cloudhsm.jce.provider.AesCmacKdfFixedInputData;
import com.amazonaws.cloudhsm.jce.provider.AesCmacKdfParameterSpec;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttributesMap;
import com.amazonaws.cloudhsm.jce.provider.attributes.KeyType;
import com.amazonaws.cloudhsm.jce.provider.spec.EcdhWithX963KdfParamSpec;
import java.nio.ByteBuffer;
import java.security.*;
import java.security.spec.InvalidKeySpecException;
import java.util.Arrays;
import javax.crypto.*;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Key agreement, and the derivation of NIST SP 800-108. */
class DerivationTest extends Base {
    private static final String X963 = "ECDHwithX963SHA256KDF";

    @ParameterizedTest
    @CsvSource({
        "SHA-1, secp256r1, 256", "SHA-224, secp224r1, 192", "SHA-256, secp256k1, 256", "SHA-384, secp384r1, 128",
        "SHA-512, secp521r1, 256"
    })
    void ecdhWithTheKdfOfX963AgreesWithTheSoftware(String hash, String curve, int bits) throws Exception {
        KeyPair ours = hsm.generatePair("EC", Hsm.map(EC_PARAMS, Software.curve(curve)), Hsm.map(DERIVE, true));
        KeyPair peer = Software.ec(curve);
        byte[] secret = secret(curve, peer, ours.getPublic());
        KeyAgreement agreement = KeyAgreement.getInstance("ECDHwithX963" + hash.replace("-", "") + "KDF", "CloudHSM");
        for (byte[] shared : new byte[][] {null, bytes(1 + random.nextInt(100))}) {
            String label = label();
            KeyAttributesMap attributes = Hsm.map(SIZE, bits, LABEL, label);
            agreement.init(
                    ours.getPrivate(), shared == null ? attributes : new EcdhWithX963KdfParamSpec(shared, attributes));
            assertNull(agreement.doPhase(shared == null ? peer.getPublic() : hsm.copy("EC", peer).getPublic(), true));
            SecretKey key = agreement.generateSecret("AES");
            MessageDigest digest = MessageDigest.getInstance(hash, "SUN");
            byte[] stream = join(
                    digest.digest(join(secret, counter(1, 32), shared)),
                    digest.digest(join(secret, counter(2, 32), shared)));
            assertArrayEquals(Arrays.copyOf(stream, bits / 8), valueOf(hsm, key));
            assertEquals(1, hsm.count(LABEL, label, KEY_TYPE, KeyType.AES, TOKEN, false, ENCRYPT, true));
        }
    }

    @Test
    void anAgreementNeedsDeriveASizeAndAPeerOnItsCurve() throws Exception {
        PrivateKey key = hsm.generateEc(DERIVE, true).getPrivate();
        PublicKey peer = Software.ec("secp256r1").getPublic();
        KeyAttributesMap size = Hsm.map(SIZE, 256);
        refused("DERIVE", () -> agreed(hsm.generateEc().getPrivate(), size, peer).generateSecret("AES"));
        refused("SIZE", () -> agreed(key, Hsm.map(), peer).generateSecret("AES"));
        refused("SIZE", () -> agreed(key, Hsm.map(SIZE, 136), peer).generateSecret("AES"));
        for (PublicKey wrong : Arrays.asList(Software.ec("secp384r1").getPublic(), Software.rsa().getPublic())) {
            refused(InvalidKeyException.class, "", () -> agreed(key, size, wrong).generateSecret("AES"));
        }
        refused(InvalidKeyException.class, "", () -> agreed(Software.ec("secp256r1").getPrivate(), size, peer));
        KeyAgreement early = KeyAgreement.getInstance(X963, hsm.provider);
        early.init(key, size);
        assertThrows(IllegalStateException.class, () -> early.generateSecret("AES"));
    }

    @Test
    void ecdhWithoutAKdfWorksOnlyAfterTheSetting() throws Exception {
        refused("", () -> {
            KeyAgreement agreement = KeyAgreement.getInstance("ECDH", hsm.provider);
            agreement.init(hsm.generateEc(DERIVE, true).getPrivate());
            agreement.doPhase(Software.ec("secp256r1").getPublic(), true);
            agreement.generateSecret();
        });
        Hsm plain = Hsm.with(Hsm.PLAIN_ECDH, "true");
        for (String curve : Arrays.asList("secp256r1", "secp256k1", "secp521r1")) {
            KeyPair ours = plain.generatePair("EC", Hsm.map(EC_PARAMS, Software.curve(curve)), Hsm.map(DERIVE, true));
            KeyAgreement agreement = KeyAgreement.getInstance("ECDH", plain.provider);
            agreement.init(ours.getPrivate());
            KeyPair peer = Software.ec(curve);
            byte[] expected = secret(curve, peer, ours.getPublic());
            int keys = plain.count();
            agreement.doPhase(peer.getPublic(), true);
            assertArrayEquals(expected, agreement.generateSecret());
            agreement.doPhase(peer.getPublic(), true);
            byte[] output = new byte[expected.length + 1];
            assertThrows(ShortBufferException.class, () -> agreement.generateSecret(output, 2));
            assertEquals(expected.length, agreement.generateSecret(output, 1));
            assertArrayEquals(join(new byte[1], expected), output);
            assertEquals(keys, plain.count(), "A secret stayed on the HSM");
        }
    }

    @ParameterizedTest
    @CsvSource({"AES, 256, 8, 0, 30", "AES, 128, 16, 30, 0", "GenericSecret, 520, 24, 5, 7", "DESede, 192, 32, 0, 27"})
    void theCounterKdfAgreesWithTheSoftware(String type, int bits, int width, int before, int after) throws Exception {
        byte[] value = bytes(32);
        byte[] prefix = before == 0 ? null : bytes(before);
        byte[] suffix = after == 0 ? null : bytes(after);
        byte[] stream = {};
        for (int block = 1; stream.length < bits / 8; block++) {
            stream = join(stream, Software.mac("AESCMAC", value, join(prefix, counter(block, width), suffix)));
        }
        byte[] expected = Arrays.copyOf(stream, bits / 8);
        AesCmacKdfFixedInputData input = new AesCmacKdfFixedInputData(width, prefix, suffix);
        byte[] found = valueOf(hsm, derive(type, Hsm.map(SIZE, bits), input, hsm.secret("AES", value, DERIVE, true)));
        // The lowest bits of a DES key are parity.
        for (int i = 0; type.equals("DESede") && i < found.length; i++) {
            found[i] |= 1;
            expected[i] |= 1;
        }
        assertArrayEquals(expected, found);
    }

    @Test
    void theCounterKdfNeedsDeriveASizeAndAKeyOfTheHsm() throws Exception {
        AesCmacKdfFixedInputData input = new AesCmacKdfFixedInputData(32, null, bytes(8));
        SecretKey base = hsm.generate("AES", SIZE, 256, DERIVE, true);
        KeyAttributesMap size = Hsm.map(SIZE, 128);
        refused("DERIVE", () -> derive("AES", size, input, hsm.generate("AES", SIZE, 256)));
        refused("SIZE", () -> derive("AES", Hsm.map(), input, base));
        refused(InvalidKeySpecException.class, "", () -> derive("AES", size, input, Software.aes(bytes(32))));
        refused(Exception.class, "12", () -> derive("AES", size, new AesCmacKdfFixedInputData(12, null, null), base));
    }

    private static SecretKey derive(String type, KeyAttributesMap map, AesCmacKdfFixedInputData input, SecretKey base)
            throws Exception {
        return SecretKeyFactory.getInstance(type, "CloudHSM")
                .generateSecret(new AesCmacKdfParameterSpec(map, input, base));
    }

    private static KeyAgreement agreed(PrivateKey key, KeyAttributesMap map, PublicKey peer) throws Exception {
        KeyAgreement agreement = KeyAgreement.getInstance(X963, hsm.provider);
        agreement.init(key, map);
        agreement.doPhase(peer, true);
        return agreement;
    }

    private static byte[] secret(String curve, KeyPair software, PublicKey other) throws Exception {
        KeyAgreement agreement = KeyAgreement.getInstance("ECDH", Software.ofCurve(curve));
        agreement.init(software.getPrivate());
        agreement.doPhase(Software.copy(other), true);
        return agreement.generateSecret();
    }

    private static byte[] counter(int number, int bits) {
        return Arrays.copyOfRange(ByteBuffer.allocate(4).putInt(number).array(), 4 - bits / 8, 4);
    }
}
