//! Validates custom key stores, the CloudHSM cluster or external key store proxy behind each (its *backing*),
//! and new keys in them.

use std::collections::BTreeSet;

use strongroom_aws::{Exception, Secret, quoted};

use crate::call::ApiCall;
use crate::clusters::CustomerCluster;
use crate::keys::specs::{KeyOrigin, KeySpec};
use crate::records::{Backing, KeyStore, ProxyRecord, SharedProperties};
use crate::state::State;
use crate::xks::error::NOT_CONNECTED;
use crate::{Kms, errors};

/// The minimum number of availability zones in which the cluster of a key store must have active HSMs.
const MIN_ZONES: usize = 2;

impl Kms {
    /// Returns one of the caller's key stores, and fails unless it's connected.
    pub(crate) fn find_connected_store(&self, call: &ApiCall<'_>, id: &str) -> Result<KeyStore, Exception> {
        let store = self.find_store(call, id)?;
        if store.is_connected() {
            return Ok(store);
        }

        Err(match store.backing {
            Backing::Proxy(_) => errors::store_invalid_state(NOT_CONNECTED),
            Backing::Cluster { .. } => errors::store_invalid_state(format!(
                "The key store must be connected, and is in the state {}: call ConnectCustomKeyStore.",
                store.state
            )),
        })
    }

    /// Checks that a new key can be created in the custom key store that it names.
    pub(crate) fn check_new_key_in_store(
        &self,
        call: &ApiCall<'_>,
        properties: &SharedProperties,
    ) -> Result<(), Exception> {
        let Some(store_id) = &properties.store else {
            return Err(errors::validation(format!(
                "A key with origin {} needs CustomKeyStoreId.",
                properties.origin
            )));
        };
        if properties.spec != KeySpec::SymmetricDefault || properties.primary.is_some() {
            return Err(errors::unsupported("Custom key stores have symmetric keys in one region only."));
        }

        let store = self.find_connected_store(call, store_id)?;
        match &store.backing {
            Backing::Cluster { id, .. }
                if properties.origin == KeyOrigin::AwsCloudHsm && properties.external_id.is_none() =>
            {
                let cluster = self
                    .backing_cluster(&store)
                    .ok_or_else(|| errors::store_invalid_state(format!("The cluster {id} is gone.")))?;
                check_zones(id, &cluster)
            }
            Backing::Proxy(proxy) if properties.origin == KeyOrigin::ExternalKeyStore => {
                let Some(external_id) = &properties.external_id else {
                    return Err(errors::validation("A key with origin EXTERNAL_KEY_STORE needs XksKeyId."));
                };
                self.check_external_key(call, proxy, &store.region, external_id)
            }
            _ => Err(errors::validation(format!(
                "The key store has no keys with origin {}.",
                properties.origin
            ))),
        }
    }

    /// Returns one of the caller's clusters if a key store can use it. The cluster must be active, have HSMs
    /// in enough availability zones, and have been initialized with the CA certificate `anchor`.
    pub(super) fn find_usable_cluster(
        &self,
        call: &ApiCall<'_>,
        id: &str,
        anchor: &str,
    ) -> Result<CustomerCluster, Exception> {
        let region = &call.caller.region;
        let Some(cluster) = self.clusters.find(&call.caller.account, region, id) else {
            return Err(errors::cluster_not_found(format!("The account has no cluster {id} in {region}.")));
        };

        if !cluster.is_active {
            return Err(inactive_cluster(id));
        }
        if !cluster.anchor.as_ref().is_some_and(|actual| is_same_certificate(anchor, actual)) {
            return Err(errors::incorrect_trust_anchor(
                "TrustAnchorCertificate isn't the certificate with which the cluster was initialized: use \
                 customerCA.crt.",
            ));
        }
        check_zones(id, &cluster)?;
        Ok(cluster)
    }

    /// Checks that a key store can move from the cluster `current_id` to `new_id`. The two clusters must
    /// share a backup history, unless the current cluster no longer exists.
    pub(super) fn check_replacement_cluster(
        &self,
        call: &ApiCall<'_>,
        current_id: &str,
        new_id: &str,
        anchor: &str,
    ) -> Result<(), Exception> {
        let current = self.clusters.find(&call.caller.account, &call.caller.region, current_id);
        let new = self.find_usable_cluster(call, new_id, anchor)?;

        if current.is_some_and(|current| current.public_key() != new.public_key()) {
            return Err(errors::cluster_not_related(
                "The new cluster must come from a backup of the current one, or both from the same backup.",
            ));
        }
        Ok(())
    }

