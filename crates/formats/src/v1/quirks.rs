//! Quirks in format 1: a bit mask in which a set bit means that a quirk differs from its default in
//! Strongroom 0.1.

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
    /// Returns the defaults of Strongroom 0.1, with each quirk inverted whose bit is set in `differences`.
    pub fn from_differences(differences: u32) -> Self {
        const fn is_on(differences: u32, bit: u32, default: bool) -> bool {
            let is_inverted = differences & (1 << bit) != 0;
            default != is_inverted
        }

        Self {
            vendor_templates: is_on(differences, 0, true),
            missing_functions: is_on(differences, 1, true),
            no_read_only_sessions: is_on(differences, 2, true),
            vendor_sizes: is_on(differences, 3, true),
            data_limits: is_on(differences, 4, true),
            kdf_required: is_on(differences, 5, true),
            oaep_same_hash: is_on(differences, 6, true),
            derived_is_local: is_on(differences, 7, true),
            certificate_storage: is_on(differences, 8, false),
            sdk3_wraps: is_on(differences, 9, true),
            unique_ids: is_on(differences, 10, false),
            drawn_iv: is_on(differences, 11, true),
            one_part: is_on(differences, 12, true),
            ..Self::default()
        }
    }
}
