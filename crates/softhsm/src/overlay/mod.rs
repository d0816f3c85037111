//! Layers changes over a token that SoftHSM wrote, without modifying SoftHSM's files. The changes are those
//! that programs make in SoftHSM mode, where Strongroom's PKCS#11 module replaces SoftHSM's library.
//!
//! Each record of the overlay identifies the object or PIN that it replaces by a hash of the content. If
//! SoftHSM later changes the same object or PIN, the hash no longer matches: SoftHSM's new version becomes
//! visible, and no record is lost. `docs/reference/softhsm-mode.md` describes the format of the records.

mod file;
mod login;
mod pins;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::SystemTime;

use strongroom_crypto::digest::digest;
use strongroom_formats::{NEWEST, read, v2, write};
use strongroom_model::{Attributes, Blob, Hash, Role};
use strongroom_os::files;
use strongroom_softhsm_files::{TOKEN_FILE, TokenDirectory, database, object_file};
use strongroom_store::{StoreError, Write};

use self::file::{FINGERPRINT_KEY, OverlayFile};
pub use self::pins::{Keys, Pin};
use crate::token::{Token, decrypt_object, is_private};

const ROLES: [Role; 2] = [Role::Admin, Role::CryptoUser];

// An object's record consists of one of these two bytes, the version of the record format, and the plain or
// sealed attributes. An empty record is a tombstone, which hides one of SoftHSM's objects.
const PUBLIC_OBJECT: u8 = 1;
const PRIVATE_OBJECT: u8 = 2;

/// The first byte of the key of an object's record.
const OBJECT_PREFIX: &[u8] = b"o";
/// The bit of an [`ObjectId`] that marks it as a hash.
const HASH_BIT: u64 = 1 << 63;

/// The label from which the key that seals the overlay's private objects is derived.
const OBJECT_KEY_LABEL: &str = "objects";

/// A token that SoftHSM wrote, together with the changes that were made to it in SoftHSM mode.
pub struct Overlay {
    token: Token,
    /// The name of each of SoftHSM's objects: its file name, or its ID in the database.
    names: BTreeMap<ObjectId, String>,
    /// A hash of the objects and PINs in `token`.
    fingerprint: Vec<u8>,
    file: OverlayFile,
}

/// The ID of an object in an overlay.
///
/// An object that was created in SoftHSM mode uses its PKCS#11 handle as its ID. Any other object uses a
/// hash, whose highest bit is set to distinguish it from a handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectId(pub u64);

/// A change to a token's objects or PINs.
pub enum Edit {
    /// Creates or replaces an object. The keys are required if the object is private.
    Put(ObjectId, Attributes, Option<Keys>),
    /// Deletes an object.
    Delete(ObjectId),
    /// Sets a role's PIN, or removes the PIN if the value is `None`.
    SetPin(Role, Option<Pin>),
}

/// A list of objects with their attributes. The attributes are `None` if the object can't be decrypted or
/// decoded.
pub type Listing = Vec<(ObjectId, Option<Attributes>)>;

/// The number of differences between a token with its overlay and the token that SoftHSM sees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The number of objects that exist only in the overlay.
    pub new: usize,
    /// The number of SoftHSM's objects whose attributes the overlay has changed.
    pub changed: usize,
    /// The number of SoftHSM's objects that the overlay has deleted.
    pub deleted: usize,
    /// The number of roles whose PIN the overlay has changed or removed.
    pub pins: usize,
}

impl ObjectId {
    /// Derives an ID from the SHA-256 hash of the concatenated `parts`.
    pub fn from_content(parts: &[&[u8]]) -> Self {
        let hash = digest(Hash::Sha256, parts);
        Self(u64::from_be_bytes(*hash.first_chunk().expect("SHA-256 is longer")) | HASH_BIT)
    }

