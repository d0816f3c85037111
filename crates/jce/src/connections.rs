//! Opens and closes connections. Java knows them by numbers, so it can never use one that was freed.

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

static OPEN: RwLock<Table> = RwLock::new(BTreeMap::new());
static LAST_NUMBER: AtomicU64 = AtomicU64::new(0);

/// Answers `Connections.java`. The connection with the number `earlier` serves again if nothing has changed.
pub(crate) fn open(earlier: u64, message: &mut Reader<'_>) -> Result<Writer> {
    process_log::set_up();
    trace_file::set_up();

    let mut config = if message.flag()? { config_by_code(message)? } else { config_in_file(message)? };
    config.clear_key_extraction |= message.flag()?;
    config.ecdh_without_kdf |= message.flag()?;
    strongroom_client::hold_output_files();

    let pin = Some(message.blob()?).filter(|pin| !pin.is_empty());
    let (number, connection) = match get(earlier) {
        Ok(connection) if connection.serves(&config, pin.as_ref()) => (earlier, connection),
        _ => (LAST_NUMBER.fetch_add(1, Ordering::Relaxed) + 1, Arc::new(Connection::open(config, pin)?)),
    };
    table().insert(number, Arc::clone(&connection));

    let (config, settings) = (connection.config(), connection.cluster.profile_settings());
    let quirks = Quirk::ALL.iter().filter(|quirk| settings.has(**quirk)).map(|quirk| quirk.word());
    Ok(Writer::success()
        .number(number)
        .number(config.clear_key_extraction)
        .number(config.ecdh_without_kdf)
        .number(settings.is_fips())
        .bytes(settings.profile.to_string().as_bytes())
        .bytes(quirks.collect::<Vec<_>>().join(" ").as_bytes()))
}

pub(crate) fn get(number: u64) -> Result<Arc<Connection>> {
    OPEN.read().unwrap_or_else(PoisonError::into_inner).get(&number).cloned().ok_or_else(malformed)
}

/// Closes a connection. The nodes then delete its session keys.
pub(crate) fn close(number: u64) {
    table().remove(&number);
}

pub(crate) fn close_all() {
    table().clear();
}

fn table() -> RwLockWriteGuard<'static, Table> {
    OPEN.write().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the first cluster of the file that the message names, or else of the file that a search finds.
fn config_in_file(message: &mut Reader<'_>) -> Result<ClusterConfig> {
    let config = match message.text()? {
        Some(file) => Config::from_file(Path::new(&file))?,
        None => Config::load(Caller::Library { files: &[CLOUDHSM_JCE_FILE] })?,
    };
    config.logging.iter().for_each(process_log::configured);
    Ok(config.clusters.into_iter().next().expect("a file without a cluster is refused"))
}

/// Reads a `CloudHsmProviderConfig`.
fn config_by_code(message: &mut Reader<'_>) -> Result<ClusterConfig> {
    let name = message.text()?.ok_or_else(malformed)?;
    let ca = PathBuf::from(message.text()?.ok_or_else(malformed)?);
    let availability = if message.flag()? { Availability::ByProfile } else { Availability::OneNode };
    let count: usize = message.number()?;
    let server =
        |_| Ok(Endpoint::Tcp { host: message.text()?.ok_or_else(malformed)?, port: message.number()? });
    let nodes = (0..count).map(server).collect::<Result<_>>()?;
    process_log::configured(&Logging {
        log_type: message.text()?,
        log_file: message.text()?.map(PathBuf::from),
        log_level: message.text()?,
        log_interval: message.text()?,
    });
    let tls = Tls::load(TlsFiles { ca, own: None, tls12: false }).map_err(|error| {
        let advice = "give withHsmCAFilePath the certificate of the CA that signed the cluster's";
        Error::new(ReturnCode::GENERAL_ERROR, format!("{error}: {advice}"))
    })?;
    Ok(ClusterConfig { tls: Some(tls), availability, ..ClusterConfig::new(name, nodes) })
}
