//! Links the library so that it's never unloaded on Linux.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");

    // Other systems need no option: Windows doesn't call into a DLL after unloading it, and macOS never
    // unloads a library that has thread-local storage.
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux") {
        return;
    }

    // Java closes a library when it garbage-collects the library's class loader. The code must stay mapped,
    // because each thread that has used the library runs its thread-local destructors when the thread exits.
    println!("cargo::rustc-cdylib-link-arg=-Wl,-z,nodelete");
}
