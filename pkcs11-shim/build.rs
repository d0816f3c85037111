//! Links the module so that it calls its own functions whatever else is loaded, and stays loaded.
//!
//! rustc's own version script limits the exports to `C_*`. GNU ld accepts no second one.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(fuzzing)");
    // Other systems need no options: each library has its own names. Windows has no fork, and macOS never
    // unloads a library with thread-local storage.
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux") {
        return;
    }
    for argument in [
        // Other PKCS#11 modules may be loaded with RTLD_GLOBAL beside this one and export the same names.
        "-Wl,-Bsymbolic",
        // Fork handlers and thread-local storage can't be unloaded.
        "-Wl,-z,nodelete",
    ] {
        println!("cargo::rustc-cdylib-link-arg={argument}");
    }
}
