//! Connects and disconnects custom key stores, and keeps the connections to their clusters.
//!
//! To connect a CloudHSM key store, KMS logs in to the customer's cluster as `kmsuser` and replaces that
//! user's password with a random one. The key store's record holds the password *sealed*: encrypted and
//! authenticated with KMS's sealing key.
//!
//! Several machines can share the records. Each machine has its own connections, but only one of them, the
//! leader, performs the steps that change a key store's state.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use strongroom_aws::Exception;
use strongroom_aws::hsm::{Hsm, is_unreachable};
use strongroom_model::{Blob, Error, ReturnCode, UserName};

use super::SECRET_AAD;
use crate::clusters::{CustomerCluster, KMS_USER, PASSWORD_LEN};
use crate::records::{Backing, ConnectionError, ConnectionState, KeyStore};
use crate::state::Entry;
use crate::values::random_hex;
use crate::{Kms, errors};

/// How long other machines may take to notice that a key store was disconnected, and to log out.
const LOGOUT_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay between checks for whether the other machines have logged out.
const LOGOUT_POLL_DELAY: Duration = Duration::from_millis(200);

/// This machine's connection to the cluster of a CloudHSM key store.
///
/// Dropping the last reference to `hsm` logs out, which is a request to the cluster. A `Connection` must
/// therefore be dropped only after the map of connections is unlocked, so that other calls don't wait.
pub(crate) struct Connection {
    hsm: Arc<Hsm>,
    /// The sealed password that the key store's record had when the connection was opened.
    sealed_password: Vec<u8>,
}

/// How far a change of `kmsuser`'s password has progressed.
#[derive(Clone, Copy)]
enum PasswordChange {
    /// The cluster may have either the previous password or the new one.
    Started,
    /// The cluster has the new password.
    Completed,
}

impl Kms {
    /// Returns the connection to the cluster of a connected CloudHSM key store. Opens a new connection after
    /// a restart of the daemon, and after another machine has changed the password.
    pub(crate) fn store_hsm(&self, store_id: &str) -> Result<Arc<Hsm>, Exception> {
        let store = self.records.read().stores.get(store_id).cloned();
        let store = store.filter(|store| store.is_connected()).ok_or_else(cluster_unavailable)?;
        let Backing::Cluster { password, .. } = &store.backing else { return Err(cluster_unavailable()) };

        if let Some(cached) = self.connections.lock().get(store_id)
            && cached.sealed_password == *password
        {
            return Ok(Arc::clone(&cached.hsm));
        }

        let cluster = self.backing_cluster(&store).ok_or_else(cluster_unavailable)?;
        let hsm = Arc::new(Hsm::new(cluster.config, kms_user()?, self.open_secret(password)?));
        let connection = Connection { hsm: Arc::clone(&hsm), sealed_password: password.clone() };
        let outdated = self.connections.lock().insert(store_id.to_owned(), connection);
        // Dropping the outdated connection logs out, so it happens only after the map is unlocked.
        drop(outdated);
        Ok(hsm)
    }

    /// Returns the cluster behind a CloudHSM key store. Returns `None` for an external key store, and if the
    /// cluster no longer exists.
    pub(super) fn backing_cluster(&self, store: &KeyStore) -> Option<CustomerCluster> {
        self.clusters.find(&store.account, &store.region, store.cluster_id()?)
    }

