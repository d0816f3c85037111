//! Generates and deletes key material in the HSM clusters, and defines the names under which it's stored.
//!
//! A key's *place* ([`KeyPlace`]) is the account, region and ID that identify it.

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
use crate::records::{KeyPlace, Material, SharedProperties};
use crate::values::random_hex;
use crate::{Kms, errors};

/// The number of hexadecimal digits in a key material ID.
const MATERIAL_ID_LEN: usize = 64;

impl ResolvedKey {
    /// Returns the material with which the key encrypts or signs. Fails if none has been imported yet.
    pub(crate) fn current_material(&self) -> Result<&Material, Exception> {
        self.properties.current_material().ok_or_else(|| errors::pending_import(&self.arn()))
    }

    /// Returns the name under which the cluster stores one version of the key's material.
    pub(crate) fn material_name(&self, material: &Material) -> KeyName {
        material_name(self.place(), &self.properties, material)
    }

    /// Returns the name under which the cluster stores the key's current material.
    pub(crate) fn current_material_name(&self) -> Result<KeyName, Exception> {
        Ok(self.material_name(self.current_material()?))
    }
}

impl Kms {
    /// Puts the first material of a new key into its cluster, and adds the material to `properties`.
    ///
    /// Uses the `supplied` material if a test has declared any. Otherwise generates the material, unless the
    /// key's origin is `EXTERNAL`: such a key waits for an import.
    pub(crate) fn create_material(
        &self,
        call: &ApiCall<'_>,
        place: &KeyPlace,
        properties: &mut SharedProperties,
        supplied: &[PlainMaterial],
    ) -> Result<(), Exception> {
        self.check_material_source(call, properties, supplied)?;

        if !supplied.is_empty() {
            for material in supplied {
                self.add_plain_material(properties, material, call.now)?;
            }
            return Ok(());
        }

        if properties.origin == KeyOrigin::External {
            if properties.usage == KeyUsage::EncapsulateDecapsulate {
                return Err(errors::unsupported(
                    "Keys for ML-KEM can't be imported: use the origin AWS_KMS.",
                ));
            }
            return Ok(());
        }

        properties.materials.push(Material {
            id: random_material_id(),
            since: Some(call.now),
            rotated_by: None,
            import: None,
        });
        self.generate_material(place, properties)
    }

    /// Checks that the origin of a new key agrees with its key store and with the supplied material.
    fn check_material_source(
        &self,
        call: &ApiCall<'_>,
        properties: &SharedProperties,
        supplied: &[PlainMaterial],
    ) -> Result<(), Exception> {
        if matches!(properties.origin, KeyOrigin::AwsCloudHsm | KeyOrigin::ExternalKeyStore) {
            if !supplied.is_empty() {
                return Err(errors::unsupported(
                    "A custom key store generates its key material: supply none.",
                ));
            }
            return self.check_new_key_in_store(call, properties);
        }

        if properties.store.is_some() || properties.external_id.is_some() {
            return Err(errors::validation(format!(
                "Keys in custom key stores have the origin AWS_CLOUDHSM or EXTERNAL_KEY_STORE, not {}.",
                properties.origin
            )));
        }
        Ok(())
    }

    /// Generates the last of `properties.materials` in the key's cluster.
    pub(crate) fn generate_material(
        &self,
        place: &KeyPlace,
        properties: &SharedProperties,
    ) -> Result<(), Exception> {
        let Some(material) = properties.materials.last() else { return Ok(()) };
        let name = material_name(place, properties, material);

        let hsm = self.hsm_for(properties)?;
        generate_in_cluster(&hsm, &name, properties).map_err(|error| match properties.cloudhsm_store() {
            Some(_) => errors::invalid_state(format!(
                "KMS cannot generate the key in your CloudHSM cluster: {error}."
            )),
            None => own_cluster_exception(error),
        })
    }

    /// Deletes all of `properties.materials` from the key's cluster. A failure is only logged, and leaves the
    /// material in the cluster.
    pub(crate) fn delete_material(&self, place: &KeyPlace, properties: &SharedProperties) {
        let hsm = self.hsm_for(properties);
        for material in &properties.materials {
            let reason = match &hsm {
                Ok(hsm) => match hsm.delete(&material_name(place, properties, material)) {
                    Ok(()) => continue,
                    Err(error) => error.to_string(),
                },
                Err(exception) => exception.to_string(),
            };
            tracing::warn!("the key material of {} can't be deleted: {reason}", place.arn());
        }
    }

    /// Deletes the material of a key whose creation failed, except for material that a stored record refers
    /// to. If a test has chosen the key's ID and material, another machine may have created the same key,
    /// with the same material IDs.
    pub(crate) fn delete_unrecorded_material(&self, place: &KeyPlace, mut properties: SharedProperties) {
        properties.materials.retain(|material| !self.records.read().materials.contains_key(&material.id));
        self.delete_material(place, &properties);
    }
}

pub(crate) fn random_material_id() -> String {
    random_hex(MATERIAL_ID_LEN)
}

/// Returns the name under which a key's cluster stores one version of the key's material.
pub(crate) fn material_name(place: &KeyPlace, properties: &SharedProperties, material: &Material) -> KeyName {
    let name = name_in_own_cluster(properties, material.id.clone());
    if properties.cloudhsm_store().is_none() {
        return name;
    }

    // Customers see the keys in their own cluster, so the label is the key's ARN. That is unambiguous,
    // because a key in a custom key store has no replicas in other regions.
    KeyName { label: place.arn(), ..name }
}

/// Returns the name of key material in KMS's own cluster. The name has no region, because all replicas of a
/// key share the material.
pub(super) fn name_in_own_cluster(properties: &SharedProperties, material_id: String) -> KeyName {
    let class =
        if properties.spec.is_asymmetric() { ObjectClass::PrivateKey } else { ObjectClass::SecretKey };
    KeyName { class, label: format!("key/{}", properties.id), id: material_id }
}

/// Generates a secret key or a key pair that can't be extracted from the cluster.
fn generate_in_cluster(hsm: &Hsm, name: &KeyName, properties: &SharedProperties) -> HsmResult<()> {
    let (mechanism, attributes) = properties.spec.generation_parameters();
    let usages = properties.spec.usage_attributes(properties.usage);
    if properties.spec.is_asymmetric() {
        return hsm.generate_pair(name, mechanism, attributes, usages.public, usages.secret);
    }

    let mut template = name
        .template(ObjectClass::SecretKey, usages.secret)
        .with(A::KEY_TYPE, properties.spec.key_type().to_ck())
        .with(A::SENSITIVE, true)
        .with(A::EXTRACTABLE, false);
    for (attribute, value) in attributes {
        template.set(attribute, value);
    }

    hsm.send(Route::Any, &Request::GenerateKey { mechanism, template })?;
    Ok(())
}
