//! Maven's local repository in the target directory, from which the Java kits are built and tested offline.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::step::{TaskError, cannot, create_folder, fill_once, output, step};
use crate::{root, system, target, toolchains};

/// The tools from Debian.
pub(crate) const TOOLS: &[&str] = &["maven", "python3-venv"];
pub(crate) const DEPENDENCY_PLUGIN: &str = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0";
/// The files that name all plugins and dependencies.
const POMS: [&str; 4] = ["kits/pom.xml", "kits/java/pom.xml", "kits/jce/pom.xml", "kits/java/sample/pom.xml"];
/// The versions of the JUnit Platform that `tests/kits` runs the extension with: JUnit 5.8, 5.14 and 6.1.
const LAUNCHERS: [&str; 3] = ["1.8.2", "1.14.5", "6.1.3"];

/// Makes a command use the tools and the repository in the target directory. The command is Maven, or a
/// script that starts Maven.
pub(crate) fn configure(command: &mut Command) -> &mut Command {
    // Maven splits the variable at spaces, which the checkout's path may have.
    let repository = repository();
    let repository = repository.strip_prefix(root()).unwrap_or(&repository).display();
    command.env("PATH", system::search_path());
    command.env("MAVEN_OPTS", format!("-Dmaven.repo.local={repository} -XX:TieredStopAtLevel=1"))
}

/// Downloads what the kits and the sample need. Maven only finds out all of that by building them.
pub(crate) fn install() -> Result<(), TaskError> {
    toolchains::install_jdk_and_maven()?;

    // Maven's version decides those of the plugins that the sample doesn't name.
    let mut source = output(&mut mvn(&["--version"]))?.lines().next().unwrap_or_default().to_owned();
    for pom in POMS {
        source += &fs::read_to_string(pom).map_err(|error| cannot("read", Path::new(pom), &error))?;
    }

    fill_once(&repository(), &source, |repository| {
        let copy = create_folder(repository.join("checkout"))?;
        let sources = ["LICENSE", "kits/pom.xml", "kits/java", "kits/jce"];
        output(Command::new("cp").args(["-r", "--parents"]).args(sources).arg(&copy))?;

        let mut kits = mvn(&["install", "-Denforcer.skip", "--file"]);
        step("download the Maven plugins for the Java projects", kits.arg(copy.join("kits")))?;
        // No test has that tag, so this needs no `strongroom`.
        let mut sample = mvn(&["test", "-Dgroups=no-test", "--file"]);
        step("download JUnit for the Java sample", sample.arg(copy.join("kits/java/sample")))?;

        // Tests must install the kits themselves.
        for folder in [copy, repository.join("strongroom")] {
            fs::remove_dir_all(&folder).map_err(|error| cannot("remove", &folder, &error))?;
        }
        Ok(())
    })
}

/// Downloads JUnit's console launchers to the folder `junit` of the target directory.
pub(crate) fn install_launchers() -> Result<(), TaskError> {
    fill_once(&target().join("junit"), &LAUNCHERS.join(" "), |folder| {
        for version in LAUNCHERS {
            let mut copy = mvn(&[&format!("{DEPENDENCY_PLUGIN}:copy")]);
            copy.arg(format!("-Dartifact=org.junit.platform:junit-platform-console-standalone:{version}"));
            copy.arg(format!("-DoutputDirectory={}", folder.display()));
            step(&format!("download JUnit's launcher {version}"), &mut copy)?;
        }
        Ok(())
    })
}

fn repository() -> PathBuf {
    target().join("maven")
}

fn mvn(arguments: &[&str]) -> Command {
    let mut command = Command::new("mvn");
    configure(&mut command).args(["--batch-mode", "--quiet"]).args(arguments);
    command
}
