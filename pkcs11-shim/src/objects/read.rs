//! `C_GetAttributeValue`: one request for the whole template.

use cryptoki_sys::CK_OBJECT_HANDLE;
use strongroom_model::{AttributeType, Error, Handle, Result, ReturnCode, Value};
use strongroom_wire::{AttributeResult, Request, Response, UnexpectedResponse};

use super::{ask, existing, points};
use crate::abi::template::AttributeQuery;
use crate::session::Session;
use crate::sync::lock;

/// Attributes from an earlier call. Applications ask for the lengths first and then for the values. The module
/// answers the second call from here, once, if it doesn't know of a change in between.
pub(crate) struct Answered {
    handle: Handle,
    edition: (u64, u64),
    answers: Vec<(AttributeType, AttributeResult)>,
}

/// The most bytes that are kept for the second call.
const MAX_KEPT: usize = 16 * 1024;

/// `C_GetAttributeValue`.
pub(crate) fn get_attributes(
    session: &Session,
    object: CK_OBJECT_HANDLE,
    query: AttributeQuery,
) -> Result<()> {
    let handle = existing(session, object)?;
    let mut types = query.types()?;
    types.retain(|kind| *kind != AttributeType::DIGESTED_VALUE);
    types.sort_unstable();
    types.dedup();
    let earlier = lock(&session.answered).take().filter(|earlier| earlier.serves(session, handle, &types));
    let answered = match earlier {
        Some(answered) => answered,
        None => Answered::ask(session, handle, types)?,
    };
    let result =
        query.answer(|kind| answered.to(kind).cloned()).map_err(|error| answered.explain(session, error));
    if query.asks_for_sizes() && answered.may_be_kept() {
        *lock(&session.answered) = Some(answered);
    }
    result
}

impl Answered {
    /// Asks a node. `types` are sorted.
    fn ask(session: &Session, handle: Handle, types: Vec<AttributeType>) -> Result<Self> {
        let edition = session.slot().edition();
        let request = Request::GetAttributes { handle, types };
        let response = ask(session, handle, &request)?;
        match (request, response) {
            (Request::GetAttributes { types, .. }, Response::Answers(answers))
                if types.len() == answers.len() =>
            {
                let mut answers: Vec<_> = types.into_iter().zip(answers).collect();
                points::convert(session.slot(), handle, &mut answers);
                Ok(Self { handle, edition, answers })
            }
            _ => Err(UnexpectedResponse.into()),
        }
    }

    /// Returns the answer for an attribute.
    fn to(&self, kind: AttributeType) -> Option<&AttributeResult> {
        let at = self.answers.binary_search_by_key(&kind, |(kind, _)| *kind).ok()?;
        Some(&self.answers[at].1)
    }

    /// Lets the device name the first attribute that has caused an error.
    fn explain(&self, session: &Session, error: Error) -> Error {
        let cause = match error.code {
            ReturnCode::ATTRIBUTE_SENSITIVE => AttributeResult::Sensitive,
            ReturnCode::ATTRIBUTE_TYPE_INVALID => AttributeResult::Invalid,
            _ => return error,
        };

        match self.answers.iter().find(|(_, answer)| *answer == cause) {
            Some((attribute, _)) => session.device().explain_unreadable(*attribute, error.code),
            None => error,
        }
    }

    /// Reports whether these are the answers for a call.
    fn serves(&self, session: &Session, handle: Handle, types: &[AttributeType]) -> bool {
        self.handle == handle
            && self.edition == session.slot().edition()
            && self.answers.iter().map(|(kind, _)| *kind).eq(types.iter().copied())
    }

    /// Reports whether the answers may be kept. They mustn't have key material or take much memory.
    fn may_be_kept(&self) -> bool {
        let bytes = |answer: &AttributeResult| match answer {
            AttributeResult::Value(Value::Bytes(bytes)) => bytes.len(),
            _ => 0,
        };
        !self.answers.iter().any(|(kind, _)| kind.is_key_material())
            && self.answers.iter().map(|(_, answer)| bytes(answer)).sum::<usize>() <= MAX_KEPT
    }
}
