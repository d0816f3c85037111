//! Names, generates and deletes key material in the clusters.

use strongroom_aws::Exception;
use strongroom_aws::hsm::{Hsm, KeyName};
use strongroom_client::Route;
use strongroom_model::{AttributeType as A, ObjectClass, Result as HsmResult};
use strongroom_wire::Request;

use super::specs::{KeyOrigin, KeyUsage};
use crate::access::ResolvedKey;
use crate::call::ApiCall;
use crate::clusters::own_cluster_exception;
use crate::declared::PlainMaterial;
use crate::records::{KeyCore, KeyPlace, Material};
use crate::values::random_hex;
use crate::{Kms, errors};

/// The number of hexadecimal digits in a key material ID.
const MATERIAL_ID_LEN: usize = 64;

impl ResolvedKey {
    /// Returns the material with which the key encrypts or signs. Fails if none has been imported yet.
    pub(crate) fn current_material(&self) -> Result<&Material, Exception> {
        self.core.current_material().ok_or_else(|| errors::pending_import(&self.arn()))
    }

    /// Returns the name under which the cluster stores one version of the key's material.
    pub(crate) fn material_name(&self, material: &Material) -> KeyName {
        material_name(self.place(), &self.core, material)
    }

    /// Returns the name under which the cluster stores the key's current material.
    pub(crate) fn current_material_name(&self) -> Result<KeyName, Exception> {
        Ok(self.material_name(self.current_material()?))
    }
}

impl Kms {
    /// Puts the first material of a new key into its cluster, and adds the material to `core`.
    ///
    /// Uses the `supplied` material if a test has declared any. Otherwise generates the material, unless the
    /// key's origin is `EXTERNAL`: such a key waits for an import.
    pub(crate) fn create_material(
        &self,
        call: &ApiCall<'_>,
        place: &KeyPlace,
        core: &mut KeyCore,
        supplied: &[PlainMaterial],
    ) -> Result<(), Exception> {
        self.check_material_source(call, core, supplied)?;

        if !supplied.is_empty() {
            for material in supplied {
                self.add_plain_material(core, material, call.now)?;
            }
            return Ok(());
        }

        if core.origin == KeyOrigin::External {
            if core.usage == KeyUsage::EncapsulateDecapsulate {
                return Err(errors::unsupported(
                    "Keys for ML-KEM can't be imported: use the origin AWS_KMS.",
                ));
            }
            return Ok(());
        }

        core.materials.push(Material {
            id: random_material_id(),
            since: Some(call.now),
            rotated_by: None,
            import: None,
        });
        self.generate_material(place, core)
    }

    /// Checks that the origin of a new key agrees with its key store and with the supplied material.
    fn check_material_source(
        &self,
        call: &ApiCall<'_>,
        core: &KeyCore,
        supplied: &[PlainMaterial],
    ) -> Result<(), Exception> {
        if matches!(core.origin, KeyOrigin::AwsCloudHsm | KeyOrigin::ExternalKeyStore) {
            if !supplied.is_empty() {
                return Err(errors::unsupported(
                    "A custom key store generates its key material: supply none.",
                ));
            }
            return self.check_new_key_in_store(call, core);
        }

        if core.store.is_some() || core.external_id.is_some() {
            return Err(errors::validation(format!(
                "Keys in custom key stores have the origin AWS_CLOUDHSM or EXTERNAL_KEY_STORE, not {}.",
                core.origin
            )));
        }
        Ok(())
    }

    /// Generates the last of `core.materials` in the key's cluster.
    pub(crate) fn generate_material(&self, place: &KeyPlace, core: &KeyCore) -> Result<(), Exception> {
        let Some(material) = core.materials.last() else { return Ok(()) };
        let name = material_name(place, core, material);

        let hsm = self.hsm_for(core)?;
        generate_in_cluster(&hsm, &name, core).map_err(|error| match core.cloudhsm_store() {
            Some(_) => errors::invalid_state(format!(
                "KMS cannot generate the key in your CloudHSM cluster: {error}."
            )),
            None => own_cluster_exception(error),
        })
    }

    /// Deletes all of `core.materials` from the key's cluster. A failure is only logged, and leaves the
    /// material in the cluster.
    pub(crate) fn delete_material(&self, place: &KeyPlace, core: &KeyCore) {
        let hsm = self.hsm_for(core);
        for material in &core.materials {
            let problem = match &hsm {
                Ok(hsm) => match hsm.delete(&material_name(place, core, material)) {
                    Ok(()) => continue,
                    Err(error) => error.to_string(),
                },
                Err(exception) => exception.to_string(),
            };
            tracing::warn!("the key material of {} can't be deleted: {problem}", place.arn());
        }
    }

    /// Deletes the material of a key whose creation failed. Keeps the material that the records refer to,
    /// because another machine may have created the same declared key, with the same material IDs.
    pub(crate) fn delete_unrecorded_material(&self, place: &KeyPlace, mut core: KeyCore) {
        core.materials.retain(|material| !self.records.read().materials.contains_key(&material.id));
        self.delete_material(place, &core);
    }
}

pub(crate) fn random_material_id() -> String {
    random_hex(MATERIAL_ID_LEN)
}

/// Returns the name under which a key's cluster stores one version of the key's material.
pub(crate) fn material_name(place: &KeyPlace, core: &KeyCore, material: &Material) -> KeyName {
    let name = name_in_own_cluster(core, material.id.clone());
    if core.cloudhsm_store().is_none() {
        return name;
    }

    // Customers see the keys in their own cluster, so the label is the key's ARN. A key in a custom key store
    // has no replicas, and therefore only one ARN.
    KeyName { label: place.arn(), ..name }
}

/// Returns the name of key material in KMS's own cluster. The name has no region, because all replicas of a
/// key share the material.
pub(super) fn name_in_own_cluster(core: &KeyCore, material_id: String) -> KeyName {
    let class = if core.spec.is_asymmetric() { ObjectClass::PrivateKey } else { ObjectClass::SecretKey };
    KeyName { class, label: format!("key/{}", core.id), id: material_id }
}

/// Generates a secret key or a key pair that can't be extracted from the cluster.
fn generate_in_cluster(hsm: &Hsm, name: &KeyName, core: &KeyCore) -> HsmResult<()> {
    let (mechanism, attributes) = core.spec.generation_parameters();
    let usages = core.spec.usage_attributes(core.usage);
    if core.spec.is_asymmetric() {
        return hsm.generate_pair(name, mechanism, attributes, usages.public, usages.secret);
    }

    let mut template = name
        .template(ObjectClass::SecretKey, usages.secret)
        .with(A::KEY_TYPE, core.spec.key_type().to_ck())
        .with(A::SENSITIVE, true)
        .with(A::EXTRACTABLE, false);
    for (attribute, value) in attributes {
        template.set(attribute, value);
    }

    hsm.send(Route::Any, &Request::GenerateKey { mechanism, template })?;
    Ok(())
}
