import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.*;
import static org.junit.jupiter.api.Assertions.*;

import com.amazonaws.cloudhsm.jce.jni.MldsaAlgorithm;
import com.amazonaws.cloudhsm.jce.jni.exception.AddAttributeException;
import com.amazonaws.cloudhsm.jce.provider.CloudHsmProvider;
import com.amazonaws.cloudhsm.jce.provider.attributes.*;
import java.math.BigInteger;
import java.security.*;
import java.security.interfaces.*;
import java.security.spec.*;
import java.util.Arrays;
import javax.crypto.KeyGenerator;
import javax.crypto.SecretKey;
import javax.crypto.SecretKeyFactory;
import javax.crypto.spec.IvParameterSpec;
import javax.crypto.spec.SecretKeySpec;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Generation and import of keys. */
class NewKeyTest extends Base {
    @ParameterizedTest
    @CsvSource({
        "AES, 128", "AES, 192", "AES, 256", "DESede, 192", "GenericSecret, 8", "GenericSecret, 6400", "HmacSHA1, 192",
        "HmacSHA224, 224", "HmacSHA256, 256", "HmacSHA384, 384", "HmacSHA512, 512"
    })
    void aSecretKeyHasTheSizeOfInit(String algorithm, int bits) throws Exception {
        KeyGenerator generator = KeyGenerator.getInstance(algorithm, CloudHsmProvider.PROVIDER_NAME);
        generator.init(bits);
        assertEquals(bits / 8, valueOf(hsm, generator.generateKey()).length);
        generator.init(Hsm.map(SIZE, bits), null);
        SecretKey first = generator.generateKey();
        assertEquals(bits / 8, valueOf(hsm, first).length);
        assertNotEquals(first, generator.generateKey());
    }

    @Test
    void anRsaPairHasTheSizeAndExponentOfItsAttributes() throws Exception {
        KeyPair pair = hsm.generatePair(
                "RSA", Hsm.map(MODULUS_BITS, 2304, PUBLIC_EXPONENT, new byte[] {1, 0, 3}), Hsm.map());
        RSAPublicKey key = (RSAPublicKey) pair.getPublic();
        assertEquals(2304, key.getModulus().bitLength());
        assertEquals(65539, key.getPublicExponent().intValue());
        assertEquals(key.getModulus(), ((RSAPrivateKey) pair.getPrivate()).getModulus());
        assertPair(hsm, key, pair.getPrivate());
    }

    @ParameterizedTest
    @CsvSource({"RSA, 2048", "EC, 224", "EC, 256", "EC, 384", "EC, 521"})
    void aPairHasTheSizeOfInitialize(String algorithm, int bits) throws Exception {
        KeyPairGenerator generator = KeyPairGenerator.getInstance(algorithm, hsm.provider);
        generator.initialize(bits);
        PublicKey key = Software.copy(generator.generateKeyPair().getPublic());
        if (key instanceof ECKey) {
            assertEquals(Software.curve("secp" + bits + "r1").getCurve(), ((ECKey) key).getParams().getCurve());
        } else {
            assertEquals(bits, ((RSAKey) key).getModulus().bitLength());
        }
    }

    @Test
    void theConstantsOfEcParamsNameTheirCurves() throws Exception {
        byte[][] constants = {EcParams.EC_CURVE_PRIME256, EcParams.EC_CURVE_PRIME384, EcParams.EC_CURVE_SECP256};
        String[] names = {"secp256r1", "secp384r1", "secp256k1"};
        for (int i = 0; i < names.length; i++) {
            KeyPairGenerator generator = KeyPairGenerator.getInstance("EC", hsm.provider);
            generator.initialize(new KeyPairAttributesMapBuilder().withPublic(EC_PARAMS, constants[i]).build(), null);
            KeyPair pair = generator.generateKeyPair();
            ECParameterSpec expected = Software.curve(names[i]);
            assertEquals(expected.getCurve(), ((ECPublicKey) pair.getPublic()).getParams().getCurve());
            assertEquals(expected.getOrder(), ((ECPrivateKey) pair.getPrivate()).getParams().getOrder());
        }
    }

