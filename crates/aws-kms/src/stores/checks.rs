//! What key stores, their clusters and their keys must fulfil.

use strongroom_aws::{Exception, Secret};

use crate::call::ApiCall;
use crate::clusters::CustomerCluster;
use crate::keys::specs::{KeyOrigin, KeySpec};
use crate::records::{Backing, ConnectionState, Core, KeyStore, ProxyRecord};
use crate::state::State;
use crate::xks::error::NOT_CONNECTED;
use crate::{Kms, errors};

/// The number of availability zones in which a cluster needs active HSMs.
const ZONES: usize = 2;

impl Kms {
    /// Returns a connected key store of the caller.
    pub(crate) fn connected_store(&self, call: &ApiCall<'_>, id: &str) -> Result<KeyStore, Exception> {
        let store = self.store(call, id)?;
        match store.state {
            ConnectionState::Connected => Ok(store),
            _ if store.proxy().is_some() => Err(errors::store_invalid_state(NOT_CONNECTED)),
            state => Err(errors::store_invalid_state(format!(
                "The key store must be connected, and is in the state {state}: call ConnectCustomKeyStore."
            ))),
        }
    }

    /// Checks that a key can be created in a custom key store.
    pub(crate) fn check_custom(&self, call: &ApiCall<'_>, core: &Core) -> Result<(), Exception> {
        let id = core.store.as_ref().ok_or_else(|| {
            errors::validation(format!("A key with origin {} needs CustomKeyStoreId.", core.origin))
        })?;
        if core.spec != KeySpec::SymmetricDefault || core.primary.is_some() {
            return Err(errors::unsupported("Custom key stores have symmetric keys in one region only."));
        }
        let store = self.connected_store(call, id)?;
        match (&store.backing, core.origin, &core.external_id) {
            (Backing::Cluster { id, .. }, KeyOrigin::AwsCloudHsm, None) => {
                let cluster = self.clusters.find(&store.account, &store.region, id);
                check_zones(
                    id,
                    &cluster
                        .ok_or_else(|| errors::store_invalid_state(format!("The cluster {id} is gone.")))?,
                )
            }
            (Backing::Proxy(proxy), KeyOrigin::ExternalKeyStore, Some(key)) => {
                self.check_external_key(call, proxy, &store.region, key)
            }
            (Backing::Proxy(_), KeyOrigin::ExternalKeyStore, None) => {
                Err(errors::validation("A key with origin EXTERNAL_KEY_STORE needs XksKeyId."))
            }
            _ => Err(errors::validation(format!("The key store has no keys with origin {}.", core.origin))),
        }
    }

    /// Checks again what may have changed while a key was generated.
    pub(crate) fn check_store_of(&self, state: &State, core: &Core) -> Result<(), Exception> {
        let Some(id) = &core.store else { return Ok(()) };
        if state.stores.get(id).is_none_or(|store| store.state != ConnectionState::Connected) {
            return Err(errors::store_invalid_state("The key store was disconnected."));
        }
        let is_used = |other: &Core| {
            other.store == core.store && other.external_id.is_some() && other.external_id == core.external_id
        };
        if state.cores.values().any(|other| is_used(other)) {
            return Err(errors::xks_key_in_use(
                "Another KMS key uses this external key: each needs its own.",
            ));
        }
        Ok(())
    }

    /// Returns a customer's cluster that can be behind a key store.
    pub(crate) fn check_cluster(
        &self,
        call: &ApiCall<'_>,
        id: &str,
        anchor: Option<&str>,
    ) -> Result<CustomerCluster, Exception> {
        let cluster = self.clusters.find(&call.caller.account, &call.caller.region, id).ok_or_else(|| {
            errors::cluster_not_found(format!("The account has no cluster {id} in {}.", call.caller.region))
        })?;
        if !cluster.is_active {
            return Err(errors::cluster_not_active(format!("The cluster {id} isn't in the state ACTIVE.")));
        }
        let is_right = match (anchor, &cluster.anchor) {
            (Some(given), Some(own)) => same_certificate(given, own),
            _ => false,
        };
        if !is_right {
            return Err(errors::incorrect_trust_anchor(
                "TrustAnchorCertificate isn't the certificate with which the cluster was initialized: use customerCA.crt.",
            ));
        }
        check_zones(id, &cluster)?;
        Ok(cluster)
    }

