//! Quirks as format 1 has them: a bit is set where a cluster differs from the defaults of Strongroom 0.1.

use serde::Deserialize;

use crate::v2;

#[derive(Deserialize)]
pub(super) struct Quirks(u32);

impl From<Quirks> for v2::Quirks {
    fn from(Quirks(differs): Quirks) -> Self {
        Self::from_differences(differs)
    }
}

impl v2::Quirks {
    /// The quirks of a cluster that differs from the defaults of Strongroom 0.1 in these bits.
    pub fn from_differences(differs: u32) -> Self {
        const fn value(differs: u32, bit: u32, default: bool) -> bool {
            default != (differs & 1 << bit != 0)
        }
        Self {
            vendor_templates: value(differs, 0, true),
            missing_functions: value(differs, 1, true),
            no_read_only_sessions: value(differs, 2, true),
            vendor_sizes: value(differs, 3, true),
            data_limits: value(differs, 4, true),
            kdf_required: value(differs, 5, true),
            oaep_same_hash: value(differs, 6, true),
            derived_is_local: value(differs, 7, true),
            certificate_storage: value(differs, 8, false),
            sdk3_wraps: value(differs, 9, true),
            unique_ids: value(differs, 10, false),
            drawn_iv: value(differs, 11, true),
            one_part: value(differs, 12, true),
            ..Self::default()
        }
    }
}
