//! The packages for macOS, as far as Linux can judge them. They have never run on a Mac.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use object::macho::{LC_BUILD_VERSION, LC_CODE_SIGNATURE, LC_LOAD_DYLIB};
use object::read::macho::MachOFile64;
use object::{Architecture, Endianness, Object, ObjectSymbol};
use strongroom_testkit::bin_dir;

const VERSION: &str = env!("CARGO_PKG_VERSION");

#[test]
fn binaries_are_signed_and_need_only_the_system() {
    let unpacked = unpack();
    for file in ["bin/strongroom", "lib/libstrongroom_pkcs11.dylib"] {
        let bytes = fs::read(unpacked.path().join(file)).unwrap();
        let binary = MachOFile64::<Endianness>::parse(&*bytes).unwrap();
        assert_eq!(binary.architecture(), Architecture::Aarch64);
        let endian = binary.endian();
        let mut kinds = Vec::new();
        let mut commands = binary.macho_load_commands().unwrap();
        while let Some(command) = commands.next().unwrap() {
            kinds.push(command.cmd());
            if let Some(version) = command
                .data::<object::macho::BuildVersionCommand<Endianness>>()
                .ok()
                .filter(|_| command.cmd() == LC_BUILD_VERSION)
            {
                assert_eq!(version.minos.get(endian).major(), 13, "{file}");
            }
            if let Some(needed) = command.dylib().unwrap().filter(|_| command.cmd() == LC_LOAD_DYLIB) {
                let name = String::from_utf8_lossy(command.string(endian, needed.dylib.name).unwrap());
                assert!(name.starts_with("/usr/lib/"), "{file} needs {name}");
            }
        }
        for kind in [LC_BUILD_VERSION, LC_CODE_SIGNATURE, LC_LOAD_DYLIB] {
            assert!(kinds.contains(&kind), "{file} lacks {kind:?}");
        }
    }
}

#[test]
fn module_exports_the_functions_that_it_has_on_linux() {
    let functions = |path: &Path| -> BTreeSet<String> {
        let bytes = fs::read(path).unwrap();
        let file = object::File::parse(&*bytes).unwrap();
        let exported = file.symbols().filter(|symbol| symbol.is_global() && symbol.is_definition());
        let names = exported.map(|symbol| symbol.name().unwrap().trim_start_matches('_').to_owned());
        names.filter(|name| name.starts_with("C_")).collect()
    };
    let exported = functions(&unpack().path().join("lib/libstrongroom_pkcs11.dylib"));
    assert!(exported.contains("C_GetFunctionList"));
    assert_eq!(exported, functions(&bin_dir().join("libstrongroom_pkcs11.so")));
}

#[test]
fn wheel_has_the_command_and_the_module() {
    let wheel = package(&format!("strongroom-{VERSION}-py3-none-macosx_13_0_arm64.whl"));
    let listed = Command::new("python3").args(["-m", "zipfile", "--list"]).arg(wheel).output().unwrap();
    let listed = String::from_utf8(listed.stdout).unwrap();
    for file in [".data/scripts/strongroom ", ".data/data/lib/libstrongroom_pkcs11.dylib "] {
        assert!(listed.contains(file), "{listed}");
    }
}

fn package(name: &str) -> PathBuf {
    let path = bin_dir().with_file_name("macos").join(name);
    assert!(path.exists(), "{} is missing: run `cargo xtask test macos --full`", path.display());
    path
}

fn unpack() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--strip-components=1", "--directory"]).arg(folder.path());
    let status =
        tar.arg("--file").arg(package(&format!("strongroom-{VERSION}-aarch64-macos.tar.gz"))).status();
    assert!(status.unwrap().success());
    folder
}
