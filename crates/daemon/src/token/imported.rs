//! Serves a token that SoftHSM wrote, from a cluster in memory. Public objects are loaded at the start, and
//! private objects once the user's PIN is known.
//!
//! SoftHSM's own files are never changed. Instead, each commit is saved in the token's [`Overlay`], the file
//! `strongroom.changes` beside them.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_cluster::{Cluster, CreateOptions};
use strongroom_crypto::password::HashCost;
use strongroom_crypto::random;
use strongroom_crypto::seal::SealingKey;
use strongroom_model::{AttributeType as A, Attributes, Blob, Error, Handle, Result, ReturnCode, Role, hex};
use strongroom_node::state::{MaskingKeys, Record, RecordKey, User, Written};
use strongroom_node::{Clock, StoredObject};
use strongroom_os::files::{self, Stamp};
use strongroom_softhsm::{Edit, Keys, ObjectId, Overlay, Pin, Token, TokenError};
use strongroom_softhsm_files::TokenDirectory;
use strongroom_store::Store;

use super::migration::UnprotectedCopy;
use super::{TokenServiceError, uninitialized, user_name};

/// The lowest handle for objects that a node creates. The handles of SoftHSM's objects are lower, and are
/// derived from the objects' IDs, so that they are the same in each daemon.
const FIRST_NEW_HANDLE: u64 = 1 << 30;
/// What warnings print in place of a name for an object in the overlay that was encrypted with another key.
const UNREADABLE_CHANGE: &str =
    "an object in strongroom.changes: restore the earlier token.object, or move strongroom.changes away";
const UNPROTECTED_COPY: &str = "its strongroom.key file exposes the token's keys without the PIN: to fix \
    this, log in once with write access to the token's directory";
const DIVERGED: &str = "SoftHSM's files have changed or were restored, but the earlier changes in \
    strongroom.changes still apply: move that file away to use only SoftHSM's objects and PINs";

/// A token that SoftHSM wrote.
pub(crate) struct ImportedToken {
    directory: TokenDirectory,
    /// Each commit takes this lock, so a thread that holds the lock must not commit.
    state: Mutex<State>,
    /// Makes further logins wait until the first login has loaded all objects.
    unlocking: Mutex<()>,
}

struct State {
    overlay: Overlay,
    /// The copy of the token that an earlier version of Strongroom has left, until it's migrated.
    copy: Option<UnprotectedCopy>,
    /// The stamps (file metadata) of SoftHSM's files when they were read, for detecting changes.
    stamps: Vec<(PathBuf, Option<Stamp>)>,
    /// The keys that each role's PIN has decrypted.
    keys: BTreeMap<Role, Keys>,
    /// The ID in the overlay of each object that was loaded into the cluster.
    ids: HashMap<Handle, ObjectId>,
    /// The objects whose next commit only loads them into the cluster, and must not be saved in the overlay.
    loading: HashSet<Handle>,
    /// The names of the objects that can't be loaded.
    skipped: Vec<String>,
}

impl ImportedToken {
    /// Reads SoftHSM's files and the overlay. Nothing is decrypted yet.
    pub(super) fn read(directory: &TokenDirectory) -> Result<Arc<Self>, TokenServiceError> {
        let stamps = read_stamps(directory);
        let token =
            Token::read(directory.path())?.ok_or_else(|| TokenError::NoToken(directory.path().into()))?;
        let mut overlay =
            Overlay::open(token).map_err(|error| TokenServiceError::from(error).in_added_files())?;
        let copy =
            UnprotectedCopy::read(directory, &mut overlay).map_err(TokenServiceError::in_added_files)?;

        let state = State {
            skipped: overlay.unreadable().map(str::to_owned).collect(),
            overlay,
            copy,
            stamps,
            keys: BTreeMap::new(),
            ids: HashMap::new(),
            loading: HashSet::new(),
        };
        Ok(Arc::new(Self {
            directory: directory.clone(),
            state: Mutex::new(state),
            unlocking: Mutex::new(()),
        }))
    }

    /// Creates the cluster, and loads the public objects. The users have random passwords until
    /// [`Self::unlock`] replaces them with the PINs.
    pub(super) fn create_cluster(
        self: &Arc<Self>,
        store: Arc<dyn Store>,
        clock: Arc<dyn Clock>,
    ) -> Result<Cluster, TokenServiceError> {
        let state = self.state.lock();
        let has_user = state.overlay.epoch(Role::CryptoUser).is_some()
            || state.copy.as_ref().is_some_and(UnprotectedCopy::has_user);
        let last_handle =
            state.overlay.ids().filter(|id| !id.is_hash()).max().map_or(FIRST_NEW_HANDLE, |id| id.0);
        drop(state);

        let mut crypto_users = Vec::new();
        if has_user {
            crypto_users.push((user_name(Role::CryptoUser), random_password()));
        }
        let label = self.directory.header()?.map(|header| header.name().replace(char::is_control, "?"));
        let options = CreateOptions {
            label: label.filter(|label| !label.is_empty()),
            officer_password: Some(random_password()),
            crypto_users,
            uninitialized: false,
            ..uninitialized()
        };
        let cluster = Cluster::create(store, &options, &SealingKey::generate(), clock, HashCost::Fast)?;

        // Skip a random number of handles. A client may still have the handle of an object that an earlier
        // daemon has deleted, and that handle should not refer to a new object.
        cluster.set_next_handle(last_handle + 1 + u64::from(u16::from_le_bytes(random::bytes())))?;

        let token = Arc::clone(self);
        let masking = cluster.masking_keys();
        cluster.before_commit(move |writes| token.state.lock().commit(writes, &masking));
        self.load(&cluster, None)?;
        Ok(cluster)
    }

