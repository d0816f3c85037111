//! Handles the PKCS#11 functions that create, copy, destroy, change and read objects.

use std::sync::Arc;

use strongroom_crypto::Key;
use strongroom_model::{
    AttributeType as A, Attributes, Error, Handle, Hash, ObjectClass, ObjectInfo, Quirk, Result, ReturnCode,
    Service, ck, limits,
};
use strongroom_wire::Response;

use super::stored_object::{StoredObject, class_of, key_type_of};
use crate::access::Caller;
use crate::keys::construction::{import_key, mark_not_local, overlay};
use crate::rules::{self, Origin, Subject, softhsm};
use crate::state::{Change, Expect, Record, RecordKey};
use crate::users::permissions::Permission;

impl Caller<'_> {
    /// Handles `C_CreateObject`, whose template contains the object's values.
    pub(crate) fn create_object(&self, mut template: Attributes) -> Result<Response> {
        let class = class_of(&template)?;

        // On CloudHSM a certificate is a token object by default. This default is applied here, before the
        // other defaults, because `authorize_creation` depends on `CKA_TOKEN`.
        if class == ObjectClass::Certificate
            && self.profile_settings.has(Quirk::VendorTemplates)
            && !template.contains(A::TOKEN)
        {
            template.set(A::TOKEN, true);
        }

        let has_key_type = class.is_key() || class == ObjectClass::DomainParameters;
        let key_type = if has_key_type { Some(key_type_of(&template)?) } else { None };
        let subject = self.subject(class, key_type);
        rules::check_supported(subject)?;
        let acl = self.authorize_creation(class, &template)?;

        // The template is checked before the key values are parsed, so that its errors take precedence.
        rules::check_template(subject, Origin::Create, &template)?;
        let (computed, key) = import_values(subject, &template)?;

        let mut attributes = rules::build_attributes(subject, Origin::Create, &template, &computed)?;
        if class.is_key() {
            mark_not_local(&mut attributes, class);
        }
        let object =
            self.new_object(attributes, key)?.with_provenance(Origin::Create, &template).with_acl(acl);
        Ok(Response::Object(self.store(object)?))
    }

    /// Handles `C_CopyObject`. The copy belongs to the caller, and isn't shared with other users.
    pub(crate) fn copy_object(&self, handle: Handle, template: &Attributes) -> Result<Response> {
        let located = self.locate(handle)?;
        self.check_ownership(&located.object)?;
        self.check_available(handle, &located)?;
        let original = located.object;
        if original.is_quorum_protected() {
            return Err(Error::new(ReturnCode::ACTION_PROHIBITED, "a quorum-protected key can't be copied"));
        }

        let class = original.class();
        let mut attributes = rules::copied_attributes(
            self.subject(class, original.key_type()),
            &original.attributes,
            template,
        )?;
        self.authorize_creation(class, &attributes)?;

        // A copy that becomes sensitive only now hasn't always been sensitive.
        let becomes_sensitive = attributes.bool(A::SENSITIVE) == Some(true)
            && original.attributes.bool(A::SENSITIVE) == Some(false);
        if becomes_sensitive {
            attributes.set(A::ALWAYS_SENSITIVE, false);
        }

        // Sealed key material is bound to its object's unique ID, so it can't be copied. The secrets are
        // unsealed here, and `new_object` seals them again for the copy.
        let unsealed = original.unseal(&self.node.masking)?;
        for (attribute, value) in unsealed.iter() {
            if rules::is_secret(attribute, class) {
                attributes.set(attribute, value.clone());
            }
        }

        let copy = self.new_object(attributes, None)?;
        Ok(Response::Object(self.store(copy)?))
    }

    /// Handles `C_DestroyObject`.
    pub(crate) fn destroy_object(&self, handle: Handle) -> Result<Response> {
        let located = self.locate(handle)?;
        if located.is_token_object() {
            self.destroy_token_object(handle)?;
        } else {
            self.destroy_session_object(handle, &located.object)?;
        }
        Ok(Response::Done)
    }

    fn destroy_session_object(&self, handle: Handle, object: &StoredObject) -> Result<()> {
        self.check_destroyable(object)?;

        // Without the lock, a concurrent `persist` could restore the destroyed object as a token object.
        let _persist_guard = self.process_group.persist_lock.lock();
        let existed = self.process_group.remove(handle);
        if !existed {
            return Err(ReturnCode::OBJECT_HANDLE_INVALID.into());
        }
        Ok(())
    }

    fn destroy_token_object(&self, handle: Handle) -> Result<()> {
        self.commit(|replica| {
            let record = replica.object(handle).filter(|record| self.sees(&record.value));
            let record = record.ok_or(ReturnCode::OBJECT_HANDLE_INVALID)?;
            self.check_destroyable(&record.value)?;

            Ok((Change::of(RecordKey::Object(handle), Expect::Version(record.version), None), ()))
        })
    }

    fn check_destroyable(&self, object: &StoredObject) -> Result<()> {
        self.check_ownership(object)?;
        if !object.is(A::DESTROYABLE) {
            return Err(Error::new(
                ReturnCode::ACTION_PROHIBITED,
                "the object can't be destroyed, because its CKA_DESTROYABLE is false",
            ));
        }
        Ok(())
    }

    /// Handles `C_SetAttributeValue`.
    pub(crate) fn set_attributes(&self, handle: Handle, template: &Attributes) -> Result<Response> {
        let located = self.locate(handle)?;
        let info = if located.is_token_object() {
            self.update_token_object(handle, template)?
        } else {
            self.update_session_object(handle, &located.object, template)?
        };
        Ok(Response::Object(info))
    }

    fn update_session_object(
        &self,
        handle: Handle,
        old: &Arc<StoredObject>,
        template: &Attributes,
    ) -> Result<ObjectInfo> {
        let new = self.updated_object(old, template)?;
        if template.contains(A::ID) {
            self.check_unique_ids(&[(handle, &*new)])?;
        }
        let info = new.info(handle);

        // Without the lock, a concurrent `persist` could create a token object with the old attributes.
        let _persist_guard = self.process_group.persist_lock.lock();
        let was_replaced = self.process_group.replace(handle, old, new, self.principal.is_some())?;
        if !was_replaced {
            return Err(Error::new(
                ReturnCode::FUNCTION_FAILED,
                "another request changed the object at the same time: try again",
            ));
        }
        Ok(info)
    }

    fn update_token_object(&self, handle: Handle, template: &Attributes) -> Result<ObjectInfo> {
        self.commit(|replica| {
            let old = self.locate_in(replica, handle)?;
            let new = self.updated_object(&old.object, template)?;
            self.check_available(handle, &old)?;
            let added_size = new.size().saturating_sub(old.object.size());
            self.check_unowned_limit(replica, 0, added_size)?;

            // An officer who marks a key as trusted doesn't need the key's quorum.
            let required = if self.may(Permission::MarkTrusted) { 0 } else { old.object.acl.manage_quorum };
            let approval = self.check_approval(replica, Service::KeyManagement, Some(handle), required)?;
            let constraints = if template.contains(A::ID) {
                self.unique_id_constraints(replica, handle, &new)?
            } else {
                Vec::new()
            };

            let info = new.info(handle);
            let expect = old.version.map_or(Expect::Absent, Expect::Version);
            let mut change = Change::of(RecordKey::Object(handle), expect, Some(Record::Object(new)));
            change.constraints = constraints;
            Ok((change.with_approval(approval), info))
        })
    }

    /// Checks that the caller may apply a template to an object, and returns the changed object.
    fn updated_object(&self, object: &StoredObject, template: &Attributes) -> Result<Arc<StoredObject>> {
        // An officer may mark other users' keys as trusted, so the ownership check is skipped. The attribute
        // rules keep the officer from changing anything else.
        if !self.may(Permission::MarkTrusted) {
            self.check_ownership(object)?;
        }

        let subject = self.subject(object.class(), object.key_type());
        let attributes = rules::changed_attributes(subject, &object.attributes, template)?;
        let mut updated = object.try_with_attributes(attributes)?;
        updated.provenance = updated.provenance.map(|provenance| provenance.with_template(template));
        Ok(Arc::new(updated))
    }

    /// Handles `C_GetAttributeValue`.
    pub(crate) fn get_attributes(&self, handle: Handle, types: &[A]) -> Result<Response> {
        if types.len() > limits::MAX_TEMPLATE {
            return Err(Error::new(
                ReturnCode::ARGUMENTS_BAD,
                format!("the request asks for more than {} attributes", limits::MAX_TEMPLATE),
            ));
        }
        let object = self.locate(handle)?.object;

        // Only a key's owner can read its value, and only if the key isn't quorum-protected.
        let may_read_secrets = self.has_owner_rights(&object) && !object.is_quorum_protected();
        let subject = self.subject(object.class(), object.key_type());
        let results = types.iter().map(|attribute| {
            object.read_attribute(&self.node.masking, subject, *attribute, may_read_secrets)
        });
        Ok(Response::Answers(results.collect::<Result<_>>()?))
    }

    /// Returns the description of an object that clients cache.
    pub(crate) fn object_info(&self, handle: Handle) -> Result<Response> {
        Ok(Response::Object(self.locate(handle)?.object.info(handle)))
    }

    /// Handles `C_GetObjectSize`. SoftHSM reports every size as unavailable.
    pub(crate) fn object_size(&self, handle: Handle) -> Result<Response> {
        let size = self.locate(handle)?.object.size() as u64;
        Ok(Response::Size(if self.node.imitates_softhsm() { ck::CK_UNAVAILABLE_INFORMATION } else { size }))
    }
}

