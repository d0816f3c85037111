//! Connects KMS to clusters, and generates and deletes keys there.

use std::sync::Arc;
use std::time::{Duration, Instant};

use strongroom_aws::Exception;
use strongroom_aws::hsm::{Hsm, KeyName, is_unreachable};
use strongroom_client::Route;
use strongroom_crypto::seal::SealingKey;
use strongroom_model::{
    AttributeType as A, Blob, Error, ObjectClass, Result as HsmResult, ReturnCode, UserName,
};
use strongroom_wire::Request;

use crate::access::Found;
use crate::call::ApiCall;
use crate::clusters::{CustomerCluster, KMS_USER};
use crate::keys::import::names;
use crate::records::{Backing, ConnectionError, ConnectionState, Core, KeyPlace, KeyStore};
use crate::state::Entry;
use crate::stores::SECRET;
use crate::values::random_hex;
use crate::{Kms, errors};

/// How long other machines may need to notice a change of a key store and log out.
const OTHERS_NEED: Duration = Duration::from_secs(5);

/// The number of characters in a password that KMS chooses for `kmsuser`.
const PASSWORD: usize = 32;
/// The time between two looks whether another machine has logged out.
const PAUSE: Duration = Duration::from_millis(200);

/// The connection to the cluster of a key store.
pub(crate) struct Connection {
    hsm: Arc<Hsm>,
    /// The encrypted password, as the key store's record has it.
    password: Vec<u8>,
}

impl Kms {
    /// Returns the connection to KMS's own cluster. Creates the cluster when the first key needs it.
    pub(crate) fn own_hsm(&self) -> Result<Arc<Hsm>, Exception> {
        self.own
            .get()
            .map_err(|problem| errors::internal(format!("KMS's own cluster can't be used: {problem}.")))
    }

    /// Returns the connection to the cluster with a key's material.
    pub(crate) fn hsm_of(&self, found: &Found) -> Result<Arc<Hsm>, Exception> {
        match (&found.core.store, &found.core.external_id) {
            (Some(store), None) => self.hsm_of_store(store),
            _ => self.own_hsm(),
        }
    }

    /// Returns the connection to a connected key store's cluster. It's a new one after a restart of the
    /// daemon, and after another machine has changed the password.
    fn hsm_of_store(&self, id: &str) -> Result<Arc<Hsm>, Exception> {
        let store = self.records.read().stores.get(id).cloned();
        let cut = || errors::invalid_state("KMS cannot communicate with your CloudHSM cluster.");
        let store = store.filter(|store| store.state == ConnectionState::Connected).ok_or_else(cut)?;
        let Backing::Cluster { id: cluster, password, .. } = &store.backing else { return Err(cut()) };
        if let Some(known) = self.connections.lock().get(id).filter(|known| known.password == *password) {
            return Ok(Arc::clone(&known.hsm));
        }
        let cluster = self.clusters.find(&store.account, &store.region, cluster).ok_or_else(cut)?;
        let hsm = Arc::new(Hsm::new(cluster.config, kms_user()?, self.open_secret(password)?));
        let connection = Connection { hsm: Arc::clone(&hsm), password: password.clone() };
        let outdated = self.connections.lock().insert(id.to_owned(), connection);
        // The others don't wait for the logout.
        drop(outdated);
        Ok(hsm)
    }

    /// Returns the exception for an error of the cluster with a key's material.
    pub(crate) fn failed(&self, found: &Found, error: Error) -> Exception {
        let Some(store) = found.core.store.as_ref().filter(|_| found.core.external_id.is_none()) else {
            return self.own_failed(error);
        };
        tracing::warn!("a call of KMS to the cluster of key store {store} failed: {error}");
        if error.is_missing_object() {
            return errors::invalid_state(format!(
                "The key material of {} isn't in the cluster any more: restore a backup of the cluster that has it.",
                found.arn()
            ));
        }
        errors::invalid_state(
            "KMS cannot communicate with your CloudHSM cluster. Look at its HSMs, and connect the key store again if they are healthy.",
        )
    }

    /// Returns the exception for an error of KMS's own cluster.
    #[expect(clippy::unused_self, reason = "it's used beside Self::failed")]
    pub(crate) fn own_failed(&self, error: Error) -> Exception {
        tracing::warn!("a call of KMS to its own cluster failed: {error}");
        match is_unreachable(&error) {
            true => errors::dependency_timeout("KMS's own HSMs don't respond. Retry the request."),
            false => errors::internal(format!("KMS's own cluster refused: {error}.")),
        }
    }

