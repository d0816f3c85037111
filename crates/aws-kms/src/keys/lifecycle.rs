//! Creates, describes, switches and deletes keys.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::{DAY, Exception};

use crate::access::Found;
use crate::access::identifiers::Names;
use crate::call::ApiCall;
use crate::declared::PlainMaterial;
use crate::keys::key_state::{KeyState, StateRule};
use crate::keys::specs::{KeyOrigin, KeySpec, KeyUsage};
use crate::keys::tags::{TagInput, read_tags};
use crate::records::{Core, Deletion, KeyPlace, KeyRecord, MULTI_REGION_PREFIX, Material};
use crate::state::{Entry, State};
use crate::values::{Paging, random_hex, time};
use crate::{Kms, errors};

/// The greatest number of keys of an account in a region.
const MAX_KEYS: usize = 100_000;
/// The usual time before a deletion, in days.
const DELETION_DAYS: u32 = 30;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct CreateKeyInput {
    policy: Option<String>,
    #[serde(default)]
    description: String,
    key_usage: Option<KeyUsage>,
    customer_master_key_spec: Option<String>,
    key_spec: Option<String>,
    origin: Option<KeyOrigin>,
    custom_key_store_id: Option<String>,
    #[serde(default)]
    bypass_policy_lockout_safety_check: bool,
    #[serde(default)]
    tags: Vec<TagInput>,
    #[serde(default)]
    multi_region: bool,
    xks_key_id: Option<String>,
}

