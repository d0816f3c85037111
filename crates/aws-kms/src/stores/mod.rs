//! The operations on custom key stores. [`crate::stores::connections`] connects them.

mod checks;
pub(crate) mod connections;
mod proxy_input;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::{Exception, Secret};
use strongroom_model::Blob;

use crate::call::ApiCall;
use crate::records::{Backing, ConnectionState, KeyStore, ProxyRecord};
use crate::state::{Entry, State};
use crate::values::{Paging, random_hex, time};
use crate::{Kms, errors};

/// The greatest number of custom key stores of an account in a region.
const MAX_STORES: usize = 10;
/// What the secrets in records are authenticated as.
pub(crate) const SECRET: &[u8] = b"key store";

use checks::{check_name, check_password, same_certificate};
use proxy_input::ProxyInput;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct OneStore {
    custom_key_store_id: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct CreateStoreInput {
    custom_key_store_name: String,
    cloud_hsm_cluster_id: Option<String>,
    trust_anchor_certificate: Option<String>,
    key_store_password: Option<Secret>,
    custom_key_store_type: Option<String>,
    #[serde(flatten)]
    proxy: ProxyInput,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct UpdateStoreInput {
    custom_key_store_id: String,
    new_custom_key_store_name: Option<String>,
    key_store_password: Option<Secret>,
    cloud_hsm_cluster_id: Option<String>,
    #[serde(flatten)]
    proxy: ProxyInput,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct DescribeStoresInput {
    custom_key_store_id: Option<String>,
    custom_key_store_name: Option<String>,
    #[serde(flatten)]
    paging: Paging,
}

impl KeyStore {
    /// Returns the id of its cluster, if it has one.
    pub(crate) fn cluster(&self) -> Option<&str> {
        match &self.backing {
            Backing::Cluster { id, .. } => Some(id),
            Backing::Proxy(_) => None,
        }
    }

    pub(crate) fn proxy(&self) -> Option<&ProxyRecord> {
        match &self.backing {
            Backing::Cluster { .. } => None,
            Backing::Proxy(proxy) => Some(proxy),
        }
    }
}

impl Kms {
    pub(crate) fn create_custom_key_store(
        &self,
        call: &ApiCall<'_>,
        input: CreateStoreInput,
    ) -> Result<Value, Exception> {
        let backing = match input.custom_key_store_type.as_deref() {
            Some("EXTERNAL_KEY_STORE") => {
                if input.cloud_hsm_cluster_id.is_some() || input.key_store_password.is_some() {
                    return Err(errors::validation(
                        "An external key store has no cluster: leave its members out.",
                    ));
                }
                Backing::Proxy(self.new_proxy(input.proxy)?)
            }
            _ => {
                let (Some(id), Some(anchor), Some(password), true) = (
                    input.cloud_hsm_cluster_id,
                    input.trust_anchor_certificate,
                    input.key_store_password,
                    input.proxy.is_empty(),
                ) else {
                    return Err(errors::validation(
                        "An AWS CloudHSM key store needs CloudHsmClusterId, KeyStorePassword and TrustAnchorCertificate, and has no \
                         members for a proxy.",
                    ));
                };
                check_password(&password)?;
                self.check_cluster(call, &id, Some(&anchor))?;
                Backing::Cluster { id, anchor, password: self.seal_secret(&password), next_password: None }
            }
        };
        let name = input.custom_key_store_name;
        let store = KeyStore {
            id: format!("cks-{}", random_hex(17)),
            account: call.caller.account.clone(),
            region: call.caller.region.clone(),
            name,
            created: call.now,
            state: ConnectionState::Disconnected,
            error: None,
            backing,
        };
        // AWS reaches a proxy behind a VPC endpoint service only after ConnectCustomKeyStore.
        if let Backing::Proxy(proxy) = &store.backing
            && !proxy.is_in_vpc()
        {
            self.check_proxy(call.operation, proxy, &store.region)?;
        }
        let id = self.change(|state| {
            if let Some(known) = state.stores.values().find(|known| self.is_same(known, &store)) {
                return Ok((Vec::new(), known.id.clone()));
            }
            check_name(state, &store)?;
            self.check_backing(state, &store)?;
            if own(state, call).count() >= MAX_STORES {
                return Err(errors::limit_exceeded(format!(
                    "The account has {MAX_STORES} custom key stores in the region."
                )));
            }
            Ok((vec![Entry::Store(Box::new(store.clone()))], store.id.clone()))
        })?;
        Ok(json!({"CustomKeyStoreId": id}))
    }

    /// Returns whether a call to create a key store repeats an earlier one.
    fn is_same(&self, known: &KeyStore, new: &KeyStore) -> bool {
        let same_owner =
            (&known.account, &known.region, &known.name) == (&new.account, &new.region, &new.name);
        let same_backing = match (&known.backing, &new.backing) {
            (
                Backing::Cluster { id, anchor, password, .. },
                Backing::Cluster { id: new_id, anchor: new_anchor, password: new_password, .. },
            ) => {
                let opened = [password, new_password].map(|sealed| self.sealer.open(SECRET, sealed).ok());
                id == new_id && same_certificate(anchor, new_anchor) && opened[0] == opened[1]
            }
            _ => false,
        };
        same_owner && same_backing && known.state == ConnectionState::Disconnected
    }

    pub(crate) fn describe_custom_key_stores(
        &self,
        call: &ApiCall<'_>,
        input: DescribeStoresInput,
    ) -> Result<Value, Exception> {
        let (id, name) = (&input.custom_key_store_id, &input.custom_key_store_name);
        if id.is_some() && name.is_some() {
            return Err(errors::validation("Give CustomKeyStoreId or CustomKeyStoreName, not both."));
        }
        let state = self.records.read();
        let fits = |store: &KeyStore| {
            id.as_ref().is_none_or(|id| store.id == *id)
                && name.as_ref().is_none_or(|name| store.name == *name)
        };
        let chosen: Vec<_> = own(&state, call).filter(|store| fits(store)).collect();
        if chosen.is_empty() && (id.is_some() || name.is_some()) {
            return Err(unknown_store(id.as_deref().or(name.as_deref()).unwrap_or_default()));
        }
        let list = format!("stores {} {} {id:?} {name:?}", call.caller.account, call.caller.region);
        input.paging.answer(&list, "CustomKeyStores", 10, |after| {
            let after = after.unwrap_or_default().to_owned();
            chosen
                .into_iter()
                .filter(move |store| store.id > after)
                .map(|store| (store.id.clone(), entry(store)))
        })
    }

    pub(crate) fn update_custom_key_store(
        &self,
        call: &ApiCall<'_>,
        input: UpdateStoreInput,
    ) -> Result<Value, Exception> {
        let store = self.store(call, &input.custom_key_store_id)?;
        let needs_disconnection = input.key_store_password.is_some() || input.cloud_hsm_cluster_id.is_some();
        if needs_disconnection && store.state != ConnectionState::Disconnected {
            return Err(errors::store_invalid_state(
                "The password and the cluster can only change while the key store is disconnected: call DisconnectCustomKeyStore first.",
            ));
        }
        let mut changed = store.clone();
        if let Some(name) = input.new_custom_key_store_name {
            changed.name = name;
        }
        match &mut changed.backing {
            Backing::Cluster { id, anchor, password, next_password } => {
                if !input.proxy.is_empty() {
                    return Err(errors::unsupported("The key store has a cluster, and no proxy."));
                }
                if let Some(new) = &input.key_store_password {
                    check_password(new)?;
                    (*password, *next_password) = (self.seal_secret(new), None);
                }
                if let Some(new) = input.cloud_hsm_cluster_id {
                    let old = self.clusters.find(&store.account, &store.region, id);
                    let cluster = self.check_cluster(call, &new, Some(anchor))?;
                    if old.is_some_and(|old| old.public_key() != cluster.public_key()) {
                        return Err(errors::cluster_not_related(
                            "The new cluster must come from a backup of the current one, or both from the same backup.",
                        ));
                    }
                    *id = new;
                }
            }
            Backing::Proxy(proxy) => {
                if needs_disconnection {
                    return Err(errors::unsupported("The key store has a proxy, and no cluster."));
                }
                self.update_proxy(proxy, input.proxy, store.state)?;
                let is_reached = !proxy.is_in_vpc() || store.state == ConnectionState::Connected;
                if is_reached && *proxy != *store.proxy().unwrap_or(proxy) {
                    self.check_proxy(call.operation, proxy, &store.region)?;
                }
            }
        }
        self.change(|state| {
            if state.stores.get(&store.id).is_none_or(|now| **now != store) {
                return Err(errors::store_invalid_state(
                    "The key store changed while this call was carried out: call UpdateCustomKeyStore again.",
                ));
            }
            check_name(state, &changed)?;
            if changed.cluster() != store.cluster() || changed.proxy() != store.proxy() {
                self.check_backing(state, &changed)?;
            }
            Ok((vec![Entry::Store(Box::new(changed.clone()))], json!({})))
        })
    }

    pub(crate) fn delete_custom_key_store(
        &self,
        call: &ApiCall<'_>,
        input: OneStore,
    ) -> Result<Value, Exception> {
        let store = self.store(call, &input.custom_key_store_id)?;
        self.change(|state| {
            let has_keys = state.cores.values().any(|core| core.store.as_ref() == Some(&store.id));
            if has_keys {
                return Err(errors::store_has_keys(
                    "The key store has keys: call ScheduleKeyDeletion for each, and wait until they are deleted.",
                ));
            }
            if state.stores.get(&store.id).is_some_and(|store| store.state != ConnectionState::Disconnected) {
                return Err(errors::store_invalid_state("The key store is connected: call DisconnectCustomKeyStore first."));
            }
            Ok((vec![Entry::NoStore(store.id.clone())], json!({})))
        })
    }

    pub(crate) fn connect_custom_key_store(
        &self,
        call: &ApiCall<'_>,
        input: OneStore,
    ) -> Result<Value, Exception> {
        let store = self.store(call, &input.custom_key_store_id)?;
        self.note_store(call, &store);
        match store.state {
            ConnectionState::Connected | ConnectionState::Connecting => return Ok(json!({})),
            ConnectionState::Disconnected => {}
            ConnectionState::Failed | ConnectionState::Disconnecting => {
                return Err(errors::store_invalid_state(format!(
                    "The key store is in the state {}: call DisconnectCustomKeyStore, correct the cause, and connect again.",
                    store.state
                )));
            }
        }
        if let Backing::Cluster { id, .. } = &store.backing
            && self.clusters.find(&store.account, &store.region, id).is_some_and(|cluster| !cluster.is_active)
        {
            return Err(errors::cluster_not_active(format!("The cluster {id} isn't in the state ACTIVE.")));
        }
        self.set_state(&store.id, store.state, ConnectionState::Connecting, None)?;
        self.worker.wake();
        Ok(json!({}))
    }

    pub(crate) fn disconnect_custom_key_store(
        &self,
        call: &ApiCall<'_>,
        input: OneStore,
    ) -> Result<Value, Exception> {
        let store = self.store(call, &input.custom_key_store_id)?;
        self.note_store(call, &store);
        if matches!(store.state, ConnectionState::Disconnected | ConnectionState::Disconnecting) {
            return Err(errors::store_invalid_state(format!(
                "The key store is already in the state {}.",
                store.state
            )));
        }
        self.edit_store(&store.id, |store| {
            (store.state, store.error) = (ConnectionState::Disconnecting, None);
        })?;
        self.worker.wake();
        Ok(json!({}))
    }

    fn note_store(&self, call: &ApiCall<'_>, store: &KeyStore) {
        call.note("customKeyStoreName", store.name.as_str());
        if let Some(cluster) = store.cluster() {
            call.note("clusterId", cluster);
        }
    }

    /// Returns a key store of the caller.
    pub(crate) fn store(&self, call: &ApiCall<'_>, id: &str) -> Result<KeyStore, Exception> {
        let state = self.records.read();
        let store = own(&state, call).find(|store| store.id == id).cloned();
        store.ok_or_else(|| unknown_store(id))
    }

    pub(crate) fn seal_secret(&self, secret: &Secret) -> Vec<u8> {
        self.sealer.seal(SECRET, secret.expose().as_bytes())
    }

    /// Opens a secret of a record.
    pub(crate) fn open_secret(&self, sealed: &[u8]) -> Result<Blob, Exception> {
        self.sealer.open(SECRET, sealed).map_err(|error| errors::internal(format!("{}.", error.message)))
    }
}

/// Returns the caller's key stores, in the order of their ids.
fn own<'a>(state: &'a State, call: &'a ApiCall<'_>) -> impl Iterator<Item = &'a KeyStore> {
    let (account, region) = (&call.caller.account, &call.caller.region);
    state
        .stores
        .values()
        .map(|store| &**store)
        .filter(move |store| (&store.account, &store.region) == (account, region))
}

fn unknown_store(name: &str) -> Exception {
    errors::store_not_found(format!(
        "The account has no custom key store {} in the region.",
        strongroom_aws::shown(name)
    ))
}

fn entry(store: &KeyStore) -> Value {
    let mut entry = json!({
        "CustomKeyStoreId": store.id,
        "CustomKeyStoreName": store.name,
        "ConnectionState": store.state,
        "CreationDate": time(store.created),
    });
    if let Some(error) = store.error {
        entry["ConnectionErrorCode"] = error.as_str().into();
    }
    match &store.backing {
        Backing::Cluster { id, anchor, .. } => {
            entry["CustomKeyStoreType"] = "AWS_CLOUDHSM".into();
            entry["CloudHsmClusterId"] = id.as_str().into();
            entry["TrustAnchorCertificate"] = anchor.as_str().into();
        }
        Backing::Proxy(proxy) => {
            entry["CustomKeyStoreType"] = "EXTERNAL_KEY_STORE".into();
            let mut configuration = json!({
                "Connectivity": proxy.connectivity,
                "AccessKeyId": proxy.access_key,
                "UriEndpoint": proxy.endpoint,
                "UriPath": proxy.path,
            });
            if let Some(service) = &proxy.vpc_service {
                configuration["VpcEndpointServiceName"] = service.as_str().into();
            }
            if let Some(owner) = &proxy.vpc_service_owner {
                configuration["VpcEndpointServiceOwner"] = owner.as_str().into();
            }
            entry["XksProxyConfiguration"] = configuration;
        }
    }
    entry
}
