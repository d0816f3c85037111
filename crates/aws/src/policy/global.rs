//! The condition keys that all services have (AWS IAM User Guide, "AWS global condition context keys":
//! <https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_condition-keys.html>).

use std::collections::BTreeMap;

use crate::{AccountId, Caller, Identity, Timestamp};

/// What conditions of any service can be about: a call, and its resource.
#[derive(Clone, Copy, Debug)]
pub struct GlobalFacts<'a> {
    /// Who calls.
    pub caller: &'a Caller,
    /// The time of the call.
    pub now: Timestamp,
    /// The account of the resource.
    pub owner: &'a AccountId,
    /// The tags of the resource.
    pub tags: &'a BTreeMap<String, String>,
}

impl GlobalFacts<'_> {
    /// Returns the values of a condition key, whose name is in lower case. Keys about services of AWS,
    /// organisations and networks have none.
    pub fn get(&self, name: &str) -> Option<Vec<String>> {
        let caller = self.caller;
        if let Some(key) = name.strip_prefix("aws:resourcetag/") {
            let named = self.tags.iter().filter(|(known, _)| known.to_lowercase() == key.to_lowercase());
            return Some(named.map(|(_, value)| value.clone()).collect());
        }
        let value = match name {
            "aws:currenttime" => self.now.to_text(),
            "aws:epochtime" => self.now.whole_seconds().to_string(),
            "aws:multifactorauthpresent" if caller.kind() == "AssumedRole" => "false".to_owned(),
            "aws:principalaccount" => caller.account.to_string(),
            "aws:principalarn" => caller.arn(),
            "aws:principaltype" => caller.kind().to_owned(),
            "aws:requestedregion" => caller.region.to_string(),
            "aws:resourceaccount" => self.owner.to_string(),
            "aws:sourceip" => caller.origin.address?.to_string(),
            "aws:useragent" if !caller.origin.agent.is_empty() => caller.origin.agent.clone(),
            "aws:userid" => caller.unique_id(),
            "aws:username" => match caller.identity.as_ref().map(Identity::parts) {
                Some(("user", name)) => name.to_owned(),
                _ => return None,
            },
            "aws:principalisawsservice" | "aws:viaawsservice" => "false".to_owned(),
            // AWS accepts no calls without TLS, so a policy that denies those must not deny all calls to this
            // daemon.
            "aws:securetransport" => "true".to_owned(),
            _ => return None,
        };
        Some(vec![value])
    }
}
