//! Creates the keys and certificates that a token is missing, for `--seed` and for `key import file`.
//!
//! The input is a list of seed entries. Each [`Entry`] describes the objects under one label, such as a key
//! pair with its certificate. Objects that already exist are kept, so a load can be repeated.

use std::collections::HashSet;
use std::path::Path;
use std::time::UNIX_EPOCH;

use strongroom_crypto::x509::Certificate;
use strongroom_model::ObjectClass::{self, PrivateKey, PublicKey, SecretKey};
use strongroom_model::limits::CLOUDHSM_LABEL;
use strongroom_model::{AttributeType as A, Attributes, Blob, Library, ObjectInfo, Profile};
use strongroom_seed::{Comparison, Entry, KeyMaterial, KeySource, KeySpec, StoredObject};
use strongroom_wire::{Extras, Request};

use super::public_files;
use crate::attributes::key_id;
use crate::error::{CliError, ErrorCode};
use crate::output::quoted_label;
use crate::session::Session;

/// Loads seed entries into one token, and can undo the load if it fails.
pub(crate) struct Loader<'a> {
    session: Session,
    profile: Profile,
    /// The entries, each with its location, such as a file and a line, which prefixes messages about it.
    entries: &'a [(String, Entry)],
    /// For each entry, which of its objects the token already has.
    comparisons: Vec<Comparison>,
    /// The token objects that this loader has created.
    created: Vec<ObjectInfo>,
}

impl<'a> Loader<'a> {
    /// Compares the entries with the token's objects, without changing anything.
    ///
    /// If an existing object conflicts with an entry, `conflict_advice` is appended to the error.
    pub(crate) fn new(
        session: Session,
        entries: &'a [(String, Entry)],
        conflict_advice: &str,
    ) -> Result<Self, CliError> {
        let profile = session.profile_settings()?.profile;
        let mut loader = Self { session, profile, entries, comparisons: Vec::new(), created: Vec::new() };

        for (location, entry) in entries {
            let comparison = entry.compare(&loader.stored_objects(entry)?, profile).map_err(|conflict| {
                CliError::new(ErrorCode::Key, conflict.to_string())
                    .at_location(location)
                    .with_advice(conflict_advice)
            })?;
            loader.comparisons.push(comparison);
        }
        Ok(loader)
    }

    /// Creates the missing objects. After a failure, the caller should call [`Self::undo`].
    pub(crate) fn load(&mut self) -> Result<(), CliError> {
        // The comparisons are moved out and put back one by one, because `create_missing` borrows all of
        // `self`.
        let comparisons = std::mem::take(&mut self.comparisons);
        for ((location, entry), comparison) in self.entries.iter().zip(comparisons) {
            self.create_missing(entry, &comparison).map_err(|error| error.at_location(location))?;
            self.comparisons.push(comparison);
        }

        // Issuer certificates are stored last, because one entry's issuer can be a later entry's own
        // certificate. `add_issuer` then finds that certificate, and doesn't store it twice.
        let mut seen = HashSet::new();
        for (location, entry) in self.entries {
            for issuer in &entry.issuers {
                if seen.insert(issuer.der()) {
                    self.add_issuer(issuer).map_err(|error| error.at_location(location))?;
                }
            }
        }
        Ok(())
    }

    /// Destroys the objects that [`Self::load`] created before it failed with `error`. Returns that error,
    /// extended by the number of objects that couldn't be destroyed.
    pub(crate) fn undo(&mut self, error: CliError) -> CliError {
        let mut remaining_count = 0;
        while let Some(ObjectInfo { handle, .. }) = self.created.pop() {
            if self.session.try_call_for_object(handle, &Request::Destroy { handle }).is_err() {
                remaining_count += 1;
            }
        }

        if remaining_count == 0 {
            return error;
        }
        let cluster = self.session.cluster();
        error.with_advice(&format!(
            "{remaining_count} of the new objects in cluster {cluster} can't be destroyed"
        ))
    }

    /// Writes the public key and the certificate chain of each entry to files in `directory`.
    pub(crate) fn write_public_files(&self, directory: &Path) -> Result<(), CliError> {
        for (_, entry) in self.entries {
            let (public_key, certificate) = self.public_parts(entry)?;
            let chain: Vec<_> = certificate.iter().chain(&entry.issuers).collect();
            if let Some(public_key) = public_key {
                public_files::write(directory, &entry.label, &public_key, &chain)?;
            }
        }
        Ok(())
    }

