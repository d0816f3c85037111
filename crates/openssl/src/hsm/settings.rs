//! The PIN and the configuration.
//!
//! The library reads them when OpenSSL loads it. Servers later clear their environment and change their user.

use std::os::unix::ffi::OsStringExt;
use std::sync::OnceLock;

use strongroom_client::pin::split_pin;
use strongroom_client::{
    CLOUDHSM_ENGINE_FILE, CLOUDHSM_PROVIDER_FILE, Caller, ClusterConfig, Config, process_log, trace_file,
};
use strongroom_model::{Blob, ReturnCode, Role};
use strongroom_wire::Login;

use crate::error::{Reason, Result};

/// The variables with the PIN: those of AWS's Client SDK 5 and 3.
const PIN_VARIABLES: [&str; 2] = ["CLOUDHSM_PIN", "n3fips_password"];

/// The way in which OpenSSL has loaded the library.
#[derive(Clone, Copy)]
pub(crate) enum Interface {
    Engine,
    Provider,
}

/// The crypto user's PIN.
pub(super) struct Pin {
    /// The variable that has it.
    pub(super) variable: &'static str,
    pub(super) login: Login,
}

static INTERFACE: OnceLock<Interface> = OnceLock::new();

/// Reads the settings, and keeps quiet about those that are missing. A system's `openssl.cnf` may load the
/// library into every program.
pub(crate) fn load(interface: Interface) {
    INTERFACE.get_or_init(|| {
        process_log::set_up();
        trace_file::set_up();
        interface
    });
    let _ = pin().and_then(|_| cluster());
}

/// Returns the PIN.
pub(super) fn pin() -> Result<&'static Pin> {
    static PIN: OnceLock<Pin> = OnceLock::new();
    kept(&PIN, || {
        let found = PIN_VARIABLES.into_iter().find_map(|name| Some((name, process_log::variable(name)?)));
        let (variable, pin) = found.ok_or_else(|| {
            Reason::Pin.because("CLOUDHSM_PIN isn't set: set it to user:password of a crypto user in the program's environment")
        })?;
        let (user, password) = split_pin(&Blob::from(pin.into_vec()), ReturnCode::PIN_INCORRECT)
            .map_err(|error| Reason::Pin.because(format!("{variable} is wrong: {}", error.message)))?;
        Ok(Pin { variable, login: Login { role: Role::CryptoUser, user, password } })
    })
}

/// Returns the first cluster of the configuration.
pub(super) fn cluster() -> Result<&'static ClusterConfig> {
    static CLUSTER: OnceLock<ClusterConfig> = OnceLock::new();
    kept(&CLUSTER, || {
        let files = match INTERFACE.get() {
            Some(Interface::Provider) => [CLOUDHSM_PROVIDER_FILE, CLOUDHSM_ENGINE_FILE],
            _ => [CLOUDHSM_ENGINE_FILE, CLOUDHSM_PROVIDER_FILE],
        };
        let config = Config::load(Caller::Library { files: &files })
            .map_err(|error| Reason::Configuration.because(error.to_string()))?;
        config.logging.iter().for_each(process_log::configured);
        strongroom_client::hold_output_files();
        config
            .clusters
            .into_iter()
            .next()
            .ok_or_else(|| Reason::Configuration.because("the configuration has no cluster"))
    })
}

/// Reads a setting until that succeeds. A program may set its variables after it has loaded OpenSSL.
fn kept<T>(setting: &'static OnceLock<T>, read: impl FnOnce() -> Result<T>) -> Result<&'static T> {
    match setting.get() {
        Some(value) => Ok(value),
        None => read().map(|value| setting.get_or_init(|| value)),
    }
}
