//! Creates, reads, changes, copies and destroys objects.

use std::sync::Arc;

use strongroom_crypto::Key;
use strongroom_model::{
    AttributeType as A, Attributes, Error, Handle, Hash, KeyType, ObjectClass, Quirk, Result, ReturnCode,
    Service, ck, limits,
};
use strongroom_wire::Response;

use crate::access::Caller;
use crate::objects::stored_object::{StoredObject, class_of, key_type_of};
use crate::rules::{self, Origin, softhsm};
use crate::state::{Change, Expect, Record, RecordKey};
use crate::users::permissions::Permission;

impl Caller<'_> {
    pub(crate) fn create_object(&self, mut template: Attributes) -> Result<Response> {
        let class = class_of(&template)?;
        // The checks of limits and of the node's state need this default of CloudHSM before the others are
        // added.
        if class == ObjectClass::Certificate
            && self.profile_settings.has(Quirk::VendorTemplates)
            && !template.contains(A::TOKEN)
        {
            template.set(A::TOKEN, true);
        }
        let typed = class.is_key() || class == ObjectClass::DomainParameters;
        let key_type = typed.then(|| key_type_of(&template)).transpose()?;
        let subject = self.subject(class, key_type);
        rules::check_supported(subject)?;
        let terms = self.check_creation(class, &template)?;
        // Errors of the template are reported before errors of the key that it describes.
        rules::check_template(subject, Origin::Create, &template)?;
        let (material, key) = match key_type {
            Some(key_type) if class == ObjectClass::DomainParameters => {
                if !subject.is_softhsm {
                    rules::check_imported(self.profile_settings, key_type, &template)?;
                }
                (Attributes::new().with(A::LOCAL, false), None)
            }
            Some(key_type)
                if subject.is_softhsm && key_type.is_secret() == (class == ObjectClass::SecretKey) =>
            {
                (softhsm::created(class, key_type, &template), None)
            }
            Some(key_type) => {
                let (material, key) = import(class, key_type, &template).map_err(as_value)?;
                rules::check_imported(self.profile_settings, key_type, &overlay(&template, &material))?;
                (material, Some(key))
            }
            None if class == ObjectClass::Certificate => (certificate_material(subject, &template), None),
            None => (Attributes::new(), None),
        };
        let mut attributes = rules::build(subject, Origin::Create, &template, &material)?;
        if class.is_key() {
            mark_not_local(&mut attributes, class);
        }
        let object =
            self.new_object(attributes, key)?.with_provenance(Origin::Create, &template).with_acl(terms);
        Ok(Response::Object(self.store(object)?))
    }

    pub(crate) fn copy_object(&self, handle: Handle, template: &Attributes) -> Result<Response> {
        let located = self.locate(handle)?;
        self.check_ownership(&located.object)?;
        self.check_available(handle, &located)?;
        let object = located.object;
        if object.is_quorum_protected() {
            return Err(Error::new(ReturnCode::ACTION_PROHIBITED, "a quorum-protected key can't be copied"));
        }
        let subject = self.subject(object.class(), object.key_type());
        let mut attributes = rules::copy(subject, &object.attributes, template)?;
        self.check_creation(object.class(), &attributes)?;
        if attributes.bool(A::SENSITIVE) == Some(true) && object.attributes.bool(A::SENSITIVE) == Some(false)
        {
            attributes.set(A::ALWAYS_SENSITIVE, false);
        }
        let secrets = object.unseal(&self.node.masking)?;
        for (attribute, value) in secrets.iter() {
            if rules::is_secret(attribute, object.class()) {
                attributes.set(attribute, value.clone());
            }
        }
        let copy = StoredObject::new(&self.node.masking, self.crypto_user().cloned(), attributes, None)?;
        Ok(Response::Object(self.store(copy)?))
    }

    pub(crate) fn destroy_object(&self, handle: Handle) -> Result<Response> {
        let allowed = |object: &StoredObject| {
            self.check_ownership(object)?;
            if object.is(A::DESTROYABLE) {
                Ok(())
            } else {
                Err(Error::new(
                    ReturnCode::ACTION_PROHIBITED,
                    "the object can't be destroyed, because its CKA_DESTROYABLE is false",
                ))
            }
        };
        let located = self.locate(handle)?;
        if located.version.is_none() {
            allowed(&located.object)?;
            // A concurrent request that makes it a token object must not restore it.
            let _persist_guard = self.process_group.persist_lock.lock();
            return if self.process_group.remove(handle) {
                Ok(Response::Done)
            } else {
                Err(ReturnCode::OBJECT_HANDLE_INVALID.into())
            };
        }
        self.commit(|replica| {
            let record = replica.object(handle).filter(|record| self.sees(&record.value));
            let record = record.ok_or(ReturnCode::OBJECT_HANDLE_INVALID)?;
            allowed(&record.value)?;
            Ok((Change::of(RecordKey::Object(handle), Expect::Version(record.version), None), ()))
        })?;
        Ok(Response::Done)
    }

    pub(crate) fn set_attributes(&self, handle: Handle, template: &Attributes) -> Result<Response> {
        // Marking a key as trusted isn't an operation of its owner, so it needs neither the owner nor its quorum.
        let only_marks = self.may(Permission::MarkTrusted);
        let changed = |object: &StoredObject| -> Result<Arc<StoredObject>> {
            if !only_marks {
                self.check_ownership(object)?;
            }
            let subject = self.subject(object.class(), object.key_type());
            let attributes = rules::change(subject, &object.attributes, template)?;
            let mut changed = object.try_with_attributes(attributes)?;
            changed.provenance = changed.provenance.map(|provenance| provenance.after(template));
            Ok(Arc::new(changed))
        };
        let located = self.locate(handle)?;
        if located.version.is_none() {
            let new = changed(&located.object)?;
            if template.contains(A::ID) {
                self.check_unique_ids(&[(handle, &*new)])?;
            }
            let info = new.info(handle);
            // As in `destroy`: the token object would have the old attributes.
            let _persist_guard = self.process_group.persist_lock.lock();
            return if self.process_group.replace(handle, &located.object, new, self.principal.is_some())? {
                Ok(Response::Object(info))
            } else {
                Err(Error::new(
                    ReturnCode::FUNCTION_FAILED,
                    "another request changed the object at the same time: try again",
                ))
            };
        }
        let info = self.commit(|replica| {
            let located = self.locate_in(replica, handle)?;
            let new = changed(&located.object)?;
            self.check_available(handle, &located)?;
            self.check_unowned_limit(replica, 0, new.size().saturating_sub(located.object.size()))?;
            let needed = if only_marks { 0 } else { located.object.terms.manage_quorum };
            let approved = self.check_approval(replica, Service::KeyManagement, Some(handle), needed)?;
            let info = new.info(handle);
            let expect = located.version.map_or(Expect::Absent, Expect::Version);
            let constraints = match template.contains(A::ID) {
                true => self.unique_id_constraints(replica, handle, &new)?,
                false => Vec::new(),
            };
            let mut change = Change::of(RecordKey::Object(handle), expect, Some(Record::Object(new)));
            change.constraints = constraints;
            Ok((change.with_approval(approved), info))
        })?;
        Ok(Response::Object(info))
    }

    pub(crate) fn get_attributes(&self, handle: Handle, types: &[A]) -> Result<Response> {
        if types.len() > limits::MAX_TEMPLATE {
            return Err(Error::new(
                ReturnCode::ARGUMENTS_BAD,
                format!("the request asks for more than {} attributes", limits::MAX_TEMPLATE),
            ));
        }
        let object = self.locate(handle)?.object;
        // A user whom a key is shared with can't read its value. Neither can the owner of a quorum-protected key.
        let reveals = self.manages(&object) && !object.is_quorum_protected();
        let subject = self.subject(object.class(), object.key_type());
        let answers = types
            .iter()
            .map(|attribute| object.read_attribute(&self.node.masking, subject, *attribute, reveals));
        Ok(Response::Answers(answers.collect::<Result<_>>()?))
    }

    pub(crate) fn object_info(&self, handle: Handle) -> Result<Response> {
        Ok(Response::Object(self.locate(handle)?.object.info(handle)))
    }

    pub(crate) fn object_size(&self, handle: Handle) -> Result<Response> {
        let size = self.locate(handle)?.object.size() as u64;
        Ok(Response::Size(if self.node.imitates_softhsm() { ck::CK_UNAVAILABLE_INFORMATION } else { size }))
    }
}

