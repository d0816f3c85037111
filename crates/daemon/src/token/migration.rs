//! Migrates the unprotected copy of a token that SoftHSM wrote.
//!
//! Strongroom at commit a2c6157c served such a token by copying it into a whole cluster, whose root key was
//! stored in the clear. The migration saves the differences between that copy and SoftHSM's files in the
//! token's [`Overlay`] (the file with Strongroom's changes), and then deletes the copy.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::{fs, io};

use strongroom_crypto::bare_point;
use strongroom_crypto::password::{self, HashCost};
use strongroom_crypto::seal::SealingKey;
use strongroom_model::{AttributeType as A, Attributes, Role, Value, hex, without_leading_zeros};
use strongroom_node::state::{Record, RecordKey, User};
use strongroom_softhsm::{Edit, Keys, ObjectId, Overlay};
use strongroom_softhsm_files::{TokenDirectory, files};

use super::{TokenServiceError, open_in_memory, user_name};

/// The key derivation context of the user's placeholder password, while the private objects weren't copied
/// yet.
const ENCRYPTED_CONTEXT: &str = "softhsm import: encrypted";
/// The key derivation context of a role's placeholder password, while that role's PIN was unknown.
const UNCLAIMED_CONTEXT: &str = "softhsm import: unclaimed";
/// The maximum size of the file that lists the copied objects, in bytes.
const MAX_MARKER_LEN: usize = 64 * 1024 * 1024;
/// The attributes that were recomputed for the copy. No client can change them, so they are ignored in
/// comparisons.
const COMPUTED: [A; 11] = [
    A::LOCAL,
    A::KEY_GEN_MECHANISM,
    A::ALWAYS_SENSITIVE,
    A::NEVER_EXTRACTABLE,
    A::KEY_TYPE,
    A::CHECK_VALUE,
    A::PUBLIC_KEY_INFO,
    A::VALUE_LEN,
    A::VALUE_BITS,
    A::MODULUS_BITS,
    A::PRIME_BITS,
];

/// The parts of an unprotected copy that can be migrated only once a PIN is known.
pub(super) struct UnprotectedCopy {
    /// The names of the objects that SoftHSM had when the copy was created.
    copied: HashSet<String>,
    /// The copy's private objects, or `None` if they were never copied.
    private: Option<Vec<Attributes>>,
    /// The roles whose password in the copy is a real PIN rather than a placeholder.
    users: BTreeMap<Role, Arc<User>>,
}

impl UnprotectedCopy {
    /// Reads a token's copy, if it has one, and applies the copy's changes to public objects to the overlay.
    pub(super) fn read(
        directory: &TokenDirectory,
        overlay: &mut Overlay,
    ) -> Result<Option<Self>, TokenServiceError> {
        if !directory.has_unprotected_copy() {
            return Ok(None);
        }

        let (cluster, root) = open_in_memory(directory)?;
        let masking = cluster.masking_keys();
        let mut objects = Vec::new();
        let mut users = BTreeMap::new();
        for (key, _, record) in cluster.read(|state| state.records().collect::<Vec<_>>()) {
            match (key, record) {
                (_, Record::Object(object)) => objects.push(object.unseal(&masking)?),
                (RecordKey::User(role, name), Record::User(user)) if name == user_name(role) => {
                    users.insert(role, user);
                }
                _ => {}
            }
        }

        // If the user's PIN was removed in the copy, remove it in the overlay too.
        if !users.contains_key(&Role::CryptoUser) && overlay.epoch(Role::CryptoUser).is_some() {
            overlay.stage_if_absent(vec![Edit::SetPin(Role::CryptoUser, None)]);
        }

        let has_private_objects = !users.values().any(|user| has_placeholder(user, &root, ENCRYPTED_CONTEXT));
        users.retain(|_, user| {
            !has_placeholder(user, &root, ENCRYPTED_CONTEXT)
                && !has_placeholder(user, &root, UNCLAIMED_CONTEXT)
        });

        let (private, public): (Vec<_>, Vec<_>) =
            objects.into_iter().partition(|object| object.bool(A::PRIVATE) == Some(true));
        let marker = files::read(&directory.import_marker(), MAX_MARKER_LEN)?;
        let copied = String::from_utf8_lossy(&marker).lines().map(str::to_owned).collect();

        let copy = Self { copied, private: if has_private_objects { Some(private) } else { None }, users };
        overlay.stage_if_absent(copy.differences(overlay, &public, None));
        Ok(Some(copy))
    }

    pub(super) fn has_user(&self) -> bool {
        self.users.contains_key(&Role::CryptoUser)
    }

