//! Links the module so that it calls its own functions whatever else is loaded.
//!
//! rustc's own version script limits the exports to `C_*`. GNU ld accepts no second one.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(fuzzing)");
    // Other systems need no options: each library has its own names.
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux") {
        return;
    }

    // Other PKCS#11 modules may be loaded with RTLD_GLOBAL beside this one and export the same names.
    println!("cargo::rustc-cdylib-link-arg=-Wl,-Bsymbolic");
}
