//! Rust and C for Windows, on Linux.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::folder;
use crate::step::{TaskError, cannot, cargo, create_folder, fill_once, is_filled, output, rustc, step};
use crate::system;
use crate::{conda, rust_target};

/// Rust's name of the target.
pub(crate) const TRIPLE: &str = "x86_64-pc-windows-gnu";
/// Debian's compiler and linker, which Rust and the crates with C code choose by themselves.
pub(crate) const MINGW: &str = "gcc-mingw-w64-x86-64-win32";

/// Installs the C compiler and the standard library. The latter is compiled if rustup can't add it.
pub(crate) fn install() -> Result<(), TaskError> {
    system::install(&[MINGW, "python3-venv"])?;
    if rust_target::is_installed(TRIPLE)? {
        return Ok(());
    }
    let compiler = output(rustc().arg("--version"))?;
    if is_filled(&sysroot(), &compiler) {
        return Ok(());
    }
    // The compiler in `RUSTC` may not be rustup's.
    if rust_target::add(TRIPLE).is_ok() && rust_target::is_installed(TRIPLE)? {
        return Ok(());
    }
    eprintln!("rustup can't add {TRIPLE}, so that target's standard library will be compiled from source.");
    fill_once(&sysroot(), &compiler, |sysroot| build_standard_library(sysroot, &compiler))
}

/// Returns a command of cargo, such as `build`, for Windows. It needs [`install`].
pub(crate) fn cargo_for_windows(subcommand: &str) -> Result<Command, TaskError> {
    let mut command = cargo(&[subcommand, "--target", TRIPLE]);
    if !rust_target::is_installed(TRIPLE)? {
        // Because of `--target`, build scripts and macros don't get this option. Unlike `RUSTFLAGS`, the
        // variable allows blanks in the path.
        command.env("CARGO_ENCODED_RUSTFLAGS", format!("--sysroot={}", sysroot().display()));
    }
    Ok(command)
}

fn sysroot() -> PathBuf {
    folder().join("sysroot")
}

/// Compiles the optimized standard library for the compiler with this output of `--version`.
fn build_standard_library(sysroot: &Path, compiler: &str) -> Result<(), TaskError> {
    let work = sysroot.join("work");
    let release = compiler.split(' ').nth(1).unwrap_or_default();
    conda::install(create_folder(work.join("source"))?, "rust-src", release, None)?;
    let source = work.join("source/lib/rustlib/src/rust/library");
    let libraries = create_folder(sysroot.join("lib/rustlib").join(TRIPLE).join("lib"))?;

    let mut build = cargo(&["build", "--release", "--locked", "--target", TRIPLE, "--features", "backtrace"]);
    build.arg("--manifest-path").arg(source.join("sysroot/Cargo.toml")).arg("--target-dir").arg(&work);
    // The option hides the library's own dependencies, such as `libc`, from the crates that use it.
    build.envs([("RUSTC_BOOTSTRAP", "1"), ("CARGO_ENCODED_RUSTFLAGS", "-Zforce-unstable-if-unmarked")]);
    step("compile Rust's standard library for Windows", &mut build)?;
    let mut collect = Command::new("find");
    collect.arg(work.join(TRIPLE).join("release"));
    collect.args(["(", "-name", "*.rlib", "-o", "-name", "*.rmeta", ")", "-exec", "mv", "-t"]);
    output(collect.arg(&libraries).args(["{}", "+"]))?;

    // Rust links these two into each program and DLL for this target.
    for name in ["rsbegin", "rsend"] {
        let mut compile = rustc();
        compile.env("RUSTC_BOOTSTRAP", "1").args(["--target", TRIPLE, "--emit=obj", "-o"]);
        compile.arg(libraries.join(format!("{name}.o"))).arg(source.join(format!("rtstartup/{name}.rs")));
        step(&format!("compile {name}.o"), &mut compile)?;
    }
    fs::remove_dir_all(&work).map_err(|error| cannot("remove", &work, &error))
}
