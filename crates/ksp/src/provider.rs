//! The object behind a provider's handle.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use strongroom_client::{CLOUDHSM_KSP_FILE, Caller, Config, process_log};

use crate::algorithm::Algorithm;
use crate::credentials::Credentials;
use crate::error::{KspError, Result};
use crate::flags::{self, MACHINE_KEY, OVERWRITE_KEY, PERSIST, PERSIST_ONLY};
use crate::hsm::Hsm;
use crate::key::Key;
use crate::property::{FOR_DIALOGS, USE_CONTEXT, numbers, text};

/// The names of the provider in AWS's Client SDK 5 and 3.
pub const NAMES: [&str; 2] = ["CloudHSM Key Storage Provider", "Cavium Key Storage Provider"];

/// `NCRYPT_MAX_KEY_NAME_LENGTH`, in units of UTF-16.
const MAX_NAME_LENGTH: u32 = 512;
/// `NCRYPT_IMPL_HARDWARE_FLAG`.
const HARDWARE: u32 = 1;
/// Version 1.0, with the major version in the high word.
const VERSION: u32 = 1 << 16;

/// The provider under one of its names, with a login.
pub struct Provider {
    name: &'static str,
    hsm: Arc<Hsm>,
    use_context: Mutex<Option<Vec<u8>>>,
}

impl Provider {
    /// Reads the configuration, and logs in to its first cluster. Without a name, it has the first of
    /// [`NAMES`].
    pub fn open(
        name: Option<&str>,
        flags: u32,
        credentials: impl FnOnce() -> Result<Credentials>,
    ) -> Result<Self> {
        flags::check(flags, 0)?;
        let is_asked = |known: &&str| name.is_none_or(|name| name.eq_ignore_ascii_case(known));
        let name = NAMES.into_iter().find(is_asked).ok_or(KspError::InvalidParameter)?;
        let config = Config::load(Caller::Library { files: &[CLOUDHSM_KSP_FILE] })
            .map_err(|error| KspError::Fail(error.to_string()))?;
        if let Some(logging) = &config.logging {
            process_log::configured(logging);
        }
        let cluster = config.clusters.into_iter().next();
        let cluster = cluster.ok_or_else(|| KspError::Fail("the configuration has no cluster".to_owned()))?;
        Ok(Self { name, hsm: Hsm::log_in(cluster, credentials()?)?, use_context: Mutex::default() })
    }

    /// Returns the value of a property.
    pub fn property(&self, name: &str, flags: u32) -> Result<Vec<u8>> {
        flags::check(flags, PERSIST_ONLY)?;
        Ok(match name {
            "Impl Type" => numbers(&[HARDWARE]),
            "Max Name Length" => numbers(&[MAX_NAME_LENGTH]),
            "Name" => text(self.name),
            "Security Descr Support" => numbers(&[1]),
            USE_CONTEXT => self.use_context().clone().ok_or(KspError::NotFound)?,
            "Version" => numbers(&[VERSION]),
            _ => return Err(KspError::NotSupported),
        })
    }

    /// Accepts the properties that have no effect, and refuses all others.
    pub fn set_property(&self, name: &str, value: &[u8], flags: u32) -> Result<()> {
        flags::check(flags, PERSIST | PERSIST_ONLY)?;
        if name == USE_CONTEXT {
            *self.use_context() = (!value.is_empty()).then(|| value.to_vec());
        }
        if FOR_DIALOGS.contains(&name) { Ok(()) } else { Err(KspError::NotSupported) }
    }

    /// Opens the only private key that has this name as its label.
    pub fn open_key(&self, name: String, flags: u32) -> Result<Key> {
        flags::check(flags, MACHINE_KEY)?;
        check_name(&name)?;
        let [key] = &self.hsm.find(Some(&name))?[..] else { return Err(KspError::BadKeyset) };
        Ok(Key::opened(Arc::clone(&self.hsm), self.hsm.open(key)?, name, flags))
    }

    /// Begins a key, which [`Key::finalize`] generates. Without a name, or with an empty one, it's ephemeral.
    pub fn create_key(&self, algorithm: &str, name: Option<String>, flags: u32) -> Result<Key> {
        flags::check(flags, MACHINE_KEY | OVERWRITE_KEY)?;
        let algorithm = Algorithm::named(algorithm)?;
        let name = name.filter(|name| !name.is_empty());
        if let Some(name) = &name {
            check_name(name)?;
            if flags & OVERWRITE_KEY == 0 && !self.hsm.find(Some(name))?.is_empty() {
                return Err(KspError::Exists);
            }
        }
        Ok(Key::new(Arc::clone(&self.hsm), algorithm, name, flags))
    }

    /// Returns the names and algorithms of the keys, without those for which Windows has no name or
    /// algorithm.
    pub fn keys(&self) -> Result<Vec<(String, Algorithm)>> {
        let mut keys = Vec::new();
        for found in self.hsm.find(None)? {
            let key = match self.hsm.open(&found) {
                // Somebody may have deleted the key since the search.
                Err(KspError::NotSupported | KspError::BadKeyset) => continue,
                key => key?,
            };
            let name = str::from_utf8(&key.description.label).ok().filter(|name| check_name(name).is_ok());
            keys.extend(name.map(|name| (name.to_owned(), key.description.algorithm)));
        }
        Ok(keys)
    }

    fn use_context(&self) -> MutexGuard<'_, Option<Vec<u8>>> {
        self.use_context.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn check_name(name: &str) -> Result<()> {
    let is_valid =
        (1..=MAX_NAME_LENGTH as usize).contains(&name.encode_utf16().count()) && !name.contains('\0');
    if is_valid { Ok(()) } else { Err(KspError::InvalidParameter) }
}
