//! The zip file and the wheel for Windows.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::binaries::{PROFILE, build_folder};
use super::layout::JAR;
use super::{copy, install_windows_packers, wheel};
use crate::step::{TaskError, cannot, create_folder, step};
use crate::windows::PACKAGES;
use crate::windows::toolchain::{self, TRIPLE, cargo_for_windows};

/// The values of `--target` that mean Windows.
pub(super) const NAMES: [&str; 2] = ["windows", TRIPLE];

/// The names of the files.
const COMMAND: &str = "strongroom.exe";
const MODULE: &str = "strongroom_pkcs11.dll";
const JCE: &str = "strongroom_jce.dll";
const KSP: &str = "strongroom_ksp.dll";
const FILES: [&str; 4] = [COMMAND, MODULE, JCE, KSP];

/// A folder with these files, for x86-64.
pub(super) struct WindowsBinaries {
    folder: PathBuf,
}

impl WindowsBinaries {
    /// Returns whether a folder is that of a build for Windows.
    pub(super) fn are_in(folder: &Path) -> bool {
        FILES.iter().any(|file| folder.join(file).exists())
    }

    /// Takes those in a folder.
    pub(super) fn of(folder: &Path) -> Result<Self, TaskError> {
        for file in FILES.map(|file| folder.join(file)) {
            let bytes = fs::read(&file).map_err(|error| {
                TaskError::new(format!("cannot read {} ({error}): build it first", file.display()))
            })?;
            if !is_for_x86_64(&bytes) {
                return Err(TaskError::new(format!(
                    "{} isn't a Windows binary for x86_64: rebuild it",
                    file.display()
                )));
            }
        }
        Ok(Self { folder: folder.to_path_buf() })
    }

    /// Builds them for a release.
    pub(super) fn build() -> Result<Self, TaskError> {
        toolchain::install()?;
        let mut build = cargo_for_windows("build")?;
        build.args(["--profile", PROFILE, "--locked"]).args(PACKAGES).arg("--target-dir").arg(build_folder());
        step("build for Windows", &mut build)?;
        Self::of(&build_folder().join(TRIPLE).join(PROFILE))
    }

    /// Copies them to a folder, without their symbols.
    pub(super) fn strip(&self, to: &Path) -> Result<Self, TaskError> {
        install_windows_packers()?;
        let folder = create_folder(to.to_path_buf())?;
        for file in FILES {
            let mut strip = Command::new("x86_64-w64-mingw32-strip");
            strip.arg(self.folder.join(file)).arg("-o").arg(folder.join(file));
            step(&format!("strip {file}"), &mut strip)?;
        }
        Ok(Self { folder })
    }

    /// Returns the native library of the Java provider.
    pub(super) fn jce(&self) -> PathBuf {
        self.folder.join(JCE)
    }

    /// Makes the wheel and the zip file in a folder, the latter with this Java provider. Its layout
    /// is that of the archive for Linux.
    /// The binaries must be those of [`Self::strip`], because their folder gets the zip file's content.
    pub(super) fn pack(&self, jar: &Path, folder: &Path, version: &str) -> Result<(), TaskError> {
        wheel(&self.folder, folder)?;
        let name = format!("strongroom-{version}-x86_64-windows");
        let zip = folder.join(format!("{name}.zip"));
        // The JDK is here anyway, and its archives are zip files.
        let mut pack = crate::system::command("jar");
        pack.args(["--create", "--no-manifest", "--date", "2000-01-01T00:00:00Z", "--file"]).arg(&zip);
        for (from, to) in [
            (self.folder.join(COMMAND), format!("{name}/bin/{COMMAND}")),
            (self.folder.join(MODULE), format!("{name}/lib/{MODULE}")),
            (self.folder.join(KSP), format!("{name}/lib/{KSP}")),
            (jar.to_path_buf(), format!("{name}/lib/strongroom/{JAR}")),
            ("LICENSE".into(), format!("{name}/LICENSE")),
        ] {
            let place = self.folder.join(&to);
            create_folder(place.parent().unwrap_or(&place))?;
            copy(&from, &place)?;
            pack.arg(to);
        }
        step(&format!("make {name}.zip"), pack.current_dir(&self.folder))?;
        fs::remove_dir_all(&self.folder).map_err(|error| cannot("remove", &self.folder, &error))
    }
}

/// Reads the field `Machine` (PE Format: <https://learn.microsoft.com/windows/win32/debug/pe-format>).
fn is_for_x86_64(binary: &[u8]) -> bool {
    let offset = binary.get(0x3c..).and_then(<[u8]>::first_chunk).map(|bytes| u32::from_le_bytes(*bytes));
    let header = offset.and_then(|offset| binary.get(usize::try_from(offset).ok()?..));
    binary.starts_with(b"MZ") && header.is_some_and(|header| header.starts_with(b"PE\0\0\x64\x86"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_dlls_for_x86_64_are_accepted() {
        let folder = tempfile::tempdir().unwrap();
        let complaint = |content: &[u8]| {
            for file in FILES {
                fs::write(folder.path().join(file), content).unwrap();
            }
            WindowsBinaries::of(folder.path()).err().map(|error| error.to_string())
        };
        let dll = |machine: &[u8]| [b"MZ", &[0; 58][..], &[64, 0, 0, 0], b"PE\0\0", machine].concat();
        assert!(!WindowsBinaries::are_in(folder.path()));
        assert_eq!(complaint(&dll(b"\x64\x86")), None);
        assert!(WindowsBinaries::are_in(folder.path()));
        for other in [&dll(b"\x4c\x01")[..], &dll(b""), b"MZ", b"\x7fELF"] {
            assert!(complaint(other).unwrap().contains("isn't a Windows binary for x86_64"));
        }
    }
}