/// Checks the values in a template for `C_CreateObject`. Returns the attributes that follow from those
/// values. Also returns the parsed key, unless the object isn't a key or its values are stored unparsed.
fn import_values(subject: Subject, template: &Attributes) -> Result<(Attributes, Option<Key>)> {
    let Subject { class, profile_settings, is_softhsm, .. } = subject;
    let Some(key_type) = subject.key_type else {
        let computed = if class == ObjectClass::Certificate {
            certificate_check_value(subject, template)
        } else {
            Attributes::new()
        };
        return Ok((computed, None));
    };

    if class == ObjectClass::DomainParameters {
        if !is_softhsm {
            rules::check_imported(profile_settings, key_type, template)?;
        }
        return Ok((Attributes::new().with(A::LOCAL, false), None));
    }

    // SoftHSM stores a key's values without parsing them. A key type that doesn't fit the class is still left
    // to `import_key`, which rejects it.
    let type_matches_class = key_type.is_secret() == (class == ObjectClass::SecretKey);
    if is_softhsm && type_matches_class {
        return Ok((softhsm::computed_attributes(class, key_type, template), None));
    }

    let (computed, key) = import_key(class, key_type, template).map_err(size_error_as_invalid_value)?;
    rules::check_imported(profile_settings, key_type, &overlay(template, &computed))?;
    Ok((computed, Some(key)))
}

/// Reports a wrong size of an imported key as an invalid attribute value (PKCS#11 3.2 section 5.7.1).
fn size_error_as_invalid_value(error: Error) -> Error {
    match error.code {
        ReturnCode::KEY_SIZE_RANGE => Error { code: ReturnCode::ATTRIBUTE_VALUE_INVALID, ..error },
        _ => error,
    }
}

/// Returns a certificate's `CKA_CHECK_VALUE`, which is the first three bytes of its SHA-1 hash (PKCS#11 3.2
/// section 4.6.2). A certificate with an empty value has a check value only in SoftHSM mode.
fn certificate_check_value(subject: Subject, template: &Attributes) -> Attributes {
    match template.bytes(A::VALUE) {
        Some(value) if !value.is_empty() || subject.is_softhsm => {
            let hash = strongroom_crypto::digest::digest(Hash::Sha1, &[value]);
            Attributes::new().with(A::CHECK_VALUE, &hash[..3])
        }
        _ => Attributes::new(),
    }
}
