//! The condition keys that all services have (AWS IAM User Guide, "AWS global condition context keys":
//! <https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_condition-keys.html>).

use std::collections::BTreeMap;

use crate::{AccountId, Caller, Identity, Timestamp};

/// The data behind the global condition keys (`aws:...`): a call, and the resource that it accesses.
#[derive(Clone, Copy, Debug)]
pub struct GlobalContext<'a> {
    /// Who makes the call.
    pub caller: &'a Caller,
    /// The time of the call.
    pub now: Timestamp,
    /// The account that owns the resource.
    pub owner: &'a AccountId,
    /// The tags of the resource.
    pub tags: &'a BTreeMap<String, String>,
}

impl GlobalContext<'_> {
    /// Returns the values of the condition key `name`, which must be in lower case. Returns `None` if the
    /// call has no value for the key, or if the key is unsupported, as the keys for organizations, VPCs and
    /// calls from other AWS services are.
    pub fn get(&self, name: &str) -> Option<Vec<String>> {
        if let Some(tag_key) = name.strip_prefix("aws:resourcetag/") {
            let tags = self.tags.iter().filter(|(key, _)| key.to_lowercase() == tag_key.to_lowercase());
            return Some(tags.map(|(_, value)| value.clone()).collect());
        }

        let caller = self.caller;
        let value = match name {
            "aws:currenttime" => self.now.to_text(),
            "aws:epochtime" => self.now.whole_seconds().to_string(),
            // No caller uses MFA. As on AWS, this key is present only for temporary credentials, such as a
            // role's.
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
            // Report every call as secure, even over plain HTTP. A policy that denies insecure calls has no
            // effect on AWS, which accepts only TLS, but here it would deny all calls to a daemon without
            // TLS.
            "aws:securetransport" => "true".to_owned(),
            _ => return None,
        };
        Some(vec![value])
    }
}
