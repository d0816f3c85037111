//! Copies the objects of a SoftHSM token into a cluster, with the same request that `C_CreateObject` sends.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};
use strongroom_crypto::{bare_point, real_key_type};
use strongroom_model::{
    AttributeType as A, Attributes, Handle, KeyType, ObjectClass, ReturnCode, Value, limits,
};
use strongroom_softhsm::Object;
use strongroom_wire::{AttributeResult, Request};

use crate::attributes::{class_name, hex};
use crate::error::CliError;
use crate::session::Session;

/// The attributes that are omitted from the template of a new object.
///
/// PKCS#11 doesn't let a client set the attributes that describe a key's history, or the sizes that follow
/// from its value. Only an officer can set `CKA_TRUSTED`, which [`mark_trusted`] does afterward.
const OMITTED_ATTRIBUTES: [A; 8] = [
    A::LOCAL,
    A::KEY_GEN_MECHANISM,
    A::ALWAYS_SENSITIVE,
    A::NEVER_EXTRACTABLE,
    A::VALUE_BITS,
    A::PRIME_BITS,
    A::SUBPRIME_BITS,
    A::TRUSTED,
];

/// The errors that abort the import. The object isn't their cause, so the next object would fail too.
const FATAL_ERRORS: [ReturnCode; 6] = [
    ReturnCode::DEVICE_ERROR,
    ReturnCode::DEVICE_MEMORY,
    ReturnCode::FUNCTION_FAILED,
    ReturnCode::GENERAL_ERROR,
    ReturnCode::TOKEN_NOT_PRESENT,
    ReturnCode::USER_NOT_LOGGED_IN,
];

/// The result of importing the objects of one token.
#[derive(Default)]
pub(super) struct ImportedObjects {
    /// The number of objects that were created in the cluster.
    pub(super) count: usize,
    /// A JSON description of each object that wasn't created, with the reason.
    pub(super) rejected: Vec<Json>,
    /// For each attribute, the number of objects whose imported value differs from the value in SoftHSM.
    pub(super) changed: BTreeMap<A, usize>,
    /// The new objects that had `CKA_TRUSTED` in SoftHSM's token.
    pub(super) trusted: Vec<Handle>,
}

/// The reason why an object wasn't imported.
enum ObjectError {
    /// The object is corrupt, or the cluster's rules don't allow it. The import continues.
    Rejected { reason: String },
    /// The cluster has failed, and the import stops.
    Fatal(CliError),
}

/// Creates the objects in the cluster. The crypto user must be logged in.
///
/// A rejected object is recorded in the result, and doesn't keep the other objects from being imported.
pub(super) fn import(session: &Session, objects: &[Object]) -> Result<ImportedObjects, CliError> {
    let mut imported = ImportedObjects::default();
    for object in objects {
        match import_object(session, object, &mut imported) {
            Ok(()) => {}
            Err(ObjectError::Rejected { reason }) => {
                imported.rejected.push(describe_rejected(object, &reason));
            }
            Err(ObjectError::Fatal(error)) => {
                let progress = format!("{} of {} objects were imported", imported.count, objects.len());
                return Err(error.after_success(&progress));
            }
        }
    }
    Ok(imported)
}

/// Sets `CKA_TRUSTED` on the objects that had it in SoftHSM's token. The officer must be logged in.
pub(super) fn mark_trusted(session: &Session, imported: &mut ImportedObjects) -> Result<(), CliError> {
    for &handle in &imported.trusted {
        let request = Request::SetAttributes { handle, template: Attributes::new().with(A::TRUSTED, true) };
        match session.try_call_for_object(handle, &request) {
            Ok(_) => {}
            Err(error) if FATAL_ERRORS.contains(&error.code) => return Err(error.into()),
            // An object that can't be modified stays untrusted, and the report lists the difference.
            Err(_) => *imported.changed.entry(A::TRUSTED).or_default() += 1,
        }
    }
    Ok(())
}

fn import_object(
    session: &Session,
    object: &Object,
    imported: &mut ImportedObjects,
) -> Result<(), ObjectError> {
    if let Some(corruption) = &object.corruption {
        return Err(ObjectError::Rejected { reason: format!("it's damaged: {corruption}") });
    }

    let handle = create(session, &object.attributes)?;
    imported.count += 1;
    if object.attributes.bool(A::TRUSTED) == Some(true) {
        imported.trusted.push(handle);
    }

    for attribute in changed_attributes(session, handle, &object.attributes).map_err(ObjectError::Fatal)? {
        *imported.changed.entry(attribute).or_default() += 1;
    }
    Ok(())
}

