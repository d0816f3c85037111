//! Applies a *twin*, the imitation of a probed device, to requests about objects. The twin checks and adapts
//! the templates in requests, and the attributes in responses.
//!
//! An attribute's value on the device can depend on the object's [`Provenance`]: how the object was created,
//! and which attributes the application set. The cluster doesn't store that, so this process records it.

use strongroom_client::{NodeResponse, ReconnectPolicy, Route, Search, SendOptions};
use strongroom_model::{
    AttributeType as A, Attributes, Handle, KeyType, Mechanism, ObjectClass, Result, ReturnCode, Value,
};
use strongroom_twin::{
    Change, Keyword, Kind, Object, Operation, Origin, Provenance, Question, Reading, Subject,
};
use strongroom_wire::{AttributeResult, Request, Response, UnexpectedResponse};

use super::TwinDevice;
use crate::device::{generated_key_type, template_class, template_key_type};
use crate::session::Session;
use crate::sync::lock;

/// The maximum number of objects whose provenance is kept. At this limit, all records are dropped, and the
/// objects are then treated as if another process had created them.
const MAX_PROVENANCES: usize = 4096;

/// The objects that a request creates.
struct NewObjects<'a> {
    origin: Origin,
    /// The kind and the template of each object. A key pair has two.
    templates: Vec<(Kind, &'a mut Attributes)>,
    /// The attributes that the unwrapping key or the base key imposes on the new key.
    imposed: Attributes,
}

impl TwinDevice {
    /// Sends a request after checking and adapting it as the imitated device would.
    pub(super) fn send_adapted(
        &self,
        session: &Session,
        request: &Request,
        options: SendOptions<'_>,
    ) -> Result<NodeResponse> {
        match request {
            Request::Create { .. }
            | Request::GenerateKey { .. }
            | Request::GeneratePair { .. }
            | Request::Unwrap { .. }
            | Request::Derive { .. } => self.send_creation(session, options, request.clone()),
            Request::SetAttributes { .. } => {
                self.send_change(session, options, request.clone(), Subject::Set)
            }
            Request::Copy { .. } => self.send_change(session, options, request.clone(), Subject::Copy),
            Request::GetAttributes { handle, types } => self.send_read(session, options, *handle, types),
            Request::Wrap { mechanism, key, .. } => {
                if let Ok(key) = session.slot().key_info(*key) {
                    self.check_wrap_target(Operation::Wrap, mechanism, Kind::new(key.class, key.key_type))?;
                }
                session.send_without_device(request, options)
            }
            _ => session.send_without_device(request, options),
        }
    }

    /// Sends a request that creates objects, with the device's defaults in its templates.
    fn send_creation(
        &self,
        session: &Session,
        options: SendOptions<'_>,
        mut request: Request,
    ) -> Result<NodeResponse> {
        let NewObjects { origin, mut templates, imposed } = self.new_objects(session, &mut request)?;
        self.enforce(self.twin.check_creation(origin, &templates, |index, question| {
            let (kind, template) = &templates[index];
            applies_to_new_object(question, session, kind.class, template)
        }))?;

        let mut provenances = Vec::new();
        for (kind, template) in &mut templates {
            provenances.push(Provenance { origin, given: attribute_types(template).collect() });
            self.twin.adapt_creation(origin, *kind, template, &imposed);
        }

        let reply = session.send_without_device(&request, options)?;
        for (object, provenance) in reply.response.objects().zip(provenances) {
            self.record_provenance(object.handle, provenance);
        }
        Ok(reply)
    }

