//! Reads the crypto user's PIN and the cluster's configuration.
//!
//! The library reads both as soon as OpenSSL loads it, because servers later clear their environment and
//! switch to another user.

use std::os::unix::ffi::OsStringExt;
use std::sync::OnceLock;

use strongroom_client::pin::split_pin;
use strongroom_client::{
    CLOUDHSM_ENGINE_FILE, CLOUDHSM_PROVIDER_FILE, Caller, ClusterConfig, Config, process_log, trace_file,
};
use strongroom_model::{Blob, ReturnCode, Role};
use strongroom_wire::Login;

use crate::error::{Reason, Result};

/// The environment variables for the PIN, as AWS's Client SDK 5 and Client SDK 3 name them.
const PIN_VARIABLES: [&str; 2] = ["CLOUDHSM_PIN", "n3fips_password"];

/// The interface through which OpenSSL has loaded the library.
#[derive(Clone, Copy)]
pub(crate) enum Interface {
    Engine,
    Provider,
}

/// The crypto user's PIN.
pub(super) struct Pin {
    /// The name of the environment variable that the PIN came from.
    pub(super) variable: &'static str,
    pub(super) login: Login,
}

static INTERFACE: OnceLock<Interface> = OnceLock::new();

/// Sets up logging, and reads the settings. Missing settings aren't reported yet, because a system's
/// `openssl.cnf` may load the library into programs that never use a cluster.
pub(crate) fn load(interface: Interface) {
    INTERFACE.get_or_init(|| {
        process_log::set_up();
        trace_file::set_up();
        interface
    });

    // Both calls only fill the caches. An error is reported when the setting is needed.
    if pin().is_ok() {
        let _ = cluster();
    }
}

/// Returns the PIN from the environment.
pub(super) fn pin() -> Result<&'static Pin> {
    static PIN: OnceLock<Pin> = OnceLock::new();
    get_or_read(&PIN, read_pin)
}

/// Returns the first cluster in the client's configuration.
pub(super) fn cluster() -> Result<&'static ClusterConfig> {
    static CLUSTER: OnceLock<ClusterConfig> = OnceLock::new();
    get_or_read(&CLUSTER, read_cluster)
}

/// Returns a cached setting, or reads it. A failure isn't cached, because a program may set its environment
/// variables after it has loaded OpenSSL.
fn get_or_read<T>(cache: &'static OnceLock<T>, read: impl FnOnce() -> Result<T>) -> Result<&'static T> {
    if let Some(value) = cache.get() {
        return Ok(value);
    }
    let value = read()?;
    Ok(cache.get_or_init(|| value))
}

fn read_pin() -> Result<Pin> {
    let found = PIN_VARIABLES.into_iter().find_map(|name| Some((name, process_log::variable(name)?)));
    let Some((variable, pin)) = found else {
        return Err(Reason::Pin.because(
            "CLOUDHSM_PIN isn't set: set it to user:password of a crypto user in the program's environment",
        ));
    };

    let (user, password) = split_pin(&Blob::from(pin.into_vec()), ReturnCode::PIN_INCORRECT)
        .map_err(|error| Reason::Pin.because(format!("{variable} is wrong: {}", error.message)))?;
    Ok(Pin { variable, login: Login { role: Role::CryptoUser, user, password } })
}

fn read_cluster() -> Result<ClusterConfig> {
    // Either of CloudHSM's two files is accepted, but the file for the interface in use comes first.
    let files = match INTERFACE.get() {
        Some(Interface::Provider) => [CLOUDHSM_PROVIDER_FILE, CLOUDHSM_ENGINE_FILE],
        _ => [CLOUDHSM_ENGINE_FILE, CLOUDHSM_PROVIDER_FILE],
    };
    let config = Config::load(Caller::Library { files: &files })
        .map_err(|error| Reason::Configuration.because(error.to_string()))?;

    if let Some(logging) = &config.logging {
        process_log::configured(logging);
    }

    // Open the log and the recording now, while the process still has its privileges.
    strongroom_client::hold_output_files();

    let first = config.clusters.into_iter().next();
    first.ok_or_else(|| Reason::Configuration.because("the configuration has no cluster"))
}
