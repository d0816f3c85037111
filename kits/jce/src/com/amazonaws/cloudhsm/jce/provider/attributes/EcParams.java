package com.amazonaws.cloudhsm.jce.provider.attributes;

/** Values of {@link KeyAttribute#EC_PARAMS}: the object identifiers of curves, in DER. */
public class EcParams {
    /** P-224. */
    public static final byte[] EC_CURVE_SECP224 = {6, 5, 0x2b, (byte) 0x81, 4, 0, 0x21};
    /** P-256. */
    public static final byte[] EC_CURVE_PRIME256 = {6, 8, 0x2a, (byte) 0x86, 0x48, (byte) 0xce, 0x3d, 3, 1, 7};
    /** P-384. */
    public static final byte[] EC_CURVE_PRIME384 = {6, 5, 0x2b, (byte) 0x81, 4, 0, 0x22};
    /** P-521. */
    public static final byte[] EC_CURVE_SECP521 = {6, 5, 0x2b, (byte) 0x81, 4, 0, 0x23};
    /** secp256k1. */
    public static final byte[] EC_CURVE_SECP256 = {6, 5, 0x2b, (byte) 0x81, 4, 0, 0x0a};

    private EcParams() {}
}
