//! The engine `cloudhsm`.
//!
//! It has methods for RSA and EC keys. OpenSSL gives a key its method when it creates the key, so the default
//! engine gets all keys of a program. The methods send the operations of a reference PEM to the cluster, and
//! pass software keys on to OpenSSL's own methods.

mod rsa;

use std::ffi::{c_char, c_int, c_ulong, c_void};
use std::sync::OnceLock;

use self::rsa::RsaMethods;
use crate::ec_method::EcMethod;
use crate::entry_point::{entry_point, entry_points};
use crate::error::{Error, Reason, Result};
use crate::hsm::{self, Interface};
use crate::libcrypto::{Errors, Library, Numbers, Opaque, functions};

/// The version of the interface for engines since OpenSSL 1.1 (`OSSL_DYNAMIC_VERSION`).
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
    export fn bind_engine(structure: Opaque, id: *const c_char, host: &*const c_void) -> c_int, else 0 => bind;
}

entry_points! {
    fn engine_init(structure: Opaque) -> c_int, else 0;
}

/// The engine. Methods have no argument that leads to it, so a process has one.
struct Engine {
    library: Library,
    functions: Functions,
    errors: &'static Errors,
    numbers: Numbers,
    rsa: RsaMethods,
    ec: &'static EcMethod,
}

// SAFETY: nobody changes or frees the methods after their creation.
unsafe impl Send for Engine {}
// SAFETY: as above.
unsafe impl Sync for Engine {}

static ENGINE: OnceLock<Engine> = OnceLock::new();

/// Returns the engine, for a function that OpenSSL calls.
fn engine() -> &'static Engine {
    ENGINE.get().expect("OpenSSL gets the functions only from `bind_engine`")
}

/// Tells OpenSSL which interface the engine has.
fn check_version(version: c_ulong) -> c_ulong {
    if version >= INTERFACE_VERSION { INTERFACE_VERSION } else { 0 }
}

/// Fills OpenSSL's structure for the engine. `host` is a `dynamic_fns`, which begins with the address of a
/// variable of OpenSSL.
unsafe fn bind(structure: Opaque, _id: *const c_char, host: &*const c_void) -> c_int {
    let bound = Library::containing(*host).and_then(Engine::of).and_then(|engine| {
        hsm::load(Interface::Engine);
        let Engine { functions: f, rsa, ec, .. } = engine;
        // SAFETY: OpenSSL passes its structure, and the strings and methods live as long as the process.
        let results = unsafe {
            [
                (f.ENGINE_set_id)(structure, c"cloudhsm".as_ptr()),
                (f.ENGINE_set_name)(structure, c"CloudHSM OpenSSL Engine".as_ptr()),
                (f.ENGINE_set_init_function)(structure, entry_point!(engine_init => init)),
                (f.ENGINE_set_RSA)(structure, rsa.generating),
                (f.ENGINE_set_EC)(structure, ec.method),
            ]
        };
        if results.contains(&0) { Err(Error::of_openssl("ENGINE_set_id")) } else { Ok(()) }
    });
    bound.inspect_err(Error::log).is_ok().into()
}

impl Engine {
    fn of(library: Library) -> Result<&'static Self> {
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
            errors: Errors::of(library)?,
            numbers: Numbers::load(library)?,
            rsa: RsaMethods::new(library)?,
            ec: EcMethod::of(library)?,
        })
    }
}

/// Logs in, so that a server with wrong settings doesn't start.
///
/// Some programs go on after this has failed, and others never make the engine their default. OpenSSL would
/// then sign with the filler of an EC key file. So the methods also become the defaults of keys without an
/// engine.
fn init(_structure: Opaque) -> c_int {
    let engine = engine();
    let status = engine.errors.status(hsm::log_in);
    // After a failure, `openssl genrsa -engine cloudhsm` must not generate a software key.
    engine.rsa.make_default(status == 0);
    engine.ec.make_default();
    status
}
