//! `store.json`: where the clusters of a home directory are, if not in it.

use std::fs;
use std::io::ErrorKind;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use strongroom_crypto::random;
use strongroom_daemon_control::StoreSettings;
use strongroom_daemon_home::{Home, HomeError, files};
use strongroom_store::etcd::{DaemonId, EtcdClient};

/// Why the daemon can't connect to etcd.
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
    #[error("a certificate for etcd and its private key belong together: name both")]
    HalfCertificate,
    #[cfg(feature = "etcd")]
    #[error(transparent)]
    Address(#[from] strongroom_etcd::AddressError),
    #[cfg(feature = "etcd")]
    #[error(transparent)]
    Connection(#[from] strongroom_etcd::ConnectError),
}

/// The file's content.
#[derive(Serialize, Deserialize)]
struct StoreFile {
    /// Identifies this daemon among those of other machines: 32 hex digits.
    daemon: String,
    #[serde(flatten)]
    settings: StoreSettings,
}

/// Why `store.json` can't be read.
#[derive(Debug, thiserror::Error)]
enum SettingsError {
    #[error("it doesn't say where etcd is ({0}): restore a copy of it")]
    Json(serde_json::Error),
    #[error("{0:?} isn't the id of a daemon: restore a copy of the file")]
    DaemonId(String),
}

/// Reads the settings of a home directory, and the daemon's id. Returns `None` if its clusters are in it.
pub(super) fn load(home: &Home) -> Result<Option<(StoreSettings, DaemonId)>, HomeError> {
    let path = home.store_settings();
    let text = match fs::read(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(HomeError::io("read", &path, error)),
    };
    let problem = |problem| HomeError::damaged(&path, problem);
    let file: StoreFile =
        serde_json::from_slice(&text).map_err(|error| problem(SettingsError::Json(error)))?;
    let id = id_from(&file.daemon).ok_or_else(|| problem(SettingsError::DaemonId(file.daemon)))?;
    Ok(Some((file.settings, id)))
}

/// Writes the settings of a home directory. Returns the daemon's id, which is new unless the file has one.
pub(super) fn save(settings: &StoreSettings, home: &Home) -> Result<DaemonId, HomeError> {
    let id = load(home)?.map_or_else(|| DaemonId(random::bytes()), |(_, id)| id);
    let path = home.store_settings();
    let file = StoreFile { daemon: id.to_string(), settings: settings.clone() };
    let text = serde_json::to_vec_pretty(&file).map_err(|error| HomeError::io("encode", &path, error))?;
    files::replace(&path, &text, files::PRIVATE).map_err(|error| HomeError::io("write", &path, error))?;
    Ok(id)
}

/// Connects to etcd.
#[cfg(feature = "etcd")]
pub(super) fn connect(settings: &StoreSettings) -> Result<Arc<dyn EtcdClient>, ConnectError> {
    let own = match (&settings.cert_file, &settings.key_file) {
        (Some(certificate), Some(key)) => Some((certificate.clone(), key.clone())),
        (None, None) => None,
        _ => return Err(ConnectError::HalfCertificate),
    };
    let address = address(settings)?;
    let files = strongroom_etcd::TlsFiles { ca: settings.ca_file.clone(), own };
    let connection = strongroom_etcd::Connection::open(&address, &files)?;
    Ok(Arc::new(connection))
}

/// Returns the beginning of all keys in etcd.
#[cfg(feature = "etcd")]
pub(super) fn prefix(settings: &StoreSettings) -> Result<String, ConnectError> {
    Ok(address(settings)?.prefix)
}

/// Returns a member's address, for [`own_address`](super::stores::own_address).
#[cfg(feature = "etcd")]
pub(super) fn member(settings: &StoreSettings) -> Option<String> {
    address(settings).ok()?.members.into_iter().next()
}

#[cfg(feature = "etcd")]
fn address(settings: &StoreSettings) -> Result<strongroom_etcd::EtcdAddress, ConnectError> {
    Ok(settings.etcd.parse()?)
}

#[cfg(not(feature = "etcd"))]
pub(super) fn connect(_: &StoreSettings) -> Result<Arc<dyn EtcdClient>, ConnectError> {
    Err(unavailable())
}

#[cfg(not(feature = "etcd"))]
pub(super) fn prefix(_: &StoreSettings) -> Result<String, ConnectError> {
    Err(unavailable())
}

#[cfg(not(feature = "etcd"))]
pub(super) fn member(_: &StoreSettings) -> Option<String> {
    None
}

#[cfg(not(feature = "etcd"))]
fn unavailable() -> ConnectError {
    if strongroom_os::IS_LINUX { ConnectError::NotCompiled } else { ConnectError::NeedsLinux }
}

fn id_from(text: &str) -> Option<DaemonId> {
    Some(DaemonId(strongroom_model::parse_hex(text)?.try_into().ok()?))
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
