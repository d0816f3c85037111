//! The in-memory state of Private CA, and the conversion of its records to and from the store, which is a
//! key-value database.
//!
//! | key in the store | record |
//! |---|---|
//! | `aCA_ID` | [`AuthorityRecord`] |
//! | `iCA_ID/NUMBER` | [`ImportRecord`] |
//! | `cCA_ID/SERIAL` | [`CertificateRecord`] |
//!
//! An *import* is a certificate that was imported for a certificate authority (CA) itself. A CA's imports are
//! numbered from 0.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use strongroom_aws::policy::Policy;
use strongroom_aws::stored::{RecordKinds, decode, encode};
use strongroom_aws::{AccountId, Exception};
use strongroom_aws_pki::{Chain, Serial, key_hashes};
use strongroom_store::{Exportable, RecordSet, RecordsError, StoreError, Write};

use crate::records::{AuthorityRecord, CertificateRecord, ImportRecord};
use crate::revocation::RevocationConfiguration;
use crate::{PrivateCa, errors};

// The first byte of a record's key in the store gives the kind of the record.
pub(crate) const AUTHORITY_KIND: u8 = b'a';
const IMPORT_KIND: u8 = b'i';
const CERTIFICATE_KIND: u8 = b'c';

/// The kinds of record that represent a customer's resources. Each pair has the name to display for the kind,
/// and the first byte of its keys in the store.
pub const RECORD_KINDS: RecordKinds = &[("authorities", AUTHORITY_KIND), ("certificates", CERTIFICATE_KIND)];

/// All records of Private CA, and the indexes that are derived from them.
#[derive(Default)]
pub(crate) struct State {
    /// The CAs, by ID.
    pub(crate) authorities: BTreeMap<String, Arc<Authority>>,
    /// Every certificate that has been imported for a CA, by the CA's ID and the import number.
    pub(crate) imports: BTreeMap<(String, u32), Arc<Chain>>,
    /// The certificates that each CA has issued, by the CA's ID.
    issued: HashMap<String, IssuedCertificates>,
    /// An index from the hashes of a CA's public key to the CA's ID. OCSP requests identify the CA by such a
    /// hash.
    pub(crate) key_hashes: HashMap<Vec<u8>, String>,
}

/// The record of a CA, with its parsed resource policy.
#[derive(Debug)]
pub(crate) struct Authority {
    pub(crate) record: AuthorityRecord,
    pub(crate) policy: Option<Policy>,
    /// The revocation configuration that the CA had when it was created or loaded. A retried
    /// `CreateCertificateAuthority` is compared with this value, because an update may have changed the
    /// record.
    pub(crate) initial_revocation: RevocationConfiguration,
}

/// The certificates that one CA has issued, with indexes.
pub(crate) struct IssuedCertificates {
    pub(crate) certificates: BTreeMap<Serial, Arc<CertificateRecord>>,
    pub(crate) revoked: BTreeSet<Serial>,
    /// The latest certificate that each account has requested with each idempotency token.
    pub(crate) tokens: BTreeMap<(AccountId, String), Arc<CertificateRecord>>,
    /// The partitions of the CA's CRL, by the file name in their URL.
    pub(crate) partitions: BTreeMap<String, Partition>,
    /// The import under which the complete CRL is signed. This is the latest import that has issued a
    /// certificate outside any partition.
    pub(crate) complete_crl_import: Option<u32>,
}

/// One partition of a CA's CRL.
#[derive(Default)]
pub(crate) struct Partition {
    pub(crate) url: String,
    /// The import under which the partition is signed. This is the latest import that has issued a
    /// certificate in the partition.
    pub(crate) import: Option<u32>,
}

/// A write or a deletion of one record. The first field is the CA's ID. The last field is the new value, or
/// `None` to delete the record.
pub(crate) enum Entry {
    Authority(String, Option<Box<AuthorityRecord>>),
    Import(String, u32, Option<Arc<Chain>>),
    Certificate(String, Serial, Option<Arc<CertificateRecord>>),
}

impl Entry {
    pub(crate) fn authority(record: AuthorityRecord) -> Self {
        Self::Authority(record.id.clone(), Some(Box::new(record)))
    }

    pub(crate) fn certificate(ca_id: &str, record: Arc<CertificateRecord>) -> Self {
        Self::Certificate(ca_id.to_owned(), record.serial, Some(record))
    }
}

impl PrivateCa {
    /// Atomically commits the entries that `plan` returns, and returns the value that comes with them.
    ///
    /// Changes run one at a time. If another machine commits first, `plan` runs again on the new state.
    pub(crate) fn change<T>(
        &self,
        plan: impl FnMut(&State) -> Result<(Vec<Entry>, T), Exception>,
    ) -> Result<T, Exception> {
        self.records.change_once(plan).map_err(commit_exception)?
    }

