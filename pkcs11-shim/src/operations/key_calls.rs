//! The functions behind the entry points that create keys from mechanisms, and wrap, unwrap and derive them.

use cryptoki_sys::CK_OBJECT_HANDLE;
use strongroom_model::algorithm_sizes::GENERATED_IV;
use strongroom_model::function::Operation;
use strongroom_model::{Blob, Error, Result, ReturnCode, limits};
use strongroom_wire::UnexpectedResponse;

use super::authenticated_wrap::WrapParams;
use super::generated_iv::IvWriteback;
use super::keys::CreatedKeys;
use super::{authenticated_wrap, keys};
use crate::abi::params::ParamOutputs;
use crate::abi::template::Template;
use crate::abi::{InBytes, OutBytes, OutPtr, RawMechanism, narrow};
use crate::session::Session;
use crate::slot::Slot;

/// `C_GenerateKey`.
pub(crate) fn generate_key(
    session: &Session,
    mechanism: Option<RawMechanism<'_>>,
    template: Template<'_>,
    key: OutPtr<CK_OBJECT_HANDLE>,
) -> Result<()> {
    let slot = session.slot();
    key.check_not_null()?;
    let (mechanism, outputs) = required(mechanism)?.parse_with_outputs()?;
    put_keys(slot, &key, &outputs, keys::generate(session, mechanism, template.attributes()?)?)
}

/// `C_GenerateKeyPair`.
pub(crate) fn generate_key_pair(
    session: &Session,
    mechanism: Option<RawMechanism<'_>>,
    public: Template<'_>,
    private: Template<'_>,
    public_key: OutPtr<CK_OBJECT_HANDLE>,
    private_key: OutPtr<CK_OBJECT_HANDLE>,
) -> Result<()> {
    let slot = session.slot();
    public_key.check_not_null()?;
    private_key.check_not_null()?;

    let mechanism = required(mechanism)?.parse()?;
    let (public, private) =
        keys::generate_pair(session, mechanism, public.attributes()?, private.attributes()?)?;

    public_key.put(slot.application_handle(public)?)?;
    private_key.put(slot.application_handle(private)?)
}

/// `C_WrapKey`.
pub(crate) fn wrap_key(
    session: &Session,
    mechanism: Option<RawMechanism<'_>>,
    wrapping: CK_OBJECT_HANDLE,
    key: CK_OBJECT_HANDLE,
    out: OutBytes,
) -> Result<()> {
    let slot = session.slot();
    out.capacity()?;
    let mechanism = required(mechanism)?;
    if let Some(params) = WrapParams::read(mechanism)? {
        return params.wrap(session, (slot.resolve_handle(wrapping), slot.resolve_handle(key)), &out);
    }

    let mut parsed = mechanism.parse()?;
    let iv_writeback = IvWriteback::take(session.device(), Operation::Wrap, &mut parsed, mechanism)?;
    let mut wrapped = keys::wrap(session, parsed, slot.resolve_handle(wrapping), slot.resolve_handle(key))?;
    if let Some(iv_writeback) = iv_writeback {
        // A query for the length leaves the zeros in `pIv`, which the next call needs.
        if !out.negotiate_len(wrapped.len().saturating_sub(GENERATED_IV))? {
            return Ok(());
        }
        wrapped = iv_writeback.deliver(&wrapped)?;
    }
    out.fill(&wrapped)
}

/// `C_UnwrapKey`.
pub(crate) fn unwrap_key(
    session: &Session,
    mechanism: Option<RawMechanism<'_>>,
    unwrapping: CK_OBJECT_HANDLE,
    wrapped: InBytes<'_>,
    template: Template<'_>,
    key: OutPtr<CK_OBJECT_HANDLE>,
) -> Result<()> {
    let slot = session.slot();
    key.check_not_null()?;
    let mechanism = required(mechanism)?;
    let mechanism = match WrapParams::read(mechanism)? {
        Some(params) => params.to_unwrap()?,
        None => mechanism.parse()?,
    };
    let wrapped = wrapped.bytes()?;
    if wrapped.len() > limits::MAX_OBJECT {
        return Err(ReturnCode::WRAPPED_KEY_LEN_RANGE.into());
    }
    let (unwrapping, wrapped) = (slot.resolve_handle(unwrapping), Blob::from(wrapped));
    let created = keys::unwrap(session, mechanism, unwrapping, wrapped, template.attributes()?)?;
    key.put(slot.application_handle(created)?)
}

