//! `store.json`: where the clusters of a home directory are, if not in it.

use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use strongroom_crypto::random;
use strongroom_store::etcd::{DaemonId, EtcdClient};

use crate::config::ConfigError;
use crate::home::files;
use crate::{Home, ServeError};

/// The address of etcd, and the certificates for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoreSettings {
    /// The address: `etcd://HOST:PORT`, with commas between several members, and the beginning of the keys after a slash.
    pub etcd: String,
    /// The certificates of the authorities that can certify members of etcd.
    #[serde(default)]
    pub ca_file: Option<PathBuf>,
    /// The daemon's own certificate for etcd, if it asks for one.
    #[serde(default)]
    pub cert_file: Option<PathBuf>,
    /// The private key of that certificate.
    #[serde(default)]
    pub key_file: Option<PathBuf>,
}

/// Why the daemon can't connect to etcd.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    #[cfg(not(feature = "etcd"))]
    #[error(
        "this build of strongroom can't use etcd: install a package, or compile it with `--features etcd`"
    )]
    NotCompiled,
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

impl StoreSettings {
    /// Reads the settings of a home directory, and the daemon's id. Returns `None` if its clusters are in it.
    pub(super) fn load(home: &Home) -> Result<Option<(Self, DaemonId)>, ServeError> {
        let path = home.store_settings();
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(ServeError::io("read", &path, error)),
        };
        let problem = |problem| ServeError::Config { file: path.clone(), problem };
        let file: StoreFile = serde_json::from_slice(&text)
            .map_err(|error| problem(ConfigError::DamagedStoreSettings(error)))?;
        let id = id_from(&file.daemon).ok_or_else(|| problem(ConfigError::DamagedDaemonId(file.daemon)))?;
        Ok(Some((file.settings, id)))
    }

    /// Writes the settings of a home directory. Returns the daemon's id, which is new unless the file has one.
    pub(super) fn store(&self, home: &Home) -> Result<DaemonId, ServeError> {
        let id = Self::load(home)?.map_or_else(|| DaemonId(random::bytes()), |(_, id)| id);
        let path = home.store_settings();
        let file = StoreFile { daemon: id.to_string(), settings: self.clone() };
        let text =
            serde_json::to_vec_pretty(&file).map_err(|error| ServeError::io("encode", &path, error))?;
        files::replace(&path, &text, files::PRIVATE)
            .map_err(|error| ServeError::io("write", &path, error))?;
        Ok(id)
    }

    /// Connects to etcd.
    #[cfg(feature = "etcd")]
    pub(super) fn connect(&self) -> Result<Arc<dyn EtcdClient>, ConnectError> {
        let own = match (&self.cert_file, &self.key_file) {
            (Some(certificate), Some(key)) => Some((certificate.clone(), key.clone())),
            (None, None) => None,
            _ => return Err(ConnectError::HalfCertificate),
        };
        let address = self.address()?;
        let files = strongroom_etcd::TlsFiles { ca: self.ca_file.clone(), own };
        let connection = strongroom_etcd::Connection::open(&address, &files)?;
        Ok(Arc::new(connection))
    }

    /// Returns the beginning of all keys in etcd.
    #[cfg(feature = "etcd")]
    pub(super) fn prefix(&self) -> Result<String, ConnectError> {
        Ok(self.address()?.prefix)
    }

    /// Returns a member's address, for [`own_address`](super::stores::own_address).
    #[cfg(feature = "etcd")]
    pub(super) fn member(&self) -> Option<String> {
        self.address().ok()?.members.into_iter().next()
    }

    #[cfg(feature = "etcd")]
    fn address(&self) -> Result<strongroom_etcd::EtcdAddress, ConnectError> {
        Ok(self.etcd.parse()?)
    }

    #[cfg(not(feature = "etcd"))]
    pub(super) fn connect(&self) -> Result<Arc<dyn EtcdClient>, ConnectError> {
        Err(ConnectError::NotCompiled)
    }

    #[cfg(not(feature = "etcd"))]
    pub(super) fn prefix(&self) -> Result<String, ConnectError> {
        Err(ConnectError::NotCompiled)
    }

    #[cfg(not(feature = "etcd"))]
    pub(super) fn member(&self) -> Option<String> {
        None
    }
}

fn id_from(text: &str) -> Option<DaemonId> {
    let mut id = [0; 16];
    if text.len() != 32 || !text.is_ascii() {
        return None;
    }
    for (at, byte) in id.iter_mut().enumerate() {
        *byte = u8::from_str_radix(&text[2 * at..2 * at + 2], 16).ok()?;
    }
    Some(DaemonId(id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_home_directory_keeps_its_id_when_etcd_moves() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("home"));
        home.prepare().unwrap();
        assert!(StoreSettings::load(&home).unwrap().is_none());
        let settings = |etcd: &str| StoreSettings { etcd: etcd.to_owned(), ..StoreSettings::default() };
        let id = settings("etcd://a").store(&home).unwrap();
        assert_eq!(settings("etcd://b").store(&home).unwrap(), id);
        assert_eq!(StoreSettings::load(&home).unwrap(), Some((settings("etcd://b"), id)));
        let text = fs::read_to_string(home.store_settings()).unwrap();
        let damaged = |from: &str, to: &str| {
            fs::write(home.store_settings(), text.replacen(from, to, 1)).unwrap();
            match StoreSettings::load(&home) {
                Err(ServeError::Config { file, problem }) if file == home.store_settings() => problem,
                other => panic!("{other:?}"),
            }
        };
        assert!(matches!(damaged(&id.to_string(), "12"), ConfigError::DamagedDaemonId(_)));
        assert!(matches!(damaged("etcd", "ectd"), ConfigError::DamagedStoreSettings(_)));
    }
}
