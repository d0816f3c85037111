//! The cryptographic operations of the API, and the formats of their results.
//!
//! An operation finds its key, authorizes the caller, and then sends a request to the cluster that holds the
//! key material.

mod agreement;
mod asn1;
pub(crate) mod ciphertext;
mod data_keys;
mod decryption;
mod encryption;
mod public_key;
pub(crate) mod recipient;
mod signing;

use strongroom_aws::Exception;

use crate::access::ResolvedKey;
use crate::call::ApiCall;
use crate::keys::key_state::StateRule;
use crate::keys::specs::KeyUsage;
use crate::{Kms, errors};

impl Kms {
    /// Finds the key for a cryptographic operation that takes no encryption context, and authorizes the
    /// caller. Fails unless the key has `usage` and supports `algorithm`.
    fn find_for_usage(
        &self,
        call: &ApiCall<'_>,
        key_id: &str,
        usage: KeyUsage,
        algorithm: &str,
    ) -> Result<ResolvedKey, Exception> {
        let key = self.find_by_id_or_alias(call, key_id, StateRule::Cryptographic)?;
        check_usage(call, &key, usage, algorithm)?;
        Ok(key)
    }
}

/// Checks that a key has `usage` and supports `algorithm`.
fn check_usage(
    call: &ApiCall<'_>,
    key: &ResolvedKey,
    usage: KeyUsage,
    algorithm: &str,
) -> Result<(), Exception> {
    let properties = &key.properties;
    if properties.usage != usage {
        return Err(errors::invalid_key_usage(format!(
            "{} key usage is {} which is not valid for {}. Use a key with {usage}.",
            key.arn(),
            properties.usage,
            call.operation
        )));
    }

    let algorithms = properties.spec.algorithms(usage);
    if !algorithms.contains(&algorithm) {
        return Err(errors::invalid_key_usage(format!(
            "Algorithm {algorithm} is incompatible with key spec {}. Use {}.",
            properties.spec,
            algorithms.join(", ")
        )));
    }
    Ok(())
}