    /// Applies the copy's PINs and its changes to private objects to the overlay, and returns the role's
    /// keys.
    ///
    /// `keys` are the keys that `pin` has decrypted in the overlay, if any. Returns `None` if the PIN is
    /// wrong for both the overlay and the copy.
    pub(super) fn merge(
        &self,
        overlay: &mut Overlay,
        role: Role,
        pin: &[u8],
        keys: Option<Keys>,
    ) -> Option<Keys> {
        let is_changed_pin = keys.is_none();
        if is_changed_pin && !is_password(pin, self.users.get(&role)?) {
            return None;
        }
        let keys = keys.unwrap_or_else(Keys::generate);

        let mut edits = Vec::new();
        for (&other, user) in &self.users {
            let sealed = overlay.seal_pin(other, &keys, &user.password, user.epoch)?;
            if other != role {
                // The other role's PIN may or may not have changed in the copy. A tentative PIN leaves
                // SoftHSM's PIN valid too, until a login uses one of them.
                edits.push(Edit::SetPin(other, Some(sealed.tentative())));
            } else if is_changed_pin {
                edits.push(Edit::SetPin(role, Some(sealed)));
            }
        }
        if let Some(private) = &self.private {
            edits.extend(self.differences(overlay, private, Some(&keys)));
        }
        overlay.stage_if_absent(edits);

        // Check the PIN again, this time against the overlay. The overlay can have a newer PIN than the
        // unprotected copy, if a script has put that copy back after an earlier migration.
        overlay.unlock(role, pin)
    }

    /// Deletes a token's copy. The key is deleted first, because the other files are harmless without it.
    pub(super) fn delete(directory: &TokenDirectory) -> io::Result<()> {
        [directory.key_path(), directory.store_path(), directory.import_marker()]
            .iter()
            .try_for_each(fs::remove_file)
    }

    /// Returns the edits that turn SoftHSM's objects into `copies`: the public objects, or with `keys` the
    /// private ones.
    fn differences(&self, overlay: &Overlay, copies: &[Attributes], keys: Option<&Keys>) -> Vec<Edit> {
        let mut unmatched = HashMap::<_, Vec<&Attributes>>::new();
        for copy in copies {
            unmatched.entry(label_and_id(copy)).or_default().push(copy);
        }

        // Delete each original that has no unchanged copy, because it was deleted or modified in the copy.
        // Keep an original that was never copied, because SoftHSM has added it since.
        let mut edits = Vec::new();
        for (id, original) in overlay.softhsm_objects(keys) {
            let copy = original.and_then(|original| {
                let candidates = unmatched.get_mut(&label_and_id(&original))?;
                let position = candidates.iter().position(|copy| is_copy(copy, &original))?;
                Some(candidates.swap_remove(position))
            });
            if copy.is_none() && overlay.name(id).is_some_and(|name| self.copied.contains(name)) {
                edits.push(Edit::Delete(id));
            }
        }

        // The remaining copies are new or modified objects.
        for copy in unmatched.into_values().flatten() {
            let id = ObjectId::from_content(&[copy.bytes(A::UNIQUE_ID).unwrap_or_default()]);
            edits.push(Edit::Put(id, copy.clone(), keys.cloned()));
        }
        edits
    }
}

fn label_and_id(object: &Attributes) -> [Option<Value>; 2] {
    [A::LABEL, A::ID].map(|attribute| object.get(attribute).cloned())
}

/// Returns whether a user's password is the placeholder that was derived from `root` for `context`.
fn has_placeholder(user: &User, root: &SealingKey, context: &str) -> bool {
    is_password(hex(&root.derive(context).to_bytes()).as_bytes(), user)
}

fn is_password(given: &[u8], user: &User) -> bool {
    password::verify(given, &user.password, HashCost::Fast)
}

/// Returns whether `copy` is an unchanged copy of SoftHSM's object `original`. A false negative only wastes
/// space, because the overlay then stores the copy in place of the original.
fn is_copy(copy: &Attributes, original: &Attributes) -> bool {
    let is_ec_key = copy.contains(A::EC_PARAMS);
    copy.iter().all(|(attribute, value)| match (value, original.get(attribute)) {
        _ if COMPUTED.contains(&attribute) => true,
        (_, None) => !attribute.is_key_material(),
        (Value::Bytes(ours), Some(Value::Bytes(theirs))) if attribute == A::EC_POINT => {
            bare_point(ours) == bare_point(theirs)
        }
        (Value::Bytes(ours), Some(Value::Bytes(theirs))) if attribute == A::VALUE && is_ec_key => {
            without_leading_zeros(ours) == without_leading_zeros(theirs)
        }
        (ours, Some(theirs)) => ours == theirs,
    })
}
