package com.amazonaws.cloudhsm.jce.internal;

import java.io.IOException;
import java.io.InputStream;
import java.io.StringReader;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.Charset;
import java.nio.charset.StandardCharsets;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;
import java.util.TreeMap;
import java.util.function.UnaryOperator;

/** The credentials for an implicit login. */
final class Credentials {
    private static final String FILE = "HsmCredentials.properties";
    private static final String USER = "HSM_USER";
    private static final String PASSWORD = "HSM_PASSWORD";
    /** The longest file, in bytes. */
    private static final int MAX_FILE = 64 * 1024;

    /** {@code user:password}; empty if there are no credentials. */
    final byte[] pin;
    /** The place of the credentials, for messages; null if there are none. */
    final String source;
    /** What the user must do if the provider has no login. */
    final String advice;

    private Credentials(byte[] pin, String source, String advice) {
        this.pin = pin;
        this.source = source;
        this.advice = advice;
    }

    /** Returns the credentials of the first place that has both name and password. */
    static Credentials find() throws IOException {
        Map<String, UnaryOperator<String>> places = new LinkedHashMap<>();
        places.put(FILE, readFile()::get);
        places.put("the system properties", System::getProperty);
        places.put("the environment", System::getenv);
        String advice = "call login, or set " + USER + " and " + PASSWORD + " before you create the provider";
        // A Java program can't remove a variable from its environment.
        if ("".equals(System.getProperty(USER))) {
            places.clear();
        }
        for (Map.Entry<String, UnaryOperator<String>> place : places.entrySet()) {
            String user = Objects.toString(place.getValue().apply(USER), "").trim();
            String password = Objects.toString(place.getValue().apply(PASSWORD), "");
            String source = USER + " and " + PASSWORD + " in " + place.getKey();
            if (!user.isEmpty() && !password.isEmpty()) {
                byte[] pin = (user + ":" + password).getBytes(StandardCharsets.UTF_8);
                return new Credentials(pin, source, "correct " + source + ", and create a new provider");
            }
            if (!user.isEmpty() || !password.isEmpty()) {
                advice = (user.isEmpty() ? USER : PASSWORD) + " is missing in " + place.getKey() + "; set both "
                        + source + ", or call login";
            }
        }
        return new Credentials(Buffer.EMPTY, null, advice);
    }

    /** Returns the settings in the file in the class path, whatever their case and the blanks around them are. */
    private static Map<String, String> readFile() throws IOException {
        ClassLoader ofThread = Thread.currentThread().getContextClassLoader();
        ClassLoader loader = ofThread != null && ofThread.getResource(FILE) != null ? ofThread : null;
        Map<String, String> settings = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
        Buffer content = new Buffer();
        try (InputStream file =
                loader == null ? Credentials.class.getResourceAsStream("/" + FILE) : loader.getResourceAsStream(FILE)) {
            byte[] part = new byte[1024];
            for (int count; file != null && (count = file.read(part)) >= 0; Buffer.wipe(part)) {
                content.add(part, 0, count);
                if (content.length() > MAX_FILE) {
                    throw new IOException(FILE + " has more than " + MAX_FILE + " bytes: keep only the credentials");
                }
            }
            Properties properties = new Properties();
            properties.load(new StringReader(decode(content.array(), content.length())));
            properties.forEach((name, value) -> settings.put(name.toString(), value.toString().trim()));
            return settings;
        } catch (IllegalArgumentException e) {
            throw new IOException(FILE + " has a backslash that begins no escape: write it twice");
        } finally {
            content.clear();
        }
    }

    /** Decodes a file as editors save it: in UTF-8, in UTF-16, or in Java's ISO 8859-1. */
    private static String decode(byte[] bytes, int length) {
        Charset charset = StandardCharsets.UTF_8;
        if (length >= 2 && (bytes[0] == 0 || bytes[0] == (byte) 0xfe)) {
            charset = StandardCharsets.UTF_16BE;
        } else if (length >= 2 && (bytes[1] == 0 || bytes[0] == (byte) 0xff)) {
            charset = StandardCharsets.UTF_16LE;
        }
        try {
            return charset.newDecoder().decode(ByteBuffer.wrap(bytes, 0, length)).toString().replace("\ufeff", "");
        } catch (CharacterCodingException e) {
            return new String(bytes, 0, length, StandardCharsets.ISO_8859_1);
        }
    }
}
