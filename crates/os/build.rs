//! Sets `cfg(linked_by_zig)` if Zig is the linker, as it is for the packages. `src/unload.rs` then supplies a
//! destructor that Zig's C runtime omits.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(linked_by_zig)");

    if std::env::var("RUSTC_LINKER").is_ok_and(|linker| linker.contains("zig")) {
        println!("cargo::rustc-cfg=linked_by_zig");
    }
}
