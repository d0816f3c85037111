//! Keys whose IDs and material a test chooses, by a seed file or by tags. Once created, they are ordinary
//! keys.

mod custom_tags;
mod material;
mod seed_file;
mod yaml;

use strongroom_aws::{Caller, Exception, Text, Timestamp, texts};

use crate::Kms;
use crate::access::lookup;
use crate::call::ApiCall;
use crate::keys::lifecycle::{check_new, default_policy};
use crate::keys::rotation::ROTATION_DAYS;
use crate::keys::specs::KeyOrigin;
use crate::records::{
    Alias, AliasPlace, Core, Import, KeyPlace, KeyRecord, MULTI_REGION_PREFIX, Material, Rotation,
    RotationType,
};
use crate::state::Entry;
pub(crate) use custom_tags::without_material;
pub(crate) use material::PlainMaterial;
pub use seed_file::Seed;
use seed_file::SeedKey;

texts! {
    /// Existing seed files have IDs that are no UUIDs.
    CHOSEN_ID = Text::new(1, 128, Some("[a-zA-Z0-9._-]+"), "letters, digits and the characters . _ - only");
}

/// Why a seed file can't be used. Nothing of it was created.
#[derive(Debug, thiserror::Error)]
pub enum SeedError {
    /// The file has a mistake, or contradicts an existing key.
    #[error("line {line}: {problem}")]
    Invalid {
        /// The line, from 1.
        line: usize,
        /// What is wrong there.
        problem: String,
    },
    /// KMS failed.
    #[error(transparent)]
    Kms(#[from] Exception),
}

impl SeedError {
    fn at(line: usize, problem: impl Into<String>) -> Self {
        Self::Invalid { line, problem: problem.into() }
    }
}

impl Kms {
    /// Creates the keys and aliases of a seed that `owner` lacks, all or none. Returns the aliases that exist
    /// with another target, and keep it.
    ///
    /// # Errors
    ///
    /// [`SeedError`].
    pub fn seed(&self, owner: &Caller, seed: &Seed) -> Result<Vec<String>, SeedError> {
        self.check_current()?;
        self.check_region(&owner.region)?;
        let _imports = self.imports.lock();

        let mut missing = Vec::new();
        for key in &seed.keys {
            if !self.has_seed_key(owner, key)? {
                missing.push(key);
            }
        }

        let call = ApiCall::new(owner, "CreateKey", &serde_json::Value::Null, self.clock.now());
        let mut keys: Vec<_> = missing.iter().map(|key| key.records(owner, call.now)).collect();
        let outcome = (keys.iter_mut().zip(missing))
            .try_for_each(|((record, core), key)| {
                self.add_material(&call, &record.place, core, &key.materials)
            })
            .and_then(|()| self.commit_seed(&call, &keys, seed));

        if outcome.is_err() {
            for (record, core) in keys {
                self.forget_unrecorded(&record.place, core);
            }
        }
        Ok(outcome?)
    }

    /// Returns whether the key exists. Fails if a different key has its ID.
    fn has_seed_key(&self, owner: &Caller, key: &SeedKey) -> Result<bool, SeedError> {
        let conflict = |difference: &str| {
            let advice = "give this key another KeyId, or use a new home directory";
            Err(SeedError::at(key.line, format!("a key with this KeyId exists {difference}: {advice}")))
        };
        if !self.records.read().cores.contains_key(&key.id) {
            return Ok(false);
        }

        let Some(found) = lookup(&self.records.read(), &KeyPlace::of(owner, &key.id)) else {
            return conflict(&format!("outside of account {} and region {}", owner.account, owner.region));
        };
        let core = found.core;
        if (core.spec, core.usage, core.origin) != (key.spec, key.usage, key.origin) {
            return conflict(&format!("as {}, {}, {}", core.spec, core.usage, core.origin));
        }

        for material in &key.materials {
            let id = material.id(&*self.own_hsm()?, &core).map_err(|error| self.own_failed(error))?;
            if !core.materials.iter().any(|known| known.id == id) {
                return conflict("with other key material");
            }
        }
        Ok(true)
    }

    fn commit_seed(
        &self,
        call: &ApiCall<'_>,
        keys: &[(KeyRecord, Core)],
        seed: &Seed,
    ) -> Result<Vec<String>, Exception> {
        self.change(|state| {
            let mut entries = Vec::new();
            for (record, core) in keys {
                check_new(state, &record.place)?;
                entries.extend([Entry::Core(core.clone()), Entry::Key(Box::new(record.clone()))]);
            }

            let mut moved = Vec::new();
            for alias in &seed.aliases {
                let place = AliasPlace::new(&call.caller.account, &call.caller.region, &alias.name);
                match state.aliases.get(&place) {
                    None => entries.push(Entry::Alias(place, Alias::new(&alias.target, call.now))),
                    Some(known) if known.target != alias.target => moved.push(place.name),
                    Some(_) => {}
                }
            }
            Ok((entries, moved))
        })
    }

    /// Stores a version of a new key's material. The caller holds [`Self::imports`].
    pub(crate) fn add_plain_material(
        &self,
        core: &mut Core,
        material: &PlainMaterial,
        now: Timestamp,
    ) -> Result<(), Exception> {
        let id = material.store(&*self.own_hsm()?, core).map_err(|error| self.own_failed(error))?;
        let import = Import { is_there: true, valid_to: None, description: String::new() };
        core.materials.push(Material {
            id,
            since: Some(now),
            rotated_by: (!core.materials.is_empty()).then_some(RotationType::Automatic),
            import: (core.origin == KeyOrigin::External).then_some(import),
        });
        Ok(())
    }
}

impl SeedKey {
    fn records(&self, owner: &Caller, now: Timestamp) -> (KeyRecord, Core) {
        // A rotation at each start would give new ciphertexts random material, which the next start lacks.
        let schedule = |next| {
            if next > now {
                Rotation { days: ROTATION_DAYS, next }
            } else {
                Rotation::every(ROTATION_DAYS, now)
            }
        };

        let place = KeyPlace::of(owner, &self.id);
        let core = Core {
            origin: self.origin,
            primary: self.id.starts_with(MULTI_REGION_PREFIX).then(|| owner.region.clone()),
            rotation: self.next_rotation.map(schedule),
            ..Core::new(&place, self.spec, self.usage)
        };
        let record = KeyRecord {
            description: self.description.clone(),
            is_enabled: self.is_enabled,
            ..KeyRecord::new(place.clone(), default_policy(&place), now)
        };
        (record, core)
    }
}
