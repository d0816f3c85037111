//! Wraps and unwraps keys with an AEAD cipher and associated data.
//!
//! PKCS#11 3.2 has two forms of this. `C_WrapKeyAuthenticated` (section 5.18) returns the tag separately.
//! `C_WrapKey` with special parameters (section 6.13, "Authenticated Wrap") appends the tag to its output.

use strongroom_model::algorithm_sizes::GENERATED_IV;
use strongroom_model::{Attributes, Blob, Handle, Mechanism, MechanismType, Result, ReturnCode};

use super::message_cipher::{append_tag, put_ciphertext_and_tag};
use super::nonces::NonceGenerator;
use super::{Nodes, keys};
use crate::abi::params::message::{Generator, MessageParams, UNDECLARED_LEN, invalid_params};
use crate::abi::params::{MAX_AAD_LEN, ParsedMechanism};
use crate::abi::{InBytes, OutBytes, RawMechanism};

/// The `CK_GCM_WRAP_PARAMS` or `CK_CCM_WRAP_PARAMS` of a call to `C_WrapKey` or `C_UnwrapKey`.
pub(super) struct WrapParams {
    kind: MechanismType,
    params: MessageParams,
    associated: Blob,
}

/// The result of wrapping a key.
struct WrappedKey {
    nonce: Blob,
    /// The encrypted key, followed by the tag.
    output: Blob,
}

impl WrapParams {
    /// Reads the mechanism's parameters. Returns `None` if they are any other structure.
    pub(super) fn read(mechanism: RawMechanism<'_>) -> Result<Option<Self>> {
        let Some((params, associated)) = mechanism.wrap_params()? else { return Ok(None) };
        Ok(Some(Self { kind: mechanism.kind(), params, associated }))
    }

    /// Implements `C_WrapKey`, whose output is the wrapped key followed by the tag.
    pub(super) fn wrap(
        &self,
        nodes: &dyn Nodes,
        wrapping: Handle,
        key: Handle,
        out: &OutBytes,
    ) -> Result<()> {
        let WrappedKey { nonce, output } =
            wrap_with_nonce(nodes, self.kind, &self.params, &self.associated, wrapping, key)?;
        if out.negotiate_len(output.len())?.is_length_query() {
            return Ok(());
        }

        self.params.put_nonce(&nonce)?;
        out.fill(&output)
    }

    /// Returns the mechanism to send to a node for `C_UnwrapKey`.
    pub(super) fn to_unwrap_mechanism(&self) -> Result<ParsedMechanism> {
        node_mechanism(self.kind, &self.params, self.params.nonce()?, &self.associated, UNDECLARED_LEN)
    }
}

/// Implements `C_WrapKeyAuthenticated`.
///
/// A length query also wraps the key, but returns neither the nonce nor the tag.
pub(super) fn wrap(
    nodes: &dyn Nodes,
    mechanism: RawMechanism<'_>,
    wrapping: Handle,
    key: Handle,
    associated: InBytes<'_>,
    out: &OutBytes,
) -> Result<()> {
    out.check_len_not_null()?;
    let associated = associated.bytes_at_most(MAX_AAD_LEN)?;
    let params = mechanism.message_params()?;

    let WrappedKey { nonce, output } =
        wrap_with_nonce(nodes, mechanism.kind(), &params, associated, wrapping, key)?;
    let len_without_tag = output.len().checked_sub(params.tag_len()).ok_or(ReturnCode::DEVICE_ERROR)?;
    if out.negotiate_len(len_without_tag)?.is_length_query() {
        return Ok(());
    }

    params.put_nonce(&nonce)?;
    put_ciphertext_and_tag(&params, &output, out)
}

/// Implements `C_UnwrapKeyAuthenticated`, and returns the new key's handle.
pub(super) fn unwrap(
    nodes: &dyn Nodes,
    mechanism: RawMechanism<'_>,
    unwrapping: Handle,
    wrapped: InBytes<'_>,
    associated: InBytes<'_>,
    template: Attributes,
) -> Result<Handle> {
    let wrapped = wrapped.bytes()?;
    let associated = associated.bytes_at_most(MAX_AAD_LEN)?;
    let params = mechanism.message_params()?;
    keys::check_wrapped_len(wrapped)?;

    let parsed =
        node_mechanism(mechanism.kind(), &params, params.nonce()?, associated, wrapped.len() as u64)?;
    keys::unwrap(nodes, parsed, unwrapping, append_tag(wrapped, &params)?, template)
}

/// Chooses the nonce, and wraps `key` with the key `wrapping`.
fn wrap_with_nonce(
    nodes: &dyn Nodes,
    kind: MechanismType,
    params: &MessageParams,
    associated: &[u8],
    wrapping: Handle,
    key: Handle,
) -> Result<WrappedKey> {
    params.check_generator()?;
    if matches!(params.generator, Generator::Counter | Generator::CounterXor) {
        return Err(invalid_params("can't use a counter for the nonces of wrapped keys: use random ones"));
    }

    // The node generates a fully random 12-byte GCM nonce itself, because the `strict` profile accepts no
    // other source. It does so if the request has an empty nonce, and returns the generated nonce in front of
    // the wrapped key.
    let is_unconstrained = params.nonce()?.len() == GENERATED_IV && params.fixed_bits == 0;
    let node_generates_nonce =
        kind == MechanismType::AES_GCM && params.generator == Generator::Random && is_unconstrained;
    let nonce =
        if node_generates_nonce { Blob::new() } else { NonceGenerator::default().next(nodes, params)? };

    let parsed = node_mechanism(kind, params, nonce.clone(), associated, UNDECLARED_LEN)?;
    let output = keys::wrap(nodes, parsed, wrapping, key)?;
    if !node_generates_nonce {
        return Ok(WrappedKey { nonce, output });
    }

    let (nonce, output) = output.split_at_checked(GENERATED_IV).ok_or(ReturnCode::DEVICE_ERROR)?;
    Ok(WrappedKey { nonce: Blob::from(nonce), output: Blob::from(output) })
}

/// Builds the mechanism for a request. Nodes expect the cipher's regular parameters, such as `CK_GCM_PARAMS`.
fn node_mechanism(
    kind: MechanismType,
    params: &MessageParams,
    nonce: Blob,
    associated: &[u8],
    declared_len: u64,
) -> Result<ParsedMechanism> {
    let spec = kind.spec().ok_or(ReturnCode::MECHANISM_INVALID)?;
    let params = params.to_regular_params(nonce, associated, declared_len);
    Ok(ParsedMechanism { mechanism: Mechanism { kind, params }, spec })
}
