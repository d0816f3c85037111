//! The table of open connections. Java refers to a connection by an ID instead of a pointer, so it can never
//! use a connection that has been freed.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock, RwLockWriteGuard};

use strongroom_client::{
    CLOUDHSM_JCE_FILE, Caller, ClusterConfig, Config, Endpoint, Logging, Tls, TlsFiles, process_log,
    trace_file,
};
use strongroom_model::{Error, Quirk, Result, ReturnCode};
use strongroom_wire::Availability;

use crate::connection::Connection;
use crate::message::{Reader, Writer, malformed};

type Table = BTreeMap<u64, Arc<Connection>>;

static CONNECTIONS: RwLock<Table> = RwLock::new(BTreeMap::new());
static LAST_ID: AtomicU64 = AtomicU64::new(0);

/// Executes the command `open` from `Connections.java`, and responds with the connection's ID and properties.
/// The connection with the ID `previous_id` is reused if it's still usable and its settings haven't changed.
pub(crate) fn open(previous_id: u64, message: &mut Reader<'_>) -> Result<Writer> {
    process_log::set_up();
    trace_file::set_up();

    let is_configured_in_code = message.flag()?;
    let mut config = if is_configured_in_code { read_config(message)? } else { load_config_file(message)? };
    // Java can enable these two options, but can't disable them.
    config.clear_key_extraction |= message.flag()?;
    config.ecdh_without_kdf |= message.flag()?;

    // Open the log and the recording now, in case the process later loses access to their paths.
    strongroom_client::hold_output_files();

    let pin = Some(message.blob()?).filter(|pin| !pin.is_empty());
    let (id, connection) = match get(previous_id) {
        Ok(connection) if connection.is_reusable(&config, pin.as_ref()) => (previous_id, connection),
        _ => {
            let id = LAST_ID.fetch_add(1, Ordering::Relaxed) + 1;
            (id, Arc::new(Connection::open(config, pin)?))
        }
    };
    lock_table().insert(id, Arc::clone(&connection));

    Ok(describe(id, &connection))
}

/// Writes the properties of a connection that the constructor in `Hsm.java` reads. They include the cluster's
/// profile (its set of rules) and its quirks (the behaviors of CloudHSM that are turned on).
fn describe(id: u64, connection: &Connection) -> Writer {
    let config = connection.config();
    let settings = connection.cluster.profile_settings();
    let quirks: Vec<_> =
        Quirk::ALL.iter().filter(|quirk| settings.has(**quirk)).map(|quirk| quirk.word()).collect();

    Writer::success()
        .number(id)
        .number(config.clear_key_extraction)
        .number(config.ecdh_without_kdf)
        .number(settings.is_fips())
        .bytes(settings.profile.to_string().as_bytes())
        .bytes(quirks.join(" ").as_bytes())
}

pub(crate) fn get(id: u64) -> Result<Arc<Connection>> {
    CONNECTIONS.read().unwrap_or_else(PoisonError::into_inner).get(&id).cloned().ok_or_else(malformed)
}

/// Closes a connection. The nodes then delete the connection's session keys.
pub(crate) fn close(id: u64) {
    lock_table().remove(&id);
}

pub(crate) fn close_all() {
    lock_table().clear();
}

fn lock_table() -> RwLockWriteGuard<'static, Table> {
    CONNECTIONS.write().unwrap_or_else(PoisonError::into_inner)
}

/// Loads the configuration file that the message names, applies its logging settings, and returns its first
/// cluster. If the message names no file, the default locations are searched.
fn load_config_file(message: &mut Reader<'_>) -> Result<ClusterConfig> {
    let config = match message.optional_string()? {
        Some(file) => Config::from_file(Path::new(&file))?,
        None => Config::load(Caller::Library { files: &[CLOUDHSM_JCE_FILE] })?,
    };

    if let Some(logging) = &config.logging {
        process_log::configured(logging);
    }
    Ok(config.clusters.into_iter().next().expect("a file without a cluster is refused"))
}

/// Reads the configuration that an application has built as a `CloudHsmProviderConfig`, and applies its
/// logging settings.
fn read_config(message: &mut Reader<'_>) -> Result<ClusterConfig> {
    let name = message.required_string()?;
    let ca = PathBuf::from(message.required_string()?);
    let checks_availability = message.flag()?;
    let availability = if checks_availability { Availability::ByProfile } else { Availability::OneNode };

    let node_count: usize = message.number()?;
    let mut nodes = Vec::new();
    for _ in 0..node_count {
        nodes.push(Endpoint::Tcp { host: message.required_string()?, port: message.number()? });
    }

    process_log::configured(&Logging {
        log_type: message.optional_string()?,
        log_file: message.optional_string()?.map(PathBuf::from),
        log_level: message.optional_string()?,
        log_interval: message.optional_string()?,
    });

    let tls = Tls::load(TlsFiles { ca, own: None, tls12: false }).map_err(|error| {
        let hint = "pass withHsmCAFilePath the certificate of the CA that signed the cluster's certificate";
        Error::new(ReturnCode::GENERAL_ERROR, format!("{error}: {hint}"))
    })?;
    Ok(ClusterConfig { tls: Some(tls), availability, ..ClusterConfig::new(name, nodes) })
}