/// `C_DeriveKey`. If it fails, the outputs in the parameters are set to the values that the standard has for that.
pub(crate) fn derive_key(
    session: &Session,
    mechanism: Option<RawMechanism<'_>>,
    base: CK_OBJECT_HANDLE,
    template: Template<'_>,
    key: OutPtr<CK_OBJECT_HANDLE>,
) -> Result<()> {
    let slot = session.slot();
    let (mut mechanism, outputs) = required(mechanism)?.parse_with_outputs()?;
    // Only the parameters of derivations contain handles.
    for other in mechanism.mechanism.params.keys_mut() {
        *other = slot.resolve_handle(narrow(other.0)?);
    }
    if outputs.returns_key() {
        key.check_not_null()?;
    }
    let derived = template
        .attributes()
        .and_then(|template| keys::derive(session, mechanism, slot.resolve_handle(base), template))
        .and_then(|created| put_keys(slot, &key, &outputs, created));
    if derived.is_err() {
        outputs.invalidate()?;
    }
    derived
}

/// Returns the created keys to the application: the first in the function's output argument, the others in the
/// outputs of the parameters.
fn put_keys(
    slot: &Slot,
    key: &OutPtr<CK_OBJECT_HANDLE>,
    outputs: &ParamOutputs,
    created: CreatedKeys,
) -> Result<()> {
    let handles = created.keys.iter().map(|key| slot.application_handle(*key)).collect::<Result<Vec<_>>>()?;
    match handles.split_first() {
        Some((first, further)) if outputs.returns_key() => {
            outputs.fill(further, &created.written)?;
            key.put(*first)
        }
        None if outputs.returns_key() => Err(UnexpectedResponse.into()),
        _ => outputs.fill(&handles, &created.written),
    }
}

/// `C_WrapKeyAuthenticated`.
pub(crate) fn wrap_authenticated(
    session: &Session,
    mechanism: Option<RawMechanism<'_>>,
    (wrapping, key): (CK_OBJECT_HANDLE, CK_OBJECT_HANDLE),
    associated: InBytes<'_>,
    out: OutBytes,
) -> Result<()> {
    let slot = session.slot();
    let keys = (slot.resolve_handle(wrapping), slot.resolve_handle(key));
    authenticated_wrap::wrap(session, required(mechanism)?, keys, associated, &out)
}

/// `C_UnwrapKeyAuthenticated`.
pub(crate) fn unwrap_authenticated(
    session: &Session,
    mechanism: Option<RawMechanism<'_>>,
    unwrapping: CK_OBJECT_HANDLE,
    wrapped_and_associated: [InBytes<'_>; 2],
    template: Template<'_>,
    key: OutPtr<CK_OBJECT_HANDLE>,
) -> Result<()> {
    let slot = session.slot();
    key.check_not_null()?;
    let (mechanism, template) = (required(mechanism)?, template.attributes()?);
    let unwrapping = slot.resolve_handle(unwrapping);
    let created =
        authenticated_wrap::unwrap(session, mechanism, unwrapping, wrapped_and_associated, template)?;
    key.put(slot.application_handle(created)?)
}

/// `C_EncapsulateKey`.
pub(crate) fn encapsulate(
    session: &Session,
    mechanism: Option<RawMechanism<'_>>,
    public: CK_OBJECT_HANDLE,
    template: Template<'_>,
    ciphertext: OutBytes,
    key: OutPtr<CK_OBJECT_HANDLE>,
) -> Result<()> {
    let slot = session.slot();
    if !ciphertext.is_length_query()? {
        key.check_not_null()?;
    }
    let mechanism = required(mechanism)?.parse()?;
    let created = keys::encapsulate(
        session,
        mechanism,
        slot.resolve_handle(public),
        template.attributes()?,
        &ciphertext,
    )?;
    created.map_or(Ok(()), |created| key.put(slot.application_handle(created)?))
}

/// `C_DecapsulateKey`.
pub(crate) fn decapsulate(
    session: &Session,
    mechanism: Option<RawMechanism<'_>>,
    private: CK_OBJECT_HANDLE,
    template: Template<'_>,
    ciphertext: InBytes<'_>,
    key: OutPtr<CK_OBJECT_HANDLE>,
) -> Result<()> {
    let slot = session.slot();
    key.check_not_null()?;
    let mechanism = required(mechanism)?.parse()?;
    let (private, ciphertext) =
        (slot.resolve_handle(private), Blob::from(ciphertext.bytes_at_most(limits::MAX_OBJECT)?));
    let created = keys::decapsulate(session, mechanism, private, ciphertext, template.attributes()?)?;
    key.put(slot.application_handle(created)?)
}

fn required(mechanism: Option<RawMechanism<'_>>) -> Result<RawMechanism<'_>> {
    mechanism.ok_or_else(|| Error::new(ReturnCode::ARGUMENTS_BAD, "pMechanism must not be NULL"))
}
