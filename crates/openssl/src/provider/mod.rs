//! The `cloudhsm` provider.
//!
//! The provider's decoders recognize *reference PEMs*, which are key files with a placeholder for a key in a
//! cluster. They load such a file into the provider's own key management, as an OpenSSL public key and a
//! [`Reference`](crate::hsm::Reference) to the private key. Only the private-key operations go to the
//! cluster. Parameters, digests, verification and encryption are left to OpenSSL's other providers
//! (`software/`).

mod abi;
mod catalog;
mod cipher;
mod decoder;
mod digest_signature;
mod dispatch;
mod keys;
mod message_signature;
mod operation;
mod software;

use std::ffi::{CStr, c_int, c_void};
use std::ptr;

use self::abi::{Dispatch, OsslAlgorithm, Param, ParamType, Params};
use self::catalog::Catalog;
use self::dispatch::table;
use self::software::Evp;
use crate::ec_method::EcMethod;
use crate::entry_point::entry_points;
use crate::error::{Reason, Result};
use crate::hsm::{self, Interface};
use crate::libcrypto::{Bignums, ErrorQueue, Library, Opaque};

// The IDs of the functions in OpenSSL's core that the provider calls (`OSSL_FUNC_*` in
// `openssl/core_dispatch.h`).
const CORE_GET_LIBCTX: c_int = 4;
const BIO_READ_EX: c_int = 42;

const VERSION: &CStr = match CStr::from_bytes_with_nul(concat!(env!("CARGO_PKG_VERSION"), "\0").as_bytes()) {
    Ok(version) => version,
    Err(_) => c"",
};

type GetLibraryContext = unsafe extern "C" fn(Opaque) -> Opaque;
type ReadBio = unsafe extern "C" fn(Opaque, *mut u8, usize, *mut usize) -> c_int;

/// An instance of the provider in one library context. OpenSSL frees the instance only after all its keys and
/// operations, which is why those can borrow it as `'static`.
pub(crate) struct Provider {
    library: Library,
    /// The program's `OSSL_LIB_CTX`.
    context: Opaque,
    evp: Evp,
    bignums: Bignums,
    errors: &'static ErrorQueue,
    read_bio: ReadBio,
    catalog: Catalog,
}

const FUNCTIONS: &[Dispatch] = table![
    provider_teardown => teardown,
    provider_gettable_params => gettable_params,
    provider_get_params => get_params,
    provider_query_operation => query_operation,
];

entry_points! {
    export fn OSSL_provider_init(
        handle: Opaque, core: *const Dispatch, functions: *mut *const Dispatch, provider: *mut *mut Provider
    ) -> c_int, else 0 => init;
}

/// Creates an instance of the provider. This doesn't log in, because a system's `openssl.cnf` may load the
/// provider into programs that never use a cluster.
///
/// # Safety
///
/// `handle` must be the core's handle for this provider, and `core` a terminated dispatch table. `functions`
/// and `provider` must be valid for writes.
unsafe fn init(
    handle: Opaque,
    core: *const Dispatch,
    functions: *mut *const Dispatch,
    provider: *mut *mut Provider,
) -> c_int {
    // SAFETY: the caller guarantees that `handle` and `core` are valid.
    let instance = match unsafe { Provider::new(handle, core) } {
        Ok(instance) => instance,
        Err(error) => {
            error.log();
            return 0;
        }
    };
    hsm::load(Interface::Provider);

    // An error is ignored. An OpenSSL that was built without its deprecated functions has no `EC_KEY_METHOD`,
    // and the provider's decoders work without the method.
    if let Ok(method) = EcMethod::for_library(instance.library) {
        method.make_default();
    }

    // SAFETY: the caller guarantees that both output pointers are valid for writes.
    unsafe {
        functions.write(FUNCTIONS.as_ptr());
        provider.write(Box::into_raw(Box::new(instance)));
    }
    1
}