    /// Returns whether the ID is a hash from [`Self::from_content`] rather than a handle.
    pub const fn is_hash(self) -> bool {
        self.0 & HASH_BIT != 0
    }
}

impl Overlay {
    /// Loads the overlay of a token. The overlay is empty if its file doesn't exist.
    ///
    /// # Errors
    ///
    /// Fails if the overlay's file is unreadable or corrupt.
    pub fn open(token: Token) -> Result<Self, StoreError> {
        let file = OverlayFile::open(TokenDirectory::new(token.path()))?;
        let names = object_names(&token);
        Ok(Self { fingerprint: fingerprint(&token, &names), token, names, file })
    }

    /// Returns whether `token` has the same objects and PINs as the token that this overlay was opened with.
    pub fn is_based_on(&self, token: &Token) -> bool {
        fingerprint(token, &object_names(token)) == self.fingerprint
    }

    /// Returns whether the overlay's file is unchanged since this process last read or wrote it.
    pub fn is_current(&self) -> bool {
        self.file.is_current()
    }

    /// Returns the IDs of all public and private objects that exist after the overlay's changes.
    pub fn ids(&self) -> impl Iterator<Item = ObjectId> {
        let unchanged = self.names.keys().copied().filter(|id| !self.has_record(*id));
        let new_or_changed = self.object_records().filter(|(_, record)| !record.is_empty()).map(|(id, _)| id);
        unchanged.chain(new_or_changed)
    }

    /// Returns an object's name in SoftHSM's token, or `None` if the object exists only in the overlay.
    pub fn name(&self, id: ObjectId) -> Option<&str> {
        self.names.get(&id).map(String::as_str)
    }

    /// Lists the objects with the overlay's changes applied: the private objects if `keys` is given, and the
    /// public objects otherwise.
    pub fn objects(&self, keys: Option<&Keys>) -> Listing {
        let mut objects = self.softhsm_objects(keys);
        objects.retain(|(id, _)| !self.has_record(*id));
        objects.extend(self.overlay_objects(keys));
        objects
    }

    /// Lists the objects as SoftHSM sees them: the private objects if `keys` is given, and the public objects
    /// otherwise.
    pub fn softhsm_objects(&self, keys: Option<&Keys>) -> Listing {
        let token_key = keys.and_then(Keys::token_key);
        let lists_private = keys.is_some();

        let mut objects = Listing::new();
        for (id, name) in &self.names {
            let stored = &self.token.objects[name];
            if is_private(stored) != lists_private {
                continue;
            }

            let attributes = if lists_private {
                token_key.as_ref().and_then(|key| decrypt_object(key, stored).ok())
            } else {
                Some(stored.clone())
            };
            objects.push((*id, attributes));
        }
        objects
    }

    /// Returns the names of SoftHSM's objects that can't be read.
    pub fn unreadable(&self) -> impl Iterator<Item = &str> {
        self.token.unreadable()
    }

    /// Returns whether `keys` can decrypt all private objects that the overlay has added or changed.
    pub fn is_readable_with(&self, keys: &Keys) -> bool {
        self.overlay_objects(Some(keys)).iter().all(|(_, attributes)| attributes.is_some())
    }

    /// Writes edits to the overlay's file, either all of them or none.
    ///
    /// # Errors
    ///
    /// Fails if the token is read-only, if another process has changed it, or if the disk is full.
    pub fn commit(&mut self, edits: Vec<Edit>) -> Result<(), StoreError> {
        let mut writes: Vec<Write> = edits.into_iter().map(|edit| self.encode_edit(edit)).collect();
        writes.push(Write { key: FINGERPRINT_KEY.to_vec(), value: Some(self.fingerprint.clone()) });
        self.file.commit(writes)
    }

    /// Applies edits that predate the overlay's records. An edit is skipped if a record for the same object
    /// or PIN exists, because that record is newer.
    ///
    /// The edits take effect in memory, and the next commit writes them.
    pub fn stage_if_absent(&mut self, edits: Vec<Edit>) {
        for edit in edits {
            self.file.stage_if_absent(self.encode_edit(edit));
        }
    }

