//! All records of Private CA in memory, and their keys in the store.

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

/// The records in memory, by the ids of their authorities.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) authorities: BTreeMap<String, Arc<Authority>>,
    pub(crate) imports: BTreeMap<(String, u32), Arc<Chain>>,
    issued: HashMap<String, Issued>,
    /// The ids of authorities, by the hashes of their keys that OCSP requests have.
    pub(crate) key_hashes: HashMap<Vec<u8>, String>,
}

/// An authority, with its parsed policy.
#[derive(Debug)]
pub(crate) struct Authority {
    pub(crate) record: AuthorityRecord,
    pub(crate) policy: Option<Policy>,
    /// Its configuration when it was created or loaded. A repeated creation has this one, also after an
    /// update.
    pub(crate) first_revocation: RevocationConfiguration,
}

/// The certificates of an authority.
pub(crate) struct Issued {
    pub(crate) certificates: BTreeMap<Serial, Arc<CertificateRecord>>,
    pub(crate) revoked: BTreeSet<Serial>,
    /// The latest certificate that an account has ordered with an idempotency token.
    pub(crate) tokens: BTreeMap<(AccountId, String), Arc<CertificateRecord>>,
    /// The partitions of its CRL, by their file names.
    pub(crate) partitions: BTreeMap<String, Partition>,
    /// The latest import that has issued a certificate without a partition. It signs the complete CRL.
    pub(crate) complete_crl_import: Option<u32>,
}

/// A partition of a CRL.
#[derive(Default)]
pub(crate) struct Partition {
    pub(crate) url: String,
    /// The latest import that has issued a certificate in it. It signs the partition.
    pub(crate) import: Option<u32>,
}

/// A change of one record. Its first member is the authority's id, and `None` deletes the record.
pub(crate) enum Entry {
    Authority(String, Option<Box<AuthorityRecord>>),
    Import(String, u32, Option<Arc<Chain>>),
    Certificate(String, Serial, Option<Arc<CertificateRecord>>),
}

impl Entry {
    pub(crate) fn authority(record: AuthorityRecord) -> Self {
        Self::Authority(record.id.clone(), Some(Box::new(record)))
    }
}

impl PrivateCa {
    /// Makes the changes that `plan` decides on, by one commit, and returns its result. Changes wait for each
    /// other. If another machine was faster, `plan` decides again.
    pub(crate) fn change<T>(
        &self,
        plan: impl FnMut(&State) -> Result<(Vec<Entry>, T), Exception>,
    ) -> Result<T, Exception> {
        self.records.change_once(plan).map_err(|error| match error {
            RecordsError::Store(StoreError::TooLarge { .. }) => errors::invalid_args(format!(
                "The result is too large to be stored ({error}): use fewer extensions."
            )),
            error => {
                tracing::error!("the records of Private CA can't be written: {error}");
                errors::internal(format!("The records of Private CA can't be written: {error}."))
            }
        })?
    }

    /// Checks that the records are those of all machines.
    pub(crate) fn check_current(&self) -> Result<(), Exception> {
        self.records.check_current().map_err(|error| errors::internal(format!("{error}.")))
    }
}

impl State {
    /// Returns the certificates of an authority.
    pub(crate) fn issued(&self, id: &str) -> &Issued {
        static NONE: Issued = Issued::new();
        self.issued.get(id).unwrap_or(&NONE)
    }

    /// Returns an imported certificate of an authority.
    pub(crate) fn chain(&self, id: &str, import: Option<u32>) -> Option<Arc<Chain>> {
        self.imports.get(&(id.to_owned(), import?)).cloned()
    }

    fn set_authority(&mut self, record: AuthorityRecord) -> Result<(), RecordsError> {
        let policy = record.policy.as_ref().map(|text| Policy::read(text, &record.region));
        let policy = policy.transpose().map_err(|_| RecordsError::Unreadable(format!("a{}", record.id)))?;
        self.key_hashes.extend(hashes(&record).into_iter().map(|hash| (hash, record.id.clone())));
        let known = self.authorities.get(&record.id);
        let first_revocation = known.map_or(&record.revocation, |known| &known.first_revocation).clone();
        self.authorities.insert(record.id.clone(), Arc::new(Authority { record, policy, first_revocation }));
        Ok(())
    }

    fn remove_authority(&mut self, id: &str) {
        self.issued.remove(id);
        for hash in self.authorities.remove(id).iter().flat_map(|authority| hashes(&authority.record)) {
            self.key_hashes.remove(&hash);
        }
    }
}

impl Exportable for State {
    fn entries(&self) -> impl Iterator<Item = Entry> + use<> {
        // The pattern names every member, so that no new kind of record can be missing from backups.
        let Self { authorities, imports, issued, key_hashes: _ } = self;
        let certificates = |(id, issued): (&String, &Issued)| {
            let id = id.clone();
            let all = Vec::from_iter(issued.certificates.values().cloned()).into_iter();
            all.map(move |record| Entry::Certificate(id.clone(), record.serial, Some(record)))
        };
        (authorities.clone().into_values().map(|authority| Entry::authority(authority.record.clone())))
            .chain(
                imports
                    .clone()
                    .into_iter()
                    .map(|((id, number), chain)| Entry::Import(id, number, Some(chain))),
            )
            .chain(Vec::from_iter(issued.iter().map(certificates)).into_iter().flatten())
    }
}

