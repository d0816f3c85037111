//! `strongroom cloudhsm on`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use strongroom_daemon_home::files::PUBLIC;
use strongroom_os::files::{canonical, create_link};
use strongroom_os::process::own_program;

use super::journal::{Content, Journal};
use super::layout::{
    COMMAND, JAR, MODULE, OPENSSL, OPENSSL_LIBRARIES, PACKAGE_DIRECTORIES, PROGRAMS, ROOT, TOOLS_WITH_FILE,
    at, jars, openssl_links, own,
};
use super::{draft, failure, header, legacy, replace_file};
use crate::cloudhsm_cli;
use crate::error::{CliError, ErrorCode};
use crate::system::{files, libraries};

/// The versions that the builds of AWS's samples name, and the newest.
const JAR_VERSIONS: [&str; 3] = ["5.10.0", "5.18.0", "5.18.1"];
const EXECUTABLE: u32 = 0o755;

/// An installation in progress, and then its result.
pub(super) struct Installation {
    journal: Journal,
    /// The paths of AWS's client that lead to Strongroom.
    pub(super) links: BTreeSet<PathBuf>,
    pub(super) warnings: Vec<String>,
}

/// Installs everything whose path is free. Fails afterward if that doesn't include the module and the CLI.
pub(super) fn install(jar: Option<&Path>, versions: &[String]) -> Result<Installation, CliError> {
    let module = libraries::read_module()?;
    let mut journal = Journal::create()?;
    legacy::adopt_installation(&mut journal);
    legacy::adopt_replaced_copies(&mut journal);

    let mut installation = Installation { journal, links: BTreeSet::new(), warnings: Vec::new() };
    installation.add_module(&module)?;
    installation.add_commands()?;
    installation.add_openssl()?;
    installation.add_jar(jar, versions)?;
    installation.journal.save()?;

    installation.check_essentials()?;
    Ok(installation)
}

/// Removes our jars if there is another, and returns a warning then. Programs load all jars of that
/// directory, or the last one, so ours could take the place of AWS's under any name.
pub(super) fn yield_to_other_jar(journal: &mut Journal) -> Result<Option<String>, CliError> {
    let Some(other) = jars().into_iter().find(|jar| is_other_jar(jar, journal)) else { return Ok(None) };

    if !journal.remove(|path| path.starts_with(at("java")))?.is_empty() {
        journal.save()?;
    }
    Ok(Some(format!(
        "{} belongs to another installation, so Strongroom's Java provider has no links beside it.",
        other.display()
    )))
}

/// An administrator's own link to our jar is no other jar.
fn is_other_jar(jar: &Path, journal: &Journal) -> bool {
    let leads_to_ours = journal.owns(&own(JAR)) && canonical(jar).ok() == canonical(&own(JAR)).ok();
    jar.exists() && !journal.owns(jar) && !leads_to_ours
}

impl Installation {
    fn add_module(&mut self, module: &[u8]) -> Result<(), CliError> {
        if self.write(&own(MODULE), module, EXECUTABLE)? {
            self.publish(&own(MODULE), &at("lib").join(MODULE))?;
        }

        self.write(&at(header::PATH), header::TEXT.as_bytes(), PUBLIC).map(drop)
    }

    fn add_commands(&mut self) -> Result<(), CliError> {
        if !self.copy(&own_program().map_err(failure(Path::new(COMMAND)))?, COMMAND)? {
            return Ok(());
        }
        for name in PROGRAMS {
            self.publish(&own(COMMAND), &at("bin").join(name))?;
        }

        for directory in ["etc", "run"].map(at) {
            self.journal.create_directory(&directory)?;
        }
        for tool in TOOLS_WITH_FILE {
            let file = Path::new(tool.usual_file);
            if self.links.contains(&at("bin").join(tool.name)) && file.symlink_metadata().is_err() {
                self.write(file, tool.installed_content().as_bytes(), PUBLIC)?;
            }
        }
        Ok(())
    }