fn create(session: &Session, attributes: &Attributes) -> Result<Handle, ObjectError> {
    if attributes.is_empty() {
        let reason = "it's empty: SoftHSM was interrupted while creating it".to_owned();
        return Err(ObjectError::Rejected { reason });
    }

    // The size is checked here instead of by the node, because an oversized request couldn't even be sent.
    let template = template(attributes);
    let size: usize = template.iter().map(|(_, value)| byte_len(value)).sum();
    if size > limits::MAX_OBJECT {
        let reason = format!("it has {size} bytes, and an object can have at most {}", limits::MAX_OBJECT);
        return Err(ObjectError::Rejected { reason });
    }

    match session.try_call(&Request::Create { template }) {
        Ok(response) => Ok(response.into_object().map_err(|error| ObjectError::Fatal(error.into()))?.handle),
        Err(error) if FATAL_ERRORS.contains(&error.code) => Err(ObjectError::Fatal(error.into())),
        Err(error) => Err(ObjectError::Rejected { reason: CliError::from(error).to_string() }),
    }
}

/// Builds the template for a new object from the attributes that Strongroom knows and a client may set.
fn template(attributes: &Attributes) -> Attributes {
    let mut template: Attributes = attributes
        .iter()
        .filter(|(attribute, _)| !OMITTED_ATTRIBUTES.contains(attribute) && attribute.shape().is_some())
        .map(|(attribute, value)| (attribute, value.clone()))
        .collect();

    // SoftHSM stores Montgomery keys with the Edwards key type, so the type is corrected from the curve.
    if let Some(stored_type) = attributes.ulong(A::KEY_TYPE).and_then(KeyType::from_ck) {
        template.set(A::KEY_TYPE, real_key_type(stored_type, attributes).to_ck());
    }
    template
}

fn byte_len(value: &Value) -> usize {
    if let Value::Bytes(bytes) = value { bytes.len() } else { 0 }
}

/// Reads a new object back, and returns the attributes that are missing or differ from the original ones.
/// Key material isn't compared, and neither is `CKA_TRUSTED`, which is set later.
fn changed_attributes(session: &Session, handle: Handle, original: &Attributes) -> Result<Vec<A>, CliError> {
    let types: Vec<A> = original
        .iter()
        .map(|(attribute, _)| attribute)
        .filter(|attribute| !attribute.is_key_material() && *attribute != A::TRUSTED)
        .collect();

    let request = Request::GetAttributes { handle, types: types.clone() };
    let results = session.call_for_object(handle, &request)?.into_attributes()?;

    let mut changed = Vec::new();
    for (attribute, result) in types.into_iter().zip(results) {
        if original.get(attribute).is_some_and(|value| differs(attribute, value, &result)) {
            changed.push(attribute);
        }
    }
    Ok(changed)
}

/// Returns whether the imported value of an attribute differs from its value in SoftHSM's token. A value that
/// the cluster doesn't reveal counts as unchanged.
fn differs(attribute: A, original: &Value, imported: &AttributeResult) -> bool {
    match (original, imported) {
        // The same point can be stored with or without a DER wrapping, so the bare points are compared.
        (Value::Bytes(original), AttributeResult::Value(Value::Bytes(imported)))
            if attribute == A::EC_POINT =>
        {
            bare_point(original) != bare_point(imported)
        }
        // If SoftHSM has left a value empty, the cluster may have computed it from the key, which isn't
        // reported as a change.
        (_, AttributeResult::Value(imported)) => original != imported && !is_empty(original),
        // The new object doesn't have the attribute. That isn't reported for `CKA_KEY_GEN_MECHANISM`, because
        // SoftHSM also stores it for domain parameters, for which PKCS#11 doesn't define it.
        (_, AttributeResult::Invalid) => attribute != A::KEY_GEN_MECHANISM && !is_empty(original),
        _ => false,
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Bytes(bytes) => bytes.is_empty(),
        Value::Mechanisms(mechanisms) => mechanisms.is_empty(),
        Value::Template(template) => template.is_empty(),
        Value::Bool(_) | Value::Ulong(_) => false,
    }
}

fn describe_rejected(object: &Object, reason: &str) -> Json {
    let attributes = &object.attributes;
    let class = attributes.ulong(A::CLASS).and_then(ObjectClass::from_ck);
    json!({
        "object": object.name,
        "class": class.map(reported_class_name),
        "label": String::from_utf8_lossy(attributes.bytes(A::LABEL).unwrap_or_default()),
        "id": hex(attributes.bytes(A::ID).unwrap_or_default()),
        "reason": reason,
    })
}

fn reported_class_name(class: ObjectClass) -> &'static str {
    match class {
        ObjectClass::Data => "data",
        ObjectClass::DomainParameters => "domain-parameters",
        class => class_name(class),
    }
}