    @Test
    void anEd25519PairNeedsNoAttributes() throws Exception {
        KeyPair pair = hsm.generatePair("Ed25519", Hsm.map(LABEL, label()), Hsm.map());
        assertPair(hsm, pair.getPublic(), pair.getPrivate());
    }

    @Test
    void secretKeysAreImportedFromSpecsAndKeys() throws Exception {
        for (String algorithm : Arrays.asList("AES", "DESede", "GenericSecret")) {
            // Triple DES sets the parity, so the value comes from a generator of such keys.
            byte[] value = KeyGenerator.getInstance("DESede", "SunJCE").generateKey().getEncoded();
            SecretKeyFactory factory = SecretKeyFactory.getInstance(algorithm, hsm.provider);
            SecretKeySpec spec = new SecretKeySpec(value, algorithm);
            assertArrayEquals(value, valueOf(hsm, factory.generateSecret(spec)));
            SecretKey translated = factory.translateKey(spec);
            assertArrayEquals(value, valueOf(hsm, translated));
            assertEquals(translated, factory.translateKey(translated));
            assertArrayEquals(value, spec.getEncoded());
        }
    }

    @Test
    void rsaKeysAreImportedInEachForm() throws Exception {
        RSAPrivateCrtKey key = (RSAPrivateCrtKey) Software.rsa().getPrivate();
        KeyFactory software = KeyFactory.getInstance("RSA", "SunRsaSign");
        Object[] ofPublic = {
            MODULUS, key.getModulus().toByteArray(), PUBLIC_EXPONENT, key.getPublicExponent().toByteArray()
        };
        KeyAttributesMap ofPrivate = new KeyAttributesMapBuilder()
                .put(PRIVATE_EXPONENT, key.getPrivateExponent().toByteArray())
                .put(PRIME_P, key.getPrimeP().toByteArray())
                .put(PRIME_Q, key.getPrimeQ().toByteArray())
                .put(PRIME_EXPONENT_P, key.getPrimeExponentP().toByteArray())
                .put(PRIME_EXPONENT_Q, key.getPrimeExponentQ().toByteArray())
                .put(CRT_COEFFICIENT, key.getCrtCoefficient().toByteArray())
                .build();
        ofPrivate.putAll(Hsm.map(ofPublic));
        assertImports("RSA", Software.rsa(), Hsm.map(ofPublic), ofPrivate);
        assertImports(
                "RSA",
                Software.rsa(),
                new RSAPublicKeySpec(key.getModulus(), key.getPublicExponent()),
                software.getKeySpec(key, RSAPrivateCrtKeySpec.class));
        assertImportsEncodings("RSA", Software.rsa());
    }

    @Test
    void ecKeysAreImportedInEachForm() throws Exception {
        // toByteArray makes some scalars longer than the field, and others shorter.
        for (String curve : Arrays.asList("secp256r1", "secp521r1")) {
            KeyPair pair;
            BigInteger scalar;
            do {
                pair = Software.ec(curve);
                scalar = ((ECPrivateKey) pair.getPrivate()).getS();
            } while (scalar.toByteArray().length == (curve.equals("secp256r1") ? 32 : 66));
            ECParameterSpec params = Software.curve(curve);
            ECPoint point = ((ECPublicKey) pair.getPublic()).getW();
            assertImports("EC", pair, new ECPublicKeySpec(point, params), new ECPrivateKeySpec(scalar, params));
            assertImports(
                    "EC",
                    pair,
                    Hsm.map(EC_PARAMS, params, EC_POINT, point),
                    Hsm.map(EC_PARAMS, params, VALUE, scalar.toByteArray()));
            assertImportsEncodings("EC", pair);
        }
    }

