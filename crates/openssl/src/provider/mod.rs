//! The provider `cloudhsm`.
//!
//! Its decoders take the key files that have filler, and load them as keys of its key management. Such a key
//! is a public key of OpenSSL with a [`Reference`](crate::hsm::Reference). Operations leave parameters,
//! digests, verification and encryption to OpenSSL (`software.rs`). They send only the private part to the
//! cluster.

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

use self::abi::{Dispatch, Implementation, Kind, Param, Params};
use self::catalog::Catalog;
use self::dispatch::table;
use self::software::Evp;
use crate::ec_method::EcMethod;
use crate::entry_point::entry_points;
use crate::error::{Error, Reason, Result};
use crate::hsm::{self, Interface};
use crate::libcrypto::{Errors, Library, Numbers, Opaque};

/// The numbers of the functions that OpenSSL's core passes.
const CORE_GET_LIBCTX: c_int = 4;
const BIO_READ_EX: c_int = 42;

const VERSION: &CStr = match CStr::from_bytes_with_nul(concat!(env!("CARGO_PKG_VERSION"), "\0").as_bytes()) {
    Ok(version) => version,
    Err(_) => c"",
};

type GetContext = unsafe extern "C" fn(Opaque) -> Opaque;
type Read = unsafe extern "C" fn(Opaque, *mut u8, usize, *mut usize) -> c_int;

/// The provider in one library context. OpenSSL frees it after all its keys and operations, so they borrow it
/// as `'static`.
pub(crate) struct Provider {
    library: Library,
    /// The program's `OSSL_LIB_CTX`.
    context: Opaque,
    evp: Evp,
    numbers: Numbers,
    errors: &'static Errors,
    read: Read,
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

/// Creates the provider. It doesn't log in, since a system's `openssl.cnf` may load it into every program.
unsafe fn init(
    handle: Opaque,
    core: *const Dispatch,
    functions: *mut *const Dispatch,
    provider: *mut *mut Provider,
) -> c_int {
    // SAFETY: OpenSSL passes its list of functions, and the places for both results.
    unsafe {
        let Ok(new) = Provider::new(handle, core).inspect_err(Error::log) else { return 0 };
        hsm::load(Interface::Provider);
        // An OpenSSL that was built without its deprecated functions has no methods. The decoders still work.
        if let Ok(method) = EcMethod::of(new.library) {
            method.make_default();
        }
        functions.write(FUNCTIONS.as_ptr());
        provider.write(Box::into_raw(Box::new(new)));
    }
    1
}

impl Provider {
    /// # Safety
    ///
    /// `handle` and `core` are the arguments of `OSSL_provider_init`.
    unsafe fn new(handle: Opaque, core: *const Dispatch) -> Result<Self> {
        let function = |id| {
            // SAFETY: OpenSSL's dispatch table is valid up to its terminator, whose ID is 0.
            let mut all = (0..).map(|at| unsafe { &*core.add(at) }).take_while(|entry| entry.id != 0);
            let missing = || {
                Reason::Unsupported.because(format!("OpenSSL doesn't offer its function {id} to providers"))
            };
            all.find(|entry| entry.id == id).map(|entry| entry.function).ok_or_else(missing)
        };
        let (get_context, read) = (function(CORE_GET_LIBCTX)?, function(BIO_READ_EX)?);
        let library = Library::containing(get_context)?;
        // SAFETY: the types declare the functions as OpenSSL's headers do.
        let (context, read) = unsafe {
            (
                std::mem::transmute::<*const c_void, GetContext>(get_context)(handle),
                std::mem::transmute::<*const c_void, Read>(read),
            )
        };
        let (evp, numbers, errors) = (Evp::load(library)?, Numbers::load(library)?, Errors::of(library)?);
        Ok(Self { library, context, evp, numbers, errors, read, catalog: Catalog::default() })
    }
}

fn teardown(provider: Box<Provider>) {
    drop(provider);
}

fn gettable_params(_provider: &Provider) -> *const Param<'static> {
    const ALL: &[Param<'static>] = &[
        Param::described(c"name", Kind::TextPointer),
        Param::described(c"version", Kind::TextPointer),
        Param::described(c"buildinfo", Kind::TextPointer),
        Param::described(c"status", Kind::Integer),
        Param::END,
    ];
    ALL.as_ptr()
}

fn get_params(provider: &Provider, params: Params<'_>) -> c_int {
    let evp = &provider.evp;
    let texts =
        [(c"name", c"CloudHSM OpenSSL Provider"), (c"version", VERSION), (c"buildinfo", c"Strongroom")];
    // SAFETY: OpenSSL passes a list to fill, and the strings live as long as the process.
    unsafe {
        let find = |name: &CStr| {
            Some((evp.OSSL_PARAM_locate)(params.as_ptr(), name.as_ptr())).filter(|param| !param.is_null())
        };
        let set_text = |(name, text): (&CStr, &CStr)| {
            find(name).is_none_or(|param| (evp.OSSL_PARAM_set_utf8_ptr)(param, text.as_ptr()) == 1)
        };
        (texts.into_iter().all(set_text)
            && find(c"status").is_none_or(|param| (evp.OSSL_PARAM_set_int)(param, 1) == 1))
        .into()
    }
}

fn query_operation(
    provider: &'static Provider,
    operation: c_int,
    ask_again: &mut c_int,
) -> *const Implementation {
    let list = provider.catalog.list(provider, operation);
    *ask_again = list.is_none().into();
    list.map_or(ptr::null(), <[_]>::as_ptr)
}
