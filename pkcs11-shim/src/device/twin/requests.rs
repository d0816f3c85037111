//! Checks and adapts the requests about objects, and the attributes in their responses.

use strongroom_client::{NodeResponse, Patience, Route, Search, SendOptions};
use strongroom_model::{
    AttributeType as A, Attributes, Handle, KeyType, Mechanism, ObjectClass, Result, ReturnCode, Value,
};
use strongroom_twin::{
    Change, Kind, Object, Operation, Origin, Provenance, Question, Reading, Subject, Word,
};
use strongroom_wire::{AttributeResult, Request, Response, UnexpectedResponse};

use super::TwinDevice;
use crate::session::Session;
use crate::sync::lock;

/// The most objects whose provenance is kept. Beyond that, all count as those of another process.
const MAX_CREATED: usize = 4096;

impl TwinDevice {
    /// Sends a request as the device would see it.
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
            | Request::Derive { .. } => self.create(session, options, request.clone()),
            Request::SetAttributes { .. } => self.change(session, options, request.clone(), Subject::Set),
            Request::Copy { .. } => self.change(session, options, request.clone(), Subject::Copy),
            Request::GetAttributes { handle, types } => self.read(session, options, *handle, types),
            Request::Wrap { mechanism, key, .. } => {
                if let Ok(key) = session.slot().key_info(*key) {
                    self.check_target(Operation::Wrap, mechanism, Kind::new(key.class, key.key_type))?;
                }
                session.send_unchanged(request, options)
            }
            _ => session.send_unchanged(request, options),
        }
    }

    fn create(
        &self,
        session: &Session,
        options: SendOptions<'_>,
        mut request: Request,
    ) -> Result<NodeResponse> {
        let generated = |mechanism: &Mechanism| mechanism.kind.spec().and_then(|spec| spec.key_type);
        let (origin, mut templates, inherited) = match &mut request {
            Request::GenerateKey { mechanism, template } => (
                Origin::Generate,
                vec![with_kind(template, ObjectClass::SecretKey, generated(mechanism))],
                None,
            ),
            Request::GeneratePair { mechanism, public, private } => {
                let halves = [(public, ObjectClass::PublicKey), (private, ObjectClass::PrivateKey)];
                (
                    Origin::Generate,
                    halves.map(|(template, class)| with_kind(template, class, generated(mechanism))).into(),
                    None,
                )
            }
            Request::Unwrap { mechanism, unwrapping, template, .. } => {
                let template = with_kind(template, ObjectClass::SecretKey, None);
                self.check_target(Operation::Unwrap, mechanism, template.0)?;
                (Origin::Unwrap, vec![template], imposed(session, *unwrapping, A::UNWRAP_TEMPLATE))
            }
            Request::Derive { base, template, .. } => {
                let template = with_kind(template, ObjectClass::SecretKey, Some(KeyType::GenericSecret));
                (Origin::Derive, vec![template], imposed(session, *base, A::DERIVE_TEMPLATE))
            }
            Request::Create { template } => {
                (Origin::Create, vec![with_kind(template, ObjectClass::SecretKey, None)], None)
            }
            _ => unreachable!("`send_adapted` passes only these requests"),
        };
        self.enforce(self.twin.check_creation(origin, &templates, |at, question| match question {
            Question::Word(Word::LoggedOut) => session.slot().role().is_none(),
            Question::Word(Word::ReadOnly) => !session.is_read_write(),
            Question::Same(attribute) => templates[at].1.get(attribute).is_some_and(|value| {
                exists(
                    session,
                    Attributes::new()
                        .with(A::CLASS, templates[at].0.class.to_ck())
                        .with(attribute, value.clone()),
                )
            }),
            _ => false,
        }))?;
        let inherited = inherited.unwrap_or_default();
        let mut provenances = Vec::new();
        for (kind, template) in &mut templates {
            provenances.push(Provenance { origin, given: types(template).collect() });
            self.twin.adapt_creation(origin, *kind, template, &inherited);
        }
        let answer = session.send_unchanged(&request, options)?;
        for (object, provenance) in answer.response.objects().zip(provenances) {
            self.remember(object.handle, provenance);
        }
        Ok(answer)
    }

    fn change(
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
        let object = send_internal(session, &Request::Object { handle }, options.route, Patience::Reconnect)?
            .into_object()?;
        let kind = Kind::new(object.class, object.key_type);
        // The module has added the source's `CKA_TOKEN`, which is no change.
        let unchanged = (is_copy && template.bool(A::TOKEN) == Some(object.token))
            .then(|| template.remove(A::TOKEN))
            .flatten();
        self.enforce(self.twin.adapt_change(change, kind, template))?;
        let mut provenance = lock(&self.created).get(&handle).cloned();
        if let Some(Provenance { given, .. }) = &mut provenance {
            given.retain(|attribute| !template.contains(*attribute));
            given.extend(types(template));
        }
        if let Some(token) = unchanged {
            template.set(A::TOKEN, token);
        }
        let answer = session
            .send_unchanged(&request, options)
            .map_err(|error| self.recode(self.twin.change_subject(change, kind), error))?;
        if let Some(provenance) = provenance {
            self.remember(answer.response.objects().next().map_or(handle, |copy| copy.handle), provenance);
        }
        Ok(answer)
    }

    fn read(
        &self,
        session: &Session,
        options: SendOptions<'_>,
        handle: Handle,
        wanted: &[A],
    ) -> Result<NodeResponse> {
        // One request, so that a fault plan meets the same calls as without a twin.
        let facts = Object::FACTS.into_iter().filter(|fact| !wanted.contains(fact));
        let types: Vec<_> = wanted.iter().copied().chain(facts).collect();
        let request = Request::GetAttributes { handle, types: types.clone() };
        let mut answer = session.send_unchanged(&request, options)?;
        let Response::Answers(results) = &mut answer.response else { return Err(UnexpectedResponse.into()) };
        let facts =
            types.into_iter().zip(&*results).filter(|(attribute, _)| Object::FACTS.contains(attribute));
        let facts =
            facts.filter_map(|(attribute, result)| Some((attribute, value(result).ok()?.clone()))).collect();
        let object =
            Object::new(facts, lock(&self.created).get(&handle).cloned()).ok_or(UnexpectedResponse)?;
        results.truncate(wanted.len());
        for (attribute, result) in wanted.iter().zip(results) {
            *result = match self.twin.read(&object, *attribute, value(result)) {
                None => continue,
                Some(Reading::Value(value)) => AttributeResult::Value(value),
                Some(Reading::Refused(refusal)) => match (self.enforce([refusal]), refusal.code) {
                    (Ok(()), _) => continue,
                    (_, ReturnCode::ATTRIBUTE_SENSITIVE) => AttributeResult::Sensitive,
                    (_, ReturnCode::ATTRIBUTE_TYPE_INVALID) => AttributeResult::Invalid,
                    (Err(error), _) => return Err(error),
                },
            };
        }
        Ok(answer)
    }

    fn check_target(&self, operation: Operation, mechanism: &Mechanism, target: Kind) -> Result<()> {
        self.enforce(self.twin.refusal(Subject::Use(operation, mechanism.kind), Question::Target(target)))
    }

    fn remember(&self, handle: Handle, provenance: Provenance) {
        let mut created = lock(&self.created);
        if created.len() >= MAX_CREATED {
            created.clear();
        }
        created.insert(handle, provenance);
    }
}

