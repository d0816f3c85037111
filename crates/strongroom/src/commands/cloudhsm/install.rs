//! `strongroom cloudhsm on`, which installs Strongroom at the paths of AWS CloudHSM's client.
//!
//! The command puts Strongroom's files into `/opt/cloudhsm/strongroom`, and creates links to them at AWS's
//! paths. A file is *foreign* if the [`Journal`] doesn't own it, for example because it comes from one of
//! AWS's packages. Foreign files are never replaced.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use strongroom_daemon_home::files::PUBLIC;
use strongroom_os::files::{canonical, create_link};
use strongroom_os::process::own_program;

use super::journal::{Content, Journal};
use super::layout::{
    COMMAND, JAR, Link, MODULE, OPENSSL, OPENSSL_LIBRARIES, PACKAGE_DIRECTORIES, PROGRAMS, ROOT,
    TOOLS_WITH_CONFIG_FILE, aws_path, existing_jars, openssl_links, own_path,
};
use super::{header, legacy, map_change_error, replace_file, temporary_path};
use crate::cloudhsm_cli;
use crate::error::{CliError, ErrorCode};
use crate::system::{files, libraries};

/// The versions for which a link `cloudhsm-jce-VERSION.jar` is created by default: the versions that the
/// builds of AWS's samples require, and AWS's newest version.
const JAR_VERSIONS: [&str; 3] = ["5.10.0", "5.18.0", "5.18.1"];
/// The file mode of programs and libraries.
const EXECUTABLE_MODE: u32 = 0o755;

/// Installs the files, and collects the results to print.
pub(super) struct Installer {
    journal: Journal,
    /// The paths of AWS's client that are now links to Strongroom.
    pub(super) links: BTreeSet<PathBuf>,
    pub(super) warnings: Vec<String>,
}

/// The result of installing one file or link.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// The path has the requested content.
    Installed,
    /// A foreign file with other content is in the way. A warning has been recorded.
    Skipped,
}

/// Installs every file whose path isn't occupied by a foreign file. `jar` is the Java provider to install,
/// and `versions` are additional versions to link it as.
///
/// Fails if the PKCS#11 module or `cloudhsm-cli` had to be skipped. The other files remain installed.
pub(super) fn install(jar: Option<&Path>, versions: &[String]) -> Result<Installer, CliError> {
    let module = libraries::read_module()?;
    let mut journal = Journal::create()?;
    legacy::adopt_installation(&mut journal);
    legacy::adopt_replaced_copies(&mut journal);

    let mut installer = Installer { journal, links: BTreeSet::new(), warnings: Vec::new() };
    installer.add_module(&module)?;
    installer.add_commands()?;
    installer.add_openssl()?;
    installer.add_jar(jar, versions)?;
    installer.journal.save()?;

    installer.check_essentials()?;
    Ok(installer)
}

/// Removes Strongroom's links from `/opt/cloudhsm/java` if that directory has a foreign jar, and returns a
/// warning in that case.
///
/// Programs load every jar in the directory (class path `/opt/cloudhsm/java/*`), or the last one that they
/// find. So Strongroom's jar could shadow AWS's jar even under a different file name.
pub(super) fn yield_to_foreign_jar(journal: &mut Journal) -> Result<Option<String>, CliError> {
    let Some(foreign_jar) = existing_jars().into_iter().find(|jar| is_foreign_jar(jar, journal)) else {
        return Ok(None);
    };

    let removed = journal.remove_files(|path| path.starts_with(aws_path("java")))?;
    if !removed.is_empty() {
        journal.save()?;
    }

    Ok(Some(format!(
        "{} belongs to another installation, so Strongroom's Java provider isn't linked into that directory.",
        foreign_jar.display()
    )))
}

/// Returns whether a jar is foreign. If an administrator has created a link to Strongroom's jar, that link
/// doesn't count as foreign.
fn is_foreign_jar(jar: &Path, journal: &Journal) -> bool {
    let is_link_to_own_jar =
        journal.owns(&own_path(JAR)) && canonical(jar).ok() == canonical(&own_path(JAR)).ok();
    jar.exists() && !journal.owns(jar) && !is_link_to_own_jar
}

impl Installer {
    /// Installs the PKCS#11 module and its C header.
    fn add_module(&mut self, module: &[u8]) -> Result<(), CliError> {
        if self.write_file(&own_path(MODULE), module, EXECUTABLE_MODE)? == Outcome::Installed {
            self.add_aws_link(&own_path(MODULE), &aws_path("lib").join(MODULE))?;
        }

        self.write_file(&aws_path(header::PATH), header::TEXT.as_bytes(), PUBLIC)?;
        Ok(())
    }

    /// Installs this program under the names of AWS's tools, and creates missing configuration files.
    fn add_commands(&mut self) -> Result<(), CliError> {
        let program = own_program().map_err(map_change_error(Path::new(COMMAND)))?;
        if self.add_own_file(&program, COMMAND)? == Outcome::Skipped {
            return Ok(());
        }

        for name in PROGRAMS {
            self.add_aws_link(&own_path(COMMAND), &aws_path("bin").join(name))?;
        }

        for directory in ["etc", "run"].map(aws_path) {
            self.journal.create_directory(&directory)?;
        }
        for tool in TOOLS_WITH_CONFIG_FILE {
            let config_file = Path::new(tool.default_file);
            let is_tool_installed = self.links.contains(&aws_path("bin").join(tool.name));
            if is_tool_installed && config_file.symlink_metadata().is_err() {
                self.write_file(config_file, tool.initial_content().as_bytes(), PUBLIC)?;
            }
        }
        Ok(())
    }

