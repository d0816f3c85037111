//! The operations that create, describe, list, enable and disable keys, and schedule their deletion.
//!
//! A key's *place* ([`KeyPlace`]) is the account, region and ID that identify it.

use std::collections::BTreeMap;
use std::ops::Bound;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::{Exception, request_id};

use super::KeyInput;
use super::key_state::{KeyState, StateRule};
use super::specs::{KeyOrigin, KeySpec, KeyUsage};
use super::tags::{TagInput, merge_tags};
use crate::access::lookup_key;
use crate::access::policies::default_policy;
use crate::call::ApiCall;
use crate::declared::PlainMaterial;
use crate::records::{Deletion, KeyPlace, KeyRecord, MULTI_REGION_PREFIX, SharedProperties};
use crate::state::{Entry, State};
use crate::values::{Paging, epoch_seconds, random_hex};
use crate::{Kms, errors};

/// The maximum number of keys per account and region.
const MAX_KEYS: usize = 100_000;
/// The default waiting period before a key is deleted, in days.
const DEFAULT_DELETION_DAYS: u32 = 30;
const DEFAULT_PAGE_SIZE: usize = 100;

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

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ScheduleDeletionInput {
    key_id: String,
    pending_window_in_days: Option<u32>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct UpdateDescriptionInput {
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

impl CreateKeyInput {
    fn spec(&self) -> Result<KeySpec, Exception> {
        match (&self.key_spec, &self.customer_master_key_spec) {
            (None, None) => Ok(KeySpec::SymmetricDefault),
            (Some(spec), None) | (None, Some(spec)) => spec
                .parse()
                .map_err(|_| errors::unsupported(format!("KeySpec {spec} is not supported in this Region"))),
            (Some(_), Some(_)) => Err(errors::validation(
                "You cannot specify KeySpec and CustomerMasterKeySpec in the same request. \
                 CustomerMasterKeySpec is deprecated.",
            )),
        }
    }

    fn usage(&self, spec: KeySpec) -> Result<KeyUsage, Exception> {
        match self.key_usage {
            Some(usage) if spec.usages().contains(&usage) => Ok(usage),
            Some(usage) => {
                Err(errors::validation(format!("KeyUsage {usage} is not compatible with KeySpec {spec}")))
            }
            None if spec == KeySpec::SymmetricDefault => Ok(KeyUsage::EncryptDecrypt),
            None => Err(errors::validation(
                "You must specify a KeyUsage value for all KMS keys except for symmetric encryption keys.",
            )),
        }
    }
}

impl Kms {
    pub(crate) fn create_key(
        &self,
        call: &ApiCall<'_>,
        mut input: CreateKeyInput,
    ) -> Result<Value, Exception> {
        let spec = input.spec()?;
        let usage = input.usage(spec)?;
        let custom = self.take_custom_tags(&mut input.tags, spec, input.multi_region)?;

        let id = custom.id.unwrap_or_else(|| new_key_id(input.multi_region));
        let place = KeyPlace::for_caller(call.caller, &id);
        let properties = SharedProperties {
            origin: input.origin.unwrap_or(KeyOrigin::AwsKms),
            store: input.custom_key_store_id,
            external_id: input.xks_key_id,
            primary: if input.multi_region { Some(place.region.clone()) } else { None },
            ..SharedProperties::new(&place, spec, usage)
        };

        let policy = input.policy.unwrap_or_else(|| default_policy(&place));
        self.check_policy(
            call.caller,
            &place,
            &properties,
            &policy,
            input.bypass_policy_lockout_safety_check,
        )?;
        let record = KeyRecord {
            description: input.description,
            tags: merge_tags(&BTreeMap::new(), &input.tags)?,
            ..KeyRecord::new(place, policy, call.now)
        };

        // Material that the caller supplies always gets the same ID. Without the lock, a concurrent call with
        // the same material could store or delete the same object in the cluster.
        let _import_guard = if custom.material.is_some() { Some(self.import_lock.lock()) } else { None };
        self.commit_new_key(call, &record, properties, custom.material.as_slice())?;
        call.record_key(&record.place);

        let state = self.records.read();
        let key = lookup_key(&state, &record.place).ok_or_else(|| errors::internal("The key is gone."))?;
        Ok(json!({"KeyMetadata": self.key_metadata(&state, &key, call.now)}))
    }

    /// Creates the material of a new key, and commits the key's records. If the commit fails, deletes the
    /// material again. `supplied` is the material that a test has chosen, and is normally empty.
    fn commit_new_key(
        &self,
        call: &ApiCall<'_>,
        record: &KeyRecord,
        mut properties: SharedProperties,
        supplied: &[PlainMaterial],
    ) -> Result<(), Exception> {
        check_new_key(&self.records.read(), &record.place)?;
        self.create_material(call, &record.place, &mut properties, supplied)?;

        // The records weren't locked while the cluster created the material, so the checks are repeated.
        let committed = self.change(|state| {
            check_new_key(state, &record.place)?;
            state.check_store_accepts_key(&properties)?;
            Ok((vec![Entry::Properties(properties.clone()), Entry::Key(Box::new(record.clone()))], ()))
        });
        if committed.is_err() {
            self.delete_unrecorded_material(&record.place, properties);
        }
        committed
    }

    pub(crate) fn describe_key(&self, call: &ApiCall<'_>, input: KeyInput) -> Result<Value, Exception> {
        self.ensure_aws_managed_key(call, &input.key_id)?;

        let key = self.find_by_id_or_alias(call, &input.key_id, StateRule::Any)?;
        Ok(json!({"KeyMetadata": self.key_metadata(&self.records.read(), &key, call.now)}))
    }

    pub(crate) fn enable_key(&self, call: &ApiCall<'_>, input: KeyInput) -> Result<Value, Exception> {
        self.set_enabled(call, &input.key_id, true)
    }

    pub(crate) fn disable_key(&self, call: &ApiCall<'_>, input: KeyInput) -> Result<Value, Exception> {
        self.set_enabled(call, &input.key_id, false)
    }

    fn set_enabled(&self, call: &ApiCall<'_>, key_id: &str, is_enabled: bool) -> Result<Value, Exception> {
        let key = self.find_by_id(call, key_id, StateRule::SetEnabled)?;
        self.edit_key(key.place(), |record| record.is_enabled = is_enabled)?;
        Ok(json!({}))
    }

    pub(crate) fn update_key_description(
        &self,
        call: &ApiCall<'_>,
        input: UpdateDescriptionInput,
    ) -> Result<Value, Exception> {
        let key = self.find_by_id(call, &input.key_id, StateRule::Edit)?;
        self.edit_key(key.place(), |record| record.description.clone_from(&input.description))?;
        Ok(json!({}))
    }

    /// Applies `edit` to the latest version of a key's record, and commits the result.
    pub(crate) fn edit_key(&self, place: &KeyPlace, edit: impl Fn(&mut KeyRecord)) -> Result<(), Exception> {
        self.change(|state| {
            let mut record = state.clone_record(place)?;
            edit(&mut record);
            Ok((vec![Entry::Key(Box::new(record))], ()))
        })
    }

    pub(crate) fn schedule_key_deletion(
        &self,
        call: &ApiCall<'_>,
        input: ScheduleDeletionInput,
    ) -> Result<Value, Exception> {
        let key = self.find_by_id(call, &input.key_id, StateRule::Deletion)?;
        let days = input.pending_window_in_days.unwrap_or(DEFAULT_DELETION_DAYS);

        let deletion_date = self.change(|state| {
            let mut record = state.clone_record(key.place())?;
            let mut deletion = Deletion { days, date: None };
            // The waiting period of a primary key starts only when its last replica has been deleted.
            let waits_for_replicas = key.is_primary() && state.has_related_keys(key.place());
            if !waits_for_replicas {
                deletion.start_waiting_period(call.now);
            }

            let date = deletion.date;
            record.deletion = Some(deletion);
            Ok((vec![Entry::Key(Box::new(record))], date))
        })?;

        let mut response = json!({"KeyId": key.arn(), "PendingWindowInDays": days});
        match deletion_date {
            Some(date) => {
                response["DeletionDate"] = epoch_seconds(date);
                response["KeyState"] = KeyState::PendingDeletion.as_str().into();
            }
            None => response["KeyState"] = KeyState::PendingReplicaDeletion.as_str().into(),
        }
        Ok(response)
    }

    pub(crate) fn cancel_key_deletion(
        &self,
        call: &ApiCall<'_>,
        input: KeyInput,
    ) -> Result<Value, Exception> {
        let key = self.find_by_id(call, &input.key_id, StateRule::Any)?;
        if key.record().deletion.is_none() {
            return Err(errors::invalid_state(format!("{} is not pending deletion.", key.arn())));
        }

        self.edit_key(key.place(), |record| {
            record.deletion = None;
            // A key is disabled after its deletion is canceled, whatever its state was before.
            record.is_enabled = false;
        })?;
        Ok(json!({"KeyId": key.arn()}))
    }

    pub(crate) fn list_keys(&self, call: &ApiCall<'_>, input: ListKeysInput) -> Result<Value, Exception> {
        let account = &call.caller.account;
        let region = &call.caller.region;
        // Strongroom doesn't share keys through AWS Resource Access Manager, so the list is empty if the
        // request asks only for the keys of other accounts.
        let includes_own_keys =
            input.resource_owners.is_empty() || input.resource_owners.iter().any(|owner| owner == "SELF");

        let state = self.records.read();
        input.paging.respond(&format!("keys {account} {region}"), "Keys", DEFAULT_PAGE_SIZE, |after| {
            let start = KeyPlace::new(account, region, after.unwrap_or_default());
            state
                .keys
                .range((Bound::Excluded(start), Bound::Unbounded))
                .map(|(place, _)| place)
                .take_while(|place| includes_own_keys && place.account == *account && place.region == *region)
                .map(|place| (place.id.clone(), json!({"KeyId": place.id, "KeyArn": place.arn()})))
        })
    }

    pub(crate) fn get_key_last_usage(&self, call: &ApiCall<'_>, input: KeyInput) -> Result<Value, Exception> {
        let key = self.find_by_id(call, &input.key_id, StateRule::Any)?;

        let last_usage = match self.last_uses.lock().get(key.place()) {
            Some(usage) => json!({
                "Operation": usage.operation,
                "Timestamp": epoch_seconds(usage.time),
                "CloudTrailEventId": usage.event_id,
                "KmsRequestId": usage.request_id,
            }),
            None => json!({}),
        };

        let created = key.record().created;
        Ok(json!({
            "KeyId": key.properties.id,
            "KeyLastUsage": last_usage,
            "TrackingStartDate": epoch_seconds(created.max(self.started)),
            "KeyCreationDate": epoch_seconds(created),
        }))
    }
}

/// Checks that the ID of a new key is unused, and that the account hasn't reached its quota of keys.
pub(crate) fn check_new_key(state: &State, place: &KeyPlace) -> Result<(), Exception> {
    let KeyPlace { account, region, id } = place;
    if state.properties_by_id.contains_key(id) {
        return Err(errors::already_exists(format!(
            "A key with the ID {id} already exists. IDs are unique across accounts and regions: choose \
             another."
        )));
    }

    let account_keys = state
        .keys
        .range(KeyPlace::new(account, region, "")..)
        .take_while(|(place, _)| place.account == *account && place.region == *region);
    // Testing the total first avoids counting the account's keys in the common case.
    if state.keys.len() < MAX_KEYS || account_keys.count() < MAX_KEYS {
        return Ok(());
    }
    Err(errors::limit_exceeded(format!("The account has {MAX_KEYS} keys in {region}, which is the maximum.")))
}

/// Returns a random key ID: `mrk-` and 32 hexadecimal digits for a multi-region key, and otherwise a UUID.
fn new_key_id(is_multi_region: bool) -> String {
    if is_multi_region { format!("{MULTI_REGION_PREFIX}{}", random_hex(32)) } else { request_id() }
}
