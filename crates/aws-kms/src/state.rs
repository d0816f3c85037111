//! The in-memory state of KMS, and the conversion of its records to and from the store.
//!
//! The store is a key-value database. A record's key in the store is one byte for the kind of record,
//! followed by the record's name. A *place* ([`KeyPlace`], [`AliasPlace`]) is the account, the region and the
//! ID or name that identify a KMS key or an alias.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use sha2::{Digest, Sha256};
use strongroom_aws::Exception;
use strongroom_aws::policy::Policy;
use strongroom_aws::stored::{RecordKinds, decode, encode};
use strongroom_model::hex;
use strongroom_store::{Exportable, MAX_KEY, RecordSet, RecordsError, Write};

use crate::records::{
    Alias, AliasPlace, Grant, KeyPlace, KeyRecord, KeyStore, MULTI_REGION_PREFIX, SharedProperties,
    WrappingKey,
};
use crate::{Kms, errors};

// The first byte of a record's key in the store, for each kind of record.
const PROPERTIES_KIND: u8 = b'c';
const KEY_KIND: u8 = b'k';
const ALIAS_KIND: u8 = b'a';
const GRANT_KIND: u8 = b'g';
const WRAPPING_KEY_KIND: u8 = b'w';
const KEY_STORE_KIND: u8 = b's';

/// The kinds of record that represent a customer's resources. Each pair has the name to display for the kind,
/// and the first byte of its keys in the store.
pub const RECORD_KINDS: RecordKinds =
    &[("keys", KEY_KIND), ("aliases", ALIAS_KIND), ("grants", GRANT_KIND), ("key stores", KEY_STORE_KIND)];

/// All records of KMS, and the indexes that are derived from them.
#[derive(Default)]
pub(crate) struct State {
    /// The properties that a key shares with its replicas, by key ID.
    pub(crate) properties_by_id: HashMap<String, Arc<SharedProperties>>,
    pub(crate) keys: BTreeMap<KeyPlace, Arc<RegionalKey>>,
    pub(crate) aliases: BTreeMap<AliasPlace, Alias>,
    /// The grants of each key, by grant ID.
    pub(crate) grants: BTreeMap<KeyPlace, BTreeMap<String, Arc<Grant>>>,
    pub(crate) wrapping_keys: BTreeMap<String, WrappingKey>,
    pub(crate) stores: BTreeMap<String, Arc<KeyStore>>,
    /// An index from key material ID to key ID, with which `Decrypt` finds the key of a ciphertext.
    pub(crate) materials: HashMap<String, String>,
    /// An index from the ID of a multi-region key to its primary key and all its replicas.
    pub(crate) multi_region: HashMap<String, BTreeSet<KeyPlace>>,
    /// Whether another machine may have changed a key store since [`State::take_stores_changed`] last ran.
    stores_changed: AtomicBool,
}

/// The record of a key in one region, with its parsed policy.
#[derive(Debug)]
pub(crate) struct RegionalKey {
    pub(crate) record: KeyRecord,
    pub(crate) policy: Policy,
}

/// A write or a deletion of one record.
pub(crate) enum Entry {
    Properties(SharedProperties),
    /// Deletes the shared properties of the key with this key ID.
    DeleteProperties(String),
    Key(Box<KeyRecord>),
    DeleteKey(KeyPlace),
    Alias(AliasPlace, Alias),
    DeleteAlias(AliasPlace),
    Grant(Grant),
    /// Deletes the grant with this grant ID.
    DeleteGrant(KeyPlace, String),
    WrappingKey(WrappingKey),
    /// Deletes the wrapping key with this ID.
    DeleteWrappingKey(String),
    Store(Box<KeyStore>),
    /// Deletes the custom key store with this ID.
    DeleteStore(String),
}

impl Kms {
    /// Atomically commits the entries that `plan` returns, and returns the value that comes with them.
    ///
    /// Changes run one at a time. If another machine commits first, `plan` runs again on the new state.
    pub(crate) fn change<T>(
        &self,
        plan: impl FnMut(&State) -> Result<(Vec<Entry>, T), Exception>,
    ) -> Result<T, Exception> {
        self.records.change_once(plan).map_err(commit_exception)?
    }
}

