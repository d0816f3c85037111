//! Creates the objects that a token lacks of some entries, for `--seed` and for `key import file`.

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
use crate::commands::key::{find_objects, id};
use crate::error::{CliError, ErrorCode};
use crate::output::quoted_label;
use crate::session::Session;

/// A login to one token, and what the token has of each entry.
pub(crate) struct Loader<'a> {
    session: Session,
    profile: Profile,
    /// Each entry with the words that begin a message about it.
    entries: &'a [(String, Entry)],
    comparisons: Vec<Comparison>,
    /// The token objects that this loader has created.
    created: Vec<ObjectInfo>,
}

impl<'a> Loader<'a> {
    /// Compares the entries with the token, and changes nothing. `hint` follows the message about an object
    /// that is in the way.
    pub(crate) fn new(
        session: Session,
        entries: &'a [(String, Entry)],
        hint: &str,
    ) -> Result<Self, CliError> {
        let profile = session.profile_settings()?.profile;
        let mut loader = Self { session, profile, entries, comparisons: Vec::new(), created: Vec::new() };

        for (place, entry) in entries {
            let comparison = entry.compare(&loader.objects_of(entry)?, profile).map_err(|problem| {
                CliError::new(ErrorCode::Key, problem.to_string()).at_location(place).with_advice(hint)
            })?;
            loader.comparisons.push(comparison);
        }
        Ok(loader)
    }

    /// Creates the missing objects. After a failure, the caller should call [`Self::undo`].
    pub(crate) fn load(&mut self) -> Result<(), CliError> {
        for ((place, entry), comparison) in self.entries.iter().zip(std::mem::take(&mut self.comparisons)) {
            self.complete(entry, &comparison).map_err(|error| error.at_location(place))?;
            self.comparisons.push(comparison);
        }

        // The issuers come last, because a later entry can have one of them as its own certificate.
        let mut seen = HashSet::new();
        for (place, entry) in self.entries {
            for issuer in entry.issuers.iter().filter(|issuer| seen.insert(issuer.der())) {
                self.add_issuer(issuer).map_err(|error| error.at_location(place))?;
            }
        }
        Ok(())
    }

    /// Destroys the objects that [`Self::load`] has created, and adds those that remain to its error.
    pub(crate) fn undo(&mut self, error: CliError) -> CliError {
        let mut remaining = 0;
        while let Some(ObjectInfo { handle, .. }) = self.created.pop() {
            if self.session.try_call_for_object(handle, &Request::Destroy { handle }).is_err() {
                remaining += 1;
            }
        }

        if remaining == 0 {
            return error;
        }
        error.with_advice(&format!(
            "{remaining} of the new objects in cluster {} can't be destroyed",
            self.session.cluster()
        ))
    }

    /// Writes the public keys and certificates that the token has of the entries.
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

