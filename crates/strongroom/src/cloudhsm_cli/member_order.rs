//! The order of members in the JSON of cloudhsm-cli. Scripts depend on it through `grep -A` and `head`.

use serde::{Serialize, Serializer};
use serde_json::Value;

/// The members of the examples in AWS's guide. Others follow by name.
const ORDER: &str = "\
    matched_keys total_key_count returned_key_count next_token public_key private_key key \
    payload_key_reference wrapping_key_reference iv wrapped_key_data \
    key-reference key-info attributes signature key-owners shared-users key-quorum-values \
    username role locked mfa user quorum cluster strategy status key-coverage service \
    certificate-reference certificate \
    key-type label id check-value class encrypt decrypt token always-sensitive derive destroyable extractable \
    local modifiable never-extractable private sensitive sign trusted unwrap verify wrap wrap-with-trusted \
    key-length-bytes ec-point curve public-exponent modulus modulus-size-bits \
    vendor model serial-number hardware-version-major hardware-version-minor firmware-version-major \
    firmware-version-minor firmware-build-number firmware-id fips-state";

/// Formats a value with indentation.
pub(crate) fn format(value: &Value) -> String {
    serde_json::to_string_pretty(&Ordered(value)).expect("all keys are strings")
}

struct Ordered<'a>(&'a Value);

impl Serialize for Ordered<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::Array(items) => serializer.collect_seq(items.iter().map(Ordered)),
            Value::Object(members) => {
                let mut members: Vec<_> =
                    members.iter().map(|(name, value)| (name, Ordered(value))).collect();
                members.sort_by_cached_key(|(name, _)| {
                    ORDER.split(' ').take_while(|known| known != name).count()
                });
                serializer.collect_map(members)
            }
            other => other.serialize(serializer),
        }
    }
}