    /// Completes the connections and disconnections that callers have requested.
    ///
    /// Only the leader changes the state of a key store, but every machine closes its own connections.
    pub(crate) fn update_store_connections(&self) -> Result<(), Exception> {
        let stores: Vec<_> = self.records.read().stores.values().cloned().collect();
        let is_leader = self.records.leads();

        for store in stores {
            // Closing is repeated on every poll, because a slow API call may have logged in again after the
            // key store was disconnected.
            if !store.is_connected() {
                self.close_connection(&store.id);
            }
            if !is_leader {
                continue;
            }

            match store.state {
                ConnectionState::Connecting => self.connect_store(&store)?,
                ConnectionState::Disconnecting => {
                    self.transition_store(&store, ConnectionState::Disconnected, None)?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Closes the connection to a key store's cluster. The logout happens when no API call uses the
    /// connection any more.
    fn close_connection(&self, store_id: &str) {
        let connection = self.connections.lock().remove(store_id);
        // Dropping the connection logs out, so it happens only after the map is unlocked.
        drop(connection);
    }

    /// Tries to connect a key store, and commits the resulting state.
    fn connect_store(&self, store: &KeyStore) -> Result<(), Exception> {
        let outcome = match &store.backing {
            Backing::Cluster { password, next_password, .. } => {
                self.connect_cluster(store, password, next_password.as_deref())
            }
            Backing::Proxy(proxy) => self.connect_proxy(proxy, &store.region),
        };

        match outcome {
            Ok(()) => self.transition_store(store, ConnectionState::Connected, None),
            Err(error) => {
                tracing::warn!("key store {} can't be connected: {error}", store.id);
                self.transition_store(store, ConnectionState::Failed, Some(error))
            }
        }
    }

    /// Logs in to a customer's cluster as `kmsuser`, and changes that user's password. Both passwords are
    /// sealed, and come from the key store's record.
    fn connect_cluster(
        &self,
        store: &KeyStore,
        password: &[u8],
        next_password: Option<&[u8]>,
    ) -> Result<(), ConnectionError> {
        let cluster = self.wait_for_logouts(store)?;
        check_cluster_is_ready(&cluster)?;

        // If the daemon exited while it was changing the password, the cluster can have either password. Try
        // the new one first, and fall back to the previous one.
        let hsm = match next_password.map(|next_password| self.log_in(store, &cluster, next_password)) {
            None | Some(Err(ConnectionError::InvalidCredentials)) => {
                self.log_in(store, &cluster, password)?
            }
            Some(outcome) => outcome?,
        };

        let sealed_password = self.rotate_password(store, &hsm)?;
        let connection = Connection { hsm: Arc::new(hsm), sealed_password };

        // Dropping a connection logs out, which must not happen while the map is locked.
        let replaced = self.connections.lock().insert(store.id.clone(), connection);
        drop(replaced);
        Ok(())
    }

    /// Returns the key store's cluster. If `kmsuser` is logged in and other machines share the records, first
    /// gives those machines time to log out.
    fn wait_for_logouts(&self, store: &KeyStore) -> Result<CustomerCluster, ConnectionError> {
        let mut cluster = self.backing_cluster(store).ok_or(ConnectionError::ClusterNotFound)?;

        let timeout = if self.records.shared().is_some() { LOGOUT_TIMEOUT } else { Duration::ZERO };
        let deadline = Instant::now() + timeout;
        while cluster.is_user_logged_in && Instant::now() < deadline {
            thread::sleep(LOGOUT_POLL_DELAY);
            cluster = self.backing_cluster(store).ok_or(ConnectionError::ClusterNotFound)?;
        }
        Ok(cluster)
    }

    fn log_in(
        &self,
        store: &KeyStore,
        cluster: &CustomerCluster,
        sealed_password: &[u8],
    ) -> Result<Hsm, ConnectionError> {
        let password = self.open_secret(sealed_password).map_err(|error| internal_error(store, &error))?;
        let user = kms_user().map_err(|_| ConnectionError::InternalError)?;

        let hsm = Hsm::new(cluster.config.clone(), user, password);
        hsm.log_in().map_err(|error| connection_error(&error))?;
        Ok(hsm)
    }

    /// Gives `kmsuser` a new random password, and returns that password sealed.
    ///
    /// The new password is stored before the cluster receives it, so a crash in between can't lock KMS out.
    fn rotate_password(&self, store: &KeyStore, hsm: &Hsm) -> Result<Vec<u8>, ConnectionError> {
        let password = Blob::from(random_hex(PASSWORD_LEN).into_bytes());
        let sealed = self.sealer.seal(SECRET_AAD, &password);

        self.save_password(store, &sealed, PasswordChange::Started)?;
        hsm.change_password(password).map_err(|error| connection_error(&error))?;
        self.save_password(store, &sealed, PasswordChange::Completed)?;
        Ok(sealed)
    }

    /// Commits a new sealed password. The record keeps the previous password until the change is completed.
    fn save_password(
        &self,
        store: &KeyStore,
        sealed: &[u8],
        change: PasswordChange,
    ) -> Result<(), ConnectionError> {
        let saved = self.edit_store(&store.id, |latest| {
            let Backing::Cluster { password, next_password, .. } = &mut latest.backing else { return };
            match change {
                PasswordChange::Started => *next_password = Some(sealed.to_vec()),
                PasswordChange::Completed => {
                    *password = sealed.to_vec();
                    *next_password = None;
                }
            }
        });
        saved.map_err(|error| internal_error(store, &error))
    }

    /// Sets the state of a key store, unless a concurrent call has changed the state since `store` was read.
    pub(super) fn transition_store(
        &self,
        store: &KeyStore,
        new_state: ConnectionState,
        error: Option<ConnectionError>,
    ) -> Result<(), Exception> {
        self.edit_store(&store.id, |latest| {
            if latest.state == store.state {
                latest.state = new_state;
                latest.error = error;
            }
        })
    }

    /// Applies `edit` to the latest version of a key store's record, and commits the result. Does nothing if
    /// the key store has been deleted.
    pub(super) fn edit_store(&self, store_id: &str, edit: impl Fn(&mut KeyStore)) -> Result<(), Exception> {
        self.change(|state| {
            let Some(store) = state.stores.get(store_id) else { return Ok((Vec::new(), ())) };
            let mut store = KeyStore::clone(store);
            edit(&mut store);
            Ok((vec![Entry::Store(Box::new(store))], ()))
        })
    }
}

fn check_cluster_is_ready(cluster: &CustomerCluster) -> Result<(), ConnectionError> {
    // `zones` has the availability zone of each active HSM, so an empty list means that there is none.
    if cluster.zones.is_empty() {
        return Err(ConnectionError::InsufficientHsms);
    }
    if !cluster.has_user {
        return Err(ConnectionError::UserNotFound);
    }
    if cluster.is_user_logged_in {
        return Err(ConnectionError::UserLoggedIn);
    }
    Ok(())
}

fn kms_user() -> Result<UserName, Exception> {
    KMS_USER.parse().map_err(|error: Error| errors::internal(error.message))
}

fn cluster_unavailable() -> Exception {
    errors::invalid_state("KMS cannot communicate with your CloudHSM cluster.")
}

/// Logs an error from a customer's cluster, and converts it to a key store's `ConnectionErrorCode`.
fn connection_error(error: &Error) -> ConnectionError {
    tracing::warn!("a cluster rejected a request from KMS: {error}");
    match error.code {
        ReturnCode::PIN_INCORRECT | ReturnCode::PIN_LEN_RANGE => ConnectionError::InvalidCredentials,
        ReturnCode::PIN_LOCKED => ConnectionError::UserLockedOut,
        ReturnCode::USER_PIN_NOT_INITIALIZED => ConnectionError::UserNotFound,
        _ if is_unreachable(error) => ConnectionError::NetworkErrors,
        _ => ConnectionError::InternalError,
    }
}

/// Logs a failure of KMS itself, because the key store's `ConnectionErrorCode` can't carry the details.
fn internal_error(store: &KeyStore, error: &Exception) -> ConnectionError {
    tracing::error!("key store {} can't be connected: {error}", store.id);
    ConnectionError::InternalError
}
