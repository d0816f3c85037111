//! Creates the objects of a token in a cluster, as an application does with `C_CreateObject`.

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

/// What PKCS#11 doesn't let a client set: the history of a key, and sizes that follow from its value. Only an officer can set
/// `CKA_TRUSTED`.
const NOT_SET: [A; 8] = [
    A::LOCAL,
    A::KEY_GEN_MECHANISM,
    A::ALWAYS_SENSITIVE,
    A::NEVER_EXTRACTABLE,
    A::VALUE_BITS,
    A::PRIME_BITS,
    A::SUBPRIME_BITS,
    A::TRUSTED,
];

/// The errors that don't come from the object, so that the next one would fail, too.
const FAILURES: [ReturnCode; 6] = [
    ReturnCode::DEVICE_ERROR,
    ReturnCode::DEVICE_MEMORY,
    ReturnCode::FUNCTION_FAILED,
    ReturnCode::GENERAL_ERROR,
    ReturnCode::TOKEN_NOT_PRESENT,
    ReturnCode::USER_NOT_LOGGED_IN,
];

/// The result of an import.
#[derive(Default)]
pub(super) struct Imported {
    /// The number of objects that are in the cluster.
    pub(super) count: usize,
    /// The objects that aren't, each with the reason.
    pub(super) refused: Vec<Json>,
    /// The attributes that have another value than in the token, with the number of objects.
    pub(super) changed: BTreeMap<A, usize>,
    /// The objects that an officer has to mark as trusted.
    pub(super) trusted: Vec<Handle>,
}

/// Creates the objects. An object that the cluster's rules don't allow doesn't stop the others.
pub(super) fn import(session: &Session, objects: &[Object]) -> Result<Imported, CliError> {
    let mut imported = Imported::default();
    for object in objects {
        match import_one(session, object, &mut imported) {
            Ok(()) => {}
            Err(SkipReason::Refused(reason)) => imported.refused.push(describe(object, &reason)),
            Err(SkipReason::Failed(error)) => {
                let done = format!("{} of {} objects were imported", imported.count, objects.len());
                return Err(error.after_success(&done));
            }
        }
    }
    Ok(imported)
}

fn import_one(session: &Session, object: &Object, imported: &mut Imported) -> Result<(), SkipReason> {
    if let Some(damage) = &object.damage {
        return Err(SkipReason::Refused(format!("it's damaged: {damage}")));
    }

    let handle = create(session, &object.attributes)?;
    imported.count += 1;
    if object.attributes.bool(A::TRUSTED) == Some(true) {
        imported.trusted.push(handle);
    }
    for attribute in changed(session, handle, &object.attributes).map_err(SkipReason::Failed)? {
        *imported.changed.entry(attribute).or_default() += 1;
    }
    Ok(())
}

/// Marks objects as trusted. The officer is logged in.
pub(super) fn trust(session: &Session, imported: &mut Imported) -> Result<(), CliError> {
    for handle in &imported.trusted {
        let request =
            Request::SetAttributes { handle: *handle, template: Attributes::new().with(A::TRUSTED, true) };
        match session.try_call_for_object(*handle, &request) {
            Ok(_) => {}
            Err(error) if FAILURES.contains(&error.code) => return Err(error.into()),
            // The object can't be changed.
            Err(_) => *imported.changed.entry(A::TRUSTED).or_default() += 1,
        }
    }
    Ok(())
}

/// Why an object isn't in the cluster.
enum SkipReason {
    /// The cluster's rules don't allow it.
    Refused(String),
    Failed(CliError),
}

fn create(session: &Session, attributes: &Attributes) -> Result<Handle, SkipReason> {
    if attributes.is_empty() {
        return Err(SkipReason::Refused(
            "it's empty: SoftHSM was interrupted while it created it".to_owned(),
        ));
    }
    let is_set = |(attribute, _): &(A, &Value)| !NOT_SET.contains(attribute) && attribute.shape().is_some();
    let mut template: Attributes =
        attributes.iter().filter(is_set).map(|(attribute, value)| (attribute, value.clone())).collect();
    if let Some(stated) = attributes.ulong(A::KEY_TYPE).and_then(KeyType::from_ck) {
        template.set(A::KEY_TYPE, real_key_type(stated, attributes).to_ck());
    }
    let size: usize =
        template.iter().map(|(_, value)| if let Value::Bytes(value) = value { value.len() } else { 0 }).sum();
    // A longer message couldn't be sent.
    if size > limits::MAX_OBJECT {
        let message = format!("it has {size} bytes, and an object can have {}", limits::MAX_OBJECT);
        return Err(SkipReason::Refused(message));
    }
    match session.try_call(&Request::Create { template }) {
        Ok(response) => Ok(response.into_object().map_err(|error| SkipReason::Failed(error.into()))?.handle),
        Err(error) if FAILURES.contains(&error.code) => Err(SkipReason::Failed(error.into())),
        Err(error) => Err(SkipReason::Refused(CliError::from(error).to_string())),
    }
}

/// Returns the attributes that the new object lacks or has with another value. `CKA_TRUSTED` comes later.
fn changed(session: &Session, handle: Handle, attributes: &Attributes) -> Result<Vec<A>, CliError> {
    let types = attributes.iter().map(|(attribute, _)| attribute);
    let types: Vec<A> =
        types.filter(|attribute| !attribute.is_key_material() && *attribute != A::TRUSTED).collect();
    let request = Request::GetAttributes { handle, types: types.clone() };
    let answers = session.call_for_object(handle, &request)?.into_attributes()?;
    let differs = |(attribute, answer): &(A, AttributeResult)| match (attributes.get(*attribute), answer) {
        (Some(Value::Bytes(before)), AttributeResult::Value(Value::Bytes(now)))
            if *attribute == A::EC_POINT =>
        {
            bare_point(before) != bare_point(now)
        }
        // A value that SoftHSM lacks can follow from the key.
        (Some(before), AttributeResult::Value(now)) => before != now && !is_empty(before),
        // SoftHSM also stores it with domain parameters, which have no such attribute.
        (_, AttributeResult::Invalid) if *attribute == A::KEY_GEN_MECHANISM => false,
        (Some(before), AttributeResult::Invalid) => !is_empty(before),
        _ => false,
    };
    Ok(types.into_iter().zip(answers).filter(differs).map(|(attribute, _)| attribute).collect())
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Bytes(bytes) => bytes.is_empty(),
        Value::Mechanisms(mechanisms) => mechanisms.is_empty(),
        Value::Template(template) => template.is_empty(),
        Value::Bool(_) | Value::Ulong(_) => false,
    }
}

fn name(class: ObjectClass) -> &'static str {
    match class {
        ObjectClass::Data => "data",
        ObjectClass::DomainParameters => "domain-parameters",
        class => class_name(class),
    }
}

/// Describes an object that isn't in the cluster.
fn describe(object: &Object, reason: &str) -> Json {
    let text = |attribute| object.attributes.bytes(attribute).unwrap_or_default();
    let class = object.attributes.ulong(A::CLASS).and_then(ObjectClass::from_ck);
    json!({
        "object": object.name,
        "class": class.map(name),
        "label": String::from_utf8_lossy(text(A::LABEL)),
        "id": hex(text(A::ID)),
        "reason": reason,
    })
}
