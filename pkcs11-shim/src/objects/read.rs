//! `C_GetAttributeValue`, which reads all attributes of a template with one request.
//!
//! Attribute values aren't cached, because another process can change or destroy the object between two
//! calls.

use cryptoki_sys::CK_OBJECT_HANDLE;
use strongroom_model::{AttributeType, Error, Handle, Result, ReturnCode};
use strongroom_wire::{AttributeResult, Request, Response, UnexpectedResponse};

use super::{points, resolve_object, send_for_object};
use crate::abi::template::AttributeQuery;
use crate::session::Session;

/// The results for the attributes of one call, sorted by type.
struct AttributeResults(Vec<(AttributeType, AttributeResult)>);

/// Implements `C_GetAttributeValue`.
pub(crate) fn get_attributes(
    session: &Session,
    object: CK_OBJECT_HANDLE,
    query: AttributeQuery,
) -> Result<()> {
    let handle = resolve_object(session, object)?;

    let mut types = query.types()?;
    // `DIGESTED_VALUE` is a pseudo-attribute through which `C_DigestKey` reads even a sensitive key. The
    // application must never receive it, so it isn't requested, and is reported as an invalid type.
    types.retain(|kind| *kind != AttributeType::DIGESTED_VALUE);
    types.sort_unstable();
    types.dedup();

    let results = AttributeResults::read(session, handle, types)?;
    query.write_results(|kind| results.get(kind).cloned()).map_err(|error| results.explain(session, error))
}

impl AttributeResults {
    /// Requests the attributes from a node. `types` must be sorted, so that [`Self::get`] can search the
    /// results.
    fn read(session: &Session, handle: Handle, types: Vec<AttributeType>) -> Result<Self> {
        let request = Request::GetAttributes { handle, types };
        let response = send_for_object(session, handle, &request)?;

        match (request, response) {
            (Request::GetAttributes { types, .. }, Response::Answers(results))
                if types.len() == results.len() =>
            {
                let mut results: Vec<_> = types.into_iter().zip(results).collect();
                points::apply_configured_encoding(session.slot(), handle, &mut results);
                Ok(Self(results))
            }
            _ => Err(UnexpectedResponse.into()),
        }
    }

    /// Finds the result for `kind`. The results are sorted by type, because [`get_attributes`] sorts the
    /// types that it requests.
    fn get(&self, kind: AttributeType) -> Option<&AttributeResult> {
        let at = self.0.binary_search_by_key(&kind, |(kind, _)| *kind).ok()?;
        Some(&self.0[at].1)
    }

    /// Lets the slot's device explain an error about a sensitive or invalid attribute, for example by adding
    /// the name of the first such attribute. Returns other errors unchanged.
    fn explain(&self, session: &Session, error: Error) -> Error {
        let cause = match error.code {
            ReturnCode::ATTRIBUTE_SENSITIVE => AttributeResult::Sensitive,
            ReturnCode::ATTRIBUTE_TYPE_INVALID => AttributeResult::Invalid,
            _ => return error,
        };

        match self.0.iter().find(|(_, result)| *result == cause) {
            Some((attribute, _)) => session.device().explain_unreadable(*attribute, error.code),
            None => error,
        }
    }
}
