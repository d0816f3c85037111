//! Replaces what commit a2c6157c added to a token that SoftHSM wrote: a whole cluster, with its root key in
//! clear. The differences between the two become the token's [`Overlay`].

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::{fs, io};

use strongroom_crypto::bare_point;
use strongroom_crypto::password::{self, HashCost};
use strongroom_model::{AttributeType as A, Attributes, Role, Value, hex, without_leading_zeros};
use strongroom_node::state::{Record, RecordKey, User};
use strongroom_softhsm::{Edit, Keys, ObjectId, Overlay};
use strongroom_softhsm_files::{TokenDirectory, files};

use super::{TokenServiceError, open_in_memory, user_name};

/// The purpose of the user's password while the private objects were missing.
const ENCRYPTED: &str = "softhsm import: encrypted";
/// The purpose of the password of a role whose PIN nobody had given.
const UNCLAIMED: &str = "softhsm import: unclaimed";
/// The longest list of copied objects, in bytes.
const MAX_MARKER: usize = 64 * 1024 * 1024;
/// The attributes that the copy has computed anew. No client can change them.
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

/// What such a cluster has beyond its public objects.
pub(super) struct UnprotectedCopy {
    /// The names of the objects that SoftHSM had then.
    copied: HashSet<String>,
    /// `None` if they weren't copied.
    private: Option<Vec<Attributes>>,
    /// The roles that have a PIN as their password.
    users: BTreeMap<Role, Arc<User>>,
}

impl UnprotectedCopy {
    /// Reads a token's copy, if it has one, and gives the overlay the changes to public objects.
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
        if !users.contains_key(&Role::CryptoUser) && overlay.epoch(Role::CryptoUser).is_some() {
            overlay.assume(vec![Edit::SetPin(Role::CryptoUser, None)]);
        }

        let has_placeholder =
            |user: &User, purpose| is_password(hex(&root.derive(purpose).to_bytes()).as_bytes(), user);
        let is_complete = !users.values().any(|user| has_placeholder(user, ENCRYPTED));
        users.retain(|_, user| !has_placeholder(user, ENCRYPTED) && !has_placeholder(user, UNCLAIMED));

        let (private, public): (Vec<_>, Vec<_>) =
            objects.into_iter().partition(|object| object.bool(A::PRIVATE) == Some(true));
        let marker = files::read(&directory.import_marker(), MAX_MARKER)?;
        let copied = String::from_utf8_lossy(&marker).lines().map(str::to_owned).collect();
        let copy = Self { copied, private: is_complete.then_some(private), users };
        overlay.assume(copy.differences(overlay, &public, None));
        Ok(Some(copy))
    }

    pub(super) fn has_user(&self) -> bool {
        self.users.contains_key(&Role::CryptoUser)
    }

    /// Gives the overlay the PINs and the changes to private objects. `keys` are what the PIN has decrypted
    /// there. Returns `None` if it's wrong for the copy, too.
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
                edits.push(Edit::SetPin(other, Some(sealed.tentative())));
            } else if is_changed_pin {
                edits.push(Edit::SetPin(role, Some(sealed)));
            }
        }
        if let Some(private) = &self.private {
            edits.extend(self.differences(overlay, private, Some(&keys)));
        }
        overlay.assume(edits);

        // The overlay has a newer PIN if a script has restored the copy after an earlier migration.
        overlay.unlock(role, pin)
    }

    /// Deletes a token's copy. Without the key, the rest is harmless.
    pub(super) fn delete(directory: &TokenDirectory) -> io::Result<()> {
        [directory.key(), directory.store(), directory.import_marker()].iter().try_for_each(fs::remove_file)
    }

    /// Returns the changes that turn SoftHSM's public or private objects into those of the copy.
    fn differences(&self, overlay: &Overlay, copies: &[Attributes], keys: Option<&Keys>) -> Vec<Edit> {
        let names = |object: &Attributes| [A::LABEL, A::ID].map(|name| object.get(name).cloned());
        let mut unmatched = HashMap::<_, Vec<&Attributes>>::new();
        for copy in copies {
            unmatched.entry(names(copy)).or_default().push(copy);
        }

        let mut edits = Vec::new();
        for (id, original) in overlay.softhsm_objects(keys) {
            let copy = original.and_then(|original| {
                let candidates = unmatched.get_mut(&names(&original))?;
                Some(candidates.swap_remove(candidates.iter().position(|copy| is_copy(copy, &original))?))
            });
            if copy.is_none() && overlay.name(id).is_some_and(|name| self.copied.contains(name)) {
                edits.push(Edit::Delete(id));
            }
        }

        for copy in unmatched.into_values().flatten() {
            let id = ObjectId::of(&[copy.bytes(A::UNIQUE_ID).unwrap_or_default()]);
            edits.push(Edit::Put(id, copy.clone(), keys.cloned()));
        }
        edits
    }
}

fn is_password(given: &[u8], user: &User) -> bool {
    password::verify(given, &user.password, HashCost::Fast)
}

/// Returns whether an object is the unchanged copy of one of SoftHSM's. A false negative only costs space.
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
