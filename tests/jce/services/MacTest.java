import static org.junit.jupiter.api.Assertions.*;

import com.amazonaws.cloudhsm.jce.provider.attributes.KeyAttribute;
import java.nio.ByteBuffer;
import java.security.InvalidKeyException;
import java.security.MessageDigest;
import java.security.SecureRandom;
import java.util.HashSet;
import java.util.Set;
import javax.crypto.Mac;
import javax.crypto.SecretKey;
import javax.crypto.ShortBufferException;
import javax.crypto.spec.SecretKeySpec;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** MACs, digests and random numbers. */
class MacTest extends Base {
    @ParameterizedTest
    @CsvSource({
        "HmacSHA1, 16288", "HmacSHA224, 16256", "HmacSHA256, 16288", "HmacSHA384, 16224", "HmacSHA512, 16224",
        "AESCMAC, 16224"
    })
    void eachMacGivesTheBytesOfTheSoftware(String name, int most) throws Exception {
        boolean aes = name.equals("AESCMAC");
        byte[] value = bytes(aes ? 24 : 14 + random.nextInt(200));
        Mac mac = hsm.mac(name, hsm.secret(aes ? "AES" : "GenericSecret", value));
        mac.update(bytes(7));
        mac.reset();
        for (int length : new int[] {0, 1, random.nextInt(most), most}) {
            byte[] data = bytes(length);
            byte[] expected = Software.mac(name, value, data);
            assertEquals(expected.length, mac.getMacLength());
            assertArrayEquals(expected, mac.doFinal(data));
            for (byte[] part : split(data)) {
                if (part.length == 1) {
                    mac.update(part[0]);
                } else {
                    mac.update(buffer(part));
                }
            }
            byte[] output = new byte[expected.length + 1];
            assertThrows(ShortBufferException.class, () -> mac.doFinal(output, 2));
            mac.doFinal(output, 1);
            assertArrayEquals(join(new byte[1], expected), output);
        }
    }

    @Test
    void aMacRefusesWrongKeysAndTooMuchData() throws Exception {
        SecretKey key = hsm.generate("HmacSHA256", KeyAttribute.SIZE, 256);
        refused(InvalidKeyException.class, "", () -> hsm.mac("HmacSHA256", new SecretKeySpec(bytes(32), "HmacSHA256")));
        refused(InvalidKeyException.class, "", () -> hsm.mac("HmacSHA256", rsa().getPrivate()));
        refused(InvalidKeyException.class, "", () -> hsm.mac("AESCMAC", key));
        Mac mac = hsm.mac("HmacSHA256", key);
        byte[] expected = mac.doFinal();
        refused("", () -> mac.doFinal(bytes(16_289)));
        mac.reset();
        assertArrayEquals(expected, mac.doFinal());
    }

    @ParameterizedTest
    @ValueSource(strings = {"SHA-1", "SHA-224", "SHA-256", "SHA-384", "SHA-512"})
    void eachDigestGivesTheJdksBytes(String name) throws Exception {
        byte[] data = bytes(50_000);
        byte[] expected = MessageDigest.getInstance(name, "SUN").digest(data);
        MessageDigest digest = MessageDigest.getInstance(name, hsm.provider);
        split(data).forEach(part -> digest.update(buffer(part)));
        assertEquals(expected.length, digest.getDigestLength());
        assertArrayEquals(expected, digest.digest());
        assertArrayEquals(expected, digest.digest(data));
    }

    @Test
    void randomBytesComeFromTheNodesAndFillAnyLength() throws Exception {
        SecureRandom source = SecureRandom.getInstance("AES-CTR-DRBG", "CloudHSM");
        long before = Admin.requests("read");
        source.setSeed(1);
        source.nextBytes(new byte[0]);
        byte[] data = new byte[200_000];
        source.nextBytes(data);
        Set<Long> seen = new HashSet<>();
        for (ByteBuffer buffer = ByteBuffer.wrap(data); buffer.hasRemaining(); ) {
            assertTrue(seen.add(buffer.getLong()), "Eight bytes came twice");
        }
        assertEquals(20, source.generateSeed(20).length);
        assertTrue(Admin.requests("read") > before);
    }
}
