package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.MldsaAlgorithm;
import com.amazonaws.cloudhsm.jce.provider.CloudHsmProvider;
import java.security.NoSuchAlgorithmException;
import java.security.Provider;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.EnumSet;
import java.util.List;

/** The list of the provider's services, which follows AWS's. */
public final class Services {
    /**
     * The types of services for which the JDK's TLS takes the first provider, whatever the key. It needs the
     * values of its ephemeral keys, and each of them would stay in the cluster until the logout.
     */
    private static final List<String> NOT_FOR_TLS =
            Arrays.asList("KeyFactory", "KeyGenerator", "KeyPairGenerator", "Mac");

    private final Provider provider;
    private final Hsm hsm;
    private final List<Provider.Service> services = new ArrayList<>();

    private Services(Provider provider, Hsm hsm) {
        this.provider = provider;
        this.hsm = hsm;
    }

    public static List<Provider.Service> of(Provider provider, Hsm hsm) {
        Services list = new Services(provider, hsm);
        list.addKeys();
        list.addCiphers();
        list.addSignatures();
        Arrays.stream(Hash.values()).forEach(list::addWith);
        return list.services;
    }

    private void addKeys() {
        add("KeyStore", CloudHsmProvider.CLOUDHSM_KEYSTORE_TYPE, () -> new HsmKeyStore(hsm));
        add("SecureRandom", "AES-CTR-DRBG", () -> new HsmRandom(hsm));
        add("KeyAgreement", "ECDH", () -> new HsmKeyAgreement(hsm, null));
        for (Kind kind : EnumSet.of(Kind.AES, Kind.DESEDE, Kind.GENERIC_SECRET)) {
            add("KeyGenerator", kind.algorithm, () -> new HsmKeyGenerator(hsm, kind.algorithm, null));
            add("SecretKeyFactory", kind.algorithm, () -> new HsmSecretKeyFactory(hsm, kind));
        }
        for (String name : Arrays.asList("RSA", "EC", "Ed25519")) {
            add("KeyPairGenerator", name, () -> new HsmKeyPairGenerator(hsm, Kind.ofAlgorithm(name)));
            add("KeyFactory", name, () -> new HsmKeyFactory(hsm, Kind.ofAlgorithm(name)));
        }
        add("KeyFactory", Kind.ED25519.algorithm, () -> new HsmKeyFactory(hsm, Kind.ED25519));
        add("KeyPairGenerator", "ML-DSA", () -> new HsmKeyPairGenerator(hsm, Kind.ML_DSA));
    }

    private void addCiphers() {
        for (Kind kind : EnumSet.of(Kind.AES, Kind.DESEDE)) {
            for (BlockCipher.Mode mode : EnumSet.of(BlockCipher.Mode.ECB, BlockCipher.Mode.CBC)) {
                String name = kind.algorithm + "/" + mode;
                add("Cipher", name + "/NoPadding", () -> new BlockCipher(hsm, kind, mode, false));
                add("Cipher", name + "/PKCS5Padding", () -> new BlockCipher(hsm, kind, mode, true));
            }
        }
        add("Cipher", "AES/CTR/NoPadding", () -> new BlockCipher(hsm, Kind.AES, BlockCipher.Mode.CTR, false));
        add("Cipher", "AES/GCM/NoPadding", () -> new GcmCipher(hsm));
        add("Cipher", "AESWrap/ECB/NoPadding", () -> new AesWrapCipher(hsm, Mechanism.AES_WRAP_NO_PADDING));
        add("Cipher", "AESWrap/ECB/PKCS5Padding", () -> new AesWrapCipher(hsm, Mechanism.AES_WRAP_PKCS5_PADDING));
        add("Cipher", "AESWrap/ECB/ZeroPadding", () -> new AesWrapCipher(hsm, Mechanism.AES_WRAP_ZERO_PADDING));
        addRsa("RSA/ECB/NoPadding", RsaCipher.Padding.NONE, null);
        addRsa("RSA/ECB/PKCS1Padding", RsaCipher.Padding.PKCS1, null);
        addRsa("RSA/ECB/OAEPPadding", RsaCipher.Padding.OAEP, Hash.SHA1);
        addRsa("RSAAESWrap/ECB/OAEPPadding", RsaCipher.Padding.OAEP_WITH_AES, Hash.SHA1);
    }

