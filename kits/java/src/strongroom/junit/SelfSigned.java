package strongroom.junit;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.math.BigInteger;
import java.nio.charset.StandardCharsets;
import java.security.GeneralSecurityException;
import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.security.Signature;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.time.Instant;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.time.temporal.ChronoUnit;

/**
 * Creates the certificate without which Java's key store doesn't show a private key. Java has no public class that
 * does so. The structures are those of RFC 5280, section 4.1; without the optional fields, it's a certificate of
 * version 1.
 */
final class SelfSigned {
    private static final int INTEGER = 0x02;
    private static final int BIT_STRING = 0x03;
    private static final int NULL = 0x05;
    private static final int OBJECT_IDENTIFIER = 0x06;
    private static final int UTF8_STRING = 0x0c;
    private static final int GENERALIZED_TIME = 0x18;
    private static final int UTC_TIME = 0x17;
    private static final int SEQUENCE = 0x30;
    private static final int SET = 0x31;

    /** 2.5.4.3. */
    private static final byte[] COMMON_NAME = {0x55, 0x04, 0x03};
    /** 1.2.840.113549.1.1.11. */
    private static final byte[] SHA256_WITH_RSA =
            {0x2a, (byte) 0x86, 0x48, (byte) 0x86, (byte) 0xf7, 0x0d, 0x01, 0x01, 0x0b};
    /** 1.2.840.10045.4.3.2. */
    private static final byte[] SHA256_WITH_ECDSA = {0x2a, (byte) 0x86, 0x48, (byte) 0xce, 0x3d, 0x04, 0x03, 0x02};

    private SelfSigned() {}

    /** Generates an RSA key with 2048 bits, or an EC key on P-256. */
    static KeyPair generate(String algorithm) throws GeneralSecurityException {
        KeyPairGenerator generator = KeyPairGenerator.getInstance(algorithm);
        generator.initialize(algorithm.equals("RSA") ? 2048 : 256);
        return generator.generateKeyPair();
    }

    /** Certifies an RSA or EC key for a year. */
    static Certificate certify(KeyPair pair, String name) throws GeneralSecurityException {
        boolean isRsa = pair.getPrivate().getAlgorithm().equals("RSA");
        byte[] algorithm = isRsa
                ? der(SEQUENCE, der(OBJECT_IDENTIFIER, SHA256_WITH_RSA), der(NULL))
                : der(SEQUENCE, der(OBJECT_IDENTIFIER, SHA256_WITH_ECDSA));
        byte[] commonName = der(SEQUENCE, der(OBJECT_IDENTIFIER, COMMON_NAME),
                der(UTF8_STRING, name.getBytes(StandardCharsets.UTF_8)));
        byte[] subject = der(SEQUENCE, der(SET, commonName));
        Instant now = Instant.now();
        byte[] validity = der(SEQUENCE, time(now.minus(1, ChronoUnit.DAYS)), time(now.plus(365, ChronoUnit.DAYS)));
        byte[] serial = der(INTEGER, BigInteger.valueOf(now.toEpochMilli()).toByteArray());
        byte[] toBeSigned =
                der(SEQUENCE, serial, algorithm, subject, validity, subject, pair.getPublic().getEncoded());

        Signature signature = Signature.getInstance(isRsa ? "SHA256withRSA" : "SHA256withECDSA");
        signature.initSign(pair.getPrivate());
        signature.update(toBeSigned);
        byte[] certificate = der(SEQUENCE, toBeSigned, algorithm, der(BIT_STRING, new byte[1], signature.sign()));
        return CertificateFactory.getInstance("X.509").generateCertificate(new ByteArrayInputStream(certificate));
    }

    /** Encodes a time as RFC 5280, section 4.1.2.5, has it: with two digits for years until 2049. */
    private static byte[] time(Instant time) {
        boolean isShort = time.atZone(ZoneOffset.UTC).getYear() < 2050;
        DateTimeFormatter format = DateTimeFormatter.ofPattern(isShort ? "yyMMddHHmmss'Z'" : "yyyyMMddHHmmss'Z'");
        byte[] text = format.withZone(ZoneOffset.UTC).format(time).getBytes(StandardCharsets.US_ASCII);
        return der(isShort ? UTC_TIME : GENERALIZED_TIME, text);
    }

    /** Encodes a value in DER: its tag, its length and its parts. */
    private static byte[] der(int tag, byte[]... parts) {
        ByteArrayOutputStream content = new ByteArrayOutputStream();
        for (byte[] part : parts) {
            content.writeBytes(part);
        }
        ByteArrayOutputStream encoded = new ByteArrayOutputStream();
        encoded.write(tag);
        if (content.size() < 0x80) {
            encoded.write(content.size());
        } else {
            byte[] length = BigInteger.valueOf(content.size()).toByteArray();
            int skipped = length[0] == 0 ? 1 : 0;
            encoded.write(0x80 | length.length - skipped);
            encoded.write(length, skipped, length.length - skipped);
        }
        encoded.writeBytes(content.toByteArray());
        return encoded.toByteArray();
    }
}
