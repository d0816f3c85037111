//! Key wrapping with associated data: PKCS#11 3.2, section 5.18, `C_WrapKeyAuthenticated`, and section 6.13, "Authenticated Wrap".

use strongroom_model::algorithm_sizes::GENERATED_IV;
use strongroom_model::{
    Attributes, Blob, Error, Handle, Mechanism, MechanismType, Result, ReturnCode, limits,
};

use super::message_cipher::seal;
use super::nonces::Nonces;
use super::{Nodes, keys};
use crate::abi::params::message::{Generator, MessageParams, invalid_params};
use crate::abi::params::{MAX_AAD, ParsedMechanism};
use crate::abi::{InBytes, OutBytes, RawMechanism};

/// The parameters of `C_WrapKey` and `C_UnwrapKey` for the same ciphers: `CK_GCM_WRAP_PARAMS` or `CK_CCM_WRAP_PARAMS`.
pub(super) struct WrapParams {
    kind: MechanismType,
    message: MessageParams,
    associated: Blob,
}

impl WrapParams {
    /// Reads the parameters. Returns `None` for a mechanism with other ones.
    pub(super) fn read(mechanism: RawMechanism<'_>) -> Result<Option<Self>> {
        Ok(mechanism.wrap_params()?.map(|(message, associated)| Self {
            kind: mechanism.kind(),
            message,
            associated,
        }))
    }

    /// `C_WrapKey`. As [`wrap`], with the tag after the wrapped key.
    pub(super) fn wrap(&self, nodes: &dyn Nodes, keys: (Handle, Handle), out: &OutBytes) -> Result<()> {
        let (nonce, wrapped) = sealed(nodes, self.kind, &self.message, &self.associated, keys)?;
        if out.negotiate_len(wrapped.len())? {
            self.message.put_nonce(&nonce)?;
            out.fill(&wrapped)?;
        }
        Ok(())
    }

    /// Returns the mechanism for `C_UnwrapKey`.
    pub(super) fn to_unwrap(&self) -> Result<ParsedMechanism> {
        parsed(self.kind, &self.message, self.message.nonce()?, &self.associated, 0)
    }
}

/// `C_WrapKeyAuthenticated`. Wraps the key even if the application asks only for the length, and then returns neither
/// nonce nor tag.
pub(super) fn wrap(
    nodes: &dyn Nodes,
    mechanism: RawMechanism<'_>,
    keys: (Handle, Handle),
    associated: InBytes<'_>,
    out: &OutBytes,
) -> Result<()> {
    out.capacity()?;
    let associated = associated.bytes_at_most(MAX_AAD)?;
    let (kind, message) = (mechanism.kind(), mechanism.message_params()?);
    let (nonce, wrapped) = sealed(nodes, kind, &message, associated, keys)?;
    let len = wrapped.len().checked_sub(message.tag_len()).ok_or(ReturnCode::DEVICE_ERROR)?;
    if !out.negotiate_len(len)? {
        return Ok(());
    }
    message.put_nonce(&nonce)?;
    seal(&message, &wrapped, out)
}

/// Wraps a key. Returns the nonce, and the wrapped key with its tag.
fn sealed(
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
    let whole = message.nonce()?.len() == GENERATED_IV && message.fixed_bits == 0;
    // Without a nonce, the node generates one and returns it before the wrapped key. The profile `strict` requires that.
    let by_node = kind == MechanismType::AES_GCM && message.generator == Generator::Random && whole;
    let nonce = if by_node { Blob::new() } else { Nonces::default().next(nodes, message)? };
    let wrapped = keys::wrap(nodes, parsed(kind, message, nonce.clone(), associated, 0)?, wrapping, key)?;
    if !by_node {
        return Ok((nonce, wrapped));
    }
    let (nonce, wrapped) = wrapped.split_at_checked(GENERATED_IV).ok_or(ReturnCode::DEVICE_ERROR)?;
    Ok((Blob::from(nonce), Blob::from(wrapped)))
}

/// `C_UnwrapKeyAuthenticated`.
pub(super) fn unwrap(
    nodes: &dyn Nodes,
    mechanism: RawMechanism<'_>,
    unwrapping: Handle,
    [wrapped, associated]: [InBytes<'_>; 2],
    template: Attributes,
) -> Result<Handle> {
    let (wrapped, associated) = (wrapped.bytes()?, associated.bytes_at_most(MAX_AAD)?);
    let (kind, message) = (mechanism.kind(), mechanism.message_params()?);
    if wrapped.len() > limits::MAX_OBJECT {
        return Err(ReturnCode::WRAPPED_KEY_LEN_RANGE.into());
    }
    let parsed = parsed(kind, &message, message.nonce()?, associated, wrapped.len() as u64)?;
    let mut sealed = Blob::from(wrapped);
    sealed.extend(&message.tag()?);
    keys::unwrap(nodes, parsed, unwrapping, sealed, template)
}

fn parsed(
    kind: MechanismType,
    message: &MessageParams,
    nonce: Blob,
    associated: &[u8],
    len: u64,
) -> Result<ParsedMechanism> {
    let spec = kind.spec().ok_or_else(|| Error::from(ReturnCode::MECHANISM_INVALID))?;
    Ok(ParsedMechanism {
        mechanism: Mechanism { kind, params: message.to_params(nonce, associated, len) },
        spec,
    })
}