    /// Counts the overlay's changes by kind.
    pub fn summary(&self) -> Summary {
        let pins = ROLES.into_iter().filter(|role| self.overrides_pin(*role)).count();
        let mut summary = Summary { pins, ..Summary::default() };

        for (id, record) in self.object_records() {
            let exists_in_softhsm = self.names.contains_key(&id);
            let is_tombstone = record.is_empty();
            match (exists_in_softhsm, is_tombstone) {
                (false, false) => summary.new += 1,
                (true, false) => summary.changed += 1,
                (true, true) => summary.deleted += 1,
                // The tombstone's object no longer exists in SoftHSM's files, so there is no difference.
                (false, true) => {}
            }
        }
        summary
    }

    /// Returns whether the overlay has changes, and SoftHSM's files were modified or restored after the last
    /// of those changes.
    pub fn has_diverged(&self) -> bool {
        if self.summary() == Summary::default() {
            return false;
        }

        let stored_fingerprint = self.file.records.get(FINGERPRINT_KEY);
        stored_fingerprint.is_some_and(|stored| *stored != self.fingerprint) || self.was_restored()
    }

    /// Returns whether the user has restored one of SoftHSM's files from a backup, although the overlay
    /// overrides that file's content.
    ///
    /// The overlay never modified the file, so restoring it doesn't change its content or the fingerprint.
    /// Only the file's timestamps show that the user meant to undo a change.
    fn was_restored(&self) -> bool {
        let overridden_objects: Vec<&str> =
            self.object_records().filter_map(|(id, _)| self.name(id)).collect();
        if overridden_objects.iter().any(|name| self.changed_after_overlay(name)) {
            return true;
        }

        let overrides_pin = ROLES.into_iter().any(|role| self.overrides_pin(role));
        if overrides_pin && self.is_restored_copy(TOKEN_FILE) {
            return true;
        }

        // With the database backend, a single file holds both the PINs and the objects.
        (overrides_pin || !overridden_objects.is_empty()) && self.is_restored_copy(database::FILE)
    }

    /// Returns whether one of SoftHSM's files has a later change time (ctime) than the overlay's file.
    fn changed_after_overlay(&self, file_name: &str) -> bool {
        let Ok(file) = files::stamp(&self.token.path().join(file_name)) else { return false };
        let Ok(overlay) = files::stamp(&self.file.directory.overlay_path()) else { return false };
        file.changed > overlay.changed
    }

    /// Returns whether one of SoftHSM's files was replaced with an older copy. This test is for the files
    /// that SoftHSM rewrites at each login.
    ///
    /// For such a file, a new change time alone proves nothing. But `cp -a` and `tar` also set the
    /// modification time back, which SoftHSM never does.
    fn is_restored_copy(&self, file_name: &str) -> bool {
        let file_modified = modification_time(&self.token.path().join(file_name));
        let overlay_modified = modification_time(&self.file.directory.overlay_path());
        self.changed_after_overlay(file_name) && file_modified < overlay_modified
    }

    /// Lists the objects that the overlay has added or changed: the private objects if `keys` is given, and
    /// the public objects otherwise.
    fn overlay_objects(&self, keys: Option<&Keys>) -> Listing {
        let sealing_key = keys.map(|keys| keys.derive(OBJECT_KEY_LABEL));

        let mut objects = Listing::new();
        for (id, record) in self.object_records() {
            let attributes = match (record, &sealing_key) {
                ([PUBLIC_OBJECT, format, plain @ ..], None) => decode_attributes(*format, plain),
                ([PRIVATE_OBJECT, format, sealed @ ..], Some(sealing_key)) => {
                    let plain = sealing_key.open(&self.record_key(id), sealed).ok();
                    plain.and_then(|plain| decode_attributes(*format, &plain))
                }
                _ => continue,
            };
            objects.push((id, attributes));
        }
        objects
    }

