//! Adjusts the records of a backup when they are restored. A CA may have published CRLs and issued
//! certificates after the backup was made, and clients may still hold those.

use strongroom_aws::stored::{decode, encode};

use crate::records::AuthorityRecord;
use crate::state::AUTHORITY_KIND;

/// The circumstances of a restore, which determine how the records are adjusted.
#[derive(Clone, Copy, Debug)]
pub struct Restoration {
    /// The system time of the restore, in milliseconds since 1970. CRL numbers are derived from the time, so
    /// every CRL that was published since the backup has a lower number than this.
    pub millis: u64,
    /// Whether the backup comes from a version of Strongroom whose serial numbers had no check digits.
    /// Without them, a CA can't recognize the certificates that it issued after the backup.
    pub may_lack_check_digits: bool,
}

impl Restoration {
    /// Returns the value to store for a record of the backup. Only the records of CAs change.
    pub fn adapt(self, key: &[u8], value: Vec<u8>) -> Vec<u8> {
        if key.first() != Some(&AUTHORITY_KIND) {
            return value;
        }
        // A corrupt record is passed on unchanged, and is reported when the records are loaded.
        let Some(mut record) = decode::<AuthorityRecord>(&value) else { return value };

        record.crl_number = record.crl_number.max(Some(self.millis));
        record.revokes_any_serial |= self.may_lack_check_digits;
        encode(&record)
    }
}
