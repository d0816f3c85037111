//! A token that SoftHSM wrote, with the changes that programs have made in its place.
//!
//! A change names what it replaces by a hash of the content. If SoftHSM changes the same object or PIN, its
//! new version appears, and no record is lost. `docs/internals/softhsm-mode.md` has the format.

mod file;
mod login;
mod pins;

use std::collections::BTreeMap;

use strongroom_crypto::digest::digest;
use strongroom_formats::{NEWEST, read, v2, write};
use strongroom_model::{Attributes, Blob, Hash, Role};
use strongroom_os::files;
use strongroom_softhsm_files::{TOKEN_FILE, TokenDirectory, database, object_file};
use strongroom_store::{StoreError, Write};

use self::file::{BASE, OverlayFile};
pub use self::pins::{Keys, Pin};
use crate::Token;
use crate::token::{decrypt, is_private};

const ROLES: [Role; 2] = [Role::Admin, Role::CryptoUser];
/// The first byte of an object's record. That of a deleted object is empty.
const PUBLIC: u8 = 1;
const PRIVATE: u8 = 2;
/// The purpose of the key that seals private objects.
const OBJECTS: &str = "objects";

/// SoftHSM's token and the changes to it.
pub struct Overlay {
    token: Token,
    /// The names of SoftHSM's objects.
    names: BTreeMap<ObjectId, String>,
    fingerprint: Vec<u8>,
    file: OverlayFile,
}

/// Identifies an object: by its handle if a node has created it, or else by a hash with the highest bit set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectId(pub u64);

/// A change.
pub enum Edit {
    /// Creates or replaces an object. A private one needs the keys.
    Put(ObjectId, Attributes, Option<Keys>),
    /// Deletes an object.
    Delete(ObjectId),
    /// Gives a role another PIN, or none.
    SetPin(Role, Option<Pin>),
}

/// Objects with their attributes; `None` for those that can't be decrypted.
pub type Listing = Vec<(ObjectId, Option<Attributes>)>;

/// How a token differs from what SoftHSM sees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The objects that SoftHSM lacks.
    pub new: usize,
    /// SoftHSM's objects with other attributes.
    pub changed: usize,
    /// SoftHSM's objects that were deleted.
    pub deleted: usize,
    /// The roles with another PIN.
    pub pins: usize,
}

impl ObjectId {
    /// Returns the ID of some content.
    pub fn of(parts: &[&[u8]]) -> Self {
        let hash = digest(Hash::Sha256, parts);
        Self(u64::from_be_bytes(*hash.first_chunk().expect("SHA-256 is longer")) | (1 << 63))
    }

    /// Returns whether it's a result of [`Self::of`].
    pub const fn is_hash(self) -> bool {
        self.0 >> 63 == 1
    }
}

impl Overlay {
    /// Reads the changes to a token.
    ///
    /// # Errors
    ///
    /// Their file is unreadable or damaged.
    pub fn open(token: Token) -> Result<Self, StoreError> {
        let file = OverlayFile::open(TokenDirectory::new(token.path()))?;
        let names = names(&token);
        Ok(Self { fingerprint: fingerprint(&token, &names), token, names, file })
    }

    /// Returns whether a token has the same objects and PINs as the one below this overlay.
    pub fn is_based_on(&self, token: &Token) -> bool {
        fingerprint(token, &names(token)) == self.fingerprint
    }

    /// Returns whether the overlay's file is as this process has read or written it.
    pub fn is_current(&self) -> bool {
        self.file.is_current()
    }

    /// Returns the IDs of all objects.
    pub fn ids(&self) -> impl Iterator<Item = ObjectId> {
        let unchanged = self.names.keys().copied().filter(|id| self.record(*id).is_none());
        unchanged.chain(self.records().filter(|(_, record)| !record.is_empty()).map(|(id, _)| id))
    }

    /// Returns the name of one of SoftHSM's objects.
    pub fn name(&self, id: ObjectId) -> Option<&str> {
        self.names.get(&id).map(String::as_str)
    }

    /// Returns the private objects if there are keys, or else the public ones.
    pub fn objects(&self, keys: Option<&Keys>) -> Listing {
        let mut objects = self.softhsm_objects(keys);
        objects.retain(|(id, _)| self.record(*id).is_none());
        objects.extend(self.own_objects(keys));
        objects
    }

    /// As [`Self::objects`], without the changes.
    pub fn softhsm_objects(&self, keys: Option<&Keys>) -> Listing {
        let key = keys.map(Keys::softhsm);
        let open = |attributes: &Attributes| match &key {
            Some(key) => decrypt(key.as_ref()?, attributes).ok(),
            None => Some(attributes.clone()),
        };

        let objects = self.names.iter().map(|(id, name)| (*id, &self.token.objects[name]));
        let wanted = objects.filter(|(_, attributes)| is_private(attributes) == keys.is_some());
        wanted.map(|(id, attributes)| (id, open(attributes))).collect()
    }

    /// As [`Self::objects`], with only the new and the changed ones.
    pub fn own_objects(&self, keys: Option<&Keys>) -> Listing {
        let key = keys.map(|keys| keys.derive(OBJECTS));
        let decode = |format, bytes: &[u8]| read(format, bytes).ok().map(|v2::KeyMaterial(all)| all);

        let objects = self.records().filter_map(|(id, record)| match (record, &key) {
            ([PUBLIC, format, plain @ ..], None) => Some((id, decode(*format, plain))),
            ([PRIVATE, format, sealed @ ..], Some(key)) => Some((
                id,
                key.open(&self.object_key(id), sealed).ok().and_then(|plain| decode(*format, &plain)),
            )),
            _ => None,
        });
        objects.collect()
    }