    fn add_openssl(&mut self) -> Result<(), CliError> {
        let Ok(library) = libraries::find_openssl_library() else {
            let warning =
                "This installation has no OpenSSL engine and provider: `cargo xtask install` adds them.";
            self.warnings.push(warning.to_owned());
            return Ok(());
        };
        if !self.copy(&library, OPENSSL)? {
            return Ok(());
        }

        for name in OPENSSL_LIBRARIES {
            self.publish(&own(OPENSSL), &at(name))?;
        }

        // The rest works without these, for example if only /opt is writable.
        for (target, link) in openssl_links() {
            if self.links.contains(&target)
                && let Err(error) = self.publish(&target, &link)
            {
                self.warnings.push(format!("{}.", error.message()));
            }
        }
        Ok(())
    }

    fn add_jar(&mut self, source: Option<&Path>, versions: &[String]) -> Result<(), CliError> {
        if let Some(warning) = yield_to_other_jar(&mut self.journal)? {
            self.warnings.push(warning);
            return Ok(());
        }

        if let Some(source) = source {
            if !self.copy(source, JAR)? {
                return Ok(());
            }
        } else if !self.journal.owns(&own(JAR)) || !own(JAR).exists() {
            self.warnings.push("This installation has no Java provider: name its jar with --jar.".to_owned());
            return Ok(());
        }

        for version in JAR_VERSIONS.into_iter().chain(versions.iter().map(String::as_str)) {
            self.publish(&own(JAR), &at(&format!("java/cloudhsm-jce-{version}.jar")))?;
        }
        Ok(())
    }

    /// An image must not build if its tests would then reach a real HSM, or none.
    fn check_essentials(&self) -> Result<(), CliError> {
        let essentials = [at("lib").join(MODULE), at("bin").join(cloudhsm_cli::NAME)];
        let Some(missing) = essentials.iter().find(|path| !self.links.contains(*path)) else { return Ok(()) };

        let message = format!(
            "programs that use {} won't reach Strongroom. {} Remove the other installation's files from {ROOT}, and \
             run the command again. The free paths have Strongroom now, until `strongroom cloudhsm off`",
            missing.display(),
            self.warnings.join(" ")
        );
        Err(CliError::new(ErrorCode::File, message))
    }

    /// Puts a file into our directory, and returns whether its name was free.
    ///
    /// A file of the system's packages is linked. Any other is copied: root must not run what a user can
    /// replace, and other users may not reach a home directory.
    fn copy(&mut self, source: &Path, name: &str) -> Result<bool, CliError> {
        if PACKAGE_DIRECTORIES.iter().any(|directory| source == Path::new(directory).join(name)) {
            return self.link(source, &own(name));
        }
        self.write(&own(name), &files::read_program(source)?, EXECUTABLE)
    }

    /// Makes one of AWS's paths lead to Strongroom.
    fn publish(&mut self, target: &Path, link: &Path) -> Result<(), CliError> {
        if self.link(target, link)? {
            self.links.insert(link.to_owned());
        }
        Ok(())
    }

    fn link(&mut self, target: &Path, link: &Path) -> Result<bool, CliError> {
        // Programs that start during an upgrade find the old or the new link.
        self.put(link, Content::Link(target.to_owned()), || {
            create_link(target, &draft(link))?;
            fs::rename(draft(link), link)
        })
    }

    fn write(&mut self, path: &Path, bytes: &[u8], mode: u32) -> Result<bool, CliError> {
        self.put(path, Content::of_bytes(bytes), || replace_file(path, bytes, mode))
    }

    /// Creates or replaces a path, unless another installation has it. Returns whether it has the content.
    fn put(
        &mut self,
        path: &Path,
        content: Content,
        create: impl FnOnce() -> std::io::Result<()>,
    ) -> Result<bool, CliError> {
        if path.symlink_metadata().is_err() || self.journal.owns(path) {
            self.journal.create_directory(path.parent().unwrap_or(path))?;
            return self.journal.write(path, content, create).map(|()| true);
        }

        let is_equal = Content::at(path) == Some(content);
        if !is_equal {
            self.warnings
                .push(format!("{} belongs to another installation, and stays as it is.", path.display()));
        }
        Ok(is_equal)
    }
}
