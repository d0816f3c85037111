//! The object that an `NCRYPT_PROV_HANDLE` refers to.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use strongroom_client::{CLOUDHSM_KSP_FILE, Caller, ClusterConfig, Config, process_log};

use crate::algorithm::Algorithm;
use crate::credentials::Credentials;
use crate::error::{KspError, Result};
use crate::flags::{self, MACHINE_KEY, OVERWRITE_KEY, PERSIST, PERSIST_ONLY};
use crate::hsm::Hsm;
use crate::key::Key;
use crate::property::{DIALOG_PROPERTIES, USE_CONTEXT, encode_dwords, encode_string};

/// The provider's names, as in AWS's Client SDK 5 and Client SDK 3.
pub const NAMES: [&str; 2] = ["CloudHSM Key Storage Provider", "Cavium Key Storage Provider"];

/// `NCRYPT_MAX_KEY_NAME_LENGTH`, in UTF-16 code units.
const MAX_NAME_LEN: u32 = 512;
/// `NCRYPT_IMPL_HARDWARE_FLAG`: the provider reports that it keeps its keys in hardware.
const HARDWARE: u32 = 1;
/// The value with which a property says that a feature is supported.
const SUPPORTED: u32 = 1;
/// The provider's version, 1.0, with the major version in the high word.
const VERSION: u32 = 1 << 16;

/// An open provider, which is logged in to a cluster.
pub struct Provider {
    name: &'static str,
    hsm: Arc<Hsm>,
    /// The value of the property [`USE_CONTEXT`], which is stored only so that the caller can read it back.
    use_context: Mutex<Option<Vec<u8>>>,
}

impl Provider {
    /// Reads the configuration, and logs in to its first cluster. `name` must be one of [`NAMES`], and
    /// defaults to the first.
    pub fn open(
        name: Option<&str>,
        flags: u32,
        credentials: impl FnOnce() -> Result<Credentials>,
    ) -> Result<Self> {
        flags::check(flags, flags::NONE)?;
        let name = NAMES
            .into_iter()
            .find(|known| name.is_none_or(|name| name.eq_ignore_ascii_case(known)))
            .ok_or(KspError::InvalidParameter)?;

        let cluster = load_cluster_config()?;
        let hsm = Hsm::log_in(cluster, credentials()?)?;
        Ok(Self { name, hsm, use_context: Mutex::default() })
    }

    /// Returns the value of a property, encoded as Windows expects it.
    pub fn property(&self, name: &str, flags: u32) -> Result<Vec<u8>> {
        flags::check(flags, PERSIST_ONLY)?;

        Ok(match name {
            "Impl Type" => encode_dwords(&[HARDWARE]),
            "Max Name Length" => encode_dwords(&[MAX_NAME_LEN]),
            "Name" => encode_string(self.name),
            "Security Descr Support" => encode_dwords(&[SUPPORTED]),
            USE_CONTEXT => self.use_context().clone().ok_or(KspError::NotFound)?,
            "Version" => encode_dwords(&[VERSION]),
            _ => return Err(KspError::NotSupported),
        })
    }

    /// Sets a property. Only the properties for dialogs are accepted, and they have no effect on the
    /// provider.
    pub fn set_property(&self, name: &str, value: &[u8], flags: u32) -> Result<()> {
        flags::check(flags, PERSIST | PERSIST_ONLY)?;
        if !DIALOG_PROPERTIES.contains(&name) {
            return Err(KspError::NotSupported);
        }

        if name == USE_CONTEXT {
            *self.use_context() = if value.is_empty() { None } else { Some(value.to_vec()) };
        }
        Ok(())
    }

    /// Opens the private key whose label is `name`. Fails unless exactly one key has that label.
    pub fn open_key(&self, name: String, flags: u32) -> Result<Key> {
        flags::check(flags, MACHINE_KEY)?;
        check_name(&name)?;

        let [found] = &self.hsm.find(Some(&name))?[..] else { return Err(KspError::BadKeyset) };
        let key = self.hsm.open(found)?;
        Ok(Key::from_existing(Arc::clone(&self.hsm), key, name, flags))
    }

    /// Creates a key object, whose key pair [`Key::finalize`] generates later. A key with no name or an empty
    /// name is ephemeral.
    pub fn create_key(&self, algorithm: &str, name: Option<String>, flags: u32) -> Result<Key> {
        flags::check(flags, MACHINE_KEY | OVERWRITE_KEY)?;
        let algorithm = Algorithm::from_name(algorithm)?;

        let name = name.filter(|name| !name.is_empty());
        if let Some(name) = &name {
            check_name(name)?;
            if flags & OVERWRITE_KEY == 0 && !self.hsm.find(Some(name))?.is_empty() {
                return Err(KspError::Exists);
            }
        }
        Ok(Key::new(Arc::clone(&self.hsm), algorithm, name, flags))
    }

    /// Returns the name and algorithm of each private token key. Keys are left out if the provider doesn't
    /// support their algorithm, or if their label isn't a valid key name.
    pub fn keys(&self) -> Result<Vec<(String, Algorithm)>> {
        let mut keys = Vec::new();

        for found in self.hsm.find(None)? {
            let key = match self.hsm.open(&found) {
                Ok(key) => key,
                // Skip a key with an unsupported algorithm, and a key that another client has deleted since
                // the search (`BadKeyset`).
                Err(KspError::NotSupported | KspError::BadKeyset) => continue,
                Err(error) => return Err(error),
            };

            if let Ok(name) = str::from_utf8(&key.description.label)
                && check_name(name).is_ok()
            {
                keys.push((name.to_owned(), key.description.algorithm));
            }
        }
        Ok(keys)
    }

    fn use_context(&self) -> MutexGuard<'_, Option<Vec<u8>>> {
        self.use_context.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Loads the client's configuration, applies its logging settings, and returns its first cluster.
fn load_cluster_config() -> Result<ClusterConfig> {
    let config = Config::load(Caller::Library { files: &[CLOUDHSM_KSP_FILE] })
        .map_err(|error| KspError::Fail(error.to_string()))?;
    if let Some(logging) = &config.logging {
        process_log::configured(logging);
    }

    let first = config.clusters.into_iter().next();
    first.ok_or_else(|| KspError::Fail("the configuration has no cluster".to_owned()))
}

/// Checks that a key's name isn't empty or too long, and contains no null character.
fn check_name(name: &str) -> Result<()> {
    let is_valid = (1..=MAX_NAME_LEN as usize).contains(&name.encode_utf16().count()) && !name.contains('\0');
    if is_valid { Ok(()) } else { Err(KspError::InvalidParameter) }
}