    /// Returns a location and a warning for each entry whose existing objects have different boolean
    /// attributes than the entry specifies.
    pub(crate) fn warnings(&self) -> Vec<(&str, String)> {
        let mut warnings = Vec::new();
        for ((location, entry), comparison) in self.entries.iter().zip(&self.comparisons) {
            if !comparison.different_flags.is_empty() {
                let flags = comparison.different_flags.join(", ");
                let label = quoted_label(&entry.label);
                let warning = format!(
                    "{label} already exists with different values for {flags}, which weren't changed"
                );
                warnings.push((location.as_str(), warning));
            }
        }
        warnings
    }

    /// Returns the token objects that [`Self::load`] has created.
    pub(crate) fn created(&self) -> &[ObjectInfo] {
        &self.created
    }

    pub(crate) const fn session(&self) -> &Session {
        &self.session
    }

    /// Creates those objects of one entry that the token doesn't have yet.
    fn create_missing(&mut self, entry: &Entry, comparison: &Comparison) -> Result<(), CliError> {
        // An interrupted load can leave a self-signed certificate without its generated key. That key is
        // lost, so the certificate is destroyed and both are created again.
        if let Some(StoredObject { info: ObjectInfo { handle, .. }, .. }) = comparison.orphan {
            self.session.call_for_object(handle, &Request::Destroy { handle })?;
        }

        let mut missing = entry.classes();
        missing.retain(|class| comparison.get(*class).is_none());
        if missing.is_empty() {
            return Ok(());
        }

        let id = self.choose_id(entry, comparison)?;
        let local_key;
        let key = match &entry.key {
            None => None,
            Some(KeySource::Imported(key)) => Some(key),
            Some(KeySource::Generated(spec)) => {
                local_key = match comparison.get(PrivateKey).and_then(StoredObject::public_key_info) {
                    // The private key is already stored, so just its public key is missing.
                    Some(info) => KeyMaterial::from_spki(&info)?,
                    // The entry needs a self-signed certificate, which this process signs. That takes the
                    // private key, so the key is generated here instead of in the cluster.
                    None if missing.contains(&ObjectClass::Certificate) => KeyMaterial::generate(spec)?,
                    None => return self.generate_in_cluster(entry, spec, &id),
                };
                Some(&local_key)
            }
        };

        // The order matters if the load is interrupted. `Entry::compare` can recover from a certificate
        // without its private key, and from a private key without its public key, but not from the reverse.
        for class in [ObjectClass::Certificate, SecretKey, PrivateKey, PublicKey] {
            if missing.contains(&class) {
                let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
                let content = entry.content(class, key, now)?;
                self.create(merged(entry.template(class, &id, self.profile), content))?;
            }
        }
        Ok(())
    }

    /// Returns the `CKA_ID` that all objects of an entry share.
    fn choose_id(&self, entry: &Entry, comparison: &Comparison) -> Result<Blob, CliError> {
        let stored_id = comparison.present.first().and_then(|object| object.attributes.bytes(A::ID));
        if let Some(id) = entry.id.as_deref().or(stored_id) {
            return Ok(id.into());
        }
        let Some(id) = entry.public_key_info().map(|info| key_id::from_public_key(&info)) else {
            return Ok(key_id::random());
        };

        // A derived ID that is already taken is replaced with a random one. Java's PKCS#11 key store requires
        // unique IDs among a token's private keys and among its certificates, or it rejects the whole token.
        let with_same_id = self.session.find_objects(&Attributes::new().with(A::ID, id.clone()))?;
        let is_taken = with_same_id.iter().any(|object| entry.classes().contains(&object.class));
        Ok(if is_taken { key_id::random() } else { id })
    }

    /// Generates the entry's secret key or key pair on a node.
    fn generate_in_cluster(&mut self, entry: &Entry, spec: &KeySpec, id: &[u8]) -> Result<(), CliError> {
        let mechanism = spec.mechanism();
        if entry.classes() == [SecretKey] {
            let template = merged(entry.template(SecretKey, id, self.profile), spec.parameters());
            let key = self.session.call(&Request::GenerateKey { mechanism, template })?.into_object()?;
            self.created.push(key);
            return Ok(());
        }

        // Generating a pair can take seconds, and the node continues even if this process is killed. Running
        // the command again would then add a second pair. To prevent that, the pair is generated as session
        // keys, which end with this process, and persisted afterwards. Unmodifiable keys can't be persisted,
        // so they are generated as token keys, for which `Persist` does nothing.
        let mut public = merged(entry.template(PublicKey, id, self.profile), spec.parameters());
        let mut private = entry.template(PrivateKey, id, self.profile);
        let is_unmodifiable = private.bool(A::MODIFIABLE) == Some(false);
        public.set(A::TOKEN, is_unmodifiable);
        private.set(A::TOKEN, is_unmodifiable);

        let request = Request::GeneratePair { mechanism, public, private };
        let (public, private) = self.session.call(&request)?.into_pair()?;
        for ObjectInfo { handle, .. } in [private, public] {
            let key = self.session.call_for_object(handle, &Request::Persist { handle })?.into_object()?;
            self.created.push(key);
        }
        Ok(())
    }

