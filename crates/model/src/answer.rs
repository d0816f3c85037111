//! Answers that are correct but rare, which a fault plan can ask for.

use serde::{Deserialize, Serialize};

use crate::function::Operation;
use crate::{Algorithm, AwsService, Blob, Function, MechanismType};

/// One signature of 512 has the wanted bytes, so the chance that this many all lack them is below 2^-56.
const MAX_SIGNATURES: usize = 20_000;

/// An answer that the standards allow, and that tests hardly ever meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UnusualAnswer {
    /// An ECDSA signature whose `r` is a byte shorter in DER than usual.
    LeadingZeroR,
    /// The same for `s`.
    LeadingZeroS,
    /// A list or a search returns one item, although more were asked for.
    ShortPage,
    /// Slots that a program can't use come first in the list.
    OtherSlot,
}

impl UnusualAnswer {
    /// All answers.
    pub const ALL: [Self; 4] = [Self::LeadingZeroR, Self::LeadingZeroS, Self::ShortPage, Self::OtherSlot];

    /// Returns its name in fault plans.
    pub const fn name(self) -> &'static str {
        match self {
            Self::LeadingZeroR => "leading-zero",
            Self::LeadingZeroS => "leading-zero-s",
            Self::ShortPage => "short-page",
            Self::OtherSlot => "other-slot",
        }
    }

    /// Reports whether a function of PKCS#11 or AWS can give it.
    pub fn suits_function(self, name: &str) -> bool {
        match (self, Function::named(name)) {
            (Self::LeadingZeroR | Self::LeadingZeroS, Some(function)) => {
                function.operation() == Some(Operation::Sign) && function.gives_result()
            }
            (Self::LeadingZeroR | Self::LeadingZeroS, None) => name == "kms:Sign",
            (Self::ShortPage, Some(function)) => function == Function::C_FindObjects,
            (Self::ShortPage, None) => {
                AwsService::of(name).is_some_and(|service| service.paged.contains(&name))
            }
            (Self::OtherSlot, function) => function == Some(Function::C_GetSlotList),
        }
    }

    /// Reports whether a call with this mechanism can give it.
    pub fn suits_mechanism(self, mechanism: Option<MechanismType>) -> bool {
        let algorithm = mechanism.and_then(MechanismType::spec).map(|spec| spec.algorithm);
        !self.is_signature() || algorithm == Some(Algorithm::Ecdsa)
    }

    /// Reports whether it's a signature. Whoever signs gives those, and the module the other answers.
    pub const fn is_signature(self) -> bool {
        matches!(self, Self::LeadingZeroR | Self::LeadingZeroS)
    }

    /// Signs until the signature is the wanted answer. `sign` returns it as PKCS#11 does: `r`, then `s`.
    ///
    /// # Errors
    ///
    /// The first of `sign`.
    pub fn sign<E>(
        wanted: Option<Self>,
        mechanism: MechanismType,
        mut sign: impl FnMut() -> Result<Blob, E>,
    ) -> Result<Blob, E> {
        if let Some(wanted) = wanted
            && wanted.is_signature()
            && wanted.suits_mechanism(Some(mechanism))
        {
            for _ in 0..MAX_SIGNATURES {
                let signature = sign()?;
                if wanted.is_in(&signature) {
                    return Ok(signature);
                }
            }
        }

        sign()
    }

    fn is_in(self, signature: &[u8]) -> bool {
        let (r, s) = signature.split_at(signature.len() / 2);
        // DER keeps the zero before a byte from 0x80 on, which would hide the mistake.
        matches!(if self == Self::LeadingZeroR { r } else { s }, [0, ..0x80, ..])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ck;

    #[test]
    fn signing_repeats_only_ecdsa_until_the_number_is_short() {
        let signatures = [[1, 1, 1, 1], [0, 0x80, 0, 0x80], [1, 1, 0, 0x7f], [0, 0x7f, 1, 1]];
        let chosen = |wanted, mechanism| {
            let mut next = signatures.iter().map(|bytes| Blob::from(&bytes[..]));
            UnusualAnswer::sign(wanted, MechanismType(mechanism), || next.next().ok_or(())).unwrap().to_vec()
        };

        assert_eq!(chosen(Some(UnusualAnswer::LeadingZeroR), ck::CKM_ECDSA), signatures[3]);
        assert_eq!(chosen(Some(UnusualAnswer::LeadingZeroS), ck::CKM_ECDSA_SHA256), signatures[2]);
        assert_eq!(chosen(Some(UnusualAnswer::LeadingZeroR), ck::CKM_RSA_PKCS), signatures[0]);
        assert_eq!(chosen(None, ck::CKM_ECDSA), signatures[0]);
    }
}