    /// Fails if this machine may have missed changes that other machines made to the records.
    pub(crate) fn check_records_are_current(&self) -> Result<(), Exception> {
        self.records.check_current().map_err(|error| errors::internal(format!("{error}.")))
    }
}

fn commit_exception(error: RecordsError) -> Exception {
    if matches!(error, RecordsError::Store(StoreError::TooLarge { .. })) {
        return errors::invalid_args(format!(
            "The result is too large to be stored ({error}): use fewer extensions."
        ));
    }

    tracing::error!("the records of Private CA can't be written: {error}");
    errors::internal(format!("The records of Private CA can't be written: {error}."))
}

impl State {
    pub(crate) fn authority_records(&self) -> impl Iterator<Item = &AuthorityRecord> {
        self.authorities.values().map(|authority| &authority.record)
    }

    /// Returns the certificates that a CA has issued. The result is empty for an unknown CA.
    pub(crate) fn issued(&self, ca_id: &str) -> &IssuedCertificates {
        static EMPTY: IssuedCertificates = IssuedCertificates::new();
        self.issued.get(ca_id).unwrap_or(&EMPTY)
    }

    /// Returns the CA certificate, with its chain, that has the given import number.
    pub(crate) fn chain(&self, ca_id: &str, import: Option<u32>) -> Option<Arc<Chain>> {
        self.imports.get(&(ca_id.to_owned(), import?)).cloned()
    }

    fn insert_authority(&mut self, record: AuthorityRecord) -> Result<(), RecordsError> {
        let policy = record.policy.as_ref().map(|document| Policy::read(document, &record.region));
        let policy = policy.transpose().map_err(|_| RecordsError::Unreadable(format!("a{}", record.id)))?;

        for hash in public_key_hashes(&record) {
            self.key_hashes.insert(hash, record.id.clone());
        }

        let initial_revocation = match self.authorities.get(&record.id) {
            Some(previous) => previous.initial_revocation.clone(),
            None => record.revocation.clone(),
        };
        self.authorities
            .insert(record.id.clone(), Arc::new(Authority { record, policy, initial_revocation }));
        Ok(())
    }

    fn remove_authority(&mut self, ca_id: &str) {
        self.issued.remove(ca_id);

        let Some(authority) = self.authorities.remove(ca_id) else { return };
        for hash in public_key_hashes(&authority.record) {
            self.key_hashes.remove(&hash);
        }
    }
}

fn public_key_hashes(record: &AuthorityRecord) -> Vec<Vec<u8>> {
    record.key.as_ref().map(|key| key_hashes(&key.info.0)).unwrap_or_default()
}

impl IssuedCertificates {
    const fn new() -> Self {
        Self {
            certificates: BTreeMap::new(),
            revoked: BTreeSet::new(),
            tokens: BTreeMap::new(),
            partitions: BTreeMap::new(),
            complete_crl_import: None,
        }
    }

    /// Adds or replaces a certificate, and updates the indexes. The result doesn't depend on the order of the
    /// calls, because the store doesn't return records in the order of their issuance.
    fn insert(&mut self, record: Arc<CertificateRecord>) {
        if record.revocation.is_some() {
            self.revoked.insert(record.serial);
        }

        if let Some(token) = &record.token {
            let key = (record.account.clone(), token.clone());
            if self.tokens.get(&key).is_none_or(|latest| latest.number <= record.number) {
                self.tokens.insert(key, Arc::clone(&record));
            }
        }

        if let Some(url) = &record.partition
            && let Some((_, file_name)) = url.rsplit_once('/')
        {
            let partition = self.partitions.entry(file_name.to_owned()).or_default();
            partition.url.clone_from(url);
            partition.import = partition.import.max(record.import);
        } else if !record.is_placeholder() {
            self.complete_crl_import = self.complete_crl_import.max(record.import);
        }

        self.certificates.insert(record.serial, record);
    }

    /// Returns an entry for each certificate. The iterator works on a snapshot, and doesn't borrow `self`.
    fn entries(&self, ca_id: String) -> impl Iterator<Item = Entry> + use<> {
        let snapshot = Vec::from_iter(self.certificates.values().cloned());
        snapshot.into_iter().map(move |record| Entry::certificate(&ca_id, record))
    }
}