impl Provider {
    /// Looks up the OpenSSL functions that the provider calls.
    ///
    /// # Safety
    ///
    /// `handle` must be the core's handle for this provider, and `core` a terminated dispatch table.
    unsafe fn new(handle: Opaque, core: *const Dispatch) -> Result<Self> {
        // SAFETY: the caller guarantees that `core` is a terminated dispatch table.
        let get_context = unsafe { core_function(core, CORE_GET_LIBCTX) }?;
        // SAFETY: the caller guarantees that `core` is a terminated dispatch table.
        let read_bio = unsafe { core_function(core, BIO_READ_EX) }?;
        let library = Library::containing(get_context)?;

        // SAFETY: `GetLibraryContext` matches the prototype for `CORE_GET_LIBCTX` in `core_dispatch.h`, and
        // the caller guarantees that `handle` is valid.
        let context = unsafe { std::mem::transmute::<*const c_void, GetLibraryContext>(get_context)(handle) };
        // SAFETY: `ReadBio` matches the prototype for `BIO_READ_EX` in `core_dispatch.h`.
        let read_bio = unsafe { std::mem::transmute::<*const c_void, ReadBio>(read_bio) };

        Ok(Self {
            library,
            context,
            evp: Evp::load(library)?,
            bignums: Bignums::load(library)?,
            errors: ErrorQueue::for_library(library)?,
            read_bio,
            catalog: Catalog::default(),
        })
    }
}

/// Finds a function in the dispatch table of OpenSSL's core.
///
/// # Safety
///
/// `core` must point to an array of entries that is terminated by an entry with the ID 0.
unsafe fn core_function(core: *const Dispatch, id: c_int) -> Result<*const c_void> {
    // SAFETY: the caller guarantees the terminator, and `take_while` reads no entry after it.
    let mut entries = (0..).map(|index| unsafe { &*core.add(index) }).take_while(|entry| entry.id != 0);

    match entries.find(|entry| entry.id == id) {
        Some(entry) => Ok(entry.function),
        None => {
            Err(Reason::Unsupported.because(format!("OpenSSL doesn't offer its function {id} to providers")))
        }
    }
}

fn teardown(provider: Box<Provider>) {
    drop(provider);
}

fn gettable_params(_provider: &Provider) -> *const Param<'static> {
    const GETTABLE: &[Param<'static>] = &[
        Param::descriptor(c"name", ParamType::Utf8Pointer),
        Param::descriptor(c"version", ParamType::Utf8Pointer),
        Param::descriptor(c"buildinfo", ParamType::Utf8Pointer),
        Param::descriptor(c"status", ParamType::Integer),
        Param::END,
    ];
    GETTABLE.as_ptr()
}

/// Fills in those parameters of `params` that describe the provider.
fn get_params(provider: &Provider, params: Params<'_>) -> c_int {
    const STATUS_RUNNING: c_int = 1;

    let evp = &provider.evp;
    let strings =
        [(c"name", c"CloudHSM OpenSSL Provider"), (c"version", VERSION), (c"buildinfo", c"Strongroom")];

    // SAFETY: `params` is a list from OpenSSL, and the setters get only non-null entries of it. OpenSSL keeps
    // the pointers to the strings, which are static.
    unsafe {
        for (name, value) in strings {
            let param = (evp.OSSL_PARAM_locate)(params.as_ptr(), name.as_ptr());
            if !param.is_null() && (evp.OSSL_PARAM_set_utf8_ptr)(param, value.as_ptr()) != 1 {
                return 0;
            }
        }

        let status = (evp.OSSL_PARAM_locate)(params.as_ptr(), c"status".as_ptr());
        if !status.is_null() && (evp.OSSL_PARAM_set_int)(status, STATUS_RUNNING) != 1 {
            return 0;
        }
    }
    1
}

/// Returns the provider's algorithms for an operation. If they aren't known yet, sets `no_cache` so that
/// OpenSSL queries them again.
fn query_operation(
    provider: &'static Provider,
    operation: c_int,
    no_cache: &mut c_int,
) -> *const OsslAlgorithm {
    let list = provider.catalog.list(provider, operation);
    *no_cache = list.is_none().into();
    list.map_or(ptr::null(), <[_]>::as_ptr)
}