    /// If `pin` is the role's PIN, makes it the password of the role's user in the cluster. The user's PIN
    /// also loads the private objects. A wrong PIN changes nothing, so the login that follows fails.
    pub(crate) fn unlock(&self, cluster: &Cluster, role: Role, pin: &[u8]) -> Result<()> {
        let _unlocking = self.unlocking.lock();
        let mut state = self.state.lock();
        if state.keys.contains_key(&role) {
            return Ok(());
        }

        let Some(keys) = state.unlock_and_migrate(&self.directory, role, pin) else { return Ok(()) };
        state.overlay.remove_retired_pins();

        // At the first unlock, derive the cluster's masking key from the keys that the PIN has decrypted.
        // Login tickets depend on the masking key, so they are then valid in each daemon that has received
        // the PIN, and can't be forged without the PIN.
        if state.keys.is_empty() {
            cluster.masking_keys().adopt(&keys.derive("masking").to_bytes(), &Default::default())?;
        }
        state.keys.insert(role, keys.clone());
        drop(state);

        if role == Role::CryptoUser {
            self.load(cluster, Some(&keys))?;
        }

        let Some(epoch) = self.state.lock().overlay.epoch(role) else { return Ok(()) };
        let user = User { epoch, id: None, ..User::with_password(pin, HashCost::Fast)? };
        cluster.put(RecordKey::User(role, user_name(role)), Record::User(Arc::new(user)))
    }

    /// Returns whether the token's files still have the content that the cluster was loaded from.
    pub(super) fn is_current(&self) -> bool {
        let stamps = read_stamps(&self.directory);
        let mut state = self.state.lock();
        if stamps != state.stamps {
            match Token::read(self.directory.path()) {
                Ok(Some(token)) if state.overlay.is_based_on(&token) => state.stamps = stamps,
                // SoftHSM is writing to the files, so leave the decision to the next check.
                Err(TokenError::InUse(_)) => {}
                _ => return false,
            }
        }

        state.overlay.is_current() && state.copy.is_some() == self.directory.has_unprotected_copy()
    }

    /// Returns the warning that each program using the token must print, if there is one.
    pub(crate) fn warning(&self) -> Option<String> {
        let state = self.state.lock();
        let mut warnings = Vec::new();

        if let Some(first) = state.skipped.first() {
            warnings.push(format!("{} of its objects can't be read, such as {first}", state.skipped.len()));
        }
        if let Some(error) = state.overlay.compaction_error() {
            warnings.push(format!(
                "an earlier PIN still decrypts strongroom.changes, because that file can't be rewritten \
                 ({error}): log in once as the file's owner"
            ));
        }
        if state.copy.is_some() && !state.keys.is_empty() {
            warnings.push(UNPROTECTED_COPY.to_owned());
        } else if state.overlay.has_diverged() {
            warnings.push(DIVERGED.to_owned());
        }

        if warnings.is_empty() { None } else { Some(warnings.join("; ")) }
    }

    /// Loads the public objects into the cluster or, with the user's `keys`, the private objects.
    fn load(&self, cluster: &Cluster, keys: Option<&Keys>) -> Result<()> {
        let masking = cluster.masking_keys();
        let owner = keys.map(|_| user_name(Role::CryptoUser));
        let objects = self.state.lock().overlay.objects(keys);

        for (id, attributes) in objects {
            let object = attributes
                .map(|attributes| StoredObject::new(&masking, owner.clone(), normalize(attributes), None));

            let mut state = self.state.lock();
            let Some(Ok(object)) = object else {
                let name = state.overlay.name(id).unwrap_or(UNREADABLE_CHANGE).to_owned();
                state.skipped.push(name);
                continue;
            };

            let handle = state.start_loading(id);
            drop(state);
            cluster.put(RecordKey::Object(handle), Record::Object(Arc::new(object)))?;
        }
        Ok(())
    }
}

impl State {
    /// Returns the keys that a PIN decrypts, or `None` if the PIN is wrong. The first correct PIN also
    /// migrates an unprotected copy into the overlay.
    fn unlock_and_migrate(&mut self, directory: &TokenDirectory, role: Role, pin: &[u8]) -> Option<Keys> {
        let keys = self.overlay.unlock(role, pin);
        let Some(copy) = &self.copy else { return keys };
        if !self.keys.is_empty() {
            return keys;
        }

        let keys = copy.merge(&mut self.overlay, role, pin, keys)?;
        if self.overlay.commit(Vec::new()).is_ok() && UnprotectedCopy::delete(directory).is_ok() {
            self.copy = None;
        }
        Some(keys)
    }

