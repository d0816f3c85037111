//! All records of KMS in memory, and their stored form.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use strongroom_aws::Exception;
use strongroom_aws::policy::Policy;
use strongroom_aws::stored::{RecordKinds, decode, encode};
use strongroom_store::{Exportable, RecordSet, RecordsError, Write};

use crate::records::{
    Alias, AliasPlace, Core, Grant, KeyPlace, KeyRecord, KeyStore, MULTI_REGION_PREFIX, WrappingKey,
};
use crate::{Kms, errors};

/// The records in memory.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) cores: HashMap<String, Arc<Core>>,
    pub(crate) keys: BTreeMap<KeyPlace, Arc<Key>>,
    pub(crate) aliases: BTreeMap<AliasPlace, Alias>,
    pub(crate) grants: BTreeMap<KeyPlace, BTreeMap<String, Arc<Grant>>>,
    pub(crate) wrapping_keys: BTreeMap<String, WrappingKey>,
    pub(crate) stores: BTreeMap<String, Arc<KeyStore>>,
    /// The ids of the keys that have key material, by its id.
    pub(crate) materials: HashMap<String, String>,
    /// The places of multi-region keys, by their id.
    pub(crate) multi_region: HashMap<String, BTreeSet<KeyPlace>>,
    /// Whether another machine can have changed a key store since [`State::take_store_news`].
    has_store_news: AtomicBool,
}

/// A key in one region, with its parsed policy.
#[derive(Debug)]
pub(crate) struct Key {
    pub(crate) record: KeyRecord,
    pub(crate) policy: Policy,
}

/// A change of one record.
pub(crate) enum Entry {
    Core(Core),
    NoCore(String),
    Key(Box<KeyRecord>),
    NoKey(KeyPlace),
    Alias(AliasPlace, Alias),
    NoAlias(AliasPlace),
    Grant(Grant),
    NoGrant(KeyPlace, String),
    WrappingKey(WrappingKey),
    NoWrappingKey(String),
    Store(Box<KeyStore>),
    NoStore(String),
}

impl Kms {
    /// Makes the changes that `plan` decides on, by one commit, and returns its result. Changes wait for each
    /// other. If another machine was faster, `plan` decides again.
    pub(crate) fn change<T>(
        &self,
        plan: impl FnMut(&State) -> Result<(Vec<Entry>, T), Exception>,
    ) -> Result<T, Exception> {
        self.records.change_once(plan).map_err(unwritten)?
    }
}

/// The things of value among the records.
pub const RECORD_KINDS: RecordKinds =
    &[("keys", b'k'), ("aliases", b'a'), ("grants", b'g'), ("key stores", b's')];

fn unwritten(error: RecordsError) -> Exception {
    if matches!(error, RecordsError::Contended) {
        return errors::dependency_timeout("Other machines keep changing the records. Retry the request.");
    }
    tracing::error!("the records of KMS can't be written: {error}");
    errors::internal(format!("The records of KMS can't be written: {error}."))
}

impl RecordSet for State {
    type Entry = Entry;
    type Error = RecordsError;

    fn emptied(&self) -> Self {
        Self { has_store_news: AtomicBool::new(true), ..Self::default() }
    }

    fn encode(entry: &Entry) -> Write {
        // A grant's id is unique by itself.
        let (kind, id, value) = match entry {
            Entry::Core(core) => (b'c', core.id.clone(), Some(encode(core))),
            Entry::NoCore(id) => (b'c', id.clone(), None),
            Entry::Key(record) => (b'k', name_of_key(&record.place), Some(encode(&**record))),
            Entry::NoKey(of) => (b'k', name_of_key(of), None),
            Entry::Alias(of, alias) => (b'a', name_of_alias(of), Some(encode(&(of, alias)))),
            Entry::NoAlias(of) => (b'a', name_of_alias(of), None),
            Entry::Grant(grant) => (b'g', grant.id.clone(), Some(encode(grant))),
            Entry::NoGrant(_, id) => (b'g', id.clone(), None),
            Entry::WrappingKey(key) => (b'w', key.id.clone(), Some(encode(key))),
            Entry::NoWrappingKey(id) => (b'w', id.clone(), None),
            Entry::Store(store) => (b's', store.id.clone(), Some(encode(&**store))),
            Entry::NoStore(id) => (b's', id.clone(), None),
        };
        Write { key: [&[kind], &shortened(id)[..]].concat(), value }
    }

    fn receive(&mut self, write: Write) -> Result<(), RecordsError> {
        let entry = match &write.value {
            Some(value) => Some(read(&write.key, value).ok_or_else(|| RecordsError::unreadable(&write.key))?),
            None => self.deletion(&write.key),
        };
        *self.has_store_news.get_mut() |= matches!(entry, Some(Entry::Store(_) | Entry::NoStore(_)));
        entry.map_or(Ok(()), |entry| self.apply(entry))
    }

