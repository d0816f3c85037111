//! The operations on custom key stores.
//!
//! A CloudHSM key store keeps key material in a customer's cluster. An external key store adds a second
//! encryption by a customer's key manager, which KMS reaches through an External Key Store (XKS) proxy. That
//! cluster or proxy is the key store's [`Backing`].
//!
//! `ConnectCustomKeyStore` and `DisconnectCustomKeyStore` only change a key store's state and wake the
//! background worker, which does the rest in [`connections`].

mod checks;
pub(crate) mod connections;
mod proxy_input;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::{Caller, Exception, Secret, quoted};
use strongroom_model::Blob;

use crate::call::ApiCall;
use crate::records::{Backing, ConnectionState, KeyStore, ProxyRecord};
use crate::state::{Entry, State};
use crate::values::{Paging, epoch_seconds, random_hex};
use crate::{Kms, errors};
use checks::{check_name_unused, check_password, inactive_cluster, is_same_certificate};
use proxy_input::ProxyInput;

/// The maximum number of custom key stores per account and region.
const MAX_STORES: usize = 10;
const DEFAULT_PAGE_SIZE: usize = 10;
/// The number of hexadecimal digits after `cks-` in a key store's ID.
const STORE_ID_LEN: usize = 17;
/// The associated data for encrypting the credentials of key stores, so that no other encrypted value is
/// accepted as a credential.
const SECRET_AAD: &[u8] = b"key store";

/// The input of the operations that take only a key store.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct StoreInput {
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

impl UpdateStoreInput {
    fn has_cluster_members(&self) -> bool {
        self.key_store_password.is_some() || self.cloud_hsm_cluster_id.is_some()
    }
}

impl Kms {
    pub(crate) fn create_custom_key_store(
        &self,
        call: &ApiCall<'_>,
        mut input: CreateStoreInput,
    ) -> Result<Value, Exception> {
        let name = std::mem::take(&mut input.custom_key_store_name);
        let backing = match input.custom_key_store_type.as_deref() {
            Some("EXTERNAL_KEY_STORE") => self.new_proxy_backing(input)?,
            _ => self.new_cluster_backing(call, input)?,
        };
        let store = KeyStore {
            id: format!("cks-{}", random_hex(STORE_ID_LEN)),
            account: call.caller.account.clone(),
            region: call.caller.region.clone(),
            name,
            created: call.now,
            state: ConnectionState::Disconnected,
            error: None,
            backing,
        };

        // Test now that a public proxy is healthy. A proxy behind a VPC endpoint service is skipped, because
        // AWS sends it no request before `ConnectCustomKeyStore`.
        if let Some(proxy) = store.proxy()
            && !proxy.is_in_vpc()
        {
            self.check_proxy(call.operation, proxy, &store.region)?;
        }

        let id = self.change(|state| {
            if let Some(existing) = state.stores.values().find(|existing| self.is_retry_of(&store, existing))
            {
                return Ok((Vec::new(), existing.id.clone()));
            }

            check_name_unused(state, &store)?;
            self.check_backing_unused(state, &store)?;
            if caller_stores(state, call.caller).count() >= MAX_STORES {
                return Err(errors::limit_exceeded(format!(
                    "The account has {MAX_STORES} custom key stores in the region."
                )));
            }
            Ok((vec![Entry::Store(Box::new(store.clone()))], store.id.clone()))
        })?;
        Ok(json!({"CustomKeyStoreId": id}))
    }

    fn new_proxy_backing(&self, input: CreateStoreInput) -> Result<Backing, Exception> {
        if input.cloud_hsm_cluster_id.is_some() || input.key_store_password.is_some() {
            return Err(errors::validation("An external key store has no cluster: leave its members out."));
        }
        Ok(Backing::Proxy(self.new_proxy(input.proxy)?))
    }

    fn new_cluster_backing(&self, call: &ApiCall<'_>, input: CreateStoreInput) -> Result<Backing, Exception> {
        let id = input.cloud_hsm_cluster_id.ok_or_else(wrong_cluster_members)?;
        let anchor = input.trust_anchor_certificate.ok_or_else(wrong_cluster_members)?;
        let password = input.key_store_password.ok_or_else(wrong_cluster_members)?;
        if !input.proxy.is_empty() {
            return Err(wrong_cluster_members());
        }

        check_password(&password)?;
        // The lookup only validates the cluster. The record needs nothing but its ID.
        self.find_usable_cluster(call, &id, &anchor)?;
        Ok(Backing::Cluster { id, anchor, password: self.seal_secret(&password), next_password: None })
    }