/// Returns a template with its kind. The class and the key type apply where it states none.
fn with_kind(
    template: &mut Attributes,
    class: ObjectClass,
    key_type: Option<KeyType>,
) -> (Kind, &mut Attributes) {
    let class = template.ulong(A::CLASS).and_then(ObjectClass::from_ck).unwrap_or(class);
    (Kind::new(class, template.ulong(A::KEY_TYPE).and_then(KeyType::from_ck).or(key_type)), template)
}

/// Returns the template that a key imposes on those that it unwraps or derives.
fn imposed(session: &Session, key: Handle, attribute: A) -> Option<Attributes> {
    let request = Request::GetAttributes { handle: key, types: vec![attribute] };
    let Ok(Response::Answers(mut results)) =
        send_internal(session, &request, Route::Of(key), Patience::Reconnect)
    else {
        return None;
    };
    if let AttributeResult::Value(Value::Template(template)) = results.pop()? { Some(template) } else { None }
}

/// Reports whether an object with these attributes can be found.
fn exists(session: &Session, template: Attributes) -> bool {
    let mut search = Search::new(session.client(), template);
    while search.has_more()
        && let Ok(found) =
            search.ask(|request, route, patience| send_internal(session, request, route, patience))
    {
        if !found.is_empty() {
            return true;
        }
    }
    false
}

/// Sends a request that only the twin needs. It names no session, so it can't take the fault that a plan has
/// for the call.
pub(in crate::device) fn send_internal(
    session: &Session,
    request: &Request,
    route: Route,
    patience: Patience,
) -> Result<Response> {
    let options = SendOptions { route, patience, ..SendOptions::default() };
    Ok(session.client().send(&*session.slot().to_cluster_request(request)?, options)?.response)
}

fn value(result: &AttributeResult) -> Result<&Value, ReturnCode> {
    match result {
        AttributeResult::Value(value) => Ok(value),
        AttributeResult::Sensitive => Err(ReturnCode::ATTRIBUTE_SENSITIVE),
        AttributeResult::Invalid => Err(ReturnCode::ATTRIBUTE_TYPE_INVALID),
    }
}

fn types(template: &Attributes) -> impl Iterator<Item = A> {
    template.iter().map(|(attribute, _)| attribute)
}
