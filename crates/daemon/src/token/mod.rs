//! Where the users and objects of a token in SoftHSM's place are stored.

mod error;
mod imported;
mod migration;
mod store;

use std::sync::Arc;

use strongroom_cluster::{Cluster, ClusterError, CreateOptions, Issue, SystemClock};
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

/// The files of a token, by who has created it.
pub(crate) enum Storage {
    Strongroom { store: Arc<TokenStore>, root: Box<SealingKey>, is_new: bool },
    SoftHsm(Arc<ImportedToken>),
}

impl Storage {
    /// Reads a token. An empty directory gets a root key and an empty store.
    pub(crate) fn open(directory: &TokenDirectory, is_writable: bool) -> Result<Self, TokenServiceError> {
        if directory.is_of_softhsm() {
            return ImportedToken::read(directory).map(Self::SoftHsm);
        }

        let is_new = is_writable && !directory.has_token() && !has_cluster(directory);
        let (file, root) = if is_new { create_files(directory)? } else { open_files(directory)? };
        Ok(Self::Strongroom {
            store: Arc::new(TokenStore { file, is_writable }),
            root: Box::new(root),
            is_new,
        })
    }

    /// Returns a store for [`Self::open_cluster`].
    pub(crate) fn store(&self) -> Arc<dyn Store> {
        match self {
            Self::Strongroom { store, .. } => store.clone(),
            Self::SoftHsm(_) => Arc::new(MemoryStore::default()),
        }
    }

    pub(crate) fn open_cluster(
        &self,
        store: Arc<dyn Store>,
        clock: Arc<dyn Clock>,
    ) -> Result<Cluster, TokenServiceError> {
        Ok(match self {
            Self::Strongroom { root, is_new: true, .. } => {
                Cluster::create(store, &uninitialized(), root, clock, HashCost::Fast)?
            }
            Self::Strongroom { root, .. } => Cluster::open(store, root, clock, HashCost::Fast)?,
            Self::SoftHsm(token) => token.create_cluster(store, clock)?,
        })
    }

    /// Returns whether the files still have what was read or written.
    pub(crate) fn is_current(&self, directory: &TokenDirectory) -> bool {
        match self {
            Self::Strongroom { store, .. } => store.file.is_current() && !directory.is_of_softhsm(),
            Self::SoftHsm(token) => token.is_current(),
        }
    }

    pub(crate) fn imported(&self) -> Option<&ImportedToken> {
        if let Self::SoftHsm(token) = self { Some(token) } else { None }
    }
}

/// Returns the objects of a token, without a daemon and without changing its files. Of a token that
/// SoftHSM wrote, those are the public ones.
///
/// # Errors
///
/// The token is damaged or missing.
pub fn token_objects(directory: &TokenDirectory) -> Result<Vec<ObjectSummary>, TokenServiceError> {
    let storage = Storage::open(directory, false)?;
    let cluster = storage.open_cluster(storage.store(), Arc::new(SystemClock))?;
    Ok(cluster.read(|state| {
        state.objects_after(None).map(|(handle, object)| object_summary(handle, object)).collect()
    }))
}

fn open_in_memory(directory: &TokenDirectory) -> Result<(Cluster, SealingKey), TokenServiceError> {
    let (file, root) = open_files(directory)?;
    let copy = Arc::new(MemoryStore::holding(file.load()?));
    Ok((Cluster::open(copy, &root, Arc::new(SystemClock), HashCost::Fast)?, root))
}

/// Returns whether a token's store has more than a killed daemon leaves before its first commit.
fn has_cluster(directory: &TokenDirectory) -> bool {
    files::status(&directory.store()).is_ok_and(|store| store.len > FileStore::EMPTY.len() as u64)
}

/// Returns the name of the SO or the user.
fn user_name(role: Role) -> UserName {
    if role == Role::Admin { UserName::first_officer() } else { UserName::first_user() }
}

fn create_files(directory: &TokenDirectory) -> Result<(FileStore, SealingKey), TokenServiceError> {
    directory.add_file(&directory.key(), &SealingKey::generate().to_bytes())?;
    directory.add_file(&directory.store(), FileStore::EMPTY)?;
    open_files(directory)
}

fn open_files(directory: &TokenDirectory) -> Result<(FileStore, SealingKey), TokenServiceError> {
    let root = SealingKey::from_bytes(directory.read_key()?).map_err(|_| ClusterError::OtherRoot)?;
    Ok((FileStore::open(&directory.store())?, root))
}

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
        certificates: Issue::Nothing,
    }
}
