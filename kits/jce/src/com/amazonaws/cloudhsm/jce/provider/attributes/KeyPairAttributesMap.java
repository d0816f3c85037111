package com.amazonaws.cloudhsm.jce.provider.attributes;

import com.amazonaws.cloudhsm.jce.jni.exception.AddAttributeException;
import java.security.spec.AlgorithmParameterSpec;

/** The attributes of both keys of a new pair. */
public class KeyPairAttributesMap implements AlgorithmParameterSpec {
    private final KeyAttributesMap publicKey = new KeyAttributesMap();
    private final KeyAttributesMap privateKey = new KeyAttributesMap();

    public KeyPairAttributesMap() {}

    /** Copies the attributes of two maps. */
    public KeyPairAttributesMap(KeyAttributesMap publicKey, KeyAttributesMap privateKey) {
        this.publicKey.putAll(publicKey);
        this.privateKey.putAll(privateKey);
    }

    /** Returns the public key's map itself, not a copy. */
    public KeyAttributesMap getPublic() {
        return publicKey;
    }

    /** Returns the private key's map itself, not a copy. */
    public KeyAttributesMap getPrivate() {
        return privateKey;
    }

    public Object putPublic(KeyAttribute attribute, Object value) throws AddAttributeException {
        return publicKey.put(attribute, value);
    }

    public Object putPrivate(KeyAttribute attribute, Object value) throws AddAttributeException {
        return privateKey.put(attribute, value);
    }

    public void putAll(KeyPairAttributesMap other) throws AddAttributeException {
        publicKey.putAll(other.publicKey);
        privateKey.putAll(other.privateKey);
    }

    @Override
    public String toString() {
        return "public " + publicKey + ", private " + privateKey;
    }
}
