//! Stores the users and objects of a token in SoftHSM mode, in which Strongroom is a drop-in replacement for
//! SoftHSM. A token that Strongroom has created has a store of its own. A token that SoftHSM wrote is
//! *imported*: it's served from SoftHSM's files, and its changes are saved in a separate file.

mod error;
mod imported;
mod migration;
mod store;

use std::sync::Arc;

use strongroom_cluster::{CertificateSource, Cluster, ClusterError, CreateOptions, SystemClock};
use strongroom_crypto::password::HashCost;
use strongroom_crypto::seal::SealingKey;
use strongroom_daemon_control::ObjectSummary;
use strongroom_model::{CloudHsmOptions, Profile, Role, UserName};
use strongroom_node::Clock;
use strongroom_os::files;
use strongroom_softhsm_files::TokenDirectory;
use strongroom_store::{FileStore, MemoryStore, Store};
use strongroom_wire::token_gate::{CLUSTER, NODES};

pub use self::error::TokenServiceError;
use self::imported::ImportedToken;
use self::store::TokenStore;
use crate::manager::inspection::object_summary;

/// The storage of a token, depending on which program has created the token.
pub(crate) enum Storage {
    Strongroom { store: Arc<TokenStore>, root_key: Box<SealingKey>, is_new: bool },
    SoftHsm(Arc<ImportedToken>),
}

impl Storage {
    /// Opens a token. A writable directory without a token gets a new root key and an empty store.
    pub(crate) fn open(directory: &TokenDirectory, is_writable: bool) -> Result<Self, TokenServiceError> {
        if directory.is_written_by_softhsm() {
            return ImportedToken::read(directory).map(Self::SoftHsm);
        }

        let is_new = is_writable && !directory.has_token() && !has_cluster(directory);
        let (file, root_key) = if is_new { create_files(directory)? } else { open_files(directory)? };
        Ok(Self::Strongroom {
            store: Arc::new(TokenStore { file, is_writable }),
            root_key: Box::new(root_key),
            is_new,
        })
    }

    /// Returns the store to pass to [`Self::open_cluster`].
    pub(crate) fn store(&self) -> Arc<dyn Store> {
        match self {
            Self::Strongroom { store, .. } => store.clone(),
            Self::SoftHsm(_) => Arc::new(MemoryStore::default()),
        }
    }

    /// Opens the token's cluster in `store`, or creates it for a new or an imported token.
    pub(crate) fn open_cluster(
        &self,
        store: Arc<dyn Store>,
        clock: Arc<dyn Clock>,
    ) -> Result<Cluster, TokenServiceError> {
        Ok(match self {
            Self::Strongroom { root_key, is_new: true, .. } => {
                Cluster::create(store, &uninitialized(), root_key, clock, HashCost::Fast)?
            }
            Self::Strongroom { root_key, .. } => Cluster::open(store, root_key, clock, HashCost::Fast)?,
            Self::SoftHsm(token) => token.create_cluster(store, clock)?,
        })
    }

    /// Returns whether the token's files still have the content that this process has read or written.
    pub(crate) fn is_current(&self, directory: &TokenDirectory) -> bool {
        match self {
            Self::Strongroom { store, .. } => store.file.is_current() && !directory.is_written_by_softhsm(),
            Self::SoftHsm(token) => token.is_current(),
        }
    }

    /// Returns the token if SoftHSM wrote it.
    pub(crate) fn imported(&self) -> Option<&ImportedToken> {
        match self {
            Self::SoftHsm(token) => Some(token),
            Self::Strongroom { .. } => None,
        }
    }
}

/// Lists the objects of a token, without a daemon and without changing the token's files. For a token that
/// SoftHSM wrote, only the public objects are listed.
///
/// # Errors
///
/// [`TokenServiceError`] if the token is corrupt or missing.
pub fn token_objects(directory: &TokenDirectory) -> Result<Vec<ObjectSummary>, TokenServiceError> {
    let is_writable = false;
    let storage = Storage::open(directory, is_writable)?;
    let cluster = storage.open_cluster(storage.store(), Arc::new(SystemClock))?;

    Ok(cluster.read(|state| {
        state.objects_after(None).map(|(handle, object)| object_summary(handle, object)).collect()
    }))
}

/// Opens a copy of a token's store in memory, so that the file isn't changed. Also returns the root key.
fn open_in_memory(directory: &TokenDirectory) -> Result<(Cluster, SealingKey), TokenServiceError> {
    let (file, root_key) = open_files(directory)?;
    let copy = Arc::new(MemoryStore::from_snapshot(file.load()?));
    Ok((Cluster::open(copy, &root_key, Arc::new(SystemClock), HashCost::Fast)?, root_key))
}

/// Returns whether a token's store has any commit. A daemon that was killed early leaves an empty store.
fn has_cluster(directory: &TokenDirectory) -> bool {
    files::status(&directory.store_path()).is_ok_and(|store| store.len > FileStore::EMPTY.len() as u64)
}

/// Returns the name of the cluster's user that stands for the token's security officer (SO) or normal user.
fn user_name(role: Role) -> UserName {
    if role == Role::Admin { UserName::first_officer() } else { UserName::first_user() }
}

fn create_files(directory: &TokenDirectory) -> Result<(FileStore, SealingKey), TokenServiceError> {
    directory.write_atomically(&directory.key_path(), &SealingKey::generate().to_bytes())?;
    directory.write_atomically(&directory.store_path(), FileStore::EMPTY)?;
    open_files(directory)
}

fn open_files(directory: &TokenDirectory) -> Result<(FileStore, SealingKey), TokenServiceError> {
    let root_key = SealingKey::from_bytes(directory.read_key()?).map_err(|_| ClusterError::OtherRoot)?;
    Ok((FileStore::open(&directory.store_path())?, root_key))
}

/// Returns the options for the cluster of a token that isn't initialized yet.
fn uninitialized() -> CreateOptions {
    CreateOptions {
        name: CLUSTER.to_owned(),
        label: None,
        nodes: NODES,
        first_node: 0,
        profile: Profile::Standard,
        cloudhsm_options: CloudHsmOptions::default(),
        officer_password: None,
        officers: Default::default(),
        crypto_users: Vec::new(),
        uninitialized: true,
        password_reset: None,
        certificates: CertificateSource::Nothing,
    }
}
