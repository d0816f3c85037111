//! The releases of Java, Maven and Go that the kits need. A newer one in `PATH` is used. Otherwise the
//! release is installed in the target directory, because Debian's packages are too old.

use std::env::consts::ARCH;
use std::fs;
use std::path::{Path, PathBuf};

use crate::step::{TaskError, cannot, create_folder, files, fill_once, json, output, step};
use crate::{conda, maven, system, target};

const GO: &str = "1.27.5";
const MAVEN: &str = "3.10.3";
/// The certificate authorities that Debian's Java trusts, with those that the machine's administrator added.
const JAVA_TRUST_STORE: &str = "/etc/ssl/certs/java/cacerts";

/// Provides JDK 25 or later.
pub(crate) fn install_jdk() -> Result<(), TaskError> {
    if is_at_least("javac --version", &[25]) {
        return Ok(());
    }

    conda::JDK_25.install()?;
    let home = conda::JDK_25.directory().join("lib/jvm");
    // Behind a proxy with its own certificate authority, Maven couldn't download anything otherwise.
    if Path::new(JAVA_TRUST_STORE).is_file() {
        link(Path::new(JAVA_TRUST_STORE), &home.join("lib/security/cacerts"))?;
    }
    add_to_path(files(&home.join("bin"))?)
}

/// Provides the tools that build the jars.
pub(crate) fn install_jdk_and_maven() -> Result<(), TaskError> {
    install_maven()?;
    install_jdk()
}

/// Provides Maven 3.10 or later. The system's Maven downloads it.
fn install_maven() -> Result<(), TaskError> {
    if is_at_least("mvn --version", &[3, 10]) {
        return Ok(());
    }

    let directory = target().join("toolchains/maven");
    fill_once(&directory, MAVEN, |directory| {
        let mut unpack = system::command("mvn");
        unpack.args(["--batch-mode", "--quiet", &format!("{}:unpack", maven::DEPENDENCY_PLUGIN)]);
        unpack.arg(format!("-Dartifact=org.apache.maven:apache-maven:{MAVEN}:tar.gz:bin"));
        for property in ["outputDirectory", "markersDirectory", "maven.repo.local"] {
            unpack.arg(format!("-D{property}={}", directory.display()));
        }
        step(&format!("download Maven {MAVEN}"), unpack.current_dir(directory))
    })?;
    add_to_path([directory.join(format!("apache-maven-{MAVEN}/bin/mvn"))])
}

/// Provides Go 1.27 or later. The system's Go downloads it as a module, and verifies its checksum.
pub(crate) fn install_go() -> Result<(), TaskError> {
    if is_at_least("GOTOOLCHAIN=local go version", &[1, 27]) {
        return Ok(());
    }

    let directory = target().join("toolchains/go");
    let root = directory.join("root");
    fill_once(&directory, GO, |directory| {
        let processor = if ARCH == "aarch64" { "arm64" } else { "amd64" };
        let mut download = system::command("go");
        download.args(["mod", "download", "-json", "-modcacherw"]);
        download.arg(format!("golang.org/toolchain@v0.0.1-go{GO}.linux-{processor}"));
        download.env("GOPATH", directory).env("GOMODCACHE", directory.join("modules"));
        let module = json(download.current_dir(directory))?;

        let unpacked = Path::new(module["Dir"].as_str().unwrap_or_default());
        fs::rename(unpacked, &root).map_err(|error| cannot("move", unpacked, &error))?;
        // The files of a module have no permission to execute.
        output(system::command("chmod").args(["-R", "+x", "bin", "pkg/tool"]).current_dir(&root)).map(drop)
    })?;
    add_to_path(files(&root.join("bin"))?)
}

/// Returns whether the first version that a shell command prints is `oldest` or later.
fn is_at_least(command: &str, oldest: &[u32]) -> bool {
    let printed = output(system::command("sh").args(["-c", command]));
    printed.is_ok_and(|printed| first_version(&printed).as_slice() >= oldest)
}

fn first_version(text: &str) -> Vec<u32> {
    let mut numbers = text.split(|letter: char| !letter.is_ascii_digit() && letter != '.');
    // Maven's output may begin with an escape sequence for bold text.
    let version = if text.contains('.') {
        numbers.find(|number| number.contains('.'))
    } else {
        numbers.find(|number| !number.is_empty())
    };
    version.unwrap_or_default().split('.').map_while(|part| part.parse().ok()).collect()
}

/// Links programs into the directory of launchers. Unlike a script, a link lets a program find its own files,
/// and lets tests find the JDK's other programs.
fn add_to_path(programs: impl IntoIterator<Item = PathBuf>) -> Result<(), TaskError> {
    let launchers = create_folder(system::launchers())?;
    programs.into_iter().try_for_each(|program| {
        link(&program, &launchers.join(program.file_name().expect("a program has a name")))
    })
}

fn link(original: &Path, link: &Path) -> Result<(), TaskError> {
    output(system::command("ln").arg("-sfn").arg(original).arg(link)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_is_found_in_each_tools_output() {
        for (printed, version) in [
            ("javac 17.0.15\n", [17, 0, 15].as_slice()),
            ("javac 25\n", &[25]),
            ("javac 27-ea\n", &[27]),
            ("\x1b[1mApache Maven 3.8.7\x1b[m\nJava version: 25.0.2\n", &[3, 8, 7]),
            ("go version go1.27rc1 linux/amd64\n", &[1, 27]),
            ("", &[]),
        ] {
            assert_eq!(first_version(printed), version, "{printed}");
        }
    }

    #[cfg(unix)]
    #[test]
    fn versions_compare_by_number_and_a_missing_tool_is_too_old() {
        assert!(is_at_least("echo 3.10.0", &[3, 10]));
        assert!(!is_at_least("echo 3.9.16", &[3, 10]));
        assert!(!is_at_least("false", &[3, 10]));
    }
}