    /// Describes the objects that a request creates. For an unwrap request, also checks that the device can
    /// unwrap this kind of key.
    fn new_objects<'a>(&self, session: &Session, request: &'a mut Request) -> Result<NewObjects<'a>> {
        let mut imposed = Attributes::new();
        let (origin, templates) = match request {
            Request::Create { template } => {
                (Origin::Create, vec![with_kind(template, ObjectClass::SecretKey, None)])
            }
            Request::GenerateKey { mechanism, template } => (
                Origin::Generate,
                vec![with_kind(template, ObjectClass::SecretKey, generated_key_type(mechanism))],
            ),
            Request::GeneratePair { mechanism, public, private } => {
                let public = with_kind(public, ObjectClass::PublicKey, generated_key_type(mechanism));
                let private = with_kind(private, ObjectClass::PrivateKey, generated_key_type(mechanism));
                (Origin::Generate, vec![public, private])
            }
            Request::Unwrap { mechanism, unwrapping, template, .. } => {
                let (kind, template) = with_kind(template, ObjectClass::SecretKey, None);
                self.check_wrap_target(Operation::Unwrap, mechanism, kind)?;
                imposed = imposed_template(session, *unwrapping, A::UNWRAP_TEMPLATE);
                (Origin::Unwrap, vec![(kind, template)])
            }
            Request::Derive { base, template, .. } => {
                imposed = imposed_template(session, *base, A::DERIVE_TEMPLATE);
                (
                    Origin::Derive,
                    vec![with_kind(template, ObjectClass::SecretKey, Some(KeyType::GenericSecret))],
                )
            }
            _ => unreachable!("`send_adapted` passes only these requests"),
        };
        Ok(NewObjects { origin, templates, imposed })
    }

    /// Sends a request that changes or copies an object, without the attributes that the device ignores.
    fn send_change(
        &self,
        session: &Session,
        options: SendOptions<'_>,
        mut request: Request,
        change: Change,
    ) -> Result<NodeResponse> {
        let is_copy = matches!(request, Request::Copy { .. });
        let (Request::SetAttributes { handle, template } | Request::Copy { handle, template }) = &mut request
        else {
            unreachable!("`send_adapted` passes only these requests")
        };
        let handle = *handle;

        let object =
            send_internal(session, &Request::Object { handle }, options.route, ReconnectPolicy::Reconnect)?
                .into_object()?;
        let kind = Kind::new(object.class, object.key_type);

        // If the template of `C_CopyObject` has no `CKA_TOKEN`, the module adds the source's value. That
        // isn't a change, so the attribute is hidden from the twin and restored afterward.
        let keeps_token_flag = is_copy && template.bool(A::TOKEN) == Some(object.token);
        if keeps_token_flag {
            template.remove(A::TOKEN);
        }
        self.enforce(self.twin.adapt_change(change, kind, template))?;
        let provenance = self.provenance_after_change(handle, template);
        if keeps_token_flag {
            template.set(A::TOKEN, object.token);
        }

        let reply = session
            .send_without_device(&request, options)
            .map_err(|error| self.translate_error(self.twin.change_subject(change, kind), error))?;
        if let Some(provenance) = provenance {
            let resulting_handle = reply.response.objects().next().map_or(handle, |object| object.handle);
            self.record_provenance(resulting_handle, provenance);
        }
        Ok(reply)
    }

    /// Reads attributes, and replaces the results with those that the device would return.
    fn send_read(
        &self,
        session: &Session,
        options: SendOptions<'_>,
        handle: Handle,
        requested: &[A],
    ) -> Result<NodeResponse> {
        // The twin needs additional attributes to classify the object. They're added to the same request, so
        // that a fault plan sees the same number of requests as without a twin.
        let additional = Object::SELECTORS.into_iter().filter(|attribute| !requested.contains(attribute));
        let types: Vec<_> = requested.iter().copied().chain(additional).collect();
        let request = Request::GetAttributes { handle, types: types.clone() };
        let mut reply = session.send_without_device(&request, options)?;
        let Response::Answers(results) = &mut reply.response else { return Err(UnexpectedResponse.into()) };

        let classifying = classifying_attributes(&types, results);
        let object = Object::new(classifying, self.provenance(handle)).ok_or(UnexpectedResponse)?;

        results.truncate(requested.len());
        for (attribute, result) in requested.iter().zip(results) {
            self.adapt_result(&object, *attribute, result)?;
        }
        Ok(reply)
    }

    /// Replaces the cluster's result for one attribute with the device's, if the two differ.
    fn adapt_result(&self, object: &Object, attribute: A, result: &mut AttributeResult) -> Result<()> {
        let rejection = match self.twin.read(object, attribute, value_of(result)) {
            None => return Ok(()),
            Some(Reading::Value(value)) => {
                *result = AttributeResult::Value(value);
                return Ok(());
            }
            Some(Reading::Rejected(rejection)) => rejection,
        };

        // If the twin is set to only report rejections, `enforce` logs this one and succeeds. The cluster's
        // result then stays unchanged.
        let Err(error) = self.enforce([rejection]) else { return Ok(()) };
        // A sensitive or missing attribute affects only its own result. Any other code fails the whole call.
        *result = match rejection.code {
            ReturnCode::ATTRIBUTE_SENSITIVE => AttributeResult::Sensitive,
            ReturnCode::ATTRIBUTE_TYPE_INVALID => AttributeResult::Invalid,
            _ => return Err(error),
        };
        Ok(())
    }

    /// Checks that the device can wrap or unwrap this kind of key with the mechanism.
    fn check_wrap_target(&self, operation: Operation, mechanism: &Mechanism, target: Kind) -> Result<()> {
        self.enforce(self.twin.rejection(Subject::Use(operation, mechanism.kind), Question::Target(target)))
    }

    fn provenance(&self, handle: Handle) -> Option<Provenance> {
        lock(&self.provenances).get(&handle).cloned()
    }

    /// Returns an object's provenance, with the attributes in `template` counted as set by the application.
    fn provenance_after_change(&self, handle: Handle, template: &Attributes) -> Option<Provenance> {
        let mut provenance = self.provenance(handle)?;
        provenance.given.retain(|attribute| !template.contains(*attribute));
        provenance.given.extend(attribute_types(template));
        Some(provenance)
    }

    fn record_provenance(&self, handle: Handle, provenance: Provenance) {
        let mut provenances = lock(&self.provenances);
        if provenances.len() >= MAX_PROVENANCES {
            provenances.clear();
        }
        provenances.insert(handle, provenance);
    }
}

