import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStream;
import java.io.OutputStream;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import javax.crypto.*;

/** The ways in which a program passes data through a cipher. */
enum Feeding {
    WHOLE {
        @Override
        byte[] run(Checks checks, Cipher cipher, byte[] data) throws Exception {
            int promised = cipher.getOutputSize(data.length);
            byte[] result = cipher.doFinal(data);
            assertTrue(result.length <= promised, "getOutputSize is too small");
            return result;
        }
    },
    PARTS {
        @Override
        byte[] run(Checks checks, Cipher cipher, byte[] data) throws Exception {
            byte[] result = {};
            for (byte[] part : checks.split(data)) {
                byte[] padded = Checks.join(checks.bytes(5), part, checks.bytes(3));
                result = Checks.join(result, cipher.update(padded, 5, part.length));
                // The caller may use its array again.
                Arrays.fill(padded, (byte) 0);
            }
            return Checks.join(result, cipher.doFinal());
        }
    },
    BUFFERS {
        @Override
        byte[] run(Checks checks, Cipher cipher, byte[] data) throws Exception {
            int size = cipher.getOutputSize(data.length) + 32;
            boolean direct = checks.random.nextBoolean();
            ByteBuffer output = direct ? ByteBuffer.allocateDirect(size) : ByteBuffer.allocate(size);
            List<byte[]> parts = checks.split(data);
            for (byte[] part : parts.subList(0, parts.size() - 1)) {
                cipher.update(checks.buffer(part), output);
            }
            cipher.doFinal(checks.buffer(parts.get(parts.size() - 1)), output);
            byte[] result = new byte[output.position()];
            output.flip();
            output.get(result);
            return result;
        }
    },
    /** Tries each call without room for the output first. A call that lacks room must change nothing. */
    SHORT_OUTPUT {
        @Override
        byte[] run(Checks checks, Cipher cipher, byte[] data) throws Exception {
            byte[] output = new byte[cipher.getOutputSize(data.length) + 32];
            int at = 0;
            List<byte[]> parts = checks.split(data);
            for (byte[] part : parts.subList(0, parts.size() - 1)) {
                try {
                    assertEquals(0, cipher.update(part, 0, part.length, new byte[4], 4));
                } catch (ShortBufferException expected) {
                    at += cipher.update(part, 0, part.length, output, at);
                }
            }
            byte[] last = parts.get(parts.size() - 1);
            try {
                assertEquals(0, cipher.doFinal(last, 0, last.length, new byte[4], 4));
            } catch (ShortBufferException expected) {
                at += cipher.doFinal(last, 0, last.length, output, at);
            }
            return Arrays.copyOf(output, at);
        }
    },
    IN_PLACE {
        @Override
        byte[] run(Checks checks, Cipher cipher, byte[] data) throws Exception {
            int from = checks.random.nextInt(20);
            int to = checks.random.nextInt(20);
            byte[] array = Checks.join(new byte[from], data, new byte[cipher.getOutputSize(data.length) + 20]);
            return Arrays.copyOfRange(array, to, to + cipher.doFinal(array, from, data.length, array, to));
        }
    },
    INPUT_STREAM {
        @Override
        byte[] run(Checks checks, Cipher cipher, byte[] data) throws Exception {
            ByteArrayOutputStream result = new ByteArrayOutputStream();
            try (InputStream stream = new CipherInputStream(new ByteArrayInputStream(data), cipher)) {
                byte[] part = new byte[1 + checks.random.nextInt(1000)];
                for (int length; (length = stream.read(part)) >= 0; ) {
                    result.write(part, 0, length);
                }
            }
            return result.toByteArray();
        }
    },
    OUTPUT_STREAM {
        @Override
        byte[] run(Checks checks, Cipher cipher, byte[] data) throws Exception {
            ByteArrayOutputStream result = new ByteArrayOutputStream();
            try (OutputStream stream = new CipherOutputStream(result, cipher)) {
                for (byte[] part : checks.split(data)) {
                    stream.write(part);
                }
            }
            return result.toByteArray();
        }
    };

    abstract byte[] run(Checks checks, Cipher cipher, byte[] data) throws Exception;
}
