//! The `cloudhsm` engine.
//!
//! The engine provides methods for RSA and EC keys. OpenSSL assigns a method to a key when it creates the
//! key, so the default engine receives all keys of a program. The methods leave ordinary (software) keys to
//! OpenSSL. They use the cluster for a *reference PEM*, a key file whose private number is a placeholder for
//! a key in the cluster.

mod rsa;

use std::ffi::{c_char, c_int, c_ulong, c_void};
use std::sync::OnceLock;

use self::rsa::{KeyGeneration, RsaMethods};
use crate::ec_method::EcMethod;
use crate::entry_point::{entry_point, entry_points};
use crate::error::{Error, Reason, Result};
use crate::hsm::{self, Interface};
use crate::libcrypto::{Bignums, ErrorQueue, Library, Opaque, functions};

/// The version of the interface for dynamic engines since OpenSSL 1.1 (`OSSL_DYNAMIC_VERSION`).
const INTERFACE_VERSION: c_ulong = 0x0003_0000;

functions! {
    struct Functions {
        fn ENGINE_set_EC(Opaque, Opaque) -> c_int;
        fn ENGINE_set_RSA(Opaque, Opaque) -> c_int;
        fn ENGINE_set_id(Opaque, *const c_char) -> c_int;
        fn ENGINE_set_init_function(Opaque, unsafe extern "C" fn(Opaque) -> c_int) -> c_int;
        fn ENGINE_set_name(Opaque, *const c_char) -> c_int;
    }
}

entry_points! {
    export fn v_check(version: c_ulong) -> c_ulong, else 0 => check_version;
    export fn bind_engine(structure: Opaque, id: *const c_char, host: &*const c_void) -> c_int,
        else 0 => bind;
}

entry_points! {
    fn engine_init(structure: Opaque) -> c_int, else 0;
}

/// The engine's state. OpenSSL passes no context to a method's functions, so there is one engine per process.
struct Engine {
    library: Library,
    functions: Functions,
    errors: &'static ErrorQueue,
    bignums: Bignums,
    rsa: RsaMethods,
    ec: &'static EcMethod,
}

// SAFETY: the only raw pointers are the `RSA_METHOD`s in `rsa`. OpenSSL doesn't tie a method to a thread, and
// they are never freed.
unsafe impl Send for Engine {}
// SAFETY: the `RSA_METHOD`s in `rsa` are never modified after `RsaMethods::new`, so threads only read them.
unsafe impl Sync for Engine {}

static ENGINE: OnceLock<Engine> = OnceLock::new();

/// Returns the engine. Call this only from a function that `bind_engine` has registered with OpenSSL.
fn engine() -> &'static Engine {
    ENGINE.get().expect("OpenSSL gets the functions only from `bind_engine`")
}

/// Returns the interface version that the engine implements, or 0 if OpenSSL's `version` is too old.
fn check_version(version: c_ulong) -> c_ulong {
    if version >= INTERFACE_VERSION { INTERFACE_VERSION } else { 0 }
}

/// Implements `bind_engine`, which OpenSSL calls after loading the library.
///
/// `host` points to a `dynamic_fns`. Its first field is the address of a variable inside OpenSSL, which
/// identifies the calling copy of OpenSSL.
///
/// # Safety
///
/// `structure` must be a valid `ENGINE`.
unsafe fn bind(structure: Opaque, _id: *const c_char, host: &*const c_void) -> c_int {
    let result = Library::containing(*host).and_then(Engine::for_library).and_then(|engine| {
        hsm::load(Interface::Engine);
        // SAFETY: the caller guarantees that `structure` is a valid `ENGINE`.
        unsafe { engine.register(structure) }
    });

    if let Err(error) = result {
        error.log();
        return 0;
    }
    1
}

impl Engine {
    /// Returns the engine, and creates it at the first call. Fails if the engine belongs to another copy of
    /// OpenSSL.
    fn for_library(library: Library) -> Result<&'static Self> {
        let engine = match ENGINE.get() {
            Some(engine) => engine,
            None => {
                let new = Self::load(library)?;
                ENGINE.get_or_init(|| new)
            }
        };

        if engine.library != library {
            return Err(Reason::Unsupported.because(
                "the program has two copies of OpenSSL, and only one can use the engine: use the provider",
            ));
        }
        Ok(engine)
    }

    fn load(library: Library) -> Result<Self> {
        Ok(Self {
            library,
            functions: Functions::load(library)?,
            errors: ErrorQueue::for_library(library)?,
            bignums: Bignums::load(library)?,
            rsa: RsaMethods::new(library)?,
            ec: EcMethod::for_library(library)?,
        })
    }

    /// Stores the engine's ID, name and methods in OpenSSL's structure.
    ///
    /// # Safety
    ///
    /// `structure` must be a valid `ENGINE`.
    unsafe fn register(&'static self, structure: Opaque) -> Result<()> {
        let functions = &self.functions;

        // SAFETY: the caller guarantees that `structure` is valid. OpenSSL keeps the pointers to the strings
        // and methods, which live as long as the process.
        let statuses = unsafe {
            [
                (functions.ENGINE_set_id)(structure, c"cloudhsm".as_ptr()),
                (functions.ENGINE_set_name)(structure, c"CloudHSM OpenSSL Engine".as_ptr()),
                (functions.ENGINE_set_init_function)(structure, entry_point!(engine_init => init)),
                (functions.ENGINE_set_RSA)(structure, self.rsa.with_cluster_keygen),
                (functions.ENGINE_set_EC)(structure, self.ec.method),
            ]
        };
        if statuses.contains(&0) { Err(Error::from_openssl("ENGINE_set_id")) } else { Ok(()) }
    }
}

/// Initializes the engine by logging in, so that a server with wrong settings fails at startup.
///
/// Some programs continue after the initialization has failed, and others never make the engine their
/// default. OpenSSL would then sign with the placeholder in an EC reference PEM. To prevent that, the
/// engine's methods also become the defaults for keys without an engine.
fn init(_structure: Opaque) -> c_int {
    let engine = engine();
    let status = engine.errors.guard_status(hsm::log_in);

    // After a failed login, route all RSA key generation to the cluster, where it fails too. Otherwise
    // `openssl genrsa -engine cloudhsm` would silently generate a software key.
    let is_logged_in = status != 0;
    let key_generation = if is_logged_in { KeyGeneration::Software } else { KeyGeneration::Cluster };
    engine.rsa.make_default(key_generation);
    engine.ec.make_default();
    status
}
