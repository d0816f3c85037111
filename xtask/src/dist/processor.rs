//! The processors that packages are made for.

use std::env::consts::ARCH;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::process::Command;

use crate::step::TaskError;
use crate::system;

/// A processor, with its names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Processor {
    /// The name in Rust, RPM, wheels and `uname -m`.
    pub(super) name: &'static str,
    /// The name in Debian and container images.
    pub(super) debian: &'static str,
    /// The field `e_machine` of an ELF header.
    machine: u16,
}

impl Processor {
    pub(super) const ALL: [Self; 2] = [
        Self { name: "x86_64", debian: "amd64", machine: 62 },
        Self { name: "aarch64", debian: "arm64", machine: 183 },
    ];

    /// Returns the processors that a value of `--target` means.
    pub(super) fn named(name: &str) -> Result<Vec<Self>, TaskError> {
        let is_meant = |one: &Self| ["all", one.name, one.debian, &one.triple()].contains(&name);
        let meant: Vec<Self> = Self::ALL.into_iter().filter(is_meant).collect();
        if meant.is_empty() {
            return Err(TaskError::new(format!(
                "unknown target `{name}`: --target accepts x86_64 (or amd64), aarch64 (or arm64), all (both \
                 architectures), windows or macos"
            )));
        }
        Ok(meant)
    }

    /// Returns the processor that a program or library is for.
    pub(super) fn of(binary: &Path) -> Result<Self, TaskError> {
        let mut header = [0; 20];
        File::open(binary).and_then(|mut file| file.read_exact(&mut header)).map_err(|error| {
            TaskError::new(format!("cannot read {} ({error}): build it first", binary.display()))
        })?;
        let matches =
            |one: &Self| header.starts_with(b"\x7fELF") && header[18..] == one.machine.to_le_bytes();
        Self::ALL.into_iter().find(matches).ok_or_else(|| {
            TaskError::new(format!(
                "{} isn't a Linux binary for x86_64 or aarch64: rebuild it",
                binary.display()
            ))
        })
    }

    /// Returns whether this machine has that processor.
    pub(super) fn is_native(self) -> bool {
        self.name == ARCH
    }

    /// Returns Rust's name of the target.
    pub(super) fn triple(self) -> String {
        format!("{}-unknown-linux-gnu", self.name)
    }

    /// Returns Debian's name of the folders with libraries.
    pub(super) fn triplet(self) -> String {
        format!("{}-linux-gnu", self.name)
    }

    /// Installs what [`Self::objcopy`] and [`Self::command`] need.
    pub(super) fn install_tools(self) -> Result<(), TaskError> {
        if self.is_native() {
            return system::install(&["binutils"]);
        }
        let binutils = format!("binutils-{}", self.triplet().replace('_', "-"));
        system::install(&[&binutils, &format!("libgcc-s1-{}-cross", self.debian), "qemu-user-static"])
    }

    /// Returns the `objcopy` that reads this processor's binaries.
    pub(super) fn objcopy(self) -> Command {
        Command::new(format!("{}-objcopy", self.triplet()))
    }

    /// Returns a command that runs one of this processor's programs, in an emulator if necessary.
    pub(super) fn command(self, program: &Path) -> Command {
        if self.is_native() {
            return Command::new(program);
        }
        let mut emulator = Command::new(format!("qemu-{}-static", self.name));
        emulator.arg("-L").arg(Path::new("/usr").join(self.triplet())).arg(program);
        emulator
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_processor_has_several_names_and_an_unknown_name_gets_the_list() {
        let [x86, arm] = Processor::ALL;
        for (name, meant) in
            [("amd64", vec![x86]), ("aarch64", vec![arm]), ("arm64", vec![arm]), ("all", vec![x86, arm])]
        {
            assert_eq!(Processor::named(name).unwrap(), meant);
        }
        assert!(Processor::named("arm").unwrap_err().to_string().contains("aarch64 (or arm64)"));
    }

    #[test]
    fn a_binary_tells_its_processor() {
        assert!(Processor::of(&std::env::current_exe().unwrap()).unwrap().is_native());
        assert!(
            Processor::of(Path::new("Cargo.toml")).unwrap_err().to_string().contains("isn't a Linux binary")
        );
    }
}