    @Test
    void ed25519KeysAreImportedInEachForm() throws Exception {
        KeyPair pair = Software.ed25519();
        assertImports(
                "Ed25519",
                pair,
                Hsm.map(EC_POINT, pair.getPublic().getEncoded(), TOKEN, false),
                Hsm.map(VALUE, pair.getPrivate().getEncoded(), TOKEN, false));
        assertImportsEncodings("Ed25519", pair);
    }

    @Test
    void wrongSizesAndCurvesAreNamed() throws Exception {
        String[] sizes = {"AES 32", "AES 0", "AES -128", "DESede 128", "GenericSecret 6408", "HmacSHA1 9"};
        for (String size : sizes) {
            String algorithm = size.split(" ")[0];
            int bits = Integer.parseInt(size.split(" ")[1]);
            refusedAttribute("SIZE", () -> hsm.generate(algorithm, SIZE, bits));
            refused("", () -> {
                KeyGenerator generator = KeyGenerator.getInstance(algorithm, hsm.provider);
                generator.init(bits);
                generator.generateKey();
            });
        }
        for (int bits : new int[] {1024, 2049, 2176, 4352}) {
            KeyAttributesMap map = Hsm.map(MODULUS_BITS, bits, PUBLIC_EXPONENT, new byte[] {1, 0, 1});
            refused("MODULUS_BITS", () -> hsm.generatePair("RSA", map, Hsm.map()));
        }
        refused("EC_PARAMS", () -> hsm.generatePair("EC", Hsm.map(), Hsm.map()));
        for (Object curve : new Object[] {bytes(10), new byte[0], Software.curve("secp192r1")}) {
            refusedAttribute("EC_PARAMS", () -> hsm.generatePair("EC", Hsm.map(EC_PARAMS, curve), Hsm.map()));
        }
        refused("MLDSA_ALGORITHM", () -> hsm.generatePair(
                "ML-DSA",
                Hsm.map(MLDSA_ALGORITHM, MldsaAlgorithm.MlDsa44),
                Hsm.map(MLDSA_ALGORITHM, MldsaAlgorithm.MlDsa65)));
    }

    @Test
    void attributesThatDoNotFitTheKeyAreNamed() throws Exception {
        refused("MODULUS_BITS", () -> hsm.generate("AES", SIZE, 128, MODULUS_BITS, 2048));
        refused("VALUE", () -> hsm.generate("AES", SIZE, 128, VALUE, bytes(16)));
        refused("KEY_TYPE", () -> hsm.generate("AES", SIZE, 128, KEY_TYPE, KeyType.RSA));
        refused("OBJECT_CLASS", () -> hsm.generate("AES", SIZE, 128, OBJECT_CLASS, ObjectClassType.PUBLIC_KEY));
        refused("LOCAL", () -> hsm.secret("AES", bytes(16), LOCAL, true));
        refusedAttribute("LABEL", () -> hsm.generate("AES", SIZE, 128, LABEL, new String(new char[1 << 20])));
        refused("VERIFY", () -> hsm.generateEc(VERIFY, true));
        KeyGenerator generator = KeyGenerator.getInstance("AES", hsm.provider);
        refused(InvalidAlgorithmParameterException.class, "", () -> generator.init(new IvParameterSpec(bytes(16))));
    }

