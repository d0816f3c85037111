//! Loads a PKCS#11 module into the test's own process.

use std::path::Path;
use std::ptr;

use cryptoki_sys::{CK_C_GetFunctionList, CK_FUNCTION_LIST, CKR_OK};
use libloading::Library;
use libloading::os::unix::{Library as UnixLibrary, RTLD_LOCAL, RTLD_NOW};

/// A PKCS#11 module in this process, for tests and benchmarks that make raw calls.
///
/// ```no_run
/// use strongroom_testkit::{Cluster, Module};
///
/// let cluster = Cluster::start();
/// cluster.configure_this_process();
/// let module = Module::load(cluster.module());
/// // SAFETY: PKCS#11 allows a null argument for `C_Initialize`.
/// let rv = unsafe { module.functions().C_Initialize.unwrap()(std::ptr::null_mut()) };
/// assert_eq!(rv, cryptoki_sys::CKR_OK);
/// ```
///
/// All `Module` values for one path share a single copy of the library, which connects to a single cluster. A
/// test that loads the module therefore needs its own test binary, unless it uses
/// [`Cluster::bound_module`](crate::Cluster::bound_module).
#[derive(Debug)]
pub struct Module {
    library: Library,
    functions: *const CK_FUNCTION_LIST,
}

// SAFETY: `functions` points to constant data of the library, which is valid on any thread for as long as
// `library` keeps the library loaded.
unsafe impl Send for Module {}
// SAFETY: `Module` only reads through `functions`, and the library never changes its function list, so
// concurrent access can't race.
unsafe impl Sync for Module {}

impl Module {
    /// Loads any vendor's PKCS#11 module. Strongroom's module reads `STRONGROOM_CONFIG` in `C_Initialize`,
    /// and [`Cluster::configure_this_process`](crate::Cluster::configure_this_process) sets that variable.
    ///
    /// # Panics
    ///
    /// Panics if the library can't be loaded, or if its `C_GetFunctionList` is missing or fails.
    #[track_caller]
    pub fn load(path: impl AsRef<Path>) -> Self {
        let path = path.as_ref();
        // SAFETY: loading runs the library's initializers. The caller passes the path of a PKCS#11 module,
        // which is designed to be loaded into any process.
        let library = unsafe { UnixLibrary::open(Some(path), RTLD_NOW | RTLD_LOCAL) }
            .unwrap_or_else(|error| panic!("{} can't be loaded: {error}", path.display()));
        let library = Library::from(library);

        // SAFETY: the library is a PKCS#11 module, and the standard defines `CK_C_GetFunctionList` as this
        // symbol's type.
        let get_function_list: CK_C_GetFunctionList = unsafe { library.get(b"C_GetFunctionList\0") }
            .map(|symbol| *symbol)
            .unwrap_or_else(|error| panic!("{} has no C_GetFunctionList: {error}", path.display()));

        let mut functions: *mut CK_FUNCTION_LIST = ptr::null_mut();
        // SAFETY: `functions` is a local variable, so it's valid for the write of one pointer. `library`
        // keeps the function loaded during the call.
        let rv = unsafe { get_function_list.expect("a function")(&raw mut functions) };
        assert!(
            rv == CKR_OK && !functions.is_null(),
            "C_GetFunctionList of {} returned {rv:#x}",
            path.display()
        );
        Self { library, functions }
    }

    /// Returns the module's function list for PKCS#11 version 2.40.
    pub fn functions(&self) -> &CK_FUNCTION_LIST {
        // SAFETY: `load` has checked that the pointer isn't null. The list stays valid while the library is
        // loaded, and `self.library` outlives the returned reference.
        unsafe { &*self.functions }
    }

    /// Returns the loaded library, in which a test can look up other symbols.
    pub fn library(&self) -> &Library {
        &self.library
    }
}
