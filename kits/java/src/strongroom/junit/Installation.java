package strongroom.junit;

import java.io.File;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Finds the installed {@code strongroom}, and checks its version. */
final class Installation {
    static final String NAME = "strongroom";

    private static final String FOLDER = "STRONGROOM_BIN_DIR";
    /** The oldest version that this kit works with. An older module would ignore the name of its copy. */
    private static final int[] OLDEST = {0, 6};
    private static final Pattern VERSION = Pattern.compile("strongroom (\\d{1,9})\\.(\\d{1,9}).*");
    private static final Set<Path> CHECKED = ConcurrentHashMap.newKeySet();

    private Installation() {}

    /**
     * Returns the path of the command.
     *
     * @throws StrongroomException if the command is missing or too old
     */
    static Path program() {
        Path program = find();
        if (!CHECKED.contains(program)) {
            checkVersion(program);
            CHECKED.add(program);
        }
        return program;
    }

    private static Path find() {
        String folder = System.getProperty(FOLDER, System.getenv().getOrDefault(FOLDER, ""));
        if (!folder.isEmpty()) {
            Path named = Path.of(folder, NAME);
            if (Files.isExecutable(named)) {
                return named;
            }
            throw unusable(FOLDER + " is " + folder + ", and there is no program " + NAME + " in it");
        }

        String path = System.getenv().getOrDefault("PATH", "");
        return Arrays.stream(path.split(File.pathSeparator))
                .map(entry -> Path.of(entry, NAME))
                .filter(file -> Files.isRegularFile(file) && Files.isExecutable(file))
                .findFirst()
                .orElseThrow(() -> unusable("there is no program " + NAME + " in PATH"));
    }

    private static void checkVersion(Path program) {
        String printed = Command.run(new ProcessBuilder(program.toString(), "--version")).strip();
        Matcher version = VERSION.matcher(printed);
        if (version.matches()) {
            int[] numbers = {Integer.parseInt(version.group(1)), Integer.parseInt(version.group(2))};
            if (Arrays.compare(numbers, OLDEST) >= 0) {
                return;
            }
        }
        throw unusable(program + " has version \"" + printed + "\", but the JUnit extension needs at least "
                + OLDEST[0] + "." + OLDEST[1]);
    }

    private static StrongroomException unusable(String reason) {
        return new StrongroomException(reason + "; install Strongroom, or set " + FOLDER
                + " to the directory that contains it (docs/start/install.md)");
    }
}