    /// Checks that no other key store uses the cluster or the proxy of this one.
    pub(crate) fn check_backing(&self, state: &State, store: &KeyStore) -> Result<(), Exception> {
        let mut stores = state.stores.values().filter(|other| other.id != store.id);
        if store.cluster().is_some() && stores.any(|other| other.cluster() == store.cluster()) {
            return Err(errors::cluster_in_use(
                "Another custom key store uses the cluster: each needs its own.",
            ));
        }
        // Clusters with the same backup history have the same key.
        let public_key = |store: &KeyStore| {
            self.clusters.find(&store.account, &store.region, store.cluster()?)?.public_key()
        };
        let own = public_key(store);
        for other in others(state, store) {
            if let (Some(one), Some(other)) = (store.proxy(), other.proxy()) {
                check_proxies(one, other)?;
            }
            if own.is_some() && own == public_key(other) {
                return Err(errors::cluster_in_use(
                    "The cluster shares a backup history with that of another custom key store: each needs a cluster of its own.",
                ));
            }
        }
        Ok(())
    }
}

/// Checks that no other key store has the name of this one.
pub(crate) fn check_name(state: &State, store: &KeyStore) -> Result<(), Exception> {
    if others(state, store).any(|other| other.name == store.name) {
        return Err(errors::store_name_in_use(format!(
            "The account has a custom key store named {} in the region.",
            strongroom_aws::shown(&store.name)
        )));
    }
    Ok(())
}

/// Returns the other key stores of the same account and region.
fn others<'a>(state: &'a State, store: &'a KeyStore) -> impl Iterator<Item = &'a KeyStore> {
    let is_other = |other: &&KeyStore| {
        other.id != store.id && (&other.account, &other.region) == (&store.account, &store.region)
    };
    state.stores.values().map(|other| &**other).filter(is_other)
}

/// Checks what the proxies of two key stores can't share.
fn check_proxies(one: &ProxyRecord, other: &ProxyRecord) -> Result<(), Exception> {
    let has_same_host = one.endpoint.eq_ignore_ascii_case(&other.endpoint);
    if has_same_host && one.path == other.path {
        return Err(errors::xks_uri_in_use("Another custom key store uses the same endpoint and path."));
    }
    if has_same_host && (one.is_in_vpc() || other.is_in_vpc()) {
        return Err(errors::xks_endpoint_in_use(
            "Another custom key store uses the endpoint. Only key stores with PUBLIC_ENDPOINT can share one.",
        ));
    }
    if one.vpc_service.is_some() && one.vpc_service == other.vpc_service {
        return Err(errors::xks_service_in_use("Another custom key store uses the VPC endpoint service."));
    }
    Ok(())
}

pub(crate) fn check_password(password: &Secret) -> Result<(), Exception> {
    if password.expose().bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return Ok(());
    }
    Err(errors::validation(
        "KeyStorePassword has letters and digits only, 7 to 32 of them, as the password of kmsuser.",
    ))
}

/// Returns whether two certificates in PEM are the same, however their lines end.
pub(crate) fn same_certificate(one: &str, other: &str) -> bool {
    let der = |text: &str| strongroom_text::blocks(text).first().and_then(|block| block.der().ok());
    der(one).is_some() && der(one) == der(other)
}

/// Checks that a cluster has the HSMs that key stores and new keys need.
fn check_zones(id: &str, cluster: &CustomerCluster) -> Result<(), Exception> {
    let zones: std::collections::BTreeSet<_> = cluster.zones.iter().collect();
    if zones.len() >= ZONES {
        return Ok(());
    }
    Err(errors::cluster_invalid_configuration(format!(
        "The cluster {id} needs active HSMs in {ZONES} availability zones, and has them in {}.",
        zones.len()
    )))
}