    /// Installs the library that is both the OpenSSL engine and the OpenSSL provider.
    fn add_openssl(&mut self) -> Result<(), CliError> {
        let Ok(library) = libraries::find_openssl_library() else {
            let warning =
                "This installation has no OpenSSL engine and provider: `cargo xtask install` adds them.";
            self.warnings.push(warning.to_owned());
            return Ok(());
        };
        if self.add_own_file(&library, OPENSSL)? == Outcome::Skipped {
            return Ok(());
        }

        for name in OPENSSL_LIBRARIES {
            self.add_aws_link(&own_path(OPENSSL), &aws_path(name))?;
        }

        // Most of these links are in system directories, which may be read-only even if /opt is writable. A
        // failure is only a warning, because the other files work without these links.
        for Link { path, target } in openssl_links() {
            if self.links.contains(&target)
                && let Err(error) = self.add_aws_link(&target, &path)
            {
                self.warnings.push(format!("{}.", error.message()));
            }
        }
        Ok(())
    }

    /// Installs the Java provider, with a link for each of [`JAR_VERSIONS`] and `versions`. Without a
    /// `source`, the links point to the jar that an earlier `cloudhsm on` has installed.
    fn add_jar(&mut self, source: Option<&Path>, versions: &[String]) -> Result<(), CliError> {
        if let Some(warning) = yield_to_foreign_jar(&mut self.journal)? {
            self.warnings.push(warning);
            return Ok(());
        }

        if let Some(source) = source {
            if self.add_own_file(source, JAR)? == Outcome::Skipped {
                return Ok(());
            }
        } else if !self.journal.owns(&own_path(JAR)) || !own_path(JAR).exists() {
            self.warnings
                .push("This installation has no Java provider: pass its JAR file with --jar.".to_owned());
            return Ok(());
        }

        for version in JAR_VERSIONS.into_iter().chain(versions.iter().map(String::as_str)) {
            self.add_aws_link(&own_path(JAR), &aws_path(&format!("java/cloudhsm-jce-{version}.jar")))?;
        }
        Ok(())
    }

    /// Fails unless AWS's paths for the module and for `cloudhsm-cli` are links to Strongroom.
    ///
    /// The failure stops the build of a container image whose tests would otherwise reach a real HSM, or no
    /// HSM at all.
    fn check_essentials(&self) -> Result<(), CliError> {
        let essentials = [aws_path("lib").join(MODULE), aws_path("bin").join(cloudhsm_cli::NAME)];
        let Some(missing) = essentials.iter().find(|path| !self.links.contains(*path)) else { return Ok(()) };

        let message = format!(
            "programs that use {} won't reach Strongroom. {} Remove the other installation's files from \
             {ROOT}, and run the command again. Strongroom is now installed at the paths that were free; \
             `strongroom cloudhsm off` removes it",
            missing.display(),
            self.warnings.join(" ")
        );
        Err(CliError::new(ErrorCode::File, message))
    }

    /// Links or copies `source` into Strongroom's own directory, as the file `name`.
    ///
    /// A file from Strongroom's system packages is linked. Any other file is copied, because root must not
    /// run a program that a user can replace, and because other users may have no access to the source's
    /// directory.
    fn add_own_file(&mut self, source: &Path, name: &str) -> Result<Outcome, CliError> {
        if PACKAGE_DIRECTORIES.iter().any(|directory| source == Path::new(directory).join(name)) {
            return self.write_link(source, &own_path(name));
        }
        self.write_file(&own_path(name), &files::read_program(source)?, EXECUTABLE_MODE)
    }

    /// Creates a link at one of AWS's paths and adds it to [`Self::links`], unless a foreign file is in the
    /// way.
    fn add_aws_link(&mut self, target: &Path, link: &Path) -> Result<(), CliError> {
        if self.write_link(target, link)? == Outcome::Installed {
            self.links.insert(link.to_owned());
        }
        Ok(())
    }

    fn write_link(&mut self, target: &Path, link: &Path) -> Result<Outcome, CliError> {
        // The link is created under a temporary name and renamed atomically, so that a program that starts
        // during an upgrade finds either the old or the new link.
        self.write_unless_foreign(link, Content::Link(target.to_owned()), || {
            create_link(target, &temporary_path(link))?;
            fs::rename(temporary_path(link), link)
        })
    }

    fn write_file(&mut self, path: &Path, bytes: &[u8], mode: u32) -> Result<Outcome, CliError> {
        self.write_unless_foreign(path, Content::from_bytes(bytes), || replace_file(path, bytes, mode))
    }

    /// Calls `create` to give `path` its `content`, unless a foreign file is at that path.
    fn write_unless_foreign(
        &mut self,
        path: &Path,
        content: Content,
        create: impl FnOnce() -> std::io::Result<()>,
    ) -> Result<Outcome, CliError> {
        if path.symlink_metadata().is_err() || self.journal.owns(path) {
            self.journal.create_directory(path.parent().unwrap_or(path))?;
            self.journal.write(path, content, create)?;
            return Ok(Outcome::Installed);
        }

        // The file belongs to other software. If it already has the right content, it counts as installed,
        // but isn't recorded as Strongroom's.
        if Content::read(path) == Some(content) {
            return Ok(Outcome::Installed);
        }

        let warning = format!("{} belongs to another installation, and was left unchanged.", path.display());
        self.warnings.push(warning);
        Ok(Outcome::Skipped)
    }
}