fn commit_exception(error: RecordsError) -> Exception {
    if matches!(error, RecordsError::Contended) {
        return errors::dependency_timeout("Other machines keep changing the records. Retry the request.");
    }

    tracing::error!("the records of KMS can't be written: {error}");
    errors::internal(format!("The records of KMS can't be written: {error}."))
}

impl State {
    /// Returns a copy of a key's record, which the caller can modify and commit.
    pub(crate) fn clone_record(&self, place: &KeyPlace) -> Result<KeyRecord, Exception> {
        let key = self.keys.get(place).ok_or_else(|| errors::key_not_found(&place.arn()))?;
        Ok(key.record.clone())
    }

    /// Returns a copy of a key's shared properties, which the caller can modify and commit.
    pub(crate) fn clone_properties(&self, key_id: &str) -> Result<SharedProperties, Exception> {
        let properties = self.properties_by_id.get(key_id).ok_or_else(|| errors::key_not_found(key_id))?;
        Ok(SharedProperties::clone(properties))
    }

    /// Returns the keys in other regions that have the same ID as `key`. For a replica, they include the
    /// primary key.
    pub(crate) fn related_keys<'a>(&'a self, key: &'a KeyPlace) -> impl Iterator<Item = &'a KeyPlace> {
        self.multi_region.get(&key.id).into_iter().flatten().filter(move |place| *place != key)
    }

    /// Returns whether a key with the same ID as `key` exists in another region.
    pub(crate) fn has_related_keys(&self, key: &KeyPlace) -> bool {
        self.related_keys(key).next().is_some()
    }

    pub(crate) fn alias(&self, place: &AliasPlace) -> Result<&Alias, Exception> {
        self.aliases
            .get(place)
            .ok_or_else(|| errors::not_found(format!("Alias {} is not found.", place.arn())))
    }

    /// Returns the aliases that point to a key.
    pub(crate) fn aliases_of<'a>(&'a self, key: &'a KeyPlace) -> impl Iterator<Item = &'a AliasPlace> {
        self.aliases
            .iter()
            .filter(|(place, alias)| {
                place.account == key.account && place.region == key.region && alias.target == key.id
            })
            .map(|(place, _)| place)
    }

    /// Returns the grants of a key, sorted by grant ID.
    pub(crate) fn grants_of<'a>(&'a self, key: &KeyPlace) -> impl Iterator<Item = &'a Grant> + use<'a> {
        self.grants.get(key).into_iter().flat_map(BTreeMap::values).map(Arc::as_ref)
    }

    pub(crate) fn grant(&self, key: &KeyPlace, grant_id: &str) -> Option<&Grant> {
        self.grants.get(key)?.get(grant_id).map(Arc::as_ref)
    }

    /// Returns whether another machine may have changed a key store, and clears the flag.
    pub(crate) fn take_stores_changed(&self) -> bool {
        self.stores_changed.swap(false, Ordering::Relaxed)
    }

    fn insert_properties(&mut self, properties: SharedProperties) {
        for material in &properties.materials {
            self.materials.insert(material.id.clone(), properties.id.clone());
        }
        self.properties_by_id.insert(properties.id.clone(), Arc::new(properties));
    }

    fn remove_properties(&mut self, key_id: &str) {
        let Some(properties) = self.properties_by_id.remove(key_id) else { return };
        for material in &properties.materials {
            self.materials.remove(&material.id);
        }
    }

    fn insert_key(&mut self, record: KeyRecord) -> Result<(), RecordsError> {
        let place = &record.place;
        let policy = Policy::read(&record.policy, &place.region)
            .map_err(|_| RecordsError::Unreadable(format!("k{}", key_path(place))))?;

        if place.id.starts_with(MULTI_REGION_PREFIX) {
            self.multi_region.entry(place.id.clone()).or_default().insert(place.clone());
        }
        self.keys.insert(place.clone(), Arc::new(RegionalKey { record, policy }));
        Ok(())
    }

    fn remove_key(&mut self, place: &KeyPlace) {
        self.keys.remove(place);

        let Some(places) = self.multi_region.get_mut(&place.id) else { return };
        places.remove(place);
        if places.is_empty() {
            self.multi_region.remove(&place.id);
        }
    }

    fn remove_grant(&mut self, key: &KeyPlace, grant_id: &str) {
        let Some(grants) = self.grants.get_mut(key) else { return };
        grants.remove(grant_id);
        if grants.is_empty() {
            self.grants.remove(key);
        }
    }

    /// Converts a deletion from the store to an entry. Returns `None` if `record_key` doesn't refer to a
    /// known record.
    ///
    /// A deletion has no value to decode, so the places of keys, aliases and grants are looked up in the
    /// state.
    fn decode_deletion(&self, record_key: &[u8]) -> Option<Entry> {
        let (&kind, id) = record_key.split_first()?;
        let id = str::from_utf8(id).ok()?;

        Some(match kind {
            PROPERTIES_KIND => Entry::DeleteProperties(id.to_owned()),
            KEY_KIND => {
                let place = self.keys.keys().find(|place| key_path(place) == id)?;
                Entry::DeleteKey(place.clone())
            }
            ALIAS_KIND => {
                let place = self.aliases.keys().find(|place| hash_if_too_long(alias_path(place)) == id)?;
                Entry::DeleteAlias(place.clone())
            }
            GRANT_KIND => {
                let (place, _) = self.grants.iter().find(|(_, grants)| grants.contains_key(id))?;
                Entry::DeleteGrant(place.clone(), id.to_owned())
            }
            WRAPPING_KEY_KIND => Entry::DeleteWrappingKey(id.to_owned()),
            KEY_STORE_KIND => Entry::DeleteStore(id.to_owned()),
            _ => return None,
        })
    }
}