    fn apply(&mut self, entry: Entry) -> Result<(), RecordsError> {
        match entry {
            Entry::Core(core) => {
                for material in &core.materials {
                    self.materials.insert(material.id.clone(), core.id.clone());
                }
                self.cores.insert(core.id.clone(), Arc::new(core));
            }
            Entry::NoCore(id) => {
                if let Some(core) = self.cores.remove(&id) {
                    core.materials.iter().for_each(|material| drop(self.materials.remove(&material.id)));
                }
            }
            Entry::Key(record) => {
                let policy = Policy::read(&record.policy, &record.place.region)
                    .map_err(|_| RecordsError::Unreadable(format!("k{}", name_of_key(&record.place))))?;
                if record.place.id.starts_with(MULTI_REGION_PREFIX) {
                    let places = self.multi_region.entry(record.place.id.clone()).or_default();
                    places.insert(record.place.clone());
                }
                self.keys.insert(record.place.clone(), Arc::new(Key { record: *record, policy }));
            }
            Entry::NoKey(place) => {
                self.keys.remove(&place);
                if let Some(places) = self.multi_region.get_mut(&place.id) {
                    places.remove(&place);
                    if places.is_empty() {
                        self.multi_region.remove(&place.id);
                    }
                }
            }
            Entry::Alias(place, alias) => {
                self.aliases.insert(place, alias);
            }
            Entry::NoAlias(place) => {
                self.aliases.remove(&place);
            }
            Entry::Grant(grant) => {
                self.grants.entry(grant.key.clone()).or_default().insert(grant.id.clone(), Arc::new(grant));
            }
            Entry::NoGrant(place, id) => {
                if let Some(grants) = self.grants.get_mut(&place) {
                    grants.remove(&id);
                    if grants.is_empty() {
                        self.grants.remove(&place);
                    }
                }
            }
            Entry::WrappingKey(key) => {
                self.wrapping_keys.insert(key.id.clone(), key);
            }
            Entry::NoWrappingKey(id) => {
                self.wrapping_keys.remove(&id);
            }
            Entry::Store(store) => {
                self.stores.insert(store.id.clone(), Arc::new(*store));
            }
            Entry::NoStore(id) => {
                self.stores.remove(&id);
            }
        }
        Ok(())
    }
}

impl Exportable for State {
    fn entries(&self) -> impl Iterator<Item = Entry> + use<> {
        // The pattern names every member, so that no new kind of record can be missing from backups.
        let Self {
            cores,
            keys,
            aliases,
            grants,
            wrapping_keys,
            stores,
            materials: _,
            multi_region: _,
            has_store_news: _,
        } = self;
        let cores = Vec::from_iter(cores.values().cloned()).into_iter();
        let keys = Vec::from_iter(keys.values().cloned()).into_iter();
        let grants = Vec::from_iter(grants.values().flat_map(BTreeMap::values).cloned()).into_iter();
        (cores.map(|core| Entry::Core(Arc::unwrap_or_clone(core))))
            .chain(keys.map(|key| Entry::Key(Box::new(key.record.clone()))))
            .chain(grants.map(|grant| Entry::Grant(Arc::unwrap_or_clone(grant))))
            .chain(aliases.clone().into_iter().map(|(place, alias)| Entry::Alias(place, alias)))
            .chain(wrapping_keys.clone().into_values().map(Entry::WrappingKey))
            .chain(
                stores.clone().into_values().map(|store| Entry::Store(Box::new(Arc::unwrap_or_clone(store)))),
            )
    }
}

impl State {
    /// Returns whether another machine can have changed a key store since the last call.
    pub(crate) fn take_store_news(&self) -> bool {
        self.has_store_news.swap(false, Ordering::Relaxed)
    }

    /// Returns the deletion of the record with a key, if there is one.
    fn deletion(&self, key: &[u8]) -> Option<Entry> {
        let (kind, id) = key.split_first()?;
        let text = || String::from_utf8(id.to_vec()).ok();
        Some(match kind {
            b'c' => Entry::NoCore(text()?),
            b'k' => Entry::NoKey(self.keys.keys().find(|place| name_of_key(place).as_bytes() == id)?.clone()),
            b'a' => {
                let mut places = self.aliases.keys();
                Entry::NoAlias(places.find(|place| shortened(name_of_alias(place)) == id)?.clone())
            }
            b'g' => {
                let id = text()?;
                let (place, _) = self.grants.iter().find(|(_, grants)| grants.contains_key(&id))?;
                Entry::NoGrant(place.clone(), id)
            }
            b'w' => Entry::NoWrappingKey(text()?),
            b's' => Entry::NoStore(text()?),
            _ => return None,
        })
    }
}

fn read(key: &[u8], value: &[u8]) -> Option<Entry> {
    let (kind, _) = key.split_first()?;
    Some(match kind {
        b'c' => Entry::Core(decode(value)?),
        b'k' => Entry::Key(Box::new(decode(value)?)),
        b'a' => {
            let (place, alias) = decode(value)?;
            Entry::Alias(place, alias)
        }
        b'g' => Entry::Grant(decode(value)?),
        b'w' => Entry::WrappingKey(decode(value)?),
        b's' => Entry::Store(Box::new(decode(value)?)),
        _ => return None,
    })
}

fn name_of_key(place: &KeyPlace) -> String {
    format!("{}/{}/{}", place.account, place.region, place.id)
}

fn name_of_alias(place: &AliasPlace) -> String {
    format!("{}/{}/{}", place.account, place.region, place.name)
}

/// The name of an alias can have 256 characters, as many bytes as a whole key of the store.
fn shortened(id: String) -> Vec<u8> {
    if id.len() < strongroom_store::MAX_KEY { id.into_bytes() } else { digest(&id) }
}

fn digest(id: &str) -> Vec<u8> {
    use sha2::{Digest, Sha256};
    strongroom_model::hex(&Sha256::digest(id)).into_bytes()
}

#[cfg(test)]
mod tests;
