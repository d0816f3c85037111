//! The PKCS#11 functions that generate, wrap, unwrap, derive and encapsulate keys.
//!
//! This file reads the application's arguments and writes the results. `keys.rs` sends the requests.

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

/// Implements `C_GenerateKey`.
pub(crate) fn generate_key(
    session: &Session,
    mechanism: Option<RawMechanism<'_>>,
    template: Template<'_>,
    key: OutPtr<CK_OBJECT_HANDLE>,
) -> Result<()> {
    key.check_not_null()?;
    let (mechanism, outputs) = require_mechanism(mechanism)?.parse_with_outputs()?;

    let created = keys::generate(session, mechanism, template.attributes()?)?;
    put_keys(session.slot(), &key, &outputs, created)
}

/// Implements `C_GenerateKeyPair`.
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

    let mechanism = require_mechanism(mechanism)?.parse()?;
    let (public, private) =
        keys::generate_pair(session, mechanism, public.attributes()?, private.attributes()?)?;

    public_key.put(slot.application_handle(public)?)?;
    private_key.put(slot.application_handle(private)?)
}

/// Implements `C_WrapKey`.
pub(crate) fn wrap_key(
    session: &Session,
    mechanism: Option<RawMechanism<'_>>,
    wrapping: CK_OBJECT_HANDLE,
    key: CK_OBJECT_HANDLE,
    out: OutBytes,
) -> Result<()> {
    let slot = session.slot();
    out.check_len_not_null()?;
    let mechanism = require_mechanism(mechanism)?;
    if let Some(params) = WrapParams::read(mechanism)? {
        return params.wrap(session, slot.resolve_handle(wrapping), slot.resolve_handle(key), &out);
    }

    let mut parsed = mechanism.parse()?;
    let iv_writeback = IvWriteback::take(session.device(), Operation::Wrap, &mut parsed, mechanism)?;
    let mut wrapped = keys::wrap(session, parsed, slot.resolve_handle(wrapping), slot.resolve_handle(key))?;

    if let Some(iv_writeback) = iv_writeback {
        // The node's output starts with the IV that it has generated. A length query must not write that IV
        // to `pIv`, because the device may require `pIv` to be all zeros in the call that follows.
        if out.negotiate_len(wrapped.len().saturating_sub(GENERATED_IV))?.is_length_query() {
            return Ok(());
        }
        wrapped = iv_writeback.deliver(&wrapped)?;
    }
    out.fill(&wrapped)
}

/// Implements `C_UnwrapKey`.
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
    let mechanism = require_mechanism(mechanism)?;
    let mechanism = match WrapParams::read(mechanism)? {
        Some(params) => params.to_unwrap_mechanism()?,
        None => mechanism.parse()?,
    };

    let wrapped = wrapped.bytes()?;
    keys::check_wrapped_len(wrapped)?;

    let unwrapping = slot.resolve_handle(unwrapping);
    let created = keys::unwrap(session, mechanism, unwrapping, Blob::from(wrapped), template.attributes()?)?;
    key.put(slot.application_handle(created)?)
}

/// Implements `C_DeriveKey`. If the derivation fails, the handles of additional keys in the parameters are
/// set to `CK_INVALID_HANDLE`, as the standard requires.
pub(crate) fn derive_key(
    session: &Session,
    mechanism: Option<RawMechanism<'_>>,
    base: CK_OBJECT_HANDLE,
    template: Template<'_>,
    key: OutPtr<CK_OBJECT_HANDLE>,
) -> Result<()> {
    let slot = session.slot();
    let (mut parsed, outputs) = require_mechanism(mechanism)?.parse_with_outputs()?;

    // The parameters can refer to other keys by the application's handles, so translate those too.
    for handle in parsed.mechanism.params.keys_mut() {
        *handle = slot.resolve_handle(narrow(handle.0)?);
    }
    if outputs.returns_key() {
        key.check_not_null()?;
    }

    let derived = template
        .attributes()
        .and_then(|template| keys::derive(session, parsed, slot.resolve_handle(base), template))
        .and_then(|created| put_keys(slot, &key, &outputs, created));
    if derived.is_err() {
        outputs.invalidate_additional_keys()?;
    }
    derived
}

/// Writes the handles of created keys: the first handle to `key` if the mechanism uses that argument, and all
/// other handles to the outputs in the mechanism's parameters.
fn put_keys(
    slot: &Slot,
    key: &OutPtr<CK_OBJECT_HANDLE>,
    outputs: &ParamOutputs,
    created: CreatedKeys,
) -> Result<()> {
    let handles = created.keys.iter().map(|key| slot.application_handle(*key)).collect::<Result<Vec<_>>>()?;
    if !outputs.returns_key() {
        return outputs.fill(&handles, &created.output_data);
    }

    let (first, additional) = handles.split_first().ok_or(UnexpectedResponse)?;
    outputs.fill(additional, &created.output_data)?;
    key.put(*first)
}

/// Implements `C_WrapKeyAuthenticated`.
pub(crate) fn wrap_authenticated(
    session: &Session,
    mechanism: Option<RawMechanism<'_>>,
    wrapping: CK_OBJECT_HANDLE,
    key: CK_OBJECT_HANDLE,
    associated: InBytes<'_>,
    out: OutBytes,
) -> Result<()> {
    let slot = session.slot();
    let wrapping = slot.resolve_handle(wrapping);
    let key = slot.resolve_handle(key);
    authenticated_wrap::wrap(session, require_mechanism(mechanism)?, wrapping, key, associated, &out)
}

/// Implements `C_UnwrapKeyAuthenticated`.
pub(crate) fn unwrap_authenticated(
    session: &Session,
    mechanism: Option<RawMechanism<'_>>,
    unwrapping: CK_OBJECT_HANDLE,
    wrapped: InBytes<'_>,
    associated: InBytes<'_>,
    template: Template<'_>,
    key: OutPtr<CK_OBJECT_HANDLE>,
) -> Result<()> {
    let slot = session.slot();
    key.check_not_null()?;
    let mechanism = require_mechanism(mechanism)?;
    let template = template.attributes()?;

    let unwrapping = slot.resolve_handle(unwrapping);
    let created = authenticated_wrap::unwrap(session, mechanism, unwrapping, wrapped, associated, template)?;
    key.put(slot.application_handle(created)?)
}

/// Implements `C_EncapsulateKey`. A length query creates no key, so `key` may then be NULL.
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

    let mechanism = require_mechanism(mechanism)?.parse()?;
    let created = keys::encapsulate(
        session,
        mechanism,
        slot.resolve_handle(public),
        template.attributes()?,
        &ciphertext,
    )?;
    if let Some(created) = created {
        key.put(slot.application_handle(created)?)?;
    }
    Ok(())
}

/// Implements `C_DecapsulateKey`.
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
    let mechanism = require_mechanism(mechanism)?.parse()?;
    let private = slot.resolve_handle(private);
    let ciphertext = Blob::from(ciphertext.bytes_at_most(limits::MAX_OBJECT)?);

    let created = keys::decapsulate(session, mechanism, private, ciphertext, template.attributes()?)?;
    key.put(slot.application_handle(created)?)
}

fn require_mechanism(mechanism: Option<RawMechanism<'_>>) -> Result<RawMechanism<'_>> {
    mechanism.ok_or_else(|| Error::new(ReturnCode::ARGUMENTS_BAD, "pMechanism must not be NULL"))
}