impl RecordSet for State {
    type Entry = Entry;
    type Error = RecordsError;

    fn emptied(&self) -> Self {
        // The records are about to be reloaded from storage, and any custom key store may have changed.
        Self { stores_changed: AtomicBool::new(true), ..Self::default() }
    }

    fn encode(entry: &Entry) -> Write {
        let (kind, id, value) = match entry {
            Entry::Properties(properties) => {
                (PROPERTIES_KIND, properties.id.clone(), Some(encode(properties)))
            }
            Entry::DeleteProperties(id) => (PROPERTIES_KIND, id.clone(), None),
            Entry::Key(record) => (KEY_KIND, key_path(&record.place), Some(encode(&**record))),
            Entry::DeleteKey(place) => (KEY_KIND, key_path(place), None),
            Entry::Alias(place, alias) => (ALIAS_KIND, alias_path(place), Some(encode(&(place, alias)))),
            Entry::DeleteAlias(place) => (ALIAS_KIND, alias_path(place), None),
            // Grant IDs are unique across all keys, so a grant is stored under its ID alone.
            Entry::Grant(grant) => (GRANT_KIND, grant.id.clone(), Some(encode(grant))),
            Entry::DeleteGrant(_, id) => (GRANT_KIND, id.clone(), None),
            Entry::WrappingKey(key) => (WRAPPING_KEY_KIND, key.id.clone(), Some(encode(key))),
            Entry::DeleteWrappingKey(id) => (WRAPPING_KEY_KIND, id.clone(), None),
            Entry::Store(store) => (KEY_STORE_KIND, store.id.clone(), Some(encode(&**store))),
            Entry::DeleteStore(id) => (KEY_STORE_KIND, id.clone(), None),
        };

        Write { key: [&[kind], hash_if_too_long(id).as_bytes()].concat(), value }
    }

    fn receive(&mut self, write: Write) -> Result<(), RecordsError> {
        let entry = match &write.value {
            Some(value) => {
                decode_record(&write.key, value).ok_or_else(|| RecordsError::unreadable(&write.key))?
            }
            None => match self.decode_deletion(&write.key) {
                Some(deletion) => deletion,
                None => return Ok(()),
            },
        };

        if matches!(entry, Entry::Store(_) | Entry::DeleteStore(_)) {
            *self.stores_changed.get_mut() = true;
        }
        self.apply(entry)
    }

