package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.exception.AuthenticationException;
import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import com.amazonaws.cloudhsm.jce.jni.exception.ProviderException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.LongFunction;

/** A connection to a cluster. Each method sends one message that {@code crates/jce/src/commands.rs} reads. */
public final class Hsm {
    /** The native library's number of the connection. */
    final long number;
    final boolean extractsKeys;
    final boolean hasPlainEcdh;
    final boolean isFips;
    /** The place of the credentials with which the connection was opened, or null. */
    final String implicitLogin;
    final String loginAdvice;
    final KeyIdentity.Registry identities = new KeyIdentity.Registry();
    private final String profile;
    private final List<String> quirks;
    /** The new handles of the session keys that have become token keys, and the reverse. */
    private final Map<Long, Long> tokenHandles = new ConcurrentHashMap<>();
    private final Map<Long, Long> firstHandles = new ConcurrentHashMap<>();

    Hsm(long number, Answer opened, Credentials credentials) {
        this.number = number;
        extractsKeys = opened.flag();
        hasPlainEcdh = opened.flag();
        isFips = opened.flag();
        profile = opened.text();
        quirks = Arrays.asList(opened.text().split(" "));
        implicitLogin = credentials.source;
        loginAdvice = credentials.advice;
    }

    boolean isStrict() {
        return profile.equals("strict");
    }

    boolean isCloudHsm() {
        return profile.equals("cloudhsm");
    }

    /** Reports whether the cluster has the profile {@code cloudhsm} with this quirk. */
    boolean has(String quirk) {
        return quirks.contains(quirk);
    }

    /** Returns the handle that a key had when this connection first saw it. */
    long firstHandle(long handle) {
        return firstHandles.getOrDefault(handle, handle);
    }

    long presentHandle(long firstHandle) {
        return tokenHandles.isEmpty() ? firstHandle : tokenHandles.getOrDefault(firstHandle, firstHandle);
    }

    /** Turns a session key into a token key, once. */
    synchronized void persist(long firstHandle) {
        if (!tokenHandles.containsKey(firstHandle)) {
            long handle = new KeyInfo(new Message("persist", this).number(firstHandle).send()).handle;
            firstHandles.put(handle, firstHandle);
            tokenHandles.put(firstHandle, handle);
        }
    }

    /** Signs or computes a MAC. {@code isDigest}: the data is already the digest by the mechanism's hash. */
    byte[] sign(Mechanism mechanism, long key, byte[] data, boolean isDigest) {
        Message message = begin("C_Sign", mechanism, key).bytes(data).flag(isDigest);
        return message.flag(mechanism.needsJavaRules).send().bytes();
    }

    boolean verify(Mechanism mechanism, long key, byte[] data, boolean isDigest, byte[] signature) {
        Message message = begin("C_Verify", mechanism, key).bytes(data).flag(isDigest).bytes(signature);
        try {
            message.flag(mechanism.needsJavaRules).send();
            return true;
        } catch (InternalException e) {
            if (e.hasReturnCode("CKR_SIGNATURE_INVALID", "CKR_SIGNATURE_LEN_RANGE")) {
                return false;
            }
            throw e;
        }
    }

    byte[] crypt(boolean encrypts, Mechanism mechanism, long key, byte[] data, int offset, int length) {
        return begin(encrypts ? "C_Encrypt" : "C_Decrypt", mechanism, key).bytes(data, offset, length).send().bytes();
    }

    byte[] wrap(Mechanism mechanism, long wrapping, long key) {
        return begin("C_WrapKey", mechanism, wrapping).number(key).send().bytes();
    }

    KeyInfo unwrap(Mechanism mechanism, long unwrapping, byte[] wrapped, Template template) {
        return new KeyInfo(begin("C_UnwrapKey", mechanism, unwrapping).bytes(wrapped).with(template::writeTo).send());
    }

    KeyInfo derive(Mechanism mechanism, long base, Template template) {
        return new KeyInfo(begin("C_DeriveKey", mechanism, base).with(template::writeTo).send());
    }

    KeyInfo generate(Mechanism mechanism, Template template) {
        return new KeyInfo(new Message("C_GenerateKey", this).with(mechanism::writeTo).with(template::writeTo).send());
    }

    /** Returns the public key and the private key. */
    KeyInfo[] generatePair(Mechanism mechanism, Template publicKey, Template privateKey) {
        Message message = new Message("C_GenerateKeyPair", this).with(mechanism::writeTo);
        Answer answer = message.with(publicKey::writeTo).with(privateKey::writeTo).send();
        return new KeyInfo[] {new KeyInfo(answer), new KeyInfo(answer)};
    }

    KeyInfo create(Template template) {
        return new KeyInfo(new Message("C_CreateObject", this).with(template::writeTo).send());
    }

    void destroy(long key) {
        new Message("C_DestroyObject", this).number(key).send();
    }

    /** Imports a key for the time of some work. Fault plans don't see that, since the application didn't ask for it. */
    <T> T borrow(Template template, LongFunction<T> work) {
        try {
            return borrowOnce(template, work);
        } catch (InternalException e) {
            // The key has ended with its node.
            if (e.hasReturnCode(Failures.OF_LOST_KEY)) {
                return borrowOnce(template, work);
            }
            throw e;
        }
    }

    private <T> T borrowOnce(Template template, LongFunction<T> work) {
        long key = new KeyInfo(new Message("borrow", this).with(template::writeTo).send()).handle;
        try {
            return work.apply(key);
        } finally {
            discard(key);
        }
    }

    /** Deletes a session key that the application never got. */
    void discard(long key) {
        try {
            new Message("discard", this).number(key).send();
        } catch (InternalException | ProviderException | AuthenticationException e) {
            // The key ends with its node or its login at the latest.
        }
    }

    List<KeyInfo> find(Template template) {
        Answer answer = new Message("C_FindObjects", this).with(template::writeTo).send();
        List<KeyInfo> keys = new ArrayList<>();
        for (long left = answer.number(); left > 0; left--) {
            keys.add(new KeyInfo(answer));
        }
        return keys;
    }

    KeyInfo describe(long key) {
        return new KeyInfo(new Message("describe", this).number(key).send());
    }

    /** Returns the bytes of an attribute, or the one byte of a flag. */
    byte[] read(long key, long attribute) {
        return new Message("read", this).number(key).number(attribute).send().bytes();
    }

    void change(long key, Template template) {
        new Message("C_SetAttributeValue", this).number(key).with(template::writeTo).send();
    }

    byte[] random(int length) {
        return new Message("C_GenerateRandom", this).number(length).send().bytes();
    }

    private Message begin(String command, Mechanism mechanism, long key) {
        return new Message(command, this).with(mechanism::writeTo).number(key);
    }
}