/// The things of value among the records.
pub const RECORD_KINDS: RecordKinds = &[("authorities", b'a'), ("certificates", b'c')];

fn hashes(record: &AuthorityRecord) -> Vec<Vec<u8>> {
    record.key.as_ref().map(|key| key_hashes(&key.info.0)).unwrap_or_default()
}

impl Issued {
    const fn new() -> Self {
        Self {
            certificates: BTreeMap::new(),
            revoked: BTreeSet::new(),
            tokens: BTreeMap::new(),
            partitions: BTreeMap::new(),
            complete_crl_import: None,
        }
    }

    fn insert(&mut self, record: Arc<CertificateRecord>) {
        if record.revocation.is_some() {
            self.revoked.insert(record.serial);
        }
        if let Some(token) = &record.token {
            let latest = self.tokens.entry((record.account.clone(), token.clone()));
            let latest = latest.or_insert_with(|| Arc::clone(&record));
            if latest.number <= record.number {
                *latest = Arc::clone(&record);
            }
        }
        if let Some((url, (_, file))) =
            record.partition.as_ref().and_then(|url| Some((url, url.rsplit_once('/')?)))
        {
            let partition = self.partitions.entry(file.to_owned()).or_default();
            *partition = Partition { url: url.clone(), import: partition.import.max(record.import) };
        } else if !record.is_placeholder() {
            self.complete_crl_import = self.complete_crl_import.max(record.import);
        }
        self.certificates.insert(record.serial, record);
    }
}

impl RecordSet for State {
    type Entry = Entry;
    type Error = RecordsError;

    fn emptied(&self) -> Self {
        Self::default()
    }

    fn encode(entry: &Entry) -> Write {
        let import = |chain: &Arc<Chain>| {
            let certificate = chain.certificate_text().to_owned();
            encode(&ImportRecord { certificate, chain: chain.chain_text().map(str::to_owned) })
        };
        let (key, value) = match entry {
            Entry::Authority(id, record) => (format!("a{id}"), record.as_ref().map(encode)),
            Entry::Import(id, number, chain) => (format!("i{id}/{number}"), chain.as_ref().map(import)),
            Entry::Certificate(id, serial, record) => {
                (format!("c{id}/{}", serial.to_hex()), record.as_deref().map(encode))
            }
        };
        Write { key: key.into_bytes(), value }
    }

    fn receive(&mut self, write: Write) -> Result<(), RecordsError> {
        self.apply(read(&write).ok_or_else(|| RecordsError::unreadable(&write.key))?)
    }

    fn apply(&mut self, entry: Entry) -> Result<(), RecordsError> {
        match entry {
            Entry::Authority(_, Some(record)) => self.set_authority(*record)?,
            Entry::Authority(id, None) => self.remove_authority(&id),
            Entry::Import(id, number, Some(chain)) => drop(self.imports.insert((id, number), chain)),
            Entry::Import(id, number, None) => drop(self.imports.remove(&(id, number))),
            Entry::Certificate(id, _, Some(record)) => {
                self.issued.entry(id).or_insert_with(Issued::new).insert(record)
            }
            // Certificates are deleted only with their authority, whose removal drops the rest of `Issued`.
            Entry::Certificate(id, serial, None) => {
                drop(self.issued.get_mut(&id).map(|issued| issued.certificates.remove(&serial)));
            }
        }
        Ok(())
    }
}

/// Returns the change that a write of the store makes; `None` if this version doesn't know it.
fn read(write: &Write) -> Option<Entry> {
    /// Returns `Some(None)` for a deletion.
    fn value<T>(write: &Write, read: impl Fn(&[u8]) -> Option<T>) -> Option<Option<T>> {
        write.value.as_deref().map_or(Some(None), |value| read(value).map(Some))
    }
    let import = |value: &[u8]| {
        let ImportRecord { certificate, chain } = decode(value)?;
        Chain::restore(&certificate, chain.as_deref()).ok().map(Arc::new)
    };
    let (kind, name) = str::from_utf8(&write.key).ok()?.split_at_checked(1)?;
    Some(match (kind, name.split_once('/')) {
        ("a", None) => Entry::Authority(name.to_owned(), value(write, decode)?),
        ("i", Some((id, number))) => {
            Entry::Import(id.to_owned(), number.parse().ok()?, value(write, import)?)
        }
        ("c", Some((id, serial))) => {
            Entry::Certificate(id.to_owned(), Serial::read(serial)?, value(write, decode)?)
        }
        _ => return None,
    })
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
            assert_eq!(State::encode(&read(&stored).unwrap()), stored);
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