impl Exportable for State {
    fn entries(&self) -> impl Iterator<Item = Entry> + use<> {
        // The pattern lists every field, so adding a kind of record fails to compile until backups include
        // it.
        let Self { authorities, imports, issued, key_hashes: _ } = self;

        // The iterator must not borrow the state, so it works on a snapshot.
        let authorities = authorities.clone().into_values();
        let imports = imports.clone().into_iter();
        let certificates: Vec<_> =
            issued.iter().map(|(ca_id, issued)| issued.entries(ca_id.clone())).collect();

        authorities
            .map(|authority| Entry::authority(authority.record.clone()))
            .chain(imports.map(|((ca_id, number), chain)| Entry::Import(ca_id, number, Some(chain))))
            .chain(certificates.into_iter().flatten())
    }
}

impl RecordSet for State {
    type Entry = Entry;
    type Error = RecordsError;

    fn emptied(&self) -> Self {
        Self::default()
    }

    fn encode(entry: &Entry) -> Write {
        let (kind, name, value) = match entry {
            Entry::Authority(ca_id, record) => (AUTHORITY_KIND, ca_id.clone(), record.as_ref().map(encode)),
            Entry::Import(ca_id, number, chain) => {
                (IMPORT_KIND, format!("{ca_id}/{number}"), chain.as_deref().map(encode_import))
            }
            Entry::Certificate(ca_id, serial, record) => {
                (CERTIFICATE_KIND, format!("{ca_id}/{}", serial.to_hex()), record.as_deref().map(encode))
            }
        };

        Write { key: [&[kind], name.as_bytes()].concat(), value }
    }

    fn receive(&mut self, write: Write) -> Result<(), RecordsError> {
        self.apply(decode_entry(&write).ok_or_else(|| RecordsError::unreadable(&write.key))?)
    }

    fn apply(&mut self, entry: Entry) -> Result<(), RecordsError> {
        match entry {
            Entry::Authority(_, Some(record)) => self.insert_authority(*record)?,
            Entry::Authority(ca_id, None) => self.remove_authority(&ca_id),
            Entry::Import(ca_id, number, Some(chain)) => {
                self.imports.insert((ca_id, number), chain);
            }
            Entry::Import(ca_id, number, None) => {
                self.imports.remove(&(ca_id, number));
            }
            Entry::Certificate(ca_id, _, Some(record)) => {
                self.issued.entry(ca_id).or_insert_with(IssuedCertificates::new).insert(record);
            }
            // The indexes needn't be updated: certificates are deleted only together with their CA, and
            // `remove_authority` drops the indexes.
            Entry::Certificate(ca_id, serial, None) => {
                if let Some(issued) = self.issued.get_mut(&ca_id) {
                    issued.certificates.remove(&serial);
                }
            }
        }
        Ok(())
    }
}

/// Decodes a write or a deletion from the store. Returns `None` if the kind of record is unknown, or the
/// record is corrupt.
fn decode_entry(write: &Write) -> Option<Entry> {
    let (&kind, name) = write.key.split_first()?;
    let name = str::from_utf8(name).ok()?;

    Some(match (kind, name.split_once('/')) {
        (AUTHORITY_KIND, None) => Entry::Authority(name.to_owned(), decode_value(write, decode)?),
        (IMPORT_KIND, Some((ca_id, number))) => {
            Entry::Import(ca_id.to_owned(), number.parse().ok()?, decode_value(write, decode_import)?)
        }
        (CERTIFICATE_KIND, Some((ca_id, serial))) => {
            Entry::Certificate(ca_id.to_owned(), Serial::read(serial)?, decode_value(write, decode)?)
        }
        _ => return None,
    })
}

/// Decodes the value of a write. Returns `Some(None)` for a deletion, and `None` for a corrupt value.
fn decode_value<T>(write: &Write, decode: impl Fn(&[u8]) -> Option<T>) -> Option<Option<T>> {
    match &write.value {
        Some(value) => decode(value).map(Some),
        None => Some(None),
    }
}

fn encode_import(chain: &Chain) -> Vec<u8> {
    let certificate = chain.certificate_text().to_owned();
    encode(&ImportRecord { certificate, chain: chain.chain_text().map(str::to_owned) })
}

