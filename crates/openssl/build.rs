//! Links the library so that it depends only on the C library, always calls its own functions, and is never
//! unloaded.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");

    // On systems other than Linux, the library is empty and the linkers don't have the options below.
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux") {
        return;
    }

    // Link the unwinder statically. By default Rust takes it from libgcc_s, which small container images
    // don't have.
    if std::env::var("CARGO_CFG_TARGET_ENV").is_ok_and(|environment| environment == "gnu") {
        println!("cargo::rustc-link-lib=static:-bundle,+whole-archive=gcc_eh");
    }

    // Bind the library's references to its own symbols. Other engines and providers export the same names,
    // and would otherwise override them.
    println!("cargo::rustc-cdylib-link-arg=-Wl,-Bsymbolic");

    // The code must stay mapped after OpenSSL has closed the library, because keys still point to the
    // engine's methods, and the fork handler stays registered.
    println!("cargo::rustc-cdylib-link-arg=-Wl,-z,nodelete");
}