    /// Generates the latest key material of a key.
    pub(crate) fn generate(&self, place: &KeyPlace, core: &Core) -> Result<(), Exception> {
        let Some(key) = names(place, core).last() else { return Ok(()) };
        let is_customers = core.store.is_some() && core.external_id.is_none();
        let hsm = match core.store.as_ref().filter(|_| is_customers) {
            Some(store) => self.hsm_of_store(store)?,
            None => self.own_hsm()?,
        };
        generate(&hsm, &key, core).map_err(|error| match is_customers {
            true => errors::invalid_state(format!(
                "KMS cannot generate the key in your CloudHSM cluster: {error}."
            )),
            false => self.own_failed(error),
        })
    }

    /// Deletes the key material of a key. If its cluster can't be reached, the material stays there.
    pub(crate) fn forget_material(&self, place: &KeyPlace, core: &Core) {
        let hsm = match core.store.as_ref().filter(|_| core.external_id.is_none()) {
            Some(store) => self.hsm_of_store(store),
            None => self.own_hsm(),
        };
        for key in names(place, core) {
            let deleted = hsm.as_ref().map_err(ToString::to_string);
            let deleted = deleted.and_then(|hsm| hsm.delete(&key).map_err(|error| error.to_string()));
            if let Err(problem) = deleted {
                tracing::warn!("the key material of {} can't be deleted: {problem}", place.arn());
            }
        }
    }

    /// Returns random bytes from a key store's cluster.
    pub(crate) fn random_of_store(&self, call: &ApiCall<'_>, id: &str, len: u32) -> Result<Blob, Exception> {
        let store = self.connected_store(call, id)?;
        if store.cluster().is_none() {
            return Err(errors::unsupported(
                "External key stores generate no random bytes: leave CustomKeyStoreId out.",
            ));
        }
        self.hsm_of_store(id)?.random(len).map_err(|error| {
            tracing::warn!("a call of KMS to the cluster of key store {id} failed: {error}");
            errors::store_invalid_state("KMS cannot communicate with your CloudHSM cluster.")
        })
    }

    /// Changes the state of a key store, unless another call has changed it from `from` meanwhile.
    pub(crate) fn set_state(
        &self,
        id: &str,
        from: ConnectionState,
        to: ConnectionState,
        error: Option<ConnectionError>,
    ) -> Result<(), Exception> {
        self.edit_store(id, |store| {
            if store.state == from {
                (store.state, store.error) = (to, error);
            }
        })
    }

    /// Ends the connection to a key store's cluster. This logs out, unless a call still uses it.
    fn end_connection(&self, id: &str) {
        // The others don't wait for the logout.
        let hsm = self.connections.lock().remove(id);
        drop(hsm);
    }

    pub(crate) fn edit_store(&self, id: &str, edit: impl Fn(&mut KeyStore)) -> Result<(), Exception> {
        self.change(|state| {
            let Some(store) = state.stores.get(id) else { return Ok((Vec::new(), ())) };
            let mut store = (**store).clone();
            edit(&mut store);
            Ok((vec![Entry::Store(Box::new(store))], ()))
        })
    }

