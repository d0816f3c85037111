//! Message digests, which the module computes itself without a request to a node.

use strongroom_model::{
    AttributeType, Error, Handle, Hash, MechanismType, ObjectClass, Result, ReturnCode, Value, leniency,
};
use strongroom_wire::{AttributeResult, Request};

use super::hasher::Hasher;
use super::{ActiveOperation, Nodes, OperationInfo, Progress, Route};
use crate::abi::params::ParsedMechanism;
use crate::abi::{InBytes, OutBytes};

/// An active digest operation.
#[derive(Clone)]
pub(crate) struct DigestOperation {
    pub(super) kind: MechanismType,
    pub(super) hasher: Hasher,
    /// Whether `C_DigestUpdate` or `C_DigestKey` has been called, which makes this a multi-part operation.
    pub(super) has_parts: bool,
}

impl DigestOperation {
    /// Starts the operation for `C_DigestInit`.
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_INVALID` for a mechanism that doesn't compute a digest.
    pub(super) fn new(parsed: &ParsedMechanism) -> Result<Self> {
        let hash = Hash::from_mechanism(parsed.mechanism.kind).ok_or(ReturnCode::MECHANISM_INVALID)?;
        Ok(Self { kind: parsed.mechanism.kind, hasher: Hasher::new(hash), has_parts: false })
    }

    /// Implements `C_Digest` (PKCS#11 3.2, section 5.12). In SoftHSM mode ([`leniency`]), it can also finish
    /// a multi-part digest.
    pub(crate) fn single_part(&mut self, data: InBytes<'_>, out: &OutBytes) -> Result<Progress> {
        if self.has_parts && !leniency::is_enabled() {
            return Err(ReturnCode::OPERATION_ACTIVE.into());
        }
        if out.negotiate_len(self.hasher.len())?.is_length_query() {
            return Ok(Progress::Continues);
        }

        if self.has_parts {
            self.update(data)?;
            return self.finalize(out);
        }
        out.fill(&self.hasher.digest(data.bytes()?))?;
        Ok(Progress::Finished)
    }

    /// Implements `C_DigestUpdate`.
    pub(crate) fn update(&mut self, data: InBytes<'_>) -> Result<Progress> {
        self.has_parts = true;
        self.hasher.update(data.bytes()?);
        Ok(Progress::Continues)
    }

    /// Implements `C_DigestKey`. The module reads the key's value from a node and hashes it. Outside SoftHSM
    /// mode, the key must therefore be a secret key that the application could read itself.
    pub(crate) fn update_with_key(&mut self, nodes: &dyn Nodes, handle: Handle) -> Result<Progress> {
        let key = nodes.key_info(handle)?;
        if key.class != ObjectClass::SecretKey && !leniency::is_enabled() {
            return Err(indigestible(handle));
        }

        let mut types = vec![AttributeType::VALUE];
        // SoftHSM also digests keys whose value is unreadable, except with MD5. The pseudo-attribute
        // `DIGESTED_VALUE` returns the value of such a key.
        if leniency::is_enabled() && self.kind != MechanismType::MD5 {
            types.push(AttributeType::DIGESTED_VALUE);
        }
        let results =
            nodes.call(Route::Of(handle), &Request::GetAttributes { handle, types })?.into_attributes()?;
        let value = results.iter().find_map(|result| match result {
            AttributeResult::Value(Value::Bytes(value)) => Some(value),
            _ => None,
        });
        let value = value.ok_or_else(|| indigestible(handle))?;

        self.update(InBytes::from_slice(value))
    }

    /// Implements `C_DigestFinal`.
    pub(crate) fn finalize(&mut self, out: &OutBytes) -> Result<Progress> {
        if out.negotiate_len(self.hasher.len())?.is_length_query() {
            return Ok(Progress::Continues);
        }

        out.fill(&self.hasher.clone().finish())?;
        Ok(Progress::Finished)
    }
}

impl ActiveOperation for DigestOperation {
    fn info(&self) -> OperationInfo {
        OperationInfo { mechanism: self.kind, key: None, signs_unhashed: false }
    }
}

fn indigestible(key: Handle) -> Error {
    Error::new(ReturnCode::KEY_INDIGESTIBLE, format!("object {key} isn't a secret key with a readable value"))
}
