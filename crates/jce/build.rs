//! Links the library so that it's never unloaded on Linux.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");

    // Other systems need no option: Windows doesn't call into a DLL after unloading it, and macOS never
    // unloads a library that has thread-local storage.
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux") {
        return;
    }

    // `nodelete` keeps the code mapped after Java has closed the library, which Java does when it collects
    // the library's class loader. Threads that have used the library still run its thread-local destructors
    // when they exit.
    println!("cargo::rustc-cdylib-link-arg=-Wl,-z,nodelete");
}
