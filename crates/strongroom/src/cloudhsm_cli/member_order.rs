//! Prints the members of JSON objects in the same order as cloudhsm-cli. Scripts that filter the output with
//! `grep -A` or `head` depend on that order.

use serde::{Serialize, Serializer};
use serde_json::Value;

/// The member names, separated by spaces and ordered as in the examples of the AWS CloudHSM User Guide.
/// Members that aren't listed follow in alphabetical order.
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

/// Formats a value as indented JSON, with the members of all objects in cloudhsm-cli's order.
pub(crate) fn format(value: &Value) -> String {
    serde_json::to_string_pretty(&Ordered(value)).expect("all keys are strings")
}

/// A JSON value whose objects are serialized with their members in the order of [`ORDER`].
struct Ordered<'a>(&'a Value);

impl Serialize for Ordered<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::Array(items) => serializer.collect_seq(items.iter().map(Ordered)),
            Value::Object(members) => {
                let mut members: Vec<_> =
                    members.iter().map(|(name, value)| (name, Ordered(value))).collect();
                members.sort_by_cached_key(|(name, _)| rank(name));
                serializer.collect_map(members)
            }
            scalar => scalar.serialize(serializer),
        }
    }
}

/// Returns the position of a member in [`ORDER`]. All unlisted members share the position after the last one.
fn rank(name: &str) -> usize {
    ORDER.split(' ').take_while(|listed| *listed != name).count()
}
