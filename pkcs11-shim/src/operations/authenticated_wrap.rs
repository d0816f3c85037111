//! Wraps and unwraps keys with an AEAD cipher and associated data.
//!
//! PKCS#11 3.2 has two forms of this: `C_WrapKeyAuthenticated` (section 5.18), which returns the tag
//! separately, and `C_WrapKey` with special parameters (section 6.13, "Authenticated Wrap"), which appends
//! the tag.

use strongroom_model::algorithm_sizes::GENERATED_IV;
use strongroom_model::{Attributes, Blob, Handle, Mechanism, MechanismType, Result, ReturnCode};

use super::message_cipher::{append_tag, put_ciphertext_and_tag};
use super::nonces::NonceGenerator;
use super::{Nodes, keys};
use crate::abi::params::message::{Generator, MessageParams, invalid_params};
use crate::abi::params::{MAX_AAD, ParsedMechanism};
use crate::abi::{InBytes, OutBytes, RawMechanism};

/// The `CK_GCM_WRAP_PARAMS` or `CK_CCM_WRAP_PARAMS` of a call to `C_WrapKey` or `C_UnwrapKey`.
pub(super) struct WrapParams {
    kind: MechanismType,
    message: MessageParams,
    associated: Blob,
}

impl WrapParams {
    /// Reads the mechanism's parameters. Returns `None` if they are any other structure.
    pub(super) fn read(mechanism: RawMechanism<'_>) -> Result<Option<Self>> {
        let Some((message, associated)) = mechanism.wrap_params()? else { return Ok(None) };
        Ok(Some(Self { kind: mechanism.kind(), message, associated }))
    }

    /// Implements `C_WrapKey`, whose output is the wrapped key followed by the tag. `keys` are the wrapping
    /// key and the key to wrap.
    pub(super) fn wrap(&self, nodes: &dyn Nodes, keys: (Handle, Handle), out: &OutBytes) -> Result<()> {
        let (nonce, wrapped) = wrap_with_nonce(nodes, self.kind, &self.message, &self.associated, keys)?;
        if !out.negotiate_len(wrapped.len())? {
            return Ok(());
        }

        self.message.put_nonce(&nonce)?;
        out.fill(&wrapped)
    }

    /// Returns the mechanism to send to a node for `C_UnwrapKey`.
    pub(super) fn to_unwrap_mechanism(&self) -> Result<ParsedMechanism> {
        node_mechanism(self.kind, &self.message, self.message.nonce()?, &self.associated, 0)
    }
}

/// Implements `C_WrapKeyAuthenticated`. `keys` are the wrapping key and the key to wrap.
///
/// A length query also wraps the key, but returns neither the nonce nor the tag.
pub(super) fn wrap(
    nodes: &dyn Nodes,
    mechanism: RawMechanism<'_>,
    keys: (Handle, Handle),
    associated: InBytes<'_>,
    out: &OutBytes,
) -> Result<()> {
    // This rejects a null pointer to the length before any request is sent.
    out.capacity()?;
    let associated = associated.bytes_at_most(MAX_AAD)?;
    let message = mechanism.message_params()?;

    let (nonce, wrapped) = wrap_with_nonce(nodes, mechanism.kind(), &message, associated, keys)?;
    let len_without_tag = wrapped.len().checked_sub(message.tag_len()).ok_or(ReturnCode::DEVICE_ERROR)?;
    if !out.negotiate_len(len_without_tag)? {
        return Ok(());
    }

    message.put_nonce(&nonce)?;
    put_ciphertext_and_tag(&message, &wrapped, out)
}

/// Implements `C_UnwrapKeyAuthenticated`, and returns the new key's handle.
pub(super) fn unwrap(
    nodes: &dyn Nodes,
    mechanism: RawMechanism<'_>,
    unwrapping: Handle,
    [wrapped, associated]: [InBytes<'_>; 2],
    template: Attributes,
) -> Result<Handle> {
    let wrapped = wrapped.bytes()?;
    let associated = associated.bytes_at_most(MAX_AAD)?;
    let message = mechanism.message_params()?;
    keys::check_wrapped_len(wrapped)?;

    let parsed =
        node_mechanism(mechanism.kind(), &message, message.nonce()?, associated, wrapped.len() as u64)?;
    keys::unwrap(nodes, parsed, unwrapping, append_tag(wrapped, &message)?, template)
}

/// Chooses the nonce and wraps a key. Returns the nonce, and the wrapped key followed by its tag.
fn wrap_with_nonce(
    nodes: &dyn Nodes,
    kind: MechanismType,
    message: &MessageParams,
    associated: &[u8],
    (wrapping, key): (Handle, Handle),
) -> Result<(Blob, Blob)> {
    message.check_generator()?;
    if matches!(message.generator, Generator::Counter | Generator::CounterXor) {
        return Err(invalid_params("can't use a counter for the nonces of wrapped keys: use random ones"));
    }

    // A fully random 12-byte GCM nonce is left to the node, because the `strict` profile requires that. The
    // node generates a nonce if the request has none, and returns it in front of the wrapped key.
    let is_unconstrained = message.nonce()?.len() == GENERATED_IV && message.fixed_bits == 0;
    let node_generates_nonce =
        kind == MechanismType::AES_GCM && message.generator == Generator::Random && is_unconstrained;
    let nonce =
        if node_generates_nonce { Blob::new() } else { NonceGenerator::default().next(nodes, message)? };

    let parsed = node_mechanism(kind, message, nonce.clone(), associated, 0)?;
    let wrapped = keys::wrap(nodes, parsed, wrapping, key)?;
    if !node_generates_nonce {
        return Ok((nonce, wrapped));
    }

    let (nonce, wrapped) = wrapped.split_at_checked(GENERATED_IV).ok_or(ReturnCode::DEVICE_ERROR)?;
    Ok((Blob::from(nonce), Blob::from(wrapped)))
}

/// Builds the mechanism for a request, with the regular parameters that nodes expect for the cipher.
fn node_mechanism(
    kind: MechanismType,
    message: &MessageParams,
    nonce: Blob,
    associated: &[u8],
    len: u64,
) -> Result<ParsedMechanism> {
    let spec = kind.spec().ok_or(ReturnCode::MECHANISM_INVALID)?;
    let params = message.to_params(nonce, associated, len);
    Ok(ParsedMechanism { mechanism: Mechanism { kind, params }, spec })
}
