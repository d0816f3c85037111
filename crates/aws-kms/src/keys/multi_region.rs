//! Multi-region keys: keys in several regions with the same id and key material.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::policy::formatted;
use strongroom_aws::{Caller, Exception, Region};

use crate::access::{Facts, Found, lookup};
use crate::call::ApiCall;
use crate::keys::key_state::StateRule;
use crate::keys::lifecycle::{core_of, default_policy, is_primary, record_of};
use crate::keys::tags::{TagInput, read_tags};
use crate::records::{Core, KeyPlace, KeyRecord, PassingState};
use crate::state::Entry;
use crate::{Kms, errors};

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ReplicateInput {
    key_id: String,
    replica_region: String,
    policy: Option<String>,
    #[serde(default)]
    bypass_policy_lockout_safety_check: bool,
    #[serde(default)]
    description: String,
    #[serde(default)]
    tags: Vec<TagInput>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct PrimaryRegionInput {
    key_id: String,
    primary_region: String,
}

impl Kms {
    pub(crate) fn replicate_key(
        &self,
        call: &ApiCall<'_>,
        input: ReplicateInput,
    ) -> Result<Value, Exception> {
        let found = self.primary(call, &input.key_id)?;
        let region = self.region(&input.replica_region)?;
        check_partition(&found, &region)?;
        let place = KeyPlace { region, ..found.place().clone() };
        let policy = input.policy.unwrap_or_else(|| default_policy(&place));
        let caller = Caller { region: place.region.clone(), ..call.caller.clone() };
        self.check_policy(&caller, &place, &policy, input.bypass_policy_lockout_safety_check)?;
        let record = KeyRecord {
            description: input.description,
            tags: read_tags(&BTreeMap::new(), &input.tags)?,
            passing: Some((PassingState::Creating, self.end_of(call.now))),
            ..KeyRecord::new(place.clone(), policy, call.now)
        };
        self.change(|state| {
            if state.keys.contains_key(&place) {
                return Err(errors::already_exists(format!("Key {} already exists.", place.arn())));
            }
            Ok((vec![Entry::Key(Box::new(record.clone()))], ()))
        })?;
        let state = self.records.read();
        let replica = lookup(&state, &place).ok_or_else(|| errors::internal("The replica is gone."))?;
        let mut metadata = self.metadata(&state, &replica, call.now);
        // AWS always answers before the replica can be used, or has key material.
        metadata["KeyState"] = "Creating".into();
        metadata["Enabled"] = false.into();
        if let Some(members) = metadata.as_object_mut() {
            members.remove("CurrentKeyMaterialId");
        }
        let mut answer = json!({"ReplicaKeyMetadata": metadata, "ReplicaPolicy": formatted(&record.policy)});
        if !record.tags.is_empty() {
            let tag = |(key, value)| json!({"TagKey": key, "TagValue": value});
            answer["ReplicaTags"] = record.tags.iter().map(tag).collect();
        }
        Ok(answer)
    }

    pub(crate) fn update_primary_region(
        &self,
        call: &ApiCall<'_>,
        input: PrimaryRegionInput,
    ) -> Result<Value, Exception> {
        let found = self.primary(call, &input.key_id)?;
        let region = self.region(&input.primary_region)?;
        let place = KeyPlace { region: region.clone(), ..found.place().clone() };
        let end = self.end_of(call.now);
        let there = Caller { region: region.clone(), ..call.caller.clone() };
        self.change(|state| {
            if !state.keys.contains_key(&place) {
                return Err(errors::not_found(format!(
                    "{} has no replica in {region}: call ReplicateKey first.",
                    found.arn()
                )));
            }
            // The replica's own policy must allow the call, too.
            let call_there = ApiCall::new(&there, call.operation, call.input, call.now);
            self.admit(&call_there, state, &place, call.operation, StateRule::Regions, &Facts::default())?;
            let updating = |place: &KeyPlace| -> Result<Entry, Exception> {
                let record = record_of(state, place)?;
                Ok(Entry::Key(Box::new(KeyRecord { passing: Some((PassingState::Updating, end)), ..record })))
            };
            let core = Core { primary: Some(region.clone()), ..core_of(state, &place.id)? };
            Ok((vec![Entry::Core(core), updating(&place)?, updating(found.place())?], json!({})))
        })
    }

    /// Finds a primary key. That it isn't one counts before its state.
    fn primary(&self, call: &ApiCall<'_>, name: &str) -> Result<Found, Exception> {
        let found = self.managed(call, name, StateRule::Any)?;
        if !is_primary(&found) {
            return Err(errors::unsupported(format!("{} is not a multi-region primary key.", found.arn())));
        }
        self.key_state(&self.records.read(), &found, call.now).check(StateRule::Regions, &found.arn())?;
        Ok(found)
    }

    /// Returns a region that the configuration allows.
    fn region(&self, name: &str) -> Result<Region, Exception> {
        let region = name
            .parse::<Region>()
            .map_err(|violation| errors::validation(format!("The region {violation}.")))?;
        self.check_region(&region)?;
        Ok(region)
    }
}

/// Checks that a replica would be in the same partition of AWS as its primary key.
fn check_partition(primary: &Found, region: &Region) -> Result<(), Exception> {
    let own = primary.place().region.partition();
    if region.partition() == own {
        return Ok(());
    }
    Err(errors::validation(format!(
        "The region {region} is in the partition {}. Replicas of {} can only be in the partition {own}.",
        region.partition(),
        primary.arn()
    )))
}
