package com.amazonaws.cloudhsm.jce.internal;

import com.amazonaws.cloudhsm.jce.jni.exception.InternalException;
import java.io.IOException;
import java.nio.file.InvalidPathException;
import java.nio.file.Paths;
import java.util.Locale;

/** The native library in the jar, whose source is {@code crates/jce}. */
final class Native {
    private static boolean isLoaded;

    private Native() {}

    /** Returns the answer to the message in the first {@code length} bytes. */
    static native byte[] call(byte[] message, int length);

    /** Loads the library once. It's no static initialiser, which would hide the cause from all callers but one. */
    static synchronized void load() {
        if (isLoaded) {
            return;
        }
        boolean isWindows = System.getProperty("os.name", "").startsWith("Windows");
        String resource = resource(isWindows);
        String temporary = System.getProperty("java.io.tmpdir");
        // Hardened systems mount the temporary folder with noexec. On Windows, the user's folders have the user's
        // name, and a path with letters outside of the system's code page may not be loadable.
        String[] folders = isWindows
                ? new String[] {temporary, System.getenv("ProgramData")}
                : new String[] {temporary, System.getenv("XDG_RUNTIME_DIR"), System.getProperty("user.home")};
        String firstCause = null;
        for (String folder : folders) {
            try {
                if (folder != null && !folder.isEmpty()) {
                    LibraryCopy.load(resource, Paths.get(folder).toAbsolutePath(), isWindows);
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
        String advice = isWindows ? "whose path is short and in ASCII" : "that isn't mounted with noexec";
        throw new InternalException("the provider can't load its native library from " + temporary + " (" + firstCause
                + "): set -Djava.io.tmpdir to a directory that you can write to and " + advice);
    }

    /** Returns the name of this platform's library in the jar. */
    private static String resource(boolean isWindows) {
        String system = System.getProperty("os.name", "");
        String processor = System.getProperty("os.arch", "").replace("amd64", "x86_64").replace("arm64", "aarch64");
        if (isWindows && processor.equals("x86")) {
            throw new InternalException("this Java is 32-bit, and the provider's native library is 64-bit: "
                    + "run the program with a 64-bit Java");
        }
        String resource = "/META-INF/native/" + (isWindows
                ? "windows-" + processor + "/strongroom_jce.dll"
                : system.toLowerCase(Locale.ROOT) + "-" + processor + "/libstrongroom_jce.so");
        if (Native.class.getResource(resource) == null) {
            throw new InternalException("this jar has no native library for " + system + " on " + processor
                    + ": run the program on Linux with x86_64 or aarch64, or on Windows with x86_64, with the jar of "
                    + "that machine's package");
        }
        return resource;
    }
}
