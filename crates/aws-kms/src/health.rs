//! Derives from KMS's records what the daemon needs for its status and its consistency checks: the key stores
//! that failed to connect, the credentials of connected key stores, and the key material that the clusters
//! must hold.

use strongroom_aws::{KeyMaterial, KeyStoreLogin, MaterialVersion, ServiceProblem};
use strongroom_model::KMS_CLUSTER;

use crate::keys::material::material_name;
use crate::records::{Backing, ConnectionState, KeyStore, RotationType, SharedProperties};
use crate::state::State;
use crate::{KMS_USER, Kms};

impl Kms {
    /// Returns the credentials with which KMS logs in to the clusters of connected CloudHSM key stores.
    pub(crate) fn store_logins(&self) -> Vec<KeyStoreLogin> {
        self.records.read().stores.values().filter_map(|store| self.store_login(store)).collect()
    }

    /// Returns the credentials for one key store. Returns `None` for an external key store, and for a key
    /// store that isn't connected or whose password is being changed.
    fn store_login(&self, store: &KeyStore) -> Option<KeyStoreLogin> {
        let Backing::Cluster { id, password, next_password: None, .. } = &store.backing else { return None };
        if !store.is_connected() {
            return None;
        }

        // A password that can't be decrypted becomes an empty one, so it's reported like any wrong password.
        let password = self.open_secret(password).unwrap_or_default();
        Some(KeyStoreLogin { store: store.id.clone(), cluster: id.clone(), user: KMS_USER, password })
    }
}

impl State {
    /// Returns a problem report for each key store whose last connection attempt failed.
    pub(crate) fn failed_stores(&self) -> Vec<ServiceProblem> {
        self.stores
            .values()
            .filter(|store| store.state == ConnectionState::Failed)
            .map(|store| ServiceProblem {
                cluster: store.cluster_id().unwrap_or(KMS_CLUSTER).to_owned(),
                text: format!("KMS can't connect the key store {}", store.id),
                cause: format!(
                    "Correct the cause, {}. Then call DisconnectCustomKeyStore and ConnectCustomKeyStore",
                    store.error.map_or("which the daemon's log has", |error| error.as_str())
                ),
                since: None,
            })
            .collect()
    }

    /// Returns the key material that the clusters must hold, for all keys that aren't pending deletion.
    pub(crate) fn key_material(&self) -> Vec<KeyMaterial> {
        let mut expected = Vec::new();
        for (place, key) in &self.keys {
            if key.record.deletion.is_some() {
                continue;
            }
            let Some(properties) = self.properties_by_id.get(&place.id) else { continue };
            let Some(cluster) = self.cluster_of(properties) else { continue };

            for (index, material) in properties.materials.iter().enumerate() {
                let was_deleted = material.import.as_ref().is_some_and(|import| !import.is_in_cluster);
                if was_deleted {
                    continue;
                }

                let name = material_name(place, properties, material);
                expected.push(KeyMaterial {
                    arn: place.arn(),
                    cluster: cluster.to_owned(),
                    label: name.label,
                    id: name.id,
                    version: material_version(properties, index),
                    is_imported: material.import.is_some(),
                });
            }
        }
        expected
    }

    /// Returns the name of the cluster that holds a key's material, or `None` if the key is in a CloudHSM key
    /// store that isn't connected.
    fn cluster_of(&self, properties: &SharedProperties) -> Option<&str> {
        match properties.cloudhsm_store() {
            Some(store_id) => self.stores.get(store_id).filter(|store| store.is_connected())?.cluster_id(),
            None => Some(KMS_CLUSTER),
        }
    }
}

/// Classifies `properties.materials[index]`: whether it's the current material, and if not, whether an
/// on-demand rotation has happened since it was added.
fn material_version(properties: &SharedProperties, index: usize) -> MaterialVersion {
    if properties.current_material().is_none_or(|current| current.id == properties.materials[index].id) {
        return MaterialVersion::Current;
    }

    let later = &properties.materials[index + 1..];
    if later.iter().any(|material| material.rotated_by == Some(RotationType::OnDemand)) {
        return MaterialVersion::RotatedOnDemand;
    }
    MaterialVersion::NonCurrent
}
