//! Quirks (optional behaviors of AWS CloudHSM) in format 1. They are stored as a bit mask, in which a set bit
//! means that a quirk differs from its default in Strongroom 0.1.

use serde::Deserialize;

use crate::v2;

#[derive(Deserialize)]
pub(super) struct Quirks(u32);

impl From<Quirks> for v2::Quirks {
    fn from(Quirks(differences): Quirks) -> Self {
        Self::from_differences(differences)
    }
}

impl v2::Quirks {
    /// Returns the defaults of Strongroom 0.1, except that each bit in `differences` inverts one quirk.
    pub fn from_differences(differences: u32) -> Self {
        const fn is_set(differences: u32, bit: u32) -> bool {
            differences & (1 << bit) != 0
        }

        // A set bit inverts the default, so `!is_set` is used for the options that were on by default.
        // Options that were added after Strongroom 0.1 are off.
        Self {
            vendor_templates: !is_set(differences, 0),
            missing_functions: !is_set(differences, 1),
            no_read_only_sessions: !is_set(differences, 2),
            vendor_sizes: !is_set(differences, 3),
            data_limits: !is_set(differences, 4),
            kdf_required: !is_set(differences, 5),
            oaep_same_hash: !is_set(differences, 6),
            derived_is_local: !is_set(differences, 7),
            certificate_storage: is_set(differences, 8),
            sdk3_wraps: !is_set(differences, 9),
            unique_ids: is_set(differences, 10),
            drawn_iv: !is_set(differences, 11),
            one_part: !is_set(differences, 12),
            ..Self::default()
        }
    }
}