    private void addRsa(String transformation, RsaCipher.Padding padding, Hash hash) {
        add("Cipher", transformation, () -> new RsaCipher(hsm, padding, hash));
    }

    private void addSignatures() {
        add("Mac", "AESCMAC", () -> new HsmMac(hsm, null));
        add("Signature", "NONEwithRSA", () -> new HsmSignature(hsm, Kind.RSA, Mechanism.RSA_PKCS, null));
        addEcdsa("NONEwithECDSA", null);
        add("Signature", "RSASSA-PSS", () -> new PssSignature(hsm, null));
        // Programs take the key's algorithm for the name of the signature.
        for (String name : Arrays.asList("Ed25519", Kind.ED25519.algorithm)) {
            add("Signature", name, () -> new HsmSignature(hsm, Kind.ED25519, Mechanism.eddsa(false), null));
        }
        add("Signature", "Ed25519ph", () -> new HsmSignature(hsm, Kind.ED25519, Mechanism.eddsa(true), Hash.SHA512));
        add("Signature", "ML-DSA", () -> new MlDsaSignature(hsm, Mechanism.ML_DSA, null));
        add("Signature", "ML-DSA-EXTERNAL-MU", () -> new MlDsaSignature(hsm, Mechanism.ML_DSA_EXTERNAL_MU, null));
        for (MldsaAlgorithm size : MldsaAlgorithm.values()) {
            add("Signature", MlDsaSignature.name(size), () -> new MlDsaSignature(hsm, Mechanism.ML_DSA, size));
        }
    }

    private void addEcdsa(String name, Hash hash) {
        Mechanism mechanism = hash == null ? Mechanism.ECDSA : hash.ecdsa;
        add("Signature", name, () -> new EcdsaSignature(hsm, mechanism, hash));
        // XML signatures ask for this format, which is that of PKCS#11. AWS doesn't list it.
        if (!hsm.isCloudHsm()) {
            add("Signature", name + "inP1363Format", () -> new HsmSignature(hsm, Kind.EC, mechanism, hash));
        }
    }

    /** Adds the services whose names contain a hash. */
    private void addWith(Hash hash) {
        add("MessageDigest", hash.algorithm, () -> Software.service("MessageDigest", hash.algorithm).newInstance(null));
        add("KeyGenerator", "Hmac" + hash, () -> new HsmKeyGenerator(hsm, "Hmac" + hash, hash));
        add("Mac", "Hmac" + hash, () -> new HsmMac(hsm, hash));
        add("KeyAgreement", "ECDHwithX963" + hash + "KDF", () -> new HsmKeyAgreement(hsm, hash));
        add("Signature", hash + "withRSA", () -> new HsmSignature(hsm, Kind.RSA, hash.rsa, hash));
        addEcdsa(hash + "withECDSA", hash);
        for (String scheme : Arrays.asList("withRSA/PSS", "withRSAandMGF1", "withRSASSA-PSS")) {
            add("Signature", hash + scheme, () -> new PssSignature(hsm, hash));
        }
        String padding = "/ECB/OAEPWith" + hash.algorithm + "ANDMGF1Padding";
        addRsa("RSA" + padding, RsaCipher.Padding.OAEP, hash);
        addRsa("RSAAESWrap" + padding, RsaCipher.Padding.OAEP_WITH_AES, hash);
    }

    private void add(String type, String algorithm, Factory factory) {
        boolean servesTls = !NOT_FOR_TLS.contains(type);
        services.add(new Provider.Service(provider, type, algorithm, Services.class.getName(), null, null) {
            @Override
            public Object newInstance(Object parameter) throws NoSuchAlgorithmException {
                if (!servesTls && Software.comesAfter(provider) && Callers.isTls()) {
                    throw new NoSuchAlgorithmException("TLS needs a software provider for " + type + " " + algorithm);
                }
                return factory.create();
            }
        });
    }

    private interface Factory {
        Object create() throws NoSuchAlgorithmException;
    }
}
