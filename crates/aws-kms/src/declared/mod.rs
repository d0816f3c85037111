//! Declared keys: keys whose IDs and material a test chooses, so that they are the same in every run.
//!
//! A test declares keys in a [seed file](seed_file), which is a YAML list of keys and aliases, or with
//! [special tags](custom_tags) in `CreateKey`. Once they are created, declared keys behave like all other
//! keys.

mod custom_tags;
mod error;
mod material;
mod seed_file;
mod yaml;

use serde_json::Value;
use strongroom_aws::{Caller, Exception, Text, Timestamp, texts};

use crate::Kms;
use crate::access::lookup_key;
use crate::access::policies::default_policy;
use crate::call::ApiCall;
use crate::clusters::own_cluster_exception;
use crate::keys::lifecycle::check_new_key;
use crate::keys::rotation::DEFAULT_ROTATION_DAYS;
use crate::keys::specs::KeyOrigin;
use crate::records::{
    Alias, AliasPlace, Import, KeyPlace, KeyRecord, MULTI_REGION_PREFIX, Material, Rotation, RotationType,
    SharedProperties,
};
use crate::state::Entry;
pub(crate) use custom_tags::without_material;
pub use error::SeedError;
use error::ValueError;
pub(crate) use material::PlainMaterial;
pub use seed_file::Seed;
use seed_file::SeedKey;

texts! {
    /// The form of a declared key's ID. It needn't be a UUID, because existing seed files use other IDs.
    DECLARED_ID = Text::new(1, 128, Some("[a-zA-Z0-9._-]+"), "letters, digits and the characters . _ - only");
}

impl Kms {
    /// Creates the keys and aliases of `seed` that are missing in the account and region of `owner`. Either
    /// all of them are created, or none.
    ///
    /// Returns the names of the aliases that already point to another key. Those aliases are left unchanged.
    ///
    /// # Errors
    ///
    /// [`SeedError::Invalid`] if a different key already has one of the IDs, and [`SeedError::Kms`] if the
    /// keys can't be stored.
    pub fn seed(&self, owner: &Caller, seed: &Seed) -> Result<Vec<String>, SeedError> {
        self.check_records_are_current()?;
        self.check_region(&owner.region)?;
        let _import_guard = self.import_lock.lock();

        let mut missing = Vec::new();
        for key in &seed.keys {
            if !self.seed_key_exists(owner, key)? {
                missing.push(key);
            }
        }

        let call = ApiCall::new(owner, "CreateKey", &Value::Null, self.clock.now());
        let mut new_keys: Vec<_> = missing.iter().map(|key| key.to_records(owner, call.now)).collect();
        let material_result = new_keys.iter_mut().zip(missing).try_for_each(|((record, properties), key)| {
            self.create_material(&call, &record.place, properties, &key.materials)
        });
        let outcome = material_result.and_then(|()| self.commit_seed(&call, &new_keys, seed));

        if outcome.is_err() {
            for (record, properties) in new_keys {
                self.delete_unrecorded_material(&record.place, properties);
            }
        }
        Ok(outcome?)
    }

    /// Returns whether a key of the seed already exists. Fails if a different key has the same ID.
    fn seed_key_exists(&self, owner: &Caller, key: &SeedKey) -> Result<bool, SeedError> {
        if !self.records.read().properties_by_id.contains_key(&key.id) {
            return Ok(false);
        }

        // Key IDs are unique across accounts and regions, so a key with this ID elsewhere is a conflict.
        let Some(existing) = lookup_key(&self.records.read(), &KeyPlace::for_caller(owner, &key.id)) else {
            let difference = format!("outside of account {} and region {}", owner.account, owner.region);
            return Err(key.conflict(&difference));
        };
        let properties = existing.properties;
        if properties.spec != key.spec || properties.usage != key.usage || properties.origin != key.origin {
            return Err(
                key.conflict(&format!("as {}, {}, {}", properties.spec, properties.usage, properties.origin))
            );
        }

        for material in &key.materials {
            let id = material.compute_id(&*self.own_hsm()?, &properties).map_err(own_cluster_exception)?;
            if !properties.materials.iter().any(|stored| stored.id == id) {
                return Err(key.conflict("with other key material"));
            }
        }
        Ok(true)
    }