    /// Stores an issuer's certificate with its subject as the label, unless the user already has the
    /// certificate under any label.
    fn add_issuer(&mut self, issuer: &Certificate) -> Result<(), CliError> {
        if !self.owned_objects(&issuer.attributes())?.is_empty() {
            return Ok(());
        }

        let label: String = issuer.subject().chars().take(CLOUDHSM_LABEL).collect();
        let template = issuer.attributes().with(A::TOKEN, true).with(A::LABEL, label.as_bytes());
        self.create(template.with(A::ID, key_id::from_certificate(issuer)))
    }

    fn create(&mut self, template: Attributes) -> Result<(), CliError> {
        // The request claims to come from a library with certificate storage, because with the `cloudhsm`
        // profile no other library may store certificates.
        let extras = Extras { library: Library::Pkcs11WithCertificates, ..Extras::default() };
        let object =
            self.session.call_with_extras(None, &extras, &Request::Create { template })?.into_object()?;
        self.created.push(object);
        Ok(())
    }

    /// Returns the public key and the certificate of an entry. Generated ones are read back from the token.
    fn public_parts(&self, entry: &Entry) -> Result<(Option<Vec<u8>>, Option<Certificate>), CliError> {
        if !entry.has_generated_public_part() {
            return Ok((entry.public_key_info(), entry.certificate.clone()));
        }

        let stored = entry.compare(&self.stored_objects(entry)?, self.profile).map_err(|conflict| {
            let label = quoted_label(&entry.label);
            CliError::new(
                ErrorCode::Key,
                format!("another client has changed {label} in the meantime: {conflict}"),
            )
        })?;
        let public_key = stored.get(PrivateKey).and_then(StoredObject::public_key_info);
        Ok((public_key, stored.get(ObjectClass::Certificate).and_then(StoredObject::certificate)))
    }

    /// Reads the logged-in user's keys and certificates that have the label of an entry.
    fn stored_objects(&self, entry: &Entry) -> Result<Vec<StoredObject>, CliError> {
        let mut template = Attributes::new().with(A::LABEL, entry.label.as_bytes());
        // Many clients create keys without a label, so an entry with an empty label is identified by its ID.
        if entry.label.is_empty()
            && let Some(id) = &entry.id
        {
            template.set(A::ID, id.clone());
        }

        // The check value is compared by searching for it, because with the `cloudhsm` profile, that of a
        // generic secret can't be read.
        let with_check_value = match entry.check_value() {
            Some(check_value) => {
                self.session.find_objects(&template.clone().with(A::CHECK_VALUE, &check_value[..]))?
            }
            None => Vec::new(),
        };

        let mut objects = Vec::new();
        for info in self.owned_objects(&template)? {
            let attributes =
                self.session.attributes(info.handle, &StoredObject::compared_attributes(info.class))?;
            let has_check_value = with_check_value.iter().any(|found| found.handle == info.handle);
            objects.push(StoredObject { info, attributes, has_check_value });
        }
        Ok(objects)
    }

    /// Finds the token keys and certificates that the logged-in user owns. Other users' objects are ignored,
    /// because any user can create an object with any label.
    fn owned_objects(&self, template: &Attributes) -> Result<Vec<ObjectInfo>, CliError> {
        let user = self.session.require_login()?.user;

        let mut owned = Vec::new();
        for object in self.session.find_objects(&template.clone().with(A::TOKEN, true))? {
            let is_relevant = object.class.is_key() || object.class == ObjectClass::Certificate;
            if is_relevant && self.session.ownership(object.handle)?.owner.as_ref() == Some(&user) {
                owned.push(object);
            }
        }
        Ok(owned)
    }
}

fn merged(template: Attributes, additions: Attributes) -> Attributes {
    template.into_iter().chain(additions).collect()
}