    @Test
    void wrongKeyMaterialIsNamed() throws Exception {
        Class<InvalidKeySpecException> invalid = InvalidKeySpecException.class;
        refused(invalid, "VALUE", () -> hsm.secret("AES", bytes(17)));
        refused(invalid, "VALUE", () -> SecretKeyFactory.getInstance("AES", hsm.provider).generateSecret(Hsm.map()));
        KeyFactory rsa = hsm.factory("RSA");
        KeyFactory ec = hsm.factory("EC");
        byte[] modulus = ((RSAKey) rsa().getPublic()).getModulus().toByteArray();
        refused(invalid, "PUBLIC_EXPONENT", () -> rsa.generatePublic(Hsm.map(MODULUS, modulus)));
        ECParameterSpec curve = Software.curve("secp256r1");
        ECPoint outside = new ECPoint(BigInteger.ONE, BigInteger.ONE);
        refused(invalid, "EC_POINT", () -> ec.generatePublic(Hsm.map(EC_PARAMS, curve, EC_POINT, outside)));
        refused(invalid, "EC_PARAMS", () -> ec.generatePrivate(Hsm.map(VALUE, bytes(31))));
        for (byte[] scalar : new byte[][] {{0}, curve.getOrder().toByteArray(), bytes(40)}) {
            refused(invalid, "VALUE", () -> ec.generatePrivate(Hsm.map(EC_PARAMS, curve, VALUE, scalar)));
        }
        byte[] ofRsa = Software.rsa().getPrivate().getEncoded();
        refused(invalid, "", () -> ec.generatePrivate(new PKCS8EncodedKeySpec(ofRsa)));
        refused(invalid, "", () -> ec.generatePublic(new X509EncodedKeySpec(rsa().getPublic().getEncoded())));
        refused(invalid, "", () -> rsa.generatePublic(new PKCS8EncodedKeySpec(ofRsa)));
        refused(InvalidKeyException.class, "", () -> ec.translateKey(Software.rsa().getPublic()));
    }

    @ParameterizedTest
    @ValueSource(strings = {"RSA", "EC", "Ed25519"})
    void damagedEncodingsGetNoOtherExceptionThanInvalidKeySpec(String type) throws Exception {
        KeyPair pair =
                type.equals("RSA") ? Software.rsa() : type.equals("EC") ? Software.ec("secp256r1") : Software.ed25519();
        KeyFactory factory = hsm.factory(type);
        for (Key key : Arrays.asList(pair.getPublic(), pair.getPrivate())) {
            // The structure is in the first bytes.
            for (int at = 0; at < 36; at++) {
                byte[] changed = key.getEncoded();
                changed[at] = (byte) random.nextInt();
                for (byte[] wrong : new byte[][] {changed, Arrays.copyOf(key.getEncoded(), at)}) {
                    try {
                        Hsm.destroy(key instanceof PublicKey
                                ? factory.generatePublic(new X509EncodedKeySpec(wrong))
                                : factory.generatePrivate(new PKCS8EncodedKeySpec(wrong)));
                        assertSame(changed, wrong, "The factory took a part of an encoding");
                    } catch (InvalidKeySpecException expected) {
                        assertNotNull(expected.getMessage());
                    }
                }
            }
        }
    }

    /** Checks a value that the map or the generator can refuse. */
    private static void refusedAttribute(String name, Executable call) {
        if (!(refused(Exception.class, name, call) instanceof AddAttributeException)) {
            refused(name, call);
        }
    }

    private void assertImportsEncodings(String type, KeyPair pair) throws Exception {
        assertSameKeys(pair, hsm.copy(type, pair));
        KeyFactory factory = hsm.factory(type);
        PublicKey translated = (PublicKey) factory.translateKey(pair.getPublic());
        assertSameKeys(pair, new KeyPair(translated, (PrivateKey) factory.translateKey(pair.getPrivate())));
    }

    private void assertImports(String type, KeyPair pair, KeySpec ofPublic, KeySpec ofPrivate) throws Exception {
        KeyFactory factory = hsm.factory(type);
        assertSameKeys(pair, new KeyPair(factory.generatePublic(ofPublic), factory.generatePrivate(ofPrivate)));
    }

    private void assertSameKeys(KeyPair software, KeyPair ours) throws Exception {
        assertArrayEquals(software.getPublic().getEncoded(), ours.getPublic().getEncoded());
        assertPair(hsm, software.getPublic(), ours.getPrivate());
        Hsm.destroy(ours.getPublic(), ours.getPrivate());
    }
}