fn decode_import(value: &[u8]) -> Option<Arc<Chain>> {
    let ImportRecord { certificate, chain } = decode(value)?;
    Chain::restore(&certificate, chain.as_deref()).ok().map(Arc::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    const AUTHORITY: &str = concat!(
        r#"{"id":"ID","account":"111111111111","region":"us-east-1","kind":"ROOT","configuration":{"KeyAlgorithm":"EC_prime256v1","#,
        r#""SigningAlgorithm":"SHA256WITHECDSA","Subject":{"CommonName":"Root"}},"revocation":{"CrlConfiguration":{"Enabled":true,"#,
        r#""ExpirationInDays":3,"S3BucketName":"crls","S3ObjectAcl":"PUBLIC_READ","CrlType":"PARTITIONED"},"#,
        r#""OcspConfiguration":{"Enabled":true,"OcspCustomCname":"ca"}},"standard":"FIPS_140_2_LEVEL_3_OR_HIGHER","#,
        r#""usage_mode":"GENERAL_PURPOSE","created":1,"changed":2,"token":"t","key":{"info":"AQI=","csr":"PEM"},"import":0,"#,
        r#""is_disabled":true,"deletion":{"restorable_until":3},"tags":{"team":"web"},"policy":null,"#,
        r#""permission":{"created":4,"actions":["GetCertificate"]},"#,
        r#""reports":[{"id":"R","bucket":"b","format":"CSV","created":5,"certificates":1,"revocations":0}]}"#
    );
    const CERTIFICATE: &str = concat!(
        r#"{"serial":"000102030405060708090a0b0c0d0e0f","number":7,"der":"AQI=","not_after":6,"issued":1,"account":"111111111111","#,
        r#""template":"ARN","import":0,"token":"t","partition":"http://ca/crl/ID/P.crl","#,
        r#""revocation":{"number":0,"time":2,"reason":"KEY_COMPROMISE"}}"#
    );

    fn write(key: &str, json: &str) -> Write {
        Write { key: key.into(), value: Some([b"\x01", json.as_bytes()].concat()) }
    }

    #[test]
    fn export_has_what_was_stored() {
        let stored = [write("aID", AUTHORITY), write("cID/000102030405060708090a0b0c0d0e0f", CERTIFICATE)];
        let mut state = State::default();
        for write in stored.clone() {
            state.receive(write).unwrap();
        }
        assert_eq!(state.entries().map(|entry| State::encode(&entry)).collect::<Vec<_>>(), stored);
    }

    #[test]
    fn restore_raises_the_crl_number_and_marks_old_authorities() {
        let adapted = |may_lack_check_digits| {
            let restoration = crate::Restoration { millis: 9, may_lack_check_digits };
            let Write { key, value } = write("aID", AUTHORITY);
            let record: AuthorityRecord = decode(&restoration.adapt(&key, value.unwrap())).unwrap();
            (record.crl_number, record.revokes_any_serial)
        };
        assert_eq!([adapted(false), adapted(true)], [(Some(9), false), (Some(9), true)]);
    }

    #[test]
    fn record_format_is_stable() {
        let final_one = AUTHORITY.replace(r#"{"restorable_until":3}"#, r#""final""#);
        for stored in [
            write("aID", AUTHORITY),
            write("aID", &final_one),
            write("cID/000102030405060708090a0b0c0d0e0f", CERTIFICATE),
            Write { key: b"iID/3".into(), value: None },
        ] {
            assert_eq!(State::encode(&decode_entry(&stored).unwrap()), stored);
        }
        for unknown in [
            write("xID", AUTHORITY),
            write("aID", CERTIFICATE),
            write("iID/0", "{}"),
            write("cID", CERTIFICATE),
        ] {
            assert!(State::default().receive(unknown).is_err());
        }
    }

    #[test]
    fn stored_policy_with_deny_and_partial_permission_are_loaded() {
        let policy =
            r#"{"Statement":{"Effect":"Deny","Principal":"*","Action":"acm-pca:ListTags","Resource":"*"}}"#;
        let json = AUTHORITY.replace(r#""policy":null"#, &format!(r#""policy":{policy:?}"#));
        let mut state = State::default();
        state.receive(write("aID", &json)).unwrap();
        let authority = &state.authorities["ID"];
        assert_eq!(authority.policy.as_ref().unwrap().denials().count(), 1);
        assert_eq!(authority.record.permission.as_ref().unwrap().actions, ["GetCertificate"]);
    }

    #[test]
    fn a_token_stands_for_its_latest_certificate_in_any_order_of_records() {
        let certificate = |digit: &str, number: &str| {
            let serial = digit.repeat(32);
            let json =
                CERTIFICATE.replace("000102030405060708090a0b0c0d0e0f", &serial).replace(":7,", number);
            write(&format!("cID/{serial}"), &json)
        };
        let mut state = State::default();
        for stored in [certificate("1", ":1,"), certificate("2", ":2,"), certificate("3", ":0,")] {
            state.receive(stored).unwrap();
        }
        assert_eq!(state.issued("ID").tokens.values().map(|record| record.number).collect::<Vec<_>>(), [2]);
    }
}