    /// Checks that no other key store uses the cluster or the proxy of `store`.
    pub(super) fn check_backing_unused(&self, state: &State, store: &KeyStore) -> Result<(), Exception> {
        if let Some(cluster_id) = store.cluster_id()
            && state
                .stores
                .values()
                .any(|other| other.id != store.id && other.cluster_id() == Some(cluster_id))
        {
            return Err(errors::cluster_in_use(
                "Another custom key store uses the cluster: each needs its own.",
            ));
        }

        // A cluster also counts as in use if it shares a backup history with that of another key store. Such
        // clusters have the same public key.
        let cluster_key = self.cluster_public_key(store);
        for sibling in sibling_stores(state, store) {
            if let Some(proxy) = store.proxy()
                && let Some(sibling_proxy) = sibling.proxy()
            {
                check_distinct_proxies(proxy, sibling_proxy)?;
            }
            if cluster_key.is_some() && cluster_key == self.cluster_public_key(sibling) {
                return Err(errors::cluster_in_use(
                    "The cluster shares a backup history with that of another custom key store: each needs a \
                     cluster of its own.",
                ));
            }
        }
        Ok(())
    }

    fn cluster_public_key(&self, store: &KeyStore) -> Option<Vec<u8>> {
        self.backing_cluster(store)?.public_key()
    }
}

impl State {
    /// Checks, when a new key is committed, that its key store is still connected and that no other KMS key
    /// uses its external key. Both can change while the key's material is generated.
    pub(crate) fn check_store_accepts_key(&self, properties: &SharedProperties) -> Result<(), Exception> {
        let Some(store_id) = &properties.store else { return Ok(()) };
        if self.stores.get(store_id).is_none_or(|store| !store.is_connected()) {
            return Err(errors::store_invalid_state("The key store was disconnected."));
        }

        let is_external_key_in_use = properties.external_id.is_some()
            && self
                .properties_by_id
                .values()
                .any(|other| other.store == properties.store && other.external_id == properties.external_id);
        if is_external_key_in_use {
            return Err(errors::xks_key_in_use(
                "Another KMS key uses this external key: each needs its own.",
            ));
        }
        Ok(())
    }
}

/// Checks that no other key store in the same account and region has the name of `store`.
pub(super) fn check_name_unused(state: &State, store: &KeyStore) -> Result<(), Exception> {
    if sibling_stores(state, store).any(|sibling| sibling.name == store.name) {
        return Err(errors::store_name_in_use(format!(
            "The account has a custom key store named {} in the region.",
            quoted(&store.name)
        )));
    }
    Ok(())
}

/// Returns the other key stores in the account and region of `store`.
fn sibling_stores<'a>(state: &'a State, store: &'a KeyStore) -> impl Iterator<Item = &'a KeyStore> {
    let stores = state.stores.values().map(|other| &**other);
    stores.filter(|other| other.id != store.id && other.belongs_to(&store.account, &store.region))
}

/// Checks that two external key stores don't share a URI or a VPC endpoint service. They may share a host
/// only if both use a public endpoint.
fn check_distinct_proxies(first: &ProxyRecord, second: &ProxyRecord) -> Result<(), Exception> {
    let has_same_host = first.endpoint.eq_ignore_ascii_case(&second.endpoint);
    if has_same_host && first.path == second.path {
        return Err(errors::xks_uri_in_use("Another custom key store uses the same endpoint and path."));
    }
    if has_same_host && (first.is_in_vpc() || second.is_in_vpc()) {
        return Err(errors::xks_endpoint_in_use(
            "Another custom key store uses the endpoint. Only key stores with PUBLIC_ENDPOINT can share one.",
        ));
    }

    if first.vpc_service.is_some() && first.vpc_service == second.vpc_service {
        return Err(errors::xks_service_in_use("Another custom key store uses the VPC endpoint service."));
    }
    Ok(())
}

/// Checks the characters of `KeyStorePassword`. Its length has already been checked against the API's model.
pub(super) fn check_password(password: &Secret) -> Result<(), Exception> {
    if password.expose().bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return Ok(());
    }
    Err(errors::validation(
        "KeyStorePassword has letters and digits only, 7 to 32 of them, as the password of kmsuser.",
    ))
}

/// Returns whether two PEM strings hold the same certificate. The DER is compared, so line endings don't
/// matter.
pub(super) fn is_same_certificate(left: &str, right: &str) -> bool {
    let [left, right] =
        [left, right].map(|pem| strongroom_text::blocks(pem).first().and_then(|block| block.der().ok()));
    left.is_some() && left == right
}

fn check_zones(cluster_id: &str, cluster: &CustomerCluster) -> Result<(), Exception> {
    let zones: BTreeSet<_> = cluster.zones.iter().collect();
    if zones.len() >= MIN_ZONES {
        return Ok(());
    }

    Err(errors::cluster_invalid_configuration(format!(
        "The cluster {cluster_id} needs active HSMs in {MIN_ZONES} availability zones, and has them in {}.",
        zones.len()
    )))
}

pub(super) fn inactive_cluster(cluster_id: &str) -> Exception {
    errors::cluster_not_active(format!("The cluster {cluster_id} isn't in the state ACTIVE."))
}
