package com.amazonaws.cloudhsm.jce.provider;

/** The input of the KDF in counter mode (NIST SP 800-108): a prefix, the counter, and a suffix. */
public class AesCmacKdfFixedInputData {
    private final int counterWidth;
    private final byte[] prefix;
    private final byte[] suffix;

    /** Takes a counter of 8, 16, 24 or 32 bits. Prefix and suffix may be null. */
    public AesCmacKdfFixedInputData(int counterWidth, byte[] prefix, byte[] suffix) {
        this.counterWidth = counterWidth;
        this.prefix = prefix == null ? new byte[0] : prefix.clone();
        this.suffix = suffix == null ? new byte[0] : suffix.clone();
    }

    public int getCounterWidth() {
        return counterWidth;
    }

    public byte[] getPrefix() {
        return prefix.clone();
    }

    public byte[] getSuffix() {
        return suffix.clone();
    }
}