    fn encode_edit(&self, edit: Edit) -> Write {
        match edit {
            Edit::Put(id, attributes, keys) => {
                let key = self.record_key(id);
                let record = encode_object(&key, attributes, keys.as_ref());
                Write { key, value: Some(record) }
            }
            // An object with a hash as its ID also exists outside the overlay, so a tombstone must hide it.
            // For any other object, removing its record is enough.
            Edit::Delete(id) if id.is_hash() => Write { key: self.record_key(id), value: Some(Vec::new()) },
            Edit::Delete(id) => Write { key: self.record_key(id), value: None },
            Edit::SetPin(role, pin) => self.pin_write(role, pin.as_ref()),
        }
    }

    /// Returns whether the overlay has created, changed or deleted an object.
    fn has_record(&self, id: ObjectId) -> bool {
        self.file.records.contains_key(&self.record_key(id))
    }

    /// Returns the records of this token's objects, including tombstones.
    fn object_records(&self) -> impl Iterator<Item = (ObjectId, &[u8])> {
        let object_keys = self.record_key(ObjectId(0))..=self.record_key(ObjectId(u64::MAX));
        self.file.records.range(object_keys).filter_map(|(key, record)| {
            let id = ObjectId(u64::from_be_bytes(*key.last_chunk()?));
            Some((id, record.as_slice()))
        })
    }

    /// Returns the key of an object's record. The key contains the token's serial number, so a different
    /// token that is copied into the same directory doesn't inherit the overlay's objects.
    fn record_key(&self, id: ObjectId) -> Vec<u8> {
        [OBJECT_PREFIX, self.token.serial().as_bytes(), &id.0.to_be_bytes()].concat()
    }
}

/// Encodes the record of an object. A private object is encrypted, and authenticated together with
/// `record_key`, so that it can't be moved to another ID.
fn encode_object(record_key: &[u8], attributes: Attributes, keys: Option<&Keys>) -> Vec<u8> {
    let needs_sealing = is_private(&attributes);
    let plain = write(&v2::KeyMaterial(attributes));
    if !needs_sealing {
        return [&[PUBLIC_OBJECT, NEWEST], &*plain].concat();
    }

    let keys = keys.expect("only a login reaches private objects");
    let sealed = keys.derive(OBJECT_KEY_LABEL).seal(record_key, &plain);
    [&[PRIVATE_OBJECT, NEWEST], &*sealed].concat()
}

fn decode_attributes(format: u8, bytes: &[u8]) -> Option<Attributes> {
    let v2::KeyMaterial(attributes) = read(format, bytes).ok()?;
    Some(attributes)
}

/// Computes the ID of each of SoftHSM's objects, and maps the IDs to the objects' names.
///
/// Skips objects without attributes, which SoftHSM started to create but didn't finish.
fn object_names(token: &Token) -> BTreeMap<ObjectId, String> {
    token
        .objects
        .iter()
        .filter(|(_, attributes)| !attributes.is_empty())
        .map(|(name, attributes)| {
            let content = Blob::from(object_file::encode(attributes));
            (ObjectId::from_content(&[name.as_bytes(), &content]), name.clone())
        })
        .collect()
}

/// Returns a hash that changes whenever SoftHSM changes one of the token's objects or PINs.
fn fingerprint(token: &Token, names: &BTreeMap<ObjectId, String>) -> Vec<u8> {
    let ids: Vec<u8> = names.keys().flat_map(|id| id.0.to_be_bytes()).collect();
    let [officer_key, user_key] = ROLES.map(|role| token.sealed_key_bytes(role));
    digest(Hash::Sha256, &[officer_key, user_key, &ids])
}

fn modification_time(path: &Path) -> Option<SystemTime> {
    path.metadata().and_then(|metadata| metadata.modified()).ok()
}
