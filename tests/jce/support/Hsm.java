import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.EC_PARAMS;
import static com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute.VALUE;

import com.amazonaws.cloudhsm.jce.provider.CloudHsmProvider;
import com.amazonaws.cloudhsm.jce.provider.KeyStoreWithAttributes;
import com.amazonaws.cloudhsm.jce.provider.attributes.*;
import java.security.*;
import java.security.spec.AlgorithmParameterSpec;
import java.security.spec.PKCS8EncodedKeySpec;
import java.security.spec.X509EncodedKeySpec;
import javax.crypto.*;
import javax.security.auth.Destroyable;

/** Short forms for the calls of one provider. */
final class Hsm {
    static final String CLEAR_KEYS = "strongroom.clearKeyExtraction";
    static final String PLAIN_ECDH = "strongroom.ecdhWithoutKdf";

    final CloudHsmProvider provider;

    Hsm(CloudHsmProvider provider) {
        this.provider = provider;
    }

    /** Creates a provider while some system properties are set. The arguments are names and values. */
    static Hsm with(String... properties) throws Exception {
        for (int i = 0; i < properties.length; i += 2) {
            System.setProperty(properties[i], properties[i + 1]);
        }
        try {
            return new Hsm(new CloudHsmProvider());
        } finally {
            for (int i = 0; i < properties.length; i += 2) {
                System.clearProperty(properties[i]);
            }
        }
    }

    /** Returns a map of attributes and their values. */
    static KeyAttributesMap map(Object... pairs) throws Exception {
        KeyAttributesMap map = new KeyAttributesMap();
        for (int i = 0; i < pairs.length; i += 2) {
            map.put((KeyAttribute) pairs[i], pairs[i + 1]);
        }
        return map;
    }

    static void destroy(Key... keys) throws Exception {
        for (Key key : keys) {
            ((Destroyable) key).destroy();
        }
    }

    SecretKey generate(String algorithm, Object... attributes) throws Exception {
        KeyGenerator generator = KeyGenerator.getInstance(algorithm, provider);
        generator.init(map(attributes));
        return generator.generateKey();
    }

    KeyPair generatePair(String algorithm, KeyAttributesMap ofPublic, KeyAttributesMap ofPrivate) throws Exception {
        KeyPairGenerator generator = KeyPairGenerator.getInstance(algorithm, provider);
        generator.initialize(new KeyPairAttributesMap(ofPublic, ofPrivate));
        return generator.generateKeyPair();
    }

    /** Generates a pair on P-256. The arguments are attributes of the private key. */
    KeyPair generateEc(Object... attributes) throws Exception {
        return generatePair("EC", map(EC_PARAMS, EcParams.EC_CURVE_PRIME256), map(attributes));
    }

    SecretKey secret(String algorithm, byte[] value, Object... attributes) throws Exception {
        KeyAttributesMap map = map(attributes);
        map.put(VALUE, value);
        return SecretKeyFactory.getInstance(algorithm, provider).generateSecret(map);
    }

    /** Imports both keys of a pair. */
    KeyPair copy(String algorithm, KeyPair pair) throws Exception {
        KeyFactory factory = factory(algorithm);
        return new KeyPair(
                factory.generatePublic(new X509EncodedKeySpec(pair.getPublic().getEncoded())),
                factory.generatePrivate(new PKCS8EncodedKeySpec(pair.getPrivate().getEncoded())));
    }

    KeyFactory factory(String algorithm) throws Exception {
        return KeyFactory.getInstance(algorithm, provider);
    }

    Cipher cipher(String name, int mode, Key key) throws Exception {
        Cipher cipher = Cipher.getInstance(name, provider);
        cipher.init(mode, key);
        return cipher;
    }

    Cipher cipher(String name, int mode, Key key, AlgorithmParameterSpec parameters) throws Exception {
        Cipher cipher = Cipher.getInstance(name, provider);
        cipher.init(mode, key, parameters);
        return cipher;
    }

    Mac mac(String name, Key key) throws Exception {
        Mac mac = Mac.getInstance(name, provider);
        mac.init(key);
        return mac;
    }

    Signature signature(String name) throws Exception {
        return Signature.getInstance(name, provider);
    }

    byte[] sign(String name, Key key, byte[] data) throws Exception {
        Signature signature = signature(name);
        signature.initSign((PrivateKey) key);
        signature.update(data);
        return signature.sign();
    }

    boolean verify(String name, PublicKey key, byte[] data, byte[] signed) throws Exception {
        Signature signature = signature(name);
        signature.initVerify(key);
        signature.update(data);
        return signature.verify(signed);
    }

    /** Returns a key store with an empty local part. */
    KeyStoreWithAttributes store() throws Exception {
        KeyStoreWithAttributes store = KeyStoreWithAttributes.getInstance("CloudHSM", provider);
        store.load(null, null);
        return store;
    }

    /** Returns how many keys have these attributes. Only the provider that has session keys sees them. */
    int count(Object... attributes) throws Exception {
        return store().getKeys(map(attributes)).size();
    }
}
