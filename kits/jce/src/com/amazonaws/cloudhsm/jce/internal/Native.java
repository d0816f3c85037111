package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.FileAlreadyExistsException;
import java.nio.file.Files;
import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.nio.file.Paths;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Locale;

/** The native library in the jar, whose source is {@code crates/jce}. */
final class Native {
    private static final String LIBRARY = "libstrongroom_jce.so";
    private static boolean isLoaded;

    private Native() {}

    /** Returns the answer to the message in the first {@code length} bytes. */
    static native byte[] call(byte[] message, int length);

    /** Loads the library once. It's no static initialiser, which would hide the cause from all callers but one. */
    static synchronized void load() {
        if (isLoaded) {
            return;
        }
        String resource = resource();
        String temporary = System.getProperty("java.io.tmpdir");
        // Hardened systems mount the temporary folder with noexec.
        String[] folders = {temporary, System.getenv("XDG_RUNTIME_DIR"), System.getProperty("user.home")};
        String firstCause = null;
        for (String folder : folders) {
            try {
                if (folder != null && !folder.isEmpty()) {
                    loadFrom(resource, Paths.get(folder).toAbsolutePath());
                    isLoaded = true;
                    return;
                }
            } catch (IOException | InvalidPathException | UnsatisfiedLinkError e) {
                firstCause = firstCause == null ? e.toString() : firstCause;
            }
        }
        if (String.valueOf(firstCause).contains("GLIBC_")) {
            throw new InternalException("this system's C library is too old for the provider (" + firstCause
                    + "): use a system with glibc 2.17 or later, and the jar of Strongroom's packages");
        }
        throw new InternalException("the provider can't load its native library from " + temporary + " (" + firstCause
                + "): set -Djava.io.tmpdir to a folder that you can write to and that isn't mounted with noexec");
    }

    /** Returns the name of this platform's library in the jar. */
    private static String resource() {
        String system = System.getProperty("os.name", "");
        String processor = System.getProperty("os.arch", "").replace("amd64", "x86_64").replace("arm64", "aarch64");
        String resource = "/META-INF/native/" + system.toLowerCase(Locale.ROOT) + "-" + processor + "/" + LIBRARY;
        if (Native.class.getResource(resource) == null) {
            throw new InternalException("this jar has no native library for " + system + " on " + processor
                    + ": run the program on Linux with x86_64 or aarch64, with the jar of that machine's package");
        }
        return resource;
    }

    /** Loads a copy of the library. Each class loader needs a copy of its own. */
    private static void loadFrom(String resource, Path parent) throws IOException {
        Path folder = newFolder(parent);
        Path file = folder.resolve(LIBRARY);
        try (InputStream content = Native.class.getResourceAsStream(resource)) {
            Files.copy(content, file);
            System.load(file.toString());
        } finally {
            Files.deleteIfExists(file);
            Files.delete(folder);
        }
    }

    /** Creates a private folder. {@code createTempDirectory} needs providers, and Java may be loading just those. */
    private static Path newFolder(Path parent) throws IOException {
        for (int attempt = 1; ; attempt++) {
            try {
                return Files.createDirectory(
                        parent.resolve("strongroom-jce-" + Long.toHexString(System.nanoTime())),
                        PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rwx------")));
            } catch (FileAlreadyExistsException e) {
                if (attempt == 100) {
                    throw e;
                }
            }
        }
    }
}