/// Sends an auxiliary request that the device needs for its own checks. The request carries no session, so it
/// can't consume a fault that a fault plan has scheduled for the application's call.
pub(in crate::device) fn send_internal(
    session: &Session,
    request: &Request,
    route: Route,
    reconnect: ReconnectPolicy,
) -> Result<Response> {
    let request = session.slot().to_cluster_request(request)?;
    let options = SendOptions { route, reconnect, ..SendOptions::default() };
    Ok(session.client().send(&request, options)?.response)
}

/// Pairs a template with the kind of object that it describes. The defaults apply if the template has no
/// `CKA_CLASS` or no `CKA_KEY_TYPE`.
fn with_kind(
    template: &mut Attributes,
    default_class: ObjectClass,
    default_key_type: Option<KeyType>,
) -> (Kind, &mut Attributes) {
    let class = template_class(template).unwrap_or(default_class);
    let key_type = template_key_type(template).or(default_key_type);
    (Kind::new(class, key_type), template)
}

/// Returns whether a new object is in the situation that `question` describes. The situations are: the user
/// is logged out, the session is read-only, or another object of the class has the same attribute value.
fn applies_to_new_object(
    question: Question,
    session: &Session,
    class: ObjectClass,
    template: &Attributes,
) -> bool {
    match question {
        Question::Keyword(Keyword::LoggedOut) => session.slot().role().is_none(),
        Question::Keyword(Keyword::ReadOnly) => !session.is_read_write(),
        Question::Same(attribute) => template.get(attribute).is_some_and(|value| {
            let duplicate = Attributes::new().with(A::CLASS, class.to_ck()).with(attribute, value.clone());
            object_exists(session, duplicate)
        }),
        _ => false,
    }
}

/// Returns a key's `CKA_UNWRAP_TEMPLATE` or `CKA_DERIVE_TEMPLATE`, or an empty template if it can't be read.
fn imposed_template(session: &Session, key: Handle, attribute: A) -> Attributes {
    let request = Request::GetAttributes { handle: key, types: vec![attribute] };
    if let Ok(Response::Answers(mut results)) =
        send_internal(session, &request, Route::Of(key), ReconnectPolicy::Reconnect)
        && let Some(AttributeResult::Value(Value::Template(template))) = results.pop()
    {
        return template;
    }
    Attributes::new()
}

/// Returns whether a search finds an object with these attributes. A failed search counts as finding nothing.
fn object_exists(session: &Session, template: Attributes) -> bool {
    let mut search = Search::new(session.client(), template);
    while search.has_more()
        && let Ok(found) =
            search.fetch_page(|request, route, reconnect| send_internal(session, request, route, reconnect))
    {
        if !found.is_empty() {
            return true;
        }
    }
    false
}

/// Extracts from a node's results the attributes by which a twin classifies an object.
fn classifying_attributes(types: &[A], results: &[AttributeResult]) -> Attributes {
    let results =
        types.iter().copied().zip(results).filter(|(attribute, _)| Object::SELECTORS.contains(attribute));
    results.filter_map(|(attribute, result)| Some((attribute, value_of(result).ok()?.clone()))).collect()
}

/// Returns an attribute's value, or the code with which `C_GetAttributeValue` reports that it has none.
fn value_of(result: &AttributeResult) -> Result<&Value, ReturnCode> {
    match result {
        AttributeResult::Value(value) => Ok(value),
        AttributeResult::Sensitive => Err(ReturnCode::ATTRIBUTE_SENSITIVE),
        AttributeResult::Invalid => Err(ReturnCode::ATTRIBUTE_TYPE_INVALID),
    }
}

fn attribute_types(template: &Attributes) -> impl Iterator<Item = A> {
    template.iter().map(|(attribute, _)| attribute)
}