/// Imports the key that a template describes. Returns the attributes that follow from it, and the key.
pub(crate) fn import(
    class: ObjectClass,
    key_type: KeyType,
    template: &Attributes,
) -> Result<(Attributes, Key)> {
    let mut material = strongroom_crypto::complete_import(class, key_type, template)?;
    let key = Key::from_attributes(class, key_type, &overlay(template, &material))?;
    if class == ObjectClass::SecretKey {
        material.set(A::VALUE_LEN, u64::from(key.size()));
    }
    complete(&mut material, &key)?;
    Ok((material, key))
}

/// Reports a wrong size of an imported key as a wrong attribute (PKCS#11 3.2 section 5.7.1).
fn as_value(error: Error) -> Error {
    match error.code {
        ReturnCode::KEY_SIZE_RANGE => Error { code: ReturnCode::ATTRIBUTE_VALUE_INVALID, ..error },
        _ => error,
    }
}

/// Returns a certificate's check value: three bytes of its SHA-1 (PKCS#11 3.2 section 4.6.2).
fn certificate_material(subject: rules::Subject, template: &Attributes) -> Attributes {
    match template.bytes(A::VALUE) {
        Some(value) if !value.is_empty() || subject.is_softhsm => {
            let hash = strongroom_crypto::digest::digest(Hash::Sha1, &[value]);
            Attributes::new().with(A::CHECK_VALUE, &hash[..3])
        }
        _ => Attributes::new(),
    }
}

fn overlay(below: &Attributes, above: &Attributes) -> Attributes {
    below.iter().chain(above.iter()).map(|(attribute, value)| (attribute, value.clone())).collect()
}

/// Adds the attributes that are computed from a key to its material, so that a template with other values is refused.
pub(crate) fn complete(material: &mut Attributes, key: &Key) -> Result<()> {
    material.set(A::CHECK_VALUE, key.check_value()?.as_slice());
    if !matches!(key, Key::Secret(_)) {
        material.set(A::PUBLIC_KEY_INFO, key.public_key_info()?);
    }
    Ok(())
}

/// Sets the attributes that describe the origin of a key that wasn't generated here (PKCS#11 3.2 section 4.9).
pub(crate) fn mark_not_local(attributes: &mut Attributes, class: ObjectClass) {
    attributes.set(A::LOCAL, false);
    attributes.set(A::KEY_GEN_MECHANISM, ck::CK_UNAVAILABLE_INFORMATION);
    if class != ObjectClass::PublicKey {
        attributes.set(A::ALWAYS_SENSITIVE, false);
        attributes.set(A::NEVER_EXTRACTABLE, false);
    }
}
