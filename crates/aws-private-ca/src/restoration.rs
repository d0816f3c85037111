//! What a restore changes in the records, because the authorities have gone on since the backup.

use strongroom_aws::stored::{decode, encode};

use crate::records::AuthorityRecord;

/// A restore of the records.
#[derive(Clone, Copy, Debug)]
pub struct Restoration {
    /// The system's time in milliseconds since 1970. CRLs since the backup have had lower numbers.
    pub millis: u64,
    /// Whether the backup is of a version whose serial numbers had no check digits.
    pub may_lack_check_digits: bool,
}

impl Restoration {
    /// Returns the value to store for a record of the backup.
    pub fn adapt(self, key: &[u8], value: Vec<u8>) -> Vec<u8> {
        let authority = key.starts_with(b"a").then(|| decode::<AuthorityRecord>(&value)).flatten();
        let Some(mut record) = authority else { return value };
        record.crl_number = record.crl_number.max(Some(self.millis));
        record.revokes_any_serial |= self.may_lack_check_digits;
        encode(&record)
    }
}