    /// Assigns a handle to an object that is about to be loaded. If the handles of two IDs collide, the later
    /// object gets the next free handle.
    fn start_loading(&mut self, id: ObjectId) -> Handle {
        // An ID is either a hash, for SoftHSM's objects, or the handle that a node once assigned. Hashes get
        // the handles below `FIRST_NEW_HANDLE`. They are mapped into the lower half of that range, so that
        // the loop below has room to resolve collisions.
        let mut handle = Handle(if id.is_hash() { 1 + id.0 % (FIRST_NEW_HANDLE / 2) } else { id.0 });
        while *self.ids.entry(handle).or_insert(id) != id {
            handle.0 += 1;
        }

        self.loading.insert(handle);
        handle
    }

    /// Saves the writes of a commit in the overlay.
    fn commit(&mut self, writes: &[Written], masking: &MaskingKeys) -> Result<()> {
        // Only `C_InitToken` deletes the user. The private objects may not be loaded at that point, so delete
        // all objects in the overlay, and not just those in `writes`.
        let user = RecordKey::User(Role::CryptoUser, user_name(Role::CryptoUser));
        let is_reset = writes.iter().any(|write| write.key == user && write.record.is_none());
        let mut edits = if is_reset { self.overlay.ids().map(Edit::Delete).collect() } else { Vec::new() };

        for Written { key, record, .. } in writes {
            edits.extend(self.edit(key, record.as_ref(), masking)?);
        }
        if !edits.is_empty() {
            self.overlay.commit(edits)?;
        }
        Ok(())
    }

    /// Converts a write into the edit that the overlay must store, if any.
    fn edit(
        &mut self,
        key: &RecordKey,
        record: Option<&Record>,
        masking: &MaskingKeys,
    ) -> Result<Option<Edit>> {
        Ok(match (key, record) {
            (RecordKey::Object(handle), Some(Record::Object(object))) => {
                if self.loading.remove(handle) {
                    return Ok(None);
                }
                let attributes = object.unseal(masking)?;
                Some(Edit::Put(
                    self.object_id(*handle),
                    attributes,
                    self.keys.get(&Role::CryptoUser).cloned(),
                ))
            }
            (RecordKey::Object(handle), _) => Some(Edit::Delete(self.object_id(*handle))),
            (RecordKey::User(role, name), _) if *name != user_name(*role) => {
                let message = "a token that SoftHSM created has only the users admin and app";
                return Err(Error::new(ReturnCode::FUNCTION_NOT_SUPPORTED, message));
            }
            (RecordKey::User(role, _), Some(Record::User(user))) => {
                // The epoch changes with the PIN, so an equal epoch means that there is no new PIN to save.
                if self.overlay.epoch(*role) == Some(user.epoch) {
                    return Ok(None);
                }
                Some(Edit::SetPin(*role, Some(self.seal_keys(*role, user)?)))
            }
            (RecordKey::User(role, _), _) => Some(Edit::SetPin(*role, None)),
            _ => None,
        })
    }

    /// Returns the ID of a loaded object. An object that a node has created uses its handle as its ID.
    fn object_id(&self, handle: Handle) -> ObjectId {
        self.ids.get(&handle).copied().unwrap_or(ObjectId(handle.0))
    }

    /// Encrypts a role's keys under its new PIN. If the user's keys aren't known, the keys of the security
    /// officer (SO) are used instead, unless that would make some objects unreadable.
    fn seal_keys(&self, role: Role, user: &User) -> Result<Pin> {
        let keys = self
            .keys
            .get(&role)
            .or_else(|| self.keys.get(&Role::Admin).filter(|keys| self.overlay.is_readable_with(keys)));

        keys.and_then(|keys| self.overlay.seal_pin(role, keys, &user.password, user.epoch)).ok_or_else(|| {
            let message =
                "only the current user PIN decrypts strongroom.changes: change the PIN with C_SetPIN";
            Error::new(ReturnCode::FUNCTION_FAILED, message)
        })
    }
}

fn random_password() -> Blob {
    Blob::from(hex(&random::bytes::<16>()).into_bytes())
}

/// Adds the flags that older versions of SoftHSM don't store, and drops attributes that no client can query
/// here.
fn normalize(mut attributes: Attributes) -> Attributes {
    attributes.extract(|attribute| attribute.shape().is_none());
    for flag in [A::PRIVATE, A::MODIFIABLE, A::COPYABLE, A::DESTROYABLE] {
        if !attributes.contains(flag) {
            attributes.set(flag, true);
        }
    }
    attributes.with(A::TOKEN, true)
}

fn read_stamps(directory: &TokenDirectory) -> Vec<(PathBuf, Option<Stamp>)> {
    directory.softhsm_files().into_iter().map(|file| (file.clone(), files::stamp(&file).ok())).collect()
}