    /// Returns the names of SoftHSM's objects that can't be read.
    pub fn unreadable(&self) -> impl Iterator<Item = &str> {
        self.token.unreadable()
    }

    /// Returns whether keys decrypt all new and changed objects.
    pub fn is_readable_with(&self, keys: &Keys) -> bool {
        self.own_objects(Some(keys)).iter().all(|(_, attributes)| attributes.is_some())
    }

    /// Writes changes, all or none.
    ///
    /// # Errors
    ///
    /// The token is read-only, another process has changed it, or the disk is full.
    pub fn commit(&mut self, edits: Vec<Edit>) -> Result<(), StoreError> {
        let mut writes: Vec<Write> = edits.into_iter().map(|edit| self.encode(edit)).collect();
        writes.push(Write { key: BASE.to_vec(), value: Some(self.fingerprint.clone()) });
        self.file.commit(writes)
    }

    /// Applies changes that are older than the overlay's own. The next commit writes them.
    pub fn assume(&mut self, edits: Vec<Edit>) {
        for edit in edits {
            self.file.assume(self.encode(edit));
        }
    }

    /// Counts the changes.
    pub fn summary(&self) -> Summary {
        let pins = ROLES.into_iter().filter(|role| self.has_own_pin(*role)).count();
        let mut summary = Summary { pins, ..Summary::default() };
        for (id, record) in self.records() {
            match (self.names.contains_key(&id), record.is_empty()) {
                (false, false) => summary.new += 1,
                (true, false) => summary.changed += 1,
                (true, true) => summary.deleted += 1,
                (false, true) => {}
            }
        }
        summary
    }

    /// Returns whether there are changes, and SoftHSM's files have changed or been restored since the last.
    pub fn has_diverged(&self) -> bool {
        if self.summary() == Summary::default() {
            return false;
        }

        self.file.records.get(BASE).is_some_and(|base| *base != self.fingerprint) || self.was_restored()
    }

    /// A restored file has the same content, so only its times tell that a change was meant to be undone.
    fn was_restored(&self) -> bool {
        let hidden: Vec<&str> = self.records().filter_map(|(id, _)| self.name(id)).collect();
        if hidden.iter().any(|name| self.changed_later(name)) {
            return true;
        }

        let hides_pin = ROLES.into_iter().any(|role| self.has_own_pin(role));
        (hides_pin && self.is_older_copy(TOKEN_FILE))
            || ((hides_pin || !hidden.is_empty()) && self.is_older_copy(database::FILE))
    }

    /// Returns whether one of SoftHSM's files has changed after the overlay's file.
    fn changed_later(&self, name: &str) -> bool {
        match (files::stamp(&self.token.path().join(name)), files::stamp(&self.file.directory.overlay())) {
            (Ok(file), Ok(overlay)) => file.changed > overlay.changed,
            _ => false,
        }
    }

    /// Recognizes a restored copy of a file that SoftHSM rewrites at each login. Unlike `cp -a` and `tar`,
    /// SoftHSM never sets the modification time back.
    fn is_older_copy(&self, name: &str) -> bool {
        let [file, overlay] = [self.token.path().join(name), self.file.directory.overlay()]
            .map(|path| path.metadata().and_then(|metadata| metadata.modified()).ok());
        self.changed_later(name) && file < overlay
    }

    fn encode(&self, edit: Edit) -> Write {
        match edit {
            Edit::Put(id, attributes, keys) => {
                let key = self.object_key(id);
                let keys =
                    is_private(&attributes).then(|| keys.expect("only a login reaches private objects"));
                let plain = write(&v2::KeyMaterial(attributes));
                let value = match keys {
                    Some(keys) => [&[PRIVATE, NEWEST], &*keys.derive(OBJECTS).seal(&key, &plain)].concat(),
                    None => [&[PUBLIC, NEWEST], &*plain].concat(),
                };
                Write { key, value: Some(value) }
            }
            Edit::Delete(id) => Write { key: self.object_key(id), value: id.is_hash().then(Vec::new) },
            Edit::SetPin(role, pin) => self.pin_write(role, pin.as_ref()),
        }
    }

    fn record(&self, id: ObjectId) -> Option<&Vec<u8>> {
        self.file.records.get(&self.object_key(id))
    }

    fn records(&self) -> impl Iterator<Item = (ObjectId, &[u8])> {
        let all = self.file.records.range(self.object_key(ObjectId(0))..=self.object_key(ObjectId(u64::MAX)));
        all.filter_map(|(key, record)| Some((ObjectId(u64::from_be_bytes(*key.last_chunk()?)), &record[..])))
    }

    /// With the serial number, another token that is copied over this one doesn't get its objects.
    fn object_key(&self, id: ObjectId) -> Vec<u8> {
        [b"o", self.token.serial().as_bytes(), &id.0.to_be_bytes()].concat()
    }
}

/// Leaves out the empty files of objects that SoftHSM didn't finish.
fn names(token: &Token) -> BTreeMap<ObjectId, String> {
    let objects = token.objects.iter().filter(|(_, attributes)| !attributes.is_empty());
    objects
        .map(|(name, attributes)| {
            let content = Blob::from(object_file::encode(attributes));
            (ObjectId::of(&[name.as_bytes(), &content]), name.clone())
        })
        .collect()
}

fn fingerprint(token: &Token, names: &BTreeMap<ObjectId, String>) -> Vec<u8> {
    let ids: Vec<u8> = names.keys().flat_map(|id| id.0.to_be_bytes()).collect();
    let [officer, user] = ROLES.map(|role| token.sealed_key(role).map_or(&[][..], |key| &key.0));
    digest(Hash::Sha256, &[officer, user, &ids])
}
