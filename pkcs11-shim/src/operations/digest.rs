//! Message digests.

use strongroom_model::{
    AttributeType, Error, Handle, Hash, MechanismType, ObjectClass, Result, ReturnCode, Value, leniency,
};
use strongroom_wire::{AttributeResult, Request};

use super::hasher::Hasher;
use super::{ActiveOperation, Nodes, OperationInfo, Progress, Route};
use crate::abi::params::ParsedMechanism;
use crate::abi::{InBytes, OutBytes};

/// The computation of a digest.
#[derive(Clone)]
pub(crate) struct DigestOperation {
    kind: MechanismType,
    hasher: Hasher,
    /// True if there was data already.
    begun: bool,
}

impl DigestOperation {
    /// `C_DigestInit`.
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_INVALID` for a mechanism that doesn't compute a digest.
    pub(super) fn new(parsed: &ParsedMechanism) -> Result<Self> {
        let hash = Hash::from_mechanism(parsed.mechanism.kind).ok_or(ReturnCode::MECHANISM_INVALID)?;
        Ok(Self { kind: parsed.mechanism.kind, hasher: Hasher::new(hash), begun: false })
    }

    /// Continues from a saved state.
    pub(super) fn resumed(kind: MechanismType, hasher: Hasher, begun: bool) -> Self {
        Self { kind, hasher, begun }
    }

    /// Returns the mechanism.
    pub(super) fn kind(&self) -> MechanismType {
        self.kind
    }

    /// Returns the hasher.
    pub(super) fn hasher(&self) -> &Hasher {
        &self.hasher
    }

    /// Reports whether there was data already.
    pub(super) fn has_begun(&self) -> bool {
        self.begun
    }

    /// `C_Digest`: PKCS#11 3.2, section 5.12.
    pub(crate) fn single_part(&mut self, data: InBytes<'_>, out: &OutBytes) -> Result<Progress> {
        if self.begun && !leniency::is_enabled() {
            return Err(ReturnCode::OPERATION_ACTIVE.into());
        }
        if !out.negotiate_len(self.hasher.len())? {
            return Ok(Progress::Continues);
        }
        if self.begun {
            self.update(data)?;
            return self.finalize(out);
        }
        out.fill(&self.hasher.digest(data.bytes()?))?;
        Ok(Progress::Finished)
    }

    /// `C_DigestUpdate`.
    pub(crate) fn update(&mut self, data: InBytes<'_>) -> Result<Progress> {
        self.begun = true;
        self.hasher.update(data.bytes()?);
        Ok(Progress::Continues)
    }

    /// `C_DigestKey`. The module needs the key's value for it, so the key must be readable, except in
    /// SoftHSM's place.
    pub(crate) fn key(&mut self, nodes: &dyn Nodes, handle: Handle) -> Result<Progress> {
        let key = nodes.key(handle)?;
        let indigestible = || {
            Error::new(
                ReturnCode::KEY_INDIGESTIBLE,
                format!("object {handle} isn't a secret key with a readable value"),
            )
        };
        if key.class != ObjectClass::SecretKey && !leniency::is_enabled() {
            return Err(indigestible());
        }

        let mut types = vec![AttributeType::VALUE];
        // SoftHSM also digests keys that can't be read, except with MD5.
        if leniency::is_enabled() && self.kind != MechanismType::MD5 {
            types.push(AttributeType::DIGESTED_VALUE);
        }
        let answers =
            nodes.call(Route::Of(handle), &Request::GetAttributes { handle, types })?.into_attributes()?;
        let value = answers.iter().find_map(|answer| match answer {
            AttributeResult::Value(Value::Bytes(value)) => Some(value),
            _ => None,
        });
        let value = value.ok_or_else(indigestible)?;

        self.begun = true;
        self.hasher.update(value);
        Ok(Progress::Continues)
    }

    /// `C_DigestFinal`.
    pub(crate) fn finalize(&mut self, out: &OutBytes) -> Result<Progress> {
        if !out.negotiate_len(self.hasher.len())? {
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