    /// Returns whether the request to create `new` is a retry of the request that created `existing`. Only
    /// disconnected CloudHSM key stores are recognized in this way.
    fn is_retry_of(&self, new: &KeyStore, existing: &KeyStore) -> bool {
        let Backing::Cluster { id, anchor, password, .. } = &existing.backing else { return false };
        let Backing::Cluster { id: new_id, anchor: new_anchor, password: new_password, .. } = &new.backing
        else {
            return false;
        };

        existing.state == ConnectionState::Disconnected
            && existing.belongs_to(&new.account, &new.region)
            && existing.name == new.name
            && id == new_id
            && is_same_certificate(anchor, new_anchor)
            && self.open_secret(password).ok() == self.open_secret(new_password).ok()
    }

    pub(crate) fn describe_custom_key_stores(
        &self,
        call: &ApiCall<'_>,
        input: DescribeStoresInput,
    ) -> Result<Value, Exception> {
        let id = input.custom_key_store_id.as_deref();
        let name = input.custom_key_store_name.as_deref();
        if id.is_some() && name.is_some() {
            return Err(errors::validation("Give CustomKeyStoreId or CustomKeyStoreName, not both."));
        }

        let state = self.records.read();
        let matching: Vec<_> = caller_stores(&state, call.caller)
            .filter(|store| id.is_none_or(|id| store.id == id) && name.is_none_or(|name| store.name == name))
            .collect();
        if matching.is_empty()
            && let Some(filter) = id.or(name)
        {
            return Err(store_not_found(filter));
        }

        let list_id = format!("stores {} {} {id:?} {name:?}", call.caller.account, call.caller.region);
        input.paging.respond(&list_id, "CustomKeyStores", DEFAULT_PAGE_SIZE, |after| {
            let after = after.unwrap_or_default().to_owned();
            matching
                .into_iter()
                .filter(move |store| store.id > after)
                .map(|store| (store.id.clone(), list_entry(store)))
        })
    }

    pub(crate) fn update_custom_key_store(
        &self,
        call: &ApiCall<'_>,
        input: UpdateStoreInput,
    ) -> Result<Value, Exception> {
        let store = self.find_store(call, &input.custom_key_store_id)?;
        if input.has_cluster_members() && store.state != ConnectionState::Disconnected {
            return Err(errors::store_invalid_state(
                "The password and the cluster can only change while the key store is disconnected: call \
                 DisconnectCustomKeyStore first.",
            ));
        }

        let updated = self.updated_store(call, &store, input)?;

        self.change(|state| {
            // The update was validated without a lock, so reject it if the key store has changed since then.
            if state.stores.get(&store.id).is_none_or(|latest| **latest != store) {
                return Err(errors::store_invalid_state(
                    "The key store changed while this call was carried out: call UpdateCustomKeyStore again.",
                ));
            }

            check_name_unused(state, &updated)?;
            if updated.cluster_id() != store.cluster_id() || updated.proxy() != store.proxy() {
                self.check_backing_unused(state, &updated)?;
            }
            Ok((vec![Entry::Store(Box::new(updated.clone()))], json!({})))
        })
    }

    /// Returns a copy of `store` with the changes in `input`, after validating a new cluster or proxy.
    fn updated_store(
        &self,
        call: &ApiCall<'_>,
        store: &KeyStore,
        mut input: UpdateStoreInput,
    ) -> Result<KeyStore, Exception> {
        let mut updated = store.clone();
        if let Some(name) = input.new_custom_key_store_name.take() {
            updated.name = name;
        }

        match &mut updated.backing {
            Backing::Cluster { id, anchor, password, next_password } => {
                if !input.proxy.is_empty() {
                    return Err(errors::unsupported("The key store has a cluster, and no proxy."));
                }
                if let Some(new_password) = &input.key_store_password {
                    check_password(new_password)?;
                    *password = self.seal_secret(new_password);
                    *next_password = None;
                }
                if let Some(new_id) = input.cloud_hsm_cluster_id {
                    self.check_replacement_cluster(call, id, &new_id, anchor)?;
                    *id = new_id;
                }
            }
            Backing::Proxy(proxy) => {
                if input.has_cluster_members() {
                    return Err(errors::unsupported("The key store has a proxy, and no cluster."));
                }
                self.update_proxy(proxy, input.proxy, store.state)?;

                // Test the health of a changed proxy, if possible. A proxy behind a VPC endpoint service is
                // reachable only while the key store is connected.
                let is_reachable = !proxy.is_in_vpc() || store.is_connected();
                if is_reachable && store.proxy() != Some(proxy) {
                    self.check_proxy(call.operation, proxy, &store.region)?;
                }
            }
        }
        Ok(updated)
    }

