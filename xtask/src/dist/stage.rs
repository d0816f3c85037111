//! The packages of one processor.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::binaries::{Binaries, COMMAND};
use super::layout::{self, JAR};
use super::processor::Processor;
use super::{Dist, copy, files, python_folder, read, wheel, write};
use crate::step::{TaskError, create_folder, output, step};

/// The folder with the files that go into one processor's packages.
pub(super) struct Stage<'a> {
    dist: &'a Dist,
    pub(super) processor: Processor,
    pub(super) folder: PathBuf,
}

impl<'a> Stage<'a> {
    /// Fills the folder with all but the Java provider, which needs the binaries of all processors.
    pub(super) fn new(dist: &'a Dist, binaries: &Binaries) -> Result<Self, TaskError> {
        let processor = binaries.processor;
        let stage = Self { dist, processor, folder: create_folder(dist.work.join(processor.name))? };
        binaries.strip(&stage)?;
        stage.texts()?;
        Ok(stage)
    }

    /// Makes the packages, with this Java provider.
    pub(super) fn pack(&self, jar: &Path) -> Result<(), TaskError> {
        copy(jar, &self.folder.join(JAR))?;
        self.system_packages()?;
        self.archive()?;
        wheel(&self.folder, &self.dist.folder)
    }

    /// Returns the name of the archive, without its ending.
    pub(super) fn archive_name(&self) -> String {
        format!("strongroom-{}-{}-linux", self.dist.version, self.processor.name)
    }

    /// Puts the manual pages, the completions and the files in `packaging/` beside the binaries.
    fn texts(&self) -> Result<(), TaskError> {
        let command = self.folder.join(COMMAND);
        let manuals = self.subfolder("man")?;
        step("write the manual pages", self.processor.command(&command).arg("manuals").arg(&manuals))?;
        let pages = files(&manuals)?;
        step("compress them", Command::new("gzip").args(["--no-name", "--best"]).args(&pages))?;
        let completions = self.subfolder("completions")?;
        for (shell, file) in
            [("bash", "strongroom.bash"), ("zsh", "_strongroom"), ("fish", "strongroom.fish")]
        {
            let script = output(self.processor.command(&command).args(["completions", shell]))?;
            write(&completions.join(file), &script)?;
        }
        let texts = [
            files(Path::new("packaging"))?,
            files(Path::new("packaging/monitoring"))?,
            vec!["LICENSE".into()],
        ];
        for file in texts.iter().flatten() {
            copy(file, &self.folder.join(file.file_name().unwrap_or_default()))?;
        }
        Ok(())
    }

    /// Makes the `.deb` and the `.rpm`.
    fn system_packages(&self) -> Result<(), TaskError> {
        let file = self.folder.join("nfpm.yaml");
        let text = read(&file)?
            .replace("ARCH_TRIPLET", &self.processor.triplet())
            .replace("arch: ARCH", &format!("arch: {}", self.processor.debian))
            .replace("version: VERSION", &format!("version: {}", self.dist.version));
        write(&file, &text)?;
        for format in ["deb", "rpm"] {
            let mut nfpm = Command::new(python_folder().join("bin/nfpm"));
            nfpm.current_dir(&self.folder)
                .args(["package", "--packager", format, "--target"])
                .arg(&self.dist.folder);
            step(&format!("build the .{format} for {}", self.processor.name), &mut nfpm)?;
        }
        Ok(())
    }

    fn archive(&self) -> Result<(), TaskError> {
        let name = self.archive_name();
        let content = [
            ("alerts.yml", "share/strongroom/alerts.yml"),
            ("dashboard.json", "share/strongroom/dashboard.json"),
            ("README", "README"),
            ("LICENSE", "LICENSE"),
        ];
        for (from, to) in content {
            let to = self.folder.join(&name).join(to);
            create_folder(to.parent().unwrap_or(&to))?;
            copy(&self.folder.join(from), &to)?;
        }
        layout::fill(&self.folder.join(&name), &self.folder, &self.folder)?;
        self.compress(&name)
    }

    /// Packs a subfolder into an archive of that name.
    pub(super) fn compress(&self, name: &str) -> Result<(), TaskError> {
        let mut tar = super::tar(&self.dist.folder.join(format!("{name}.tar.gz")));
        tar.args(["--gzip", "--directory"]).arg(&self.folder).arg(name);
        step(&format!("create {name}.tar.gz"), &mut tar)
    }

    /// Makes a folder among the files of the packages.
    pub(super) fn subfolder(&self, name: &str) -> Result<PathBuf, TaskError> {
        create_folder(self.folder.join(name))
    }
}