    fn apply(&mut self, entry: Entry) -> Result<(), RecordsError> {
        match entry {
            Entry::Properties(properties) => self.insert_properties(properties),
            Entry::DeleteProperties(id) => self.remove_properties(&id),
            Entry::Key(record) => self.insert_key(*record)?,
            Entry::DeleteKey(place) => self.remove_key(&place),
            Entry::Alias(place, alias) => {
                self.aliases.insert(place, alias);
            }
            Entry::DeleteAlias(place) => {
                self.aliases.remove(&place);
            }
            Entry::Grant(grant) => {
                self.grants.entry(grant.key.clone()).or_default().insert(grant.id.clone(), Arc::new(grant));
            }
            Entry::DeleteGrant(place, id) => self.remove_grant(&place, &id),
            Entry::WrappingKey(key) => {
                self.wrapping_keys.insert(key.id.clone(), key);
            }
            Entry::DeleteWrappingKey(id) => {
                self.wrapping_keys.remove(&id);
            }
            Entry::Store(store) => {
                self.stores.insert(store.id.clone(), Arc::new(*store));
            }
            Entry::DeleteStore(id) => {
                self.stores.remove(&id);
            }
        }
        Ok(())
    }
}

impl Exportable for State {
    fn entries(&self) -> impl Iterator<Item = Entry> + use<> {
        // The pattern lists every field, so adding a kind of record fails to compile until backups include
        // it.
        let Self {
            properties_by_id,
            keys,
            aliases,
            grants,
            wrapping_keys,
            stores,
            materials: _,
            multi_region: _,
            stores_changed: _,
        } = self;

        // The iterator must not borrow the state, so it works on a snapshot.
        let properties = Vec::from_iter(properties_by_id.values().cloned()).into_iter();
        let keys = Vec::from_iter(keys.values().cloned()).into_iter();
        let grants = Vec::from_iter(grants.values().flat_map(BTreeMap::values).cloned()).into_iter();
        let aliases = aliases.clone().into_iter();
        let wrapping_keys = wrapping_keys.clone().into_values();
        let stores = stores.clone().into_values();

        properties
            .map(|properties| Entry::Properties(Arc::unwrap_or_clone(properties)))
            .chain(keys.map(|key| Entry::Key(Box::new(key.record.clone()))))
            .chain(grants.map(|grant| Entry::Grant(Arc::unwrap_or_clone(grant))))
            .chain(aliases.map(|(place, alias)| Entry::Alias(place, alias)))
            .chain(wrapping_keys.map(Entry::WrappingKey))
            .chain(stores.map(|store| Entry::Store(Box::new(Arc::unwrap_or_clone(store)))))
    }
}

/// Decodes a stored record. Returns `None` if its kind is unknown or its value is corrupt.
fn decode_record(record_key: &[u8], value: &[u8]) -> Option<Entry> {
    Some(match *record_key.first()? {
        PROPERTIES_KIND => Entry::Properties(decode(value)?),
        KEY_KIND => Entry::Key(Box::new(decode(value)?)),
        ALIAS_KIND => {
            let (place, alias) = decode(value)?;
            Entry::Alias(place, alias)
        }
        GRANT_KIND => Entry::Grant(decode(value)?),
        WRAPPING_KEY_KIND => Entry::WrappingKey(decode(value)?),
        KEY_STORE_KIND => Entry::Store(Box::new(decode(value)?)),
        _ => return None,
    })
}

/// Returns the name of a key's record in the store.
fn key_path(place: &KeyPlace) -> String {
    format!("{}/{}/{}", place.account, place.region, place.id)
}

/// Returns the name of an alias's record in the store, before [`hash_if_too_long`] is applied.
fn alias_path(place: &AliasPlace) -> String {
    format!("{}/{}/{}", place.account, place.region, place.name)
}

/// Replaces a record's name with its SHA-256 digest if the name doesn't fit into a key of the store. An alias
/// name alone can have 256 characters, which is the store's limit for the whole key.
fn hash_if_too_long(name: String) -> String {
    // Use `<` rather than `<=`, because the store's key is the name plus one byte for the record's kind.
    if name.len() < MAX_KEY { name } else { hex(&Sha256::digest(&name)) }
}

#[cfg(test)]
mod tests;