/// The input of operations whose only member is the key.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct OneKey {
    pub(crate) key_id: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct DeletionInput {
    key_id: String,
    pending_window_in_days: Option<u32>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct DescriptionInput {
    key_id: String,
    description: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ListKeysInput {
    #[serde(flatten)]
    paging: Paging,
    #[serde(default)]
    resource_owners: Vec<String>,
}

impl Kms {
    pub(crate) fn create_key(
        &self,
        call: &ApiCall<'_>,
        mut input: CreateKeyInput,
    ) -> Result<Value, Exception> {
        let spec = match (input.key_spec, input.customer_master_key_spec) {
            (Some(_), Some(_)) => {
                return Err(errors::validation(
                    "You cannot specify KeySpec and CustomerMasterKeySpec in the same request. CustomerMasterKeySpec is deprecated.",
                ));
            }
            (Some(spec), None) | (None, Some(spec)) => spec.parse().map_err(|_| {
                errors::unsupported(format!("KeySpec {spec} is not supported in this Region"))
            })?,
            (None, None) => KeySpec::SymmetricDefault,
        };
        let usage = match input.key_usage {
            Some(usage) => usage,
            None if spec == KeySpec::SymmetricDefault => KeyUsage::EncryptDecrypt,
            None => {
                return Err(errors::validation(
                    "You must specify a KeyUsage value for all KMS keys except for symmetric encryption keys.",
                ));
            }
        };
        if !spec.usages().contains(&usage) {
            return Err(errors::validation(format!(
                "KeyUsage {usage} is not compatible with KeySpec {spec}"
            )));
        }

        let custom = self.take_custom_tags(&mut input.tags, spec, input.multi_region)?;
        let place = KeyPlace::of(call.caller, &custom.id.unwrap_or_else(|| new_id(input.multi_region)));
        let mut core = Core {
            origin: input.origin.unwrap_or(KeyOrigin::AwsKms),
            store: input.custom_key_store_id,
            external_id: input.xks_key_id,
            primary: input.multi_region.then(|| place.region.clone()),
            ..Core::new(&place, spec, usage)
        };

        let policy = input.policy.unwrap_or_else(|| default_policy(&place));
        let is_bypassed = input.bypass_policy_lockout_safety_check;
        self.check_policy_of(call.caller, &place, &core, &policy, is_bypassed)?;
        let record = KeyRecord {
            description: input.description,
            tags: read_tags(&BTreeMap::new(), &input.tags)?,
            ..KeyRecord::new(place, policy, call.now)
        };

        let _imports = custom.material.is_some().then(|| self.imports.lock());
        check_new(&self.records.read(), &record.place)?;
        self.add_material(call, &record.place, &mut core, custom.material.as_slice())?;
        let made = self.change(|state| {
            check_new(state, &record.place)?;
            self.check_store_of(state, &core)?;
            Ok((vec![Entry::Core(core.clone()), Entry::Key(Box::new(record.clone()))], ()))
        });
        if let Err(error) = made {
            self.forget_unrecorded(&record.place, core);
            return Err(error);
        }

        call.note_key(&record.place);
        let state = self.records.read();
        let found = crate::access::lookup(&state, &record.place)
            .ok_or_else(|| errors::internal("The key is gone."))?;
        Ok(json!({"KeyMetadata": self.metadata(&state, &found, call.now)}))
    }

    /// Gives a new key the supplied material. Without any it generates some, unless the origin is `EXTERNAL`.
    pub(crate) fn add_material(
        &self,
        call: &ApiCall<'_>,
        place: &KeyPlace,
        core: &mut Core,
        supplied: &[PlainMaterial],
    ) -> Result<(), Exception> {
        match core.origin {
            KeyOrigin::AwsKms | KeyOrigin::External => {
                if core.store.is_some() || core.external_id.is_some() {
                    return Err(errors::validation(format!(
                        "Keys in custom key stores have the origin AWS_CLOUDHSM or EXTERNAL_KEY_STORE, not {}.",
                        core.origin
                    )));
                }
            }
            _ if !supplied.is_empty() => {
                return Err(errors::unsupported(
                    "A custom key store generates its key material: supply none.",
                ));
            }
            KeyOrigin::AwsCloudHsm | KeyOrigin::ExternalKeyStore => self.check_custom(call, core)?,
        }

        if !supplied.is_empty() {
            return supplied
                .iter()
                .try_for_each(|material| self.add_plain_material(core, material, call.now));
        }
        if core.origin == KeyOrigin::External {
            if matches!(core.usage, KeyUsage::EncapsulateDecapsulate) {
                return Err(errors::unsupported(
                    "Keys for ML-KEM can't be imported: use the origin AWS_KMS.",
                ));
            }
            return Ok(());
        }
        core.materials.push(Material {
            id: random_hex(64),
            since: Some(call.now),
            rotated_by: None,
            import: None,
        });
        self.generate(place, core)
    }

    /// Deletes the material of a key that wasn't created. Another machine may have created the same declared
    /// key, which keeps its material.
    pub(crate) fn forget_unrecorded(&self, place: &KeyPlace, mut core: Core) {
        core.materials.retain(|material| !self.records.read().materials.contains_key(&material.id));
        self.forget_material(place, &core);
    }

    pub(crate) fn describe_key(&self, call: &ApiCall<'_>, input: OneKey) -> Result<Value, Exception> {
        self.provide_aws_managed_key(call, &input.key_id)?;

        let facts = crate::access::Facts::default();
        let found =
            self.find(call, &input.key_id, Names::KeysAndAliases, call.operation, StateRule::Any, &facts)?;
        Ok(json!({"KeyMetadata": self.metadata(&self.records.read(), &found, call.now)}))
    }

    pub(crate) fn enable_key(&self, call: &ApiCall<'_>, input: OneKey) -> Result<Value, Exception> {
        self.switch(call, &input, true)
    }

    pub(crate) fn disable_key(&self, call: &ApiCall<'_>, input: OneKey) -> Result<Value, Exception> {
        self.switch(call, &input, false)
    }

    fn switch(&self, call: &ApiCall<'_>, input: &OneKey, is_enabled: bool) -> Result<Value, Exception> {
        let found = self.managed(call, &input.key_id, StateRule::Switch)?;
        self.edit(found.place(), |record| record.is_enabled = is_enabled)?;
        Ok(json!({}))
    }

    pub(crate) fn update_key_description(
        &self,
        call: &ApiCall<'_>,
        input: DescriptionInput,
    ) -> Result<Value, Exception> {
        let found = self.managed(call, &input.key_id, StateRule::Edit)?;
        self.edit(found.place(), |record| record.description.clone_from(&input.description))?;
        Ok(json!({}))
    }

    /// Changes the record of a key.
    pub(crate) fn edit(&self, place: &KeyPlace, edit: impl Fn(&mut KeyRecord)) -> Result<(), Exception> {
        self.change(|state| {
            let mut record = record_of(state, place)?;
            edit(&mut record);
            Ok((vec![Entry::Key(Box::new(record))], ()))
        })
    }

    pub(crate) fn schedule_key_deletion(
        &self,
        call: &ApiCall<'_>,
        input: DeletionInput,
    ) -> Result<Value, Exception> {
        let found = self.managed(call, &input.key_id, StateRule::Deletion)?;
        let days = input.pending_window_in_days.unwrap_or(DELETION_DAYS);
        let deletion = self.change(|state| {
            let mut record = record_of(state, found.place())?;
            let waits = is_primary(&found) && replicas(state, found.place()).next().is_some();
            let date = (!waits).then(|| call.now.plus_seconds(i64::from(days) * DAY));
            let deletion = Deletion { days, date };
            record.deletion = Some(deletion.clone());
            Ok((vec![Entry::Key(Box::new(record))], deletion))
        })?;
        let mut answer = json!({"KeyId": found.arn(), "PendingWindowInDays": days});
        match deletion.date {
            Some(date) => {
                answer["DeletionDate"] = time(date);
                answer["KeyState"] = KeyState::PendingDeletion.as_str().into();
            }
            None => answer["KeyState"] = KeyState::PendingReplicaDeletion.as_str().into(),
        }
        Ok(answer)
    }

    pub(crate) fn cancel_key_deletion(&self, call: &ApiCall<'_>, input: OneKey) -> Result<Value, Exception> {
        let found = self.managed(call, &input.key_id, StateRule::Any)?;
        if found.key.record.deletion.is_none() {
            return Err(errors::invalid_state(format!("{} is not pending deletion.", found.arn())));
        }
        self.edit(found.place(), |record| {
            record.deletion = None;
            record.is_enabled = false;
        })?;
        Ok(json!({"KeyId": found.arn()}))
    }

    pub(crate) fn list_keys(&self, call: &ApiCall<'_>, input: ListKeysInput) -> Result<Value, Exception> {
        let state = self.records.read();
        let (account, region) = (&call.caller.account, &call.caller.region);
        let is_own =
            input.resource_owners.is_empty() || input.resource_owners.iter().any(|owner| owner == "SELF");
        input.paging.answer(&format!("keys {account} {region}"), "Keys", 100, |after| {
            let start = KeyPlace::new(account, region, after.unwrap_or_default());
            let own = state.keys.range(start.clone()..).map(|(place, _)| place);
            own.skip_while(move |place| **place == start)
                .take_while(move |place| is_own && place.account == *account && place.region == *region)
                .map(|place| (place.id.clone(), json!({"KeyId": place.id, "KeyArn": place.arn()})))
        })
    }

    pub(crate) fn get_key_last_usage(&self, call: &ApiCall<'_>, input: OneKey) -> Result<Value, Exception> {
        let found = self.managed(call, &input.key_id, StateRule::Any)?;
        let created = found.key.record.created;
        let last_use = self.last_uses.lock().get(found.place()).map(|usage| {
            json!({
                "Operation": usage.operation,
                "Timestamp": time(usage.time),
                "CloudTrailEventId": usage.event_id,
                "KmsRequestId": usage.request_id,
            })
        });
        Ok(json!({
            "KeyId": found.core.id,
            "KeyLastUsage": last_use.unwrap_or_else(|| json!({})),
            "TrackingStartDate": time(created.max(self.started)),
            "KeyCreationDate": time(created),
        }))
    }
}

/// Returns a copy of a key's record, for a change.
pub(crate) fn record_of(state: &State, place: &KeyPlace) -> Result<KeyRecord, Exception> {
    let key = state.keys.get(place);
    key.map(|key| key.record.clone())
        .ok_or_else(|| errors::not_found(format!("Key '{}' does not exist", place.arn())))
}

/// Returns a copy of the part of a key that its replicas share, for a change.
pub(crate) fn core_of(state: &State, id: &str) -> Result<Core, Exception> {
    let core = state.cores.get(id);
    core.map(|core| (**core).clone()).ok_or_else(|| errors::not_found(format!("Key '{id}' does not exist")))
}

/// Returns the places of the same key in other regions.
pub(crate) fn replicas<'a>(state: &'a State, place: &'a KeyPlace) -> impl Iterator<Item = &'a KeyPlace> {
    state.multi_region.get(&place.id).into_iter().flatten().filter(move |other| *other != place)
}

pub(crate) fn is_primary(found: &Found) -> bool {
    found.core.primary.as_ref() == Some(&found.place().region)
}

/// Returns the policy of a key that was created without one: it lets the account's own policies decide.
pub(crate) fn default_policy(place: &KeyPlace) -> String {
    let principal = format!("arn:{}:iam::{}:root", place.region.partition(), place.account);
    let policy = json!({
        "Version": "2012-10-17",
        "Id": "key-default-1",
        "Statement": [{
            "Sid": "Enable IAM User Permissions",
            "Effect": "Allow",
            "Principal": {"AWS": principal},
            "Action": "kms:*",
            "Resource": "*",
        }],
    });
    policy.to_string()
}

/// Checks that a new key's ID is free, and that its account has room.
pub(crate) fn check_new(state: &State, KeyPlace { account, region, id }: &KeyPlace) -> Result<(), Exception> {
    if state.cores.contains_key(id) {
        return Err(errors::already_exists(format!(
            "A key with the ID {id} already exists. IDs are unique across accounts and regions: choose \
             another."
        )));
    }

    let own = state.keys.range(KeyPlace::new(account, region, "")..);
    let own = own.take_while(|(place, _)| place.account == *account && place.region == *region);
    if state.keys.len() < MAX_KEYS || own.count() < MAX_KEYS {
        return Ok(());
    }
    Err(errors::limit_exceeded(format!("The account has {MAX_KEYS} keys in {region}, which is the maximum.")))
}

/// Returns a new key id.
fn new_id(is_multi_region: bool) -> String {
    if is_multi_region {
        format!("{MULTI_REGION_PREFIX}{}", random_hex(32))
    } else {
        strongroom_aws::request_id()
    }
}
