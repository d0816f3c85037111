//! The libraries never free what the C library has allocated. In an application with its own `malloc`, that
//! aborts a library that was loaded with `RTLD_DEEPBIND`.

use std::process::Command;

use strongroom_testkit::{Cluster, bin_dir, run};
use strongroom_tests::program;
use strongroom_tests::programs::{build, play};

/// The functions of the C library that always return memory for the caller to free, or mostly do.
///
/// `realpath` and `getcwd` aren't listed, because they allocate only if they get no buffer, and every library
/// imports them: Rust's standard library calls both to print a backtrace. `tests/workspace/systems.rs` checks
/// instead that our code never lets `realpath` allocate.
const ALLOCATING: &str = "asprintf backtrace_symbols canonicalize_file_name get_current_dir_name getdelim \
                          getline open_memstream open_wmemstream scandir scandirat strdup strndup tempnam \
                          vasprintf wcsdup";

#[test]
fn libraries_import_no_function_whose_result_must_be_freed() {
    for library in ["libstrongroom_pkcs11.so", "libstrongroom_openssl.so", "libstrongroom_jce.so"] {
        let mut nm = Command::new(program("nm", "binutils"));
        nm.args(["--dynamic", "--undefined-only", "--format=just-symbols"]);
        let symbols = run(nm.arg(bin_dir().join(library))).stdout();
        let imports: Vec<_> = symbols.lines().map(function_of).collect();
        assert!(imports.contains(&"free"), "{library}: {imports:?}");

        let found: Vec<_> = ALLOCATING.split(' ').filter(|name| imports.contains(name)).collect();
        assert!(found.is_empty(), "{library} imports {found:?}");
    }
}

#[test]
fn module_signs_with_deep_binding_beside_another_allocator() {
    let cluster = Cluster::start();
    play(&cluster, &build("allocator", cluster.folder()), "deep_bind");
}

/// Returns the function that a symbol of glibc stands for, such as `asprintf` for `__asprintf_chk@GLIBC_2.8`.
fn function_of(symbol: &str) -> &str {
    let name = symbol.split_once('@').map_or(symbol, |(name, _)| name);
    name.trim_start_matches('_').trim_end_matches("_chk").trim_end_matches("64")
}