    /// Connects and disconnects the key stores that wait for it. One machine does it for all, but each has
    /// connections to end.
    pub(crate) fn work_on_stores(&self) -> Result<(), Exception> {
        let stores: Vec<_> = self.records.read().stores.values().cloned().collect();
        let leads = self.records.leads();
        for store in stores {
            if store.state != ConnectionState::Connected {
                // A call that was slower than the last disconnection may have logged in again.
                self.end_connection(&store.id);
            }
            match store.state {
                _ if !leads => {}
                ConnectionState::Connecting => {
                    let outcome = match &store.backing {
                        Backing::Cluster { .. } => self.connect_cluster(&store),
                        Backing::Proxy(proxy) => self.connect_proxy(proxy, &store.region),
                    };
                    match outcome {
                        Ok(()) => self.set_state(&store.id, store.state, ConnectionState::Connected, None)?,
                        Err(error) => {
                            tracing::warn!("key store {} can't be connected: {error}", store.id);
                            self.set_state(&store.id, store.state, ConnectionState::Failed, Some(error))?;
                        }
                    }
                }
                ConnectionState::Disconnecting => {
                    self.set_state(&store.id, store.state, ConnectionState::Disconnected, None)?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Logs in to a customer's cluster as `kmsuser`, and changes that user's password.
    fn connect_cluster(&self, store: &KeyStore) -> Result<(), ConnectionError> {
        let Backing::Cluster { id, password, next_password, .. } = &store.backing else {
            return Err(ConnectionError::InternalError);
        };
        let internal = |error: Exception| {
            tracing::error!("key store {} can't be connected: {error}", store.id);
            ConnectionError::InternalError
        };
        let find = || self.clusters.find(&store.account, &store.region, id);
        let mut cluster = find().ok_or(ConnectionError::ClusterNotFound)?;
        let deadline =
            Instant::now() + if self.records.shared().is_some() { OTHERS_NEED } else { Duration::ZERO };
        while cluster.is_user_logged_in && Instant::now() < deadline {
            // Another machine may just be logging out.
            std::thread::sleep(PAUSE);
            cluster = find().ok_or(ConnectionError::ClusterNotFound)?;
        }
        if cluster.zones.is_empty() {
            return Err(ConnectionError::InsufficientHsms);
        }
        if !cluster.has_user {
            return Err(ConnectionError::UserNotFound);
        }
        if cluster.is_user_logged_in {
            return Err(ConnectionError::UserLoggedIn);
        }
        // If the daemon ended while it changed the password, either can be right.
        let known = [next_password.as_ref(), Some(password)].into_iter().flatten();
        let mut outcome = Err(ConnectionError::InvalidCredentials);
        for sealed in known {
            outcome = log_in(&cluster, self.open_secret(sealed).map_err(internal)?);
            if !matches!(outcome, Err(ConnectionError::InvalidCredentials)) {
                break;
            }
        }
        let hsm = outcome?;
        let new = Blob::from(random_hex(PASSWORD).into_bytes());
        let sealed = self.sealer.seal(SECRET, &new);
        self.set_passwords(&store.id, None, Some(sealed.clone())).map_err(internal)?;
        hsm.change_password(new).map_err(|error| failure(&error))?;
        self.set_passwords(&store.id, Some(sealed.clone()), None).map_err(internal)?;
        let connection = Connection { hsm: Arc::new(hsm), password: sealed };
        self.connections.lock().insert(store.id.clone(), connection);
        Ok(())
    }

    fn set_passwords(
        &self,
        id: &str,
        present: Option<Vec<u8>>,
        next: Option<Vec<u8>>,
    ) -> Result<(), Exception> {
        self.edit_store(id, |store| {
            if let Backing::Cluster { password, next_password, .. } = &mut store.backing {
                if let Some(present) = &present {
                    password.clone_from(present);
                }
                next_password.clone_from(&next);
            }
        })
    }
}

/// Returns the password of KMS in its own cluster. It's the same on all machines, and after a restore.
pub(crate) fn own_password(sealer: &SealingKey) -> Blob {
    Blob::from(strongroom_model::hex(&sealer.derive("kmsuser").to_bytes()[..PASSWORD / 2]).into_bytes())
}

fn kms_user() -> Result<UserName, Exception> {
    KMS_USER.parse().map_err(|error: Error| errors::internal(error.message))
}

fn log_in(cluster: &CustomerCluster, password: Blob) -> Result<Hsm, ConnectionError> {
    let user = kms_user().map_err(|_| ConnectionError::InternalError)?;
    let hsm = Hsm::new(cluster.config.clone(), user, password);
    hsm.log_in().map_err(|error| failure(&error))?;
    Ok(hsm)
}

fn failure(error: &Error) -> ConnectionError {
    tracing::warn!("a cluster refused KMS: {error}");
    match error.code {
        ReturnCode::PIN_INCORRECT | ReturnCode::PIN_LEN_RANGE => ConnectionError::InvalidCredentials,
        ReturnCode::PIN_LOCKED => ConnectionError::UserLockedOut,
        ReturnCode::USER_PIN_NOT_INITIALIZED => ConnectionError::UserNotFound,
        _ if is_unreachable(error) => ConnectionError::NetworkErrors,
        _ => ConnectionError::InternalError,
    }
}

/// Generates key material.
fn generate(hsm: &Hsm, key: &KeyName, core: &Core) -> HsmResult<()> {
    let (mechanism, attributes) = core.spec.generation();
    let (own, other) = core.spec.usage_attributes(core.usage);
    if core.spec.is_asymmetric() {
        return hsm.generate_pair(key, mechanism, attributes, own, other);
    }
    let mut template = key
        .template(ObjectClass::SecretKey, own)
        .with(A::KEY_TYPE, core.spec.key_type().to_ck())
        .with(A::SENSITIVE, true)
        .with(A::EXTRACTABLE, false);
    attributes.into_iter().for_each(|(attribute, value)| drop(template.set(attribute, value)));
    hsm.send(Route::Any, &Request::GenerateKey { mechanism, template }).map(drop)
}
