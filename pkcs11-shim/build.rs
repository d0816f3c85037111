//! Links the module so that its calls to its own `C_*` functions never resolve to another library's.
//!
//! This script passes no version script to the linker. rustc already passes one, which limits the exports to
//! `C_*`, and GNU ld doesn't accept a second.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(fuzzing)");

    // On Windows and macOS, each library has its own symbol namespace, so no linker option is needed.
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux") {
        return;
    }

    // The application may load other PKCS#11 modules with `RTLD_GLOBAL`, and they export the same names.
    // `-Bsymbolic` binds this library's references to its own definitions instead of theirs.
    println!("cargo::rustc-cdylib-link-arg=-Wl,-Bsymbolic");
}