    /// Returns a warning for each entry whose objects existed with other flags, after the entry's place.
    pub(crate) fn warnings(&self) -> Vec<(&str, String)> {
        let mut warnings = Vec::new();
        for ((place, entry), comparison) in self.entries.iter().zip(&self.comparisons) {
            if !comparison.different_flags.is_empty() {
                let flags = comparison.different_flags.join(", ");
                let label = quoted_label(&entry.label);
                warnings
                    .push((place.as_str(), format!("{label} exists, and keeps other values for {flags}")));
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

    fn complete(&mut self, entry: &Entry, comparison: &Comparison) -> Result<(), CliError> {
        if let Some(StoredObject { info: ObjectInfo { handle, .. }, .. }) = comparison.orphan {
            self.session.call_for_object(handle, &Request::Destroy { handle })?;
        }
        let mut missing = entry.classes();
        missing.retain(|class| comparison.get(*class).is_none());
        if missing.is_empty() {
            return Ok(());
        }

        let id = self.choose_id(entry, comparison)?;
        let own_key;
        let key = match &entry.key {
            None => None,
            Some(KeySource::Imported(key)) => Some(key),
            Some(KeySource::Generated(spec)) => {
                own_key = match comparison.get(PrivateKey).and_then(StoredObject::public_key_info) {
                    Some(info) => KeyMaterial::public(&info)?,
                    None if missing.contains(&ObjectClass::Certificate) => KeyMaterial::generate(spec)?,
                    None => return self.generate(entry, spec, &id),
                };
                Some(&own_key)
            }
        };

        // `Entry::compare` relies on this order to finish an interrupted entry.
        for class in [ObjectClass::Certificate, SecretKey, PrivateKey, PublicKey] {
            if missing.contains(&class) {
                let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
                let content = entry.content(class, key, now)?;
                self.create(joined(entry.template(class, &id, self.profile), content))?;
            }
        }
        Ok(())
    }

    /// Returns the ID that all objects of an entry share.
    fn choose_id(&self, entry: &Entry, comparison: &Comparison) -> Result<Blob, CliError> {
        let stored = comparison.present.first().and_then(|object| object.attributes.bytes(A::ID));
        if let Some(id) = entry.id.as_deref().or(stored) {
            return Ok(id.into());
        }
        let Some(id) = entry.public_key_info().map(|info| id::of_public_key(&info)) else {
            return Ok(id::random());
        };

        // Java refuses a whole token on which two private keys or two certificates have one ID.
        let with_id = find_objects(&self.session, &Attributes::new().with(A::ID, id.clone()))?;
        let is_taken = with_id.iter().any(|object| entry.classes().contains(&object.class));
        Ok(if is_taken { id::random() } else { id })
    }

    /// Lets the cluster generate a key.
    fn generate(&mut self, entry: &Entry, spec: &KeySpec, id: &[u8]) -> Result<(), CliError> {
        let mechanism = spec.mechanism();
        if entry.classes() == [SecretKey] {
            let template = joined(entry.template(SecretKey, id, self.profile), spec.parameters());
            self.created
                .push(self.session.call(&Request::GenerateKey { mechanism, template })?.into_object()?);
            return Ok(());
        }

        // A node can need seconds for a pair, and goes on if this process is killed. A repeated command would
        // then add a second pair. So the pair begins as session keys, if its flags allow that.
        let mut public = joined(entry.template(PublicKey, id, self.profile), spec.parameters());
        let mut private = entry.template(PrivateKey, id, self.profile);
        let is_fixed = private.bool(A::MODIFIABLE) == Some(false);
        public.set(A::TOKEN, is_fixed);
        private.set(A::TOKEN, is_fixed);

        let request = Request::GeneratePair { mechanism, public, private };
        let (public, private) = self.session.call(&request)?.into_pair()?;
        for ObjectInfo { handle, .. } in [private, public] {
            self.created
                .push(self.session.call_for_object(handle, &Request::Persist { handle })?.into_object()?);
        }
        Ok(())
    }

    /// Stores a certificate of a chain under its subject, unless the user has it under any label.
    fn add_issuer(&mut self, issuer: &Certificate) -> Result<(), CliError> {
        if !self.own_objects(&issuer.attributes())?.is_empty() {
            return Ok(());
        }

        let label: String = issuer.subject().chars().take(CLOUDHSM_LABEL).collect();
        let template = issuer.attributes().with(A::TOKEN, true).with(A::LABEL, label.as_bytes());
        self.create(template.with(A::ID, id::of_certificate(issuer)))
    }

    fn create(&mut self, template: Attributes) -> Result<(), CliError> {
        // Under `cloudhsm`, only a library with this option may store certificates.
        let extras = Extras { library: Library::Pkcs11WithCertificates, ..Extras::default() };
        self.created.push(
            self.session.call_with_extras(None, &extras, &Request::Create { template })?.into_object()?,
        );
        Ok(())
    }

    /// Returns the public key and the certificate of an entry. Only the token knows generated ones.
    fn public_parts(&self, entry: &Entry) -> Result<(Option<Vec<u8>>, Option<Certificate>), CliError> {
        if !entry.has_generated_public_part() {
            return Ok((entry.public_key_info(), entry.certificate.clone()));
        }

        let stored = entry.compare(&self.objects_of(entry)?, self.profile).map_err(|problem| {
            let label = quoted_label(&entry.label);
            CliError::new(ErrorCode::Key, format!("another client has changed {label} meanwhile: {problem}"))
        })?;
        let public_key = stored.get(PrivateKey).and_then(StoredObject::public_key_info);
        Ok((public_key, stored.get(ObjectClass::Certificate).and_then(StoredObject::certificate)))
    }

    /// Reads the user's keys and certificates that have the label of an entry.
    fn objects_of(&self, entry: &Entry) -> Result<Vec<StoredObject>, CliError> {
        let mut template = Attributes::new().with(A::LABEL, entry.label.as_bytes());
        // Many clients create keys without a label, so only the ID can tell which one the entry means.
        if entry.label.is_empty()
            && let Some(id) = &entry.id
        {
            template.set(A::ID, id.clone());
        }

        // Under `cloudhsm`, the check value of a generic secret can be searched for, but not read.
        let mut checked = Vec::new();
        if let Some(check_value) = entry.check_value() {
            checked = find_objects(&self.session, &template.clone().with(A::CHECK_VALUE, &check_value[..]))?;
        }

        let mut objects = Vec::new();
        for info in self.own_objects(&template)? {
            let attributes =
                self.session.attributes(info.handle, &StoredObject::wanted_attributes(info.class))?;
            let has_check_value = checked.iter().any(|found| found.handle == info.handle);
            objects.push(StoredObject { info, attributes, has_check_value });
        }
        Ok(objects)
    }

    /// Finds token objects. Other users can create objects with any label, so theirs don't count.
    fn own_objects(&self, template: &Attributes) -> Result<Vec<ObjectInfo>, CliError> {
        let user = self.session.require_login()?.user;

        let mut own = Vec::new();
        for object in find_objects(&self.session, &template.clone().with(A::TOKEN, true))? {
            let is_relevant = object.class.is_key() || object.class == ObjectClass::Certificate;
            if is_relevant && self.session.ownership(object.handle)?.owner.as_ref() == Some(&user) {
                own.push(object);
            }
        }
        Ok(own)
    }
}

fn joined(template: Attributes, more: Attributes) -> Attributes {
    template.into_iter().chain(more).collect()
}
