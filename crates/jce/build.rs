//! Links the library so that it stays loaded.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // Windows doesn't call a DLL after it's unloaded, and macOS keeps a library with thread-local storage.
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux") {
        return;
    }
    // Java closes a library when it collects its class loader. Threads that have used the library call it
    // once more when they end.
    println!("cargo::rustc-cdylib-link-arg=-Wl,-z,nodelete");
}
