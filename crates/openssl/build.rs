//! Links the library so that it depends only on the C library, always calls its own functions, and is never
//! unloaded.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");

    // On systems other than Linux, the library is empty and the linkers don't have the options below.
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux") {
        return;
    }

    // By default, Rust takes its unwinder from libgcc_s, which small container images don't have.
    if std::env::var("CARGO_CFG_TARGET_ENV").is_ok_and(|environment| environment == "gnu") {
        println!("cargo::rustc-link-lib=static:-bundle,+whole-archive=gcc_eh");
    }

    // Other engines and providers export the same symbols, which must not override this library's own.
    println!("cargo::rustc-cdylib-link-arg=-Wl,-Bsymbolic");

    // The code must stay mapped after OpenSSL has closed the library, because keys still point to the
    // engine's methods, and the fork handler stays registered.
    println!("cargo::rustc-cdylib-link-arg=-Wl,-z,nodelete");
}
