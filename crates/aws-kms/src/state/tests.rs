//! Tests of the records on several machines.

use std::collections::BTreeMap;

use strongroom_aws::Timestamp;
use strongroom_store::etcd::MemoryEtcd;
use strongroom_store::{MemoryStore, Records, StoreFollower};

use super::*;
use crate::access::policies::default_policy;
use crate::keys::specs::{KeySpec, KeyUsage};
use crate::records::{Backing, ConnectionState, Material};

/// Returns a CloudHSM key store in the account and region of a key.
fn key_store(place: &KeyPlace, now: Timestamp) -> KeyStore {
    let backing = Backing::Cluster {
        id: "cluster".to_owned(),
        anchor: String::new(),
        password: Vec::new(),
        next_password: None,
    };
    KeyStore {
        id: "cks-1".to_owned(),
        account: place.account.clone(),
        region: place.region.clone(),
        name: "store".to_owned(),
        created: now,
        state: ConnectionState::Disconnected,
        error: None,
        backing,
    }
}

/// Returns records of all kinds with their deletions, in an order in which they can be written.
fn entries() -> Vec<(Entry, Entry)> {
    let (account, region) = ("111111111111".parse().unwrap(), "us-east-1".parse().unwrap());
    let place = KeyPlace::new(&account, &region, "mrk-1");
    let now = Timestamp::from_millis(0);
    let material = Material { id: "material".to_owned(), since: Some(now), rotated_by: None, import: None };
    let properties = SharedProperties {
        id: place.id.clone(),
        primary: Some(region.clone()),
        materials: vec![material],
        ..crate::testing::properties(KeySpec::SymmetricDefault, KeyUsage::EncryptDecrypt)
    };
    let record = KeyRecord {
        place: place.clone(),
        created: now,
        description: String::new(),
        is_enabled: true,
        policy: default_policy(&place),
        tags: BTreeMap::new(),
        deletion: None,
        transient_state: None,
    };
    let grant = Grant {
        id: "grant".to_owned(),
        key: place.clone(),
        created: now,
        name: None,
        grantee: None,
        retiring: None,
        grantee_service: None,
        retiring_service: None,
        issuer: account.clone(),
        operations: Vec::new(),
        constraints: Default::default(),
    };
    let wrapping = WrappingKey {
        id: "wrapping".to_owned(),
        key: place.clone(),
        algorithm: String::new(),
        valid_to: now,
    };
    let store = key_store(&place, now);
    // The name of the second is too long for a key of the store.
    let aliases = ["alias/short".to_owned(), format!("alias/{}", "long".repeat(62))].map(|name| {
        let of = AliasPlace { account: account.clone(), region: region.clone(), name };
        let alias = Alias { target: place.id.clone(), created: now, updated: now };
        (Entry::Alias(of.clone(), alias), Entry::DeleteAlias(of))
    });
    let mut all = vec![
        (Entry::Properties(properties.clone()), Entry::DeleteProperties(properties.id)),
        (Entry::Key(Box::new(record)), Entry::DeleteKey(place.clone())),
        (Entry::Grant(grant.clone()), Entry::DeleteGrant(place, grant.id)),
        (Entry::WrappingKey(wrapping.clone()), Entry::DeleteWrappingKey(wrapping.id)),
        (Entry::Store(Box::new(store.clone())), Entry::DeleteStore(store.id)),
    ];
    all.extend(aliases);
    all
}

fn put(records: &Records<State>, entry: Entry) {
    let mut entry = Some(entry);
    records.change(|records| records.commit(entry.take().into_iter().collect())).flatten().unwrap();
}

fn counts(records: &Records<State>) -> [usize; 8] {
    let State {
        properties_by_id,
        keys,
        aliases,
        grants,
        wrapping_keys,
        stores,
        materials,
        multi_region,
        stores_changed: _,
    } = &*records.read();
    [
        properties_by_id.len(),
        keys.len(),
        aliases.len(),
        grants.len(),
        wrapping_keys.len(),
        stores.len(),
        materials.len(),
        multi_region.len(),
    ]
}

#[test]
fn records_and_deletions_reach_other_machines() {
    let etcd = Arc::new(MemoryEtcd::default());
    let open = |number: u8| {
        let store = etcd.store(number);
        let records = Arc::new(Records::open(Arc::clone(&store), State::default()).unwrap());
        let followed = Arc::clone(&records);
        let catch_up = move || followed.catch_up();
        (records, StoreFollower::start(&store, catch_up).unwrap())
    };
    let [(one, _one), (two, _two)] = [1, 2].map(open);
    for (entry, deletion) in entries() {
        let before = counts(&two);
        let is_store = matches!(entry, Entry::Store(_));
        two.read().take_stores_changed();
        put(&one, entry);
        assert_eq!(two.read().take_stores_changed(), is_store);
        two.check_current().unwrap();
        assert_eq!(counts(&two), counts(&one));
        assert_ne!(counts(&two), before);
        put(&two, deletion);
        assert_eq!((counts(&one), counts(&two)), (before, before));
    }
}

#[test]
fn the_deletion_of_each_record_is_found_by_its_key() {
    let records = Records::open(Arc::new(MemoryStore::new()), State::default()).unwrap();
    for (entry, deletion) in entries() {
        let key = State::encode(&entry).key;
        assert!(key.len() <= MAX_KEY);
        put(&records, entry);
        let found = records.read().decode_deletion(&key).unwrap();
        assert_eq!(State::encode(&found), State::encode(&deletion));
    }
}
