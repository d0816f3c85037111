//! `ReplicateKey` and `UpdatePrimaryRegion`. A multi-region key consists of a primary key and replicas in
//! other regions, which all have the same key ID and key material.
//!
//! A key's *place* ([`KeyPlace`]) is the account, region and ID that identify it.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::policy::formatted;
use strongroom_aws::{Caller, Exception, Region, Timestamp};

use super::key_state::StateRule;
use super::tags::{TagInput, merge_tags, tag_json};
use crate::access::policies::default_policy;
use crate::access::{RequestContext, ResolvedKey, lookup_key};
use crate::call::ApiCall;
use crate::records::{KeyPlace, KeyRecord, SharedProperties, TransientState};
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
        let primary = self.find_primary(call, &input.key_id)?;
        let region = self.parse_region(&input.replica_region)?;
        check_same_partition(&primary, &region)?;
        let place = KeyPlace { region, ..primary.place().clone() };

        let policy = input.policy.unwrap_or_else(|| default_policy(&place));
        let replica_caller = Caller { region: place.region.clone(), ..call.caller.clone() };
        let properties = self.records.read().clone_properties(&place.id)?;
        self.check_policy(
            &replica_caller,
            &place,
            &properties,
            &policy,
            input.bypass_policy_lockout_safety_check,
        )?;

        let record = KeyRecord {
            description: input.description,
            tags: merge_tags(&BTreeMap::new(), &input.tags)?,
            transient_state: Some((TransientState::Creating, self.transition_end(call.now))),
            ..KeyRecord::new(place, policy, call.now)
        };
        self.change(|state| {
            if state.keys.contains_key(&record.place) {
                return Err(errors::already_exists(format!("Key {} already exists.", record.place.arn())));
            }
            Ok((vec![Entry::Key(Box::new(record.clone()))], ()))
        })?;

        self.replica_response(&record, call.now)
    }

    fn replica_response(&self, record: &KeyRecord, now: Timestamp) -> Result<Value, Exception> {
        let state = self.records.read();
        let replica =
            lookup_key(&state, &record.place).ok_or_else(|| errors::internal("The replica is gone."))?;

        // AWS always responds before the replica is usable or has key material. These fields are overridden
        // to imitate that, even if KMS is configured to make replicas usable immediately.
        let mut metadata = self.key_metadata(&state, &replica, now);
        metadata["KeyState"] = "Creating".into();
        metadata["Enabled"] = false.into();
        if let Some(members) = metadata.as_object_mut() {
            members.remove("CurrentKeyMaterialId");
        }

        let mut response =
            json!({"ReplicaKeyMetadata": metadata, "ReplicaPolicy": formatted(&record.policy)});
        if !record.tags.is_empty() {
            response["ReplicaTags"] = record.tags.iter().map(|(key, value)| tag_json(key, value)).collect();
        }
        Ok(response)
    }

    pub(crate) fn update_primary_region(
        &self,
        call: &ApiCall<'_>,
        input: PrimaryRegionInput,
    ) -> Result<Value, Exception> {
        let primary = self.find_primary(call, &input.key_id)?;
        let region = self.parse_region(&input.primary_region)?;

        let replica = KeyPlace { region: region.clone(), ..primary.place().clone() };
        let replica_caller = Caller { region: region.clone(), ..call.caller.clone() };
        let updating = Some((TransientState::Updating, self.transition_end(call.now)));

        self.change(|state| {
            if !state.keys.contains_key(&replica) {
                return Err(errors::not_found(format!(
                    "{} has no replica in {region}: call ReplicateKey first.",
                    primary.arn()
                )));
            }

            // The replica has its own policy, which must allow the operation too.
            let replica_call = ApiCall::new(&replica_caller, call.operation, call.input, call.now);
            let request = RequestContext::default();
            self.authorize(&replica_call, state, &replica, call.operation, StateRule::MultiRegion, &request)?;

            let properties =
                SharedProperties { primary: Some(region.clone()), ..state.clone_properties(&replica.id)? };
            let mut entries = vec![Entry::Properties(properties)];
            for place in [&replica, primary.place()] {
                let record = KeyRecord { transient_state: updating, ..state.clone_record(place)? };
                entries.push(Entry::Key(Box::new(record)));
            }
            Ok((entries, json!({})))
        })
    }

    /// Finds a multi-region primary key. The exception for a key that isn't a primary key takes precedence
    /// over the exception for a wrong key state.
    fn find_primary(&self, call: &ApiCall<'_>, key_id: &str) -> Result<ResolvedKey, Exception> {
        let key = self.find_by_id(call, key_id, StateRule::Any)?;
        if !key.is_primary() {
            return Err(errors::unsupported(format!("{} is not a multi-region primary key.", key.arn())));
        }

        self.key_state(&self.records.read(), &key, call.now).check(StateRule::MultiRegion, &key.arn())?;
        Ok(key)
    }

    /// Parses the name of a region, and checks that this KMS serves the region.
    fn parse_region(&self, name: &str) -> Result<Region, Exception> {
        let region = name
            .parse::<Region>()
            .map_err(|violation| errors::validation(format!("The region {violation}.")))?;
        self.check_region(&region)?;
        Ok(region)
    }
}

/// Checks that a replica in `region` would be in the same AWS partition as its primary key.
fn check_same_partition(primary: &ResolvedKey, region: &Region) -> Result<(), Exception> {
    let partition = primary.place().region.partition();
    if region.partition() == partition {
        return Ok(());
    }

    Err(errors::validation(format!(
        "The region {region} is in the partition {}. Replicas of {} can only be in the partition \
         {partition}.",
        region.partition(),
        primary.arn()
    )))
}
