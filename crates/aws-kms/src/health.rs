//! What the records say about the health of KMS.

use strongroom_aws::{KeyMaterial, KeyStoreLogin, MaterialVersion, ServiceTrouble};
use strongroom_model::KMS_CLUSTER;

use crate::keys::import::names;
use crate::records::{Backing, ConnectionState, Core, KeyStore, RotationType};
use crate::state::State;
use crate::{KMS_USER, Kms};

impl Kms {
    /// Returns the logins of the connected key stores that have a cluster.
    pub(crate) fn logins(&self) -> Vec<KeyStoreLogin> {
        let login = |store: &KeyStore| match &store.backing {
            Backing::Cluster { id, password, next_password: None, .. }
                if store.state == ConnectionState::Connected =>
            {
                // A password that can't be decrypted is as useless as a wrong one.
                let password = self.open_secret(password).unwrap_or_default();
                Some(KeyStoreLogin { store: store.id.clone(), cluster: id.clone(), user: KMS_USER, password })
            }
            _ => None,
        };
        self.records.read().stores.values().filter_map(|store| login(store)).collect()
    }
}

impl State {
    /// Returns a trouble for each key store whose last connection failed.
    pub(crate) fn failed_stores(&self) -> Vec<ServiceTrouble> {
        let failed = self.stores.values().filter(|store| store.state == ConnectionState::Failed);
        let troubles = failed.map(|store| ServiceTrouble {
            cluster: store.cluster().unwrap_or(KMS_CLUSTER).to_owned(),
            text: format!("KMS can't connect the key store {}", store.id),
            cause: format!(
                "Correct the cause, {}. Then call DisconnectCustomKeyStore and ConnectCustomKeyStore",
                store.error.map_or("which the daemon's log has", |error| error.as_str())
            ),
            since: None,
        });
        troubles.collect()
    }

    /// Returns the key material of all keys that aren't pending deletion.
    pub(crate) fn key_material(&self) -> Vec<KeyMaterial> {
        let mut all = Vec::new();
        for (place, _) in self.keys.iter().filter(|(_, key)| key.record.deletion.is_none()) {
            let Some(core) = self.cores.get(&place.id) else { continue };
            let Some(cluster) = self.cluster_of(core) else { continue };
            for (index, (name, material)) in names(place, core).zip(&core.materials).enumerate() {
                if material.import.as_ref().is_none_or(|import| import.is_there) {
                    let arn = place.arn();
                    let cluster = cluster.to_owned();
                    all.push(KeyMaterial {
                        arn,
                        cluster,
                        label: name.label,
                        id: name.id,
                        version: version(core, index),
                        is_imported: material.import.is_some(),
                    });
                }
            }
        }
        all
    }

    /// Returns the cluster with a key's material; `None` if that belongs to a key store that isn't connected.
    fn cluster_of(&self, core: &Core) -> Option<&str> {
        match core.store.as_ref().filter(|_| core.external_id.is_none()) {
            Some(id) => {
                self.stores.get(id).filter(|store| store.state == ConnectionState::Connected)?.cluster()
            }
            None => Some(KMS_CLUSTER),
        }
    }
}

fn version(core: &Core, index: usize) -> MaterialVersion {
    if core.current().is_none_or(|current| current.id == core.materials[index].id) {
        return MaterialVersion::Current;
    }

    let later = &core.materials[index + 1..];
    if later.iter().any(|material| material.rotated_by == Some(RotationType::OnDemand)) {
        return MaterialVersion::RotatedOnDemand;
    }
    MaterialVersion::NonCurrent
}
