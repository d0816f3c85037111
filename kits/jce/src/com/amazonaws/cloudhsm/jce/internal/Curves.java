package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.provider.attributes.EcParams;
import java.io.IOException;
import java.math.BigInteger;
import java.nio.ByteBuffer;
import java.security.AlgorithmParameters;
import java.security.GeneralSecurityException;
import java.security.NoSuchAlgorithmException;
import java.security.spec.AlgorithmParameterSpec;
import java.security.spec.ECFieldFp;
import java.security.spec.ECGenParameterSpec;
import java.security.spec.ECParameterSpec;
import java.security.spec.ECPoint;
import java.security.spec.EllipticCurve;
import java.security.spec.InvalidKeySpecException;
import java.security.spec.InvalidParameterSpecException;
import java.util.Arrays;

/** Converts between Java's forms of curves and points, and those of PKCS#11. */
final class Curves {
    /** The object identifier of Ed25519 in DER. */
    static final byte[] ED25519 = {6, 3, 0x2b, 0x65, 0x70};

    private Curves() {}

    /** Returns a curve's object identifier in DER, for that, an {@code ECParameterSpec} or a curve's name. */
    static byte[] identifier(Object curve) throws InvalidKeySpecException {
        if (curve instanceof byte[]) {
            return (byte[]) curve;
        }
        try {
            AlgorithmParameters parameters = AlgorithmParameters.getInstance("EC");
            parameters.init(curve instanceof String ? named((String) curve) : (AlgorithmParameterSpec) curve);
            return parameters.getEncoded();
        } catch (GeneralSecurityException | IOException e) {
            throw unknown(e);
        }
    }

    /** Returns the parameters of a curve, for the same arguments as {@link #identifier}. */
    static ECParameterSpec spec(Object curve) throws InvalidKeySpecException {
        try {
            AlgorithmParameters parameters = AlgorithmParameters.getInstance("EC");
            parameters.init(identifier(curve));
            return parameters.getParameterSpec(ECParameterSpec.class);
        } catch (NoSuchAlgorithmException | InvalidParameterSpecException | IOException e) {
            throw unknown(e);
        }
    }

    static boolean isOfCloudHsm(byte[] identifier) {
        byte[][] curves = {
            EcParams.EC_CURVE_SECP224, EcParams.EC_CURVE_PRIME256, EcParams.EC_CURVE_PRIME384,
            EcParams.EC_CURVE_SECP521, EcParams.EC_CURVE_SECP256,
        };
        return Arrays.stream(curves).anyMatch(curve -> Arrays.equals(curve, identifier));
    }

    /** Returns the uncompressed form of a point (SEC 1, section 2.3.3), if it's on the curve. */
    static byte[] encode(ECPoint point, ECParameterSpec spec) throws InvalidKeySpecException {
        EllipticCurve curve = spec.getCurve();
        if (!(curve.getField() instanceof ECFieldFp) || !contains(curve, point)) {
            throw new InvalidKeySpecException("the attribute EC_POINT isn't a point on the curve of EC_PARAMS");
        }
        int length = (curve.getField().getFieldSize() + 7) / 8;
        return ByteBuffer.allocate(1 + 2 * length)
                .put((byte) 4)
                .put(Der.unsigned(point.getAffineX().toByteArray(), length))
                .put(Der.unsigned(point.getAffineY().toByteArray(), length))
                .array();
    }

    /** Reads the uncompressed form of a point. */
    static ECPoint decode(byte[] point) {
        int middle = 1 + point.length / 2;
        return new ECPoint(
                new BigInteger(1, Arrays.copyOfRange(point, 1, middle)),
                new BigInteger(1, Arrays.copyOfRange(point, middle, point.length)));
    }

    private static boolean contains(EllipticCurve curve, ECPoint point) {
        BigInteger prime = ((ECFieldFp) curve.getField()).getP();
        BigInteger x = point.getAffineX();
        BigInteger y = point.getAffineY();
        return x != null
                && x.mod(prime).equals(x)
                && y.mod(prime).equals(y)
                && x.pow(3).add(curve.getA().multiply(x)).add(curve.getB()).subtract(y.pow(2)).mod(prime).signum() == 0;
    }

    /** Accepts the names of NIST and OpenSSL, too, which not every JDK knows. */
    private static ECGenParameterSpec named(String name) {
        String usual = name.replaceFirst("(?i)^(?:NIST )?P-(\\d+)$", "secp$1r1").replace("prime256v1", "secp256r1");
        return new ECGenParameterSpec(usual);
    }

    private static InvalidKeySpecException unknown(Exception cause) {
        return new InvalidKeySpecException("the attribute EC_PARAMS names no known curve: use EcParams", cause);
    }
}
