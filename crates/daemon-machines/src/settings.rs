//! Reads and writes `store.json`, the file with a data directory's settings for etcd. Also connects to etcd
//! with those settings.

use std::fs;
use std::io::ErrorKind;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use strongroom_crypto::random;
use strongroom_daemon_control::StoreSettings;
use strongroom_daemon_home::{Home, HomeError, files};
use strongroom_store::etcd::{DaemonId, EtcdClient};

/// The reasons why the daemon can't connect to etcd.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    #[cfg(not(feature = "etcd"))]
    #[error(
        "this build of strongroom can't use etcd: install a package, or compile it with `--features etcd`"
    )]
    NotCompiled,
    #[cfg(not(feature = "etcd"))]
    #[error(
        "clusters in etcd need Linux: run their daemons there, and connect this machine's applications over TLS"
    )]
    NeedsLinux,
    #[cfg(feature = "etcd")]
    #[error("a certificate for etcd and its private key belong together: specify both")]
    IncompleteClientCertificate,
    #[cfg(feature = "etcd")]
    #[error(transparent)]
    Address(#[from] strongroom_etcd::AddressError),
    #[cfg(feature = "etcd")]
    #[error(transparent)]
    Connection(#[from] strongroom_etcd::ConnectError),
}

/// The content of `store.json`.
#[derive(Serialize, Deserialize)]
struct StoreFile {
    /// The ID that distinguishes this machine's daemon from the others, as 32 hexadecimal digits.
    daemon: String,
    #[serde(flatten)]
    settings: StoreSettings,
}

/// The ways in which `store.json` can be corrupt.
#[derive(Debug, thiserror::Error)]
enum SettingsError {
    #[error("it doesn't say where etcd is ({0}): restore a copy of it")]
    Json(serde_json::Error),
    /// The daemon's ID in the file is malformed. Holds the ID's text.
    #[error("{0:?} isn't the id of a daemon: restore a copy of the file")]
    DaemonId(String),
}

/// Reads a data directory's settings for etcd, and its daemon's ID. Returns `None` if the data directory
/// doesn't use etcd.
pub(super) fn load(home: &Home) -> Result<Option<(StoreSettings, DaemonId)>, HomeError> {
    let path = home.store_settings();
    let json = match fs::read(&path) {
        Ok(json) => json,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(HomeError::io("read", &path, error)),
    };

    parse(&json).map(Some).map_err(|error| HomeError::damaged(&path, error))
}

fn parse(json: &[u8]) -> Result<(StoreSettings, DaemonId), SettingsError> {
    let file: StoreFile = serde_json::from_slice(json).map_err(SettingsError::Json)?;
    let id = parse_daemon_id(&file.daemon).ok_or(SettingsError::DaemonId(file.daemon))?;
    Ok((file.settings, id))
}

fn parse_daemon_id(text: &str) -> Option<DaemonId> {
    Some(DaemonId(strongroom_model::parse_hex(text)?.try_into().ok()?))
}

/// Writes a data directory's settings for etcd, and returns its daemon's ID. Keeps the ID in an existing
/// file, and generates a new ID otherwise.
pub(super) fn save(settings: &StoreSettings, home: &Home) -> Result<DaemonId, HomeError> {
    let id = match load(home)? {
        Some((_, id)) => id,
        None => DaemonId(random::bytes()),
    };

    let path = home.store_settings();
    let file = StoreFile { daemon: id.to_string(), settings: settings.clone() };
    let json = serde_json::to_vec_pretty(&file).map_err(|error| HomeError::io("encode", &path, error))?;
    files::replace(&path, &json, files::PRIVATE).map_err(|error| HomeError::io("write", &path, error))?;
    Ok(id)
}

/// Connects to etcd, with a client certificate if the settings name one.
#[cfg(feature = "etcd")]
pub(super) fn connect(settings: &StoreSettings) -> Result<Arc<dyn EtcdClient>, ConnectError> {
    let client_certificate = match (&settings.cert_file, &settings.key_file) {
        (Some(certificate), Some(key)) => Some((certificate.clone(), key.clone())),
        (None, None) => None,
        _ => return Err(ConnectError::IncompleteClientCertificate),
    };

    let address = parse_address(settings)?;
    let tls_files = strongroom_etcd::TlsFiles { ca: settings.ca_file.clone(), own: client_certificate };
    let connection = strongroom_etcd::Connection::open(&address, &tls_files)?;
    Ok(Arc::new(connection))
}

/// Returns the prefix of all etcd keys that this daemon uses. The configured address includes that prefix.
#[cfg(feature = "etcd")]
pub(super) fn key_prefix(settings: &StoreSettings) -> Result<String, ConnectError> {
    Ok(parse_address(settings)?.prefix)
}

/// Returns the network address of the first etcd member, or `None` if the settings have no valid address.
#[cfg(feature = "etcd")]
pub(super) fn first_member(settings: &StoreSettings) -> Option<String> {
    parse_address(settings).ok()?.members.into_iter().next()
}

#[cfg(feature = "etcd")]
fn parse_address(settings: &StoreSettings) -> Result<strongroom_etcd::EtcdAddress, ConnectError> {
    Ok(settings.etcd.parse()?)
}

#[cfg(not(feature = "etcd"))]
pub(super) fn connect(_: &StoreSettings) -> Result<Arc<dyn EtcdClient>, ConnectError> {
    Err(unsupported_error())
}

#[cfg(not(feature = "etcd"))]
pub(super) fn key_prefix(_: &StoreSettings) -> Result<String, ConnectError> {
    Err(unsupported_error())
}

#[cfg(not(feature = "etcd"))]
pub(super) fn first_member(_: &StoreSettings) -> Option<String> {
    None
}

/// Returns the error for a build without the feature `etcd`. That feature is available only on Linux, so
/// recompiling helps only there.
#[cfg(not(feature = "etcd"))]
fn unsupported_error() -> ConnectError {
    if strongroom_os::IS_LINUX { ConnectError::NotCompiled } else { ConnectError::NeedsLinux }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_home_directory_keeps_its_id_when_etcd_moves() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("home"));
        home.prepare().unwrap();
        assert!(load(&home).unwrap().is_none());
        let settings = |etcd: &str| StoreSettings { etcd: etcd.to_owned(), ..StoreSettings::default() };
        let id = save(&settings("etcd://a"), &home).unwrap();
        assert_eq!(save(&settings("etcd://b"), &home).unwrap(), id);
        assert_eq!(load(&home).unwrap(), Some((settings("etcd://b"), id)));
        let text = fs::read_to_string(home.store_settings()).unwrap();
        let damaged = |from: &str, to: &str| {
            fs::write(home.store_settings(), text.replacen(from, to, 1)).unwrap();
            match load(&home) {
                Err(HomeError::DamagedSettings { file, problem }) if file == home.store_settings() => {
                    *problem.downcast::<SettingsError>().unwrap()
                }
                other => panic!("{other:?}"),
            }
        };
        assert!(matches!(damaged(&id.to_string(), "12"), SettingsError::DaemonId(_)));
        assert!(matches!(damaged("etcd", "ectd"), SettingsError::Json(_)));
    }
}