    /// Commits the new keys and the missing aliases. Returns the aliases that already point to another key.
    fn commit_seed(
        &self,
        call: &ApiCall<'_>,
        new_keys: &[(KeyRecord, SharedProperties)],
        seed: &Seed,
    ) -> Result<Vec<String>, Exception> {
        self.change(|state| {
            let mut entries = Vec::new();
            for (record, properties) in new_keys {
                check_new_key(state, &record.place)?;
                entries.extend([Entry::Properties(properties.clone()), Entry::Key(Box::new(record.clone()))]);
            }

            let mut moved_aliases = Vec::new();
            for alias in &seed.aliases {
                let place = AliasPlace::for_caller(call.caller, &alias.name);
                match state.aliases.get(&place) {
                    None => entries.push(Entry::Alias(place, Alias::new(&alias.target, call.now))),
                    Some(existing) if existing.target != alias.target => moved_aliases.push(place.name),
                    Some(_) => {}
                }
            }
            Ok((entries, moved_aliases))
        })
    }

    /// Stores one version of a new key's declared material in the cluster, and adds it to `properties`. The
    /// caller must hold [`Self::import_lock`].
    pub(crate) fn add_plain_material(
        &self,
        properties: &mut SharedProperties,
        plain: &PlainMaterial,
        now: Timestamp,
    ) -> Result<(), Exception> {
        let id = plain.store(&*self.own_hsm()?, properties).map_err(own_cluster_exception)?;

        let mut material = Material { id, since: Some(now), rotated_by: None, import: None };
        // Each version after the first is recorded as the result of an automatic rotation.
        if !properties.materials.is_empty() {
            material.rotated_by = Some(RotationType::Automatic);
        }
        if properties.origin == KeyOrigin::External {
            material.import =
                Some(Import { is_in_cluster: true, valid_to: None, description: String::new() });
        }
        properties.materials.push(material);
        Ok(())
    }
}

impl SeedKey {
    /// Returns the regional record and the shared properties of this key, without material.
    fn to_records(&self, owner: &Caller, now: Timestamp) -> (KeyRecord, SharedProperties) {
        let place = KeyPlace::for_caller(owner, &self.id);
        let mut properties = SharedProperties {
            origin: self.origin,
            rotation: self.next_rotation.map(|next| rotation_schedule(next, now)),
            ..SharedProperties::new(&place, self.spec, self.usage)
        };
        if self.id.starts_with(MULTI_REGION_PREFIX) {
            properties.primary = Some(owner.region.clone());
        }

        let record = KeyRecord {
            description: self.description.clone(),
            is_enabled: self.is_enabled,
            ..KeyRecord::new(place.clone(), default_policy(&place), now)
        };
        (record, properties)
    }

    /// Returns the error for an existing key that has this key's ID but differs from it. `difference`
    /// completes the phrase "a key with this KeyId exists".
    fn conflict(&self, difference: &str) -> SeedError {
        let hint = "give this key another KeyId, or use a new data directory";
        SeedError::at(self.line, format!("a key with this KeyId exists {difference}: {hint}"))
    }
}

/// Returns the rotation schedule for a seed file's `NextKeyRotation`.
///
/// A date in the past is replaced by one that is a full period away. Otherwise the key would rotate as soon
/// as it is created, and then encrypt with random material that the next test run doesn't have.
fn rotation_schedule(next: Timestamp, now: Timestamp) -> Rotation {
    if next > now {
        Rotation { days: DEFAULT_ROTATION_DAYS, next }
    } else {
        Rotation::every(DEFAULT_ROTATION_DAYS, now)
    }
}

/// Checks a declared value against the limits that the API's model has for it.
fn check_text(limits: &Text, value: &str) -> Result<(), ValueError> {
    match limits.violation(value) {
        Some(violation) => Err(ValueError::ModelViolation(violation)),
        None => Ok(()),
    }
}