    pub(crate) fn delete_custom_key_store(
        &self,
        call: &ApiCall<'_>,
        input: StoreInput,
    ) -> Result<Value, Exception> {
        let id = self.find_store(call, &input.custom_key_store_id)?.id;

        self.change(|state| {
            if state.properties_by_id.values().any(|properties| properties.store.as_ref() == Some(&id)) {
                return Err(errors::store_has_keys(
                    "The key store has keys: call ScheduleKeyDeletion for each, and wait until they are \
                     deleted.",
                ));
            }
            if state.stores.get(&id).is_some_and(|store| store.state != ConnectionState::Disconnected) {
                return Err(errors::store_invalid_state(
                    "The key store is connected: call DisconnectCustomKeyStore first.",
                ));
            }

            Ok((vec![Entry::DeleteStore(id.clone())], json!({})))
        })
    }

    pub(crate) fn connect_custom_key_store(
        &self,
        call: &ApiCall<'_>,
        input: StoreInput,
    ) -> Result<Value, Exception> {
        let store = self.find_store(call, &input.custom_key_store_id)?;
        add_store_event_data(call, &store);

        match store.state {
            ConnectionState::Disconnected => {}
            ConnectionState::Connected | ConnectionState::Connecting => return Ok(json!({})),
            ConnectionState::Failed | ConnectionState::Disconnecting => {
                return Err(errors::store_invalid_state(format!(
                    "The key store is in the state {}: call DisconnectCustomKeyStore, fix the cause, and \
                     connect again.",
                    store.state
                )));
            }
        }
        if let Some(cluster_id) = store.cluster_id()
            && self.backing_cluster(&store).is_some_and(|cluster| !cluster.is_active)
        {
            return Err(inactive_cluster(cluster_id));
        }

        self.transition_store(&store, ConnectionState::Connecting, None)?;
        self.worker.wake();
        Ok(json!({}))
    }

    pub(crate) fn disconnect_custom_key_store(
        &self,
        call: &ApiCall<'_>,
        input: StoreInput,
    ) -> Result<Value, Exception> {
        let store = self.find_store(call, &input.custom_key_store_id)?;
        add_store_event_data(call, &store);
        if matches!(store.state, ConnectionState::Disconnected | ConnectionState::Disconnecting) {
            return Err(errors::store_invalid_state(format!(
                "The key store is already in the state {}.",
                store.state
            )));
        }

        self.edit_store(&store.id, |store| {
            store.state = ConnectionState::Disconnecting;
            store.error = None;
        })?;
        self.worker.wake();
        Ok(json!({}))
    }

    /// Returns a copy of a key store in the caller's account and region.
    fn find_store(&self, call: &ApiCall<'_>, id: &str) -> Result<KeyStore, Exception> {
        let state = self.records.read();
        let store = caller_stores(&state, call.caller).find(|store| store.id == id);
        store.cloned().ok_or_else(|| store_not_found(id))
    }

    /// Encrypts a password or a secret access key for a key store's record.
    fn seal_secret(&self, secret: &Secret) -> Vec<u8> {
        self.sealer.seal(SECRET_AAD, secret.expose().as_bytes())
    }

    /// Decrypts a password or a secret access key from a key store's record.
    pub(crate) fn open_secret(&self, sealed: &[u8]) -> Result<Blob, Exception> {
        self.sealer.open(SECRET_AAD, sealed).map_err(|error| errors::internal(format!("{}.", error.message)))
    }
}

/// Returns the key stores in the caller's account and region, sorted by ID.
fn caller_stores<'a>(state: &'a State, caller: &'a Caller) -> impl Iterator<Item = &'a KeyStore> {
    let stores = state.stores.values().map(|store| &**store);
    stores.filter(|store| store.belongs_to(&caller.account, &caller.region))
}

/// Adds the key store's name and cluster to the call's CloudTrail event.
fn add_store_event_data(call: &ApiCall<'_>, store: &KeyStore) {
    call.add_event_data("customKeyStoreName", store.name.as_str());
    if let Some(cluster_id) = store.cluster_id() {
        call.add_event_data("clusterId", cluster_id);
    }
}

/// Returns the `CustomKeyStoresListEntry` for a key store.
fn list_entry(store: &KeyStore) -> Value {
    let mut entry = json!({
        "CustomKeyStoreId": store.id,
        "CustomKeyStoreName": store.name,
        "ConnectionState": store.state,
        "CreationDate": epoch_seconds(store.created),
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
            entry["XksProxyConfiguration"] = proxy_configuration(proxy);
        }
    }
    entry
}

fn proxy_configuration(proxy: &ProxyRecord) -> Value {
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
    configuration
}

fn wrong_cluster_members() -> Exception {
    errors::validation(
        "An AWS CloudHSM key store needs CloudHsmClusterId, KeyStorePassword and TrustAnchorCertificate, and \
         has no members for a proxy.",
    )
}

fn store_not_found(id_or_name: &str) -> Exception {
    errors::store_not_found(format!(
        "The account has no custom key store {} in the region.",
        quoted(id_or_name)
    ))
}
