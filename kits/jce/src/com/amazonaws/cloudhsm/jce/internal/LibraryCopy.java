package com.amazonaws.cloudhsm.jce.internal;

import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.DirectoryIteratorException;
import java.nio.file.DirectoryStream;
import java.nio.file.FileAlreadyExistsException;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.nio.file.attribute.AclEntry;
import java.nio.file.attribute.AclEntryFlag;
import java.nio.file.attribute.AclEntryPermission;
import java.nio.file.attribute.AclEntryType;
import java.nio.file.attribute.AclFileAttributeView;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Collections;

/** Loads a library of the jar from a temporary copy. Each class loader needs a copy of its own. */
final class LibraryCopy {
    private static final String PREFIX = "strongroom-jce-";
    /** The file that says that the copy beside it was loaded, so that it may be deleted as soon as that's possible. */
    private static final String LOADED = "loaded";

    private LibraryCopy() {}

    /** Loads a copy in a new folder below {@code parent}. */
    static void load(String resource, Path parent, boolean isWindows) throws IOException {
        String name = resource.substring(resource.lastIndexOf('/') + 1);
        if (isWindows) {
            deleteUnused(parent, name);
        }
        Path folder = newFolder(parent, isWindows);
        Path file = folder.resolve(name);
        boolean stays = false;
        try (InputStream content = Native.class.getResourceAsStream(resource)) {
            if (isWindows) {
                restrictToOwner(folder);
            }
            Files.copy(content, file);
            System.load(file.toString());
            // Windows doesn't delete a loaded DLL, so a later load has to.
            stays = isWindows;
        } finally {
            if (!stays) {
                Files.deleteIfExists(file);
                Files.delete(folder);
            }
        }
        if (stays) {
            markAsLoaded(folder);
        }
    }

    /** Creates a folder. {@code createTempDirectory} needs providers, and Java may be loading just those. */
    private static Path newFolder(Path parent, boolean isWindows) throws IOException {
        for (int attempt = 1; ; attempt++) {
            Path folder = parent.resolve(PREFIX + Long.toHexString(System.nanoTime()));
            try {
                if (isWindows) {
                    return Files.createDirectory(folder);
                }
                return Files.createDirectory(
                        folder, PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rwx------")));
            } catch (FileAlreadyExistsException e) {
                if (attempt == 100) {
                    throw e;
                }
            }
        }
    }

    /** Replaces the inherited access control list, which may let other users change the DLL. */
    private static void restrictToOwner(Path folder) throws IOException {
        AclFileAttributeView view = Files.getFileAttributeView(folder, AclFileAttributeView.class);
        if (view == null) {
            throw new IOException(folder + " has no access control list");
        }
        view.setAcl(Collections.singletonList(AclEntry.newBuilder()
                .setType(AclEntryType.ALLOW)
                .setPrincipal(view.getOwner())
                .setPermissions(AclEntryPermission.values())
                .setFlags(AclEntryFlag.FILE_INHERIT)
                .build()));
    }

    private static void markAsLoaded(Path folder) {
        try {
            Files.createFile(folder.resolve(LOADED));
        } catch (IOException e) {
            // The library works, and its copy only takes some space.
        }
    }

    /** Deletes the copies that no process has loaded any more. Windows refuses to delete the others. */
    private static void deleteUnused(Path parent, String name) {
        try (DirectoryStream<Path> folders = Files.newDirectoryStream(parent, PREFIX + "*")) {
            for (Path folder : folders) {
                File mark = folder.resolve(LOADED).toFile();
                boolean wasLoaded = Files.isDirectory(folder, LinkOption.NOFOLLOW_LINKS) && mark.exists();
                if (wasLoaded && folder.resolve(name).toFile().delete() && mark.delete()) {
                    folder.toFile().delete();
                }
            }
        } catch (IOException | DirectoryIteratorException e) {
            // A folder that can't be listed may still take the new copy.
        }
    }
}
