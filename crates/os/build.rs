//! Sets `cfg(linked_by_zig)` if Zig is the linker, as it is for the release packages. `src/unload.rs` then
//! supplies the destructor that removes a library's exit and fork handlers when the library is unloaded.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(linked_by_zig)");

    if std::env::var("RUSTC_LINKER").is_ok_and(|linker| linker.contains("zig")) {
        println!("cargo::rustc-cfg=linked_by_zig");
    }
}
