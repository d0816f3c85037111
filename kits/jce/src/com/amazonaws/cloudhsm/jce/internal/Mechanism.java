package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.provider.AesCmacKdfFixedInputData;
import java.util.function.Consumer;

/** A mechanism of PKCS#11 with its parameters, as {@code crates/jce/src/parameters.rs} reads them. */
final class Mechanism {
    static final Mechanism RSA_PKCS = new Mechanism(0x1);
    static final Mechanism RSA_X_509 = new Mechanism(0x3);
    static final Mechanism ECDSA = new Mechanism(0x1041);
    static final Mechanism ML_DSA = new Mechanism(0x1d).underJavaRules();
    static final Mechanism ML_DSA_EXTERNAL_MU = new Mechanism(0xd3520001L).underJavaRules();
    static final Mechanism AES_CMAC = new Mechanism(0x108a);
    static final Mechanism AES_ECB = new Mechanism(0x1081);
    static final Mechanism DES3_ECB = new Mechanism(0x132);
    static final Mechanism AES_WRAP_NO_PADDING = new Mechanism(0x80002109L);
    static final Mechanism AES_WRAP_PKCS5_PADDING = new Mechanism(0x8000210aL);
    static final Mechanism AES_WRAP_ZERO_PADDING = new Mechanism(0x8000216fL);

    /** True for a signature or a MAC that the nodes allow only this provider. */
    final boolean needsJavaRules;
    private final long number;
    private final Consumer<Message> parameters;

    Mechanism(long number) {
        this(number, message -> {});
    }

    private Mechanism(long number, Consumer<Message> parameters) {
        this(number, parameters, false);
    }

    private Mechanism(long number, Consumer<Message> parameters, boolean needsJavaRules) {
        this.number = number;
        this.parameters = parameters;
        this.needsJavaRules = needsJavaRules;
    }

    static Mechanism cbc(Kind kind, byte[] iv) {
        return new Mechanism(kind == Kind.AES ? 0x1082 : 0x133, message -> message.bytes(iv));
    }

    static Mechanism ctr(byte[] counter) {
        return new Mechanism(0x1086, message -> message.bytes(counter));
    }

    /** Returns AES-GCM. For an empty IV the node generates one, and puts it before the result. */
    static Mechanism gcm(byte[] iv, Buffer aad) {
        return new Mechanism(0x1087, message -> message.bytes(iv).bytes(aad.array(), 0, aad.length()));
    }

    static Mechanism pss(Hash hash, Hash mask, int salt) {
        return new Mechanism(hash.pss, message -> message.number(hash.number).number(mask.number).number(salt));
    }

    /** Returns RSA-OAEP. {@code withAes}: RSA wraps a new AES key, and that wraps the key. */
    static Mechanism oaep(boolean withAes, Hash hash, Hash mask, byte[] label) {
        long number = withAes ? 0x1054 : 0x9;
        return new Mechanism(number, message -> message.number(hash.number).number(mask.number).bytes(label));
    }

    static Mechanism eddsa(boolean isPrehashed) {
        return new Mechanism(0x1057, message -> message.flag(isPrehashed));
    }

    /** Returns ECDH, with the KDF of ANSI X9.63 unless its hash is null. */
    static Mechanism ecdh(Hash kdf, byte[] sharedInfo, byte[] point) {
        return new Mechanism(0x1050, message -> {
            message.flag(kdf != null);
            if (kdf != null) {
                message.number(kdf.number);
            }
            message.bytes(sharedInfo).bytes(point);
        });
    }

    static Mechanism counterKdf(AesCmacKdfFixedInputData input) {
        return new Mechanism(
                0x80000001L,
                message -> message.bytes(input.getPrefix()).number(input.getCounterWidth()).bytes(input.getSuffix()));
    }

    Mechanism underJavaRules() {
        return new Mechanism(number, parameters, true);
    }

    void writeTo(Message message) {
        message.number(number).with(parameters);
    }
}
