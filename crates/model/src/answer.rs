//! Results that are correct but rare. A fault plan, the user's list of failures to inject, can force such a
//! result to expose callers that don't expect it.

use serde::{Deserialize, Serialize};

use crate::function::Operation;
use crate::{Algorithm, AwsService, Blob, Function, MechanismType};

/// The maximum number of attempts to get an unusual signature. One signature in 512 qualifies, so the chance
/// that all attempts fail is below 2^-56.
const MAX_SIGNING_ATTEMPTS: usize = 20_000;

/// A result that the standards allow, but that tests hardly ever encounter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UnusualAnswer {
    /// An ECDSA signature whose `r` starts with a zero byte, so that its DER encoding is shorter than normal.
    LeadingZeroR,
    /// The same for the signature's `s`.
    LeadingZeroS,
    /// A list or a search returns one item, although the caller requested more.
    ShortPage,
    /// The slot list starts with an empty slot and an uninitialized token, instead of the application's
    /// token.
    OtherSlot,
}

impl UnusualAnswer {
    /// All unusual answers.
    pub const ALL: [Self; 4] = [Self::LeadingZeroR, Self::LeadingZeroS, Self::ShortPage, Self::OtherSlot];

    /// Returns the name that fault plans use for this answer.
    pub const fn name(self) -> &'static str {
        match self {
            Self::LeadingZeroR => "leading-zero",
            Self::LeadingZeroS => "leading-zero-s",
            Self::ShortPage => "short-page",
            Self::OtherSlot => "other-slot",
        }
    }

    /// Returns whether a PKCS#11 function or an AWS operation can return this answer.
    pub fn suits_function(self, name: &str) -> bool {
        match Function::named(name) {
            Some(function) => self.suits_pkcs11_function(function),
            None => self.suits_aws_operation(name),
        }
    }

    fn suits_pkcs11_function(self, function: Function) -> bool {
        match self {
            Self::LeadingZeroR | Self::LeadingZeroS => {
                function.operation() == Some(Operation::Sign) && function.gives_result()
            }
            Self::ShortPage => function == Function::C_FindObjects,
            Self::OtherSlot => function == Function::C_GetSlotList,
        }
    }

    fn suits_aws_operation(self, name: &str) -> bool {
        match self {
            Self::LeadingZeroR | Self::LeadingZeroS => name == "kms:Sign",
            Self::ShortPage => AwsService::of(name).is_some_and(|service| service.paged.contains(&name)),
            Self::OtherSlot => false,
        }
    }

    /// Returns whether a call with `mechanism` can return this answer. Unusual signatures need ECDSA.
    pub fn suits_mechanism(self, mechanism: Option<MechanismType>) -> bool {
        let algorithm = mechanism.and_then(MechanismType::spec).map(|spec| spec.algorithm);
        !self.is_signature() || algorithm == Some(Algorithm::Ecdsa)
    }

    /// Returns whether the answer is a signature. Such an answer is produced where the signing happens, with
    /// [`Self::sign`].
    pub const fn is_signature(self) -> bool {
        matches!(self, Self::LeadingZeroR | Self::LeadingZeroS)
    }

    /// Calls `sign` repeatedly until the signature has the unusual form `answer`.
    ///
    /// Signs only once if `answer` is `None` or doesn't apply to `mechanism`. `sign` must return signatures
    /// in the PKCS#11 format: `r`, followed by `s`.
    ///
    /// # Errors
    ///
    /// Returns the first error of `sign`.
    pub fn sign<E>(
        answer: Option<Self>,
        mechanism: MechanismType,
        mut sign: impl FnMut() -> Result<Blob, E>,
    ) -> Result<Blob, E> {
        if let Some(answer) = answer
            && answer.is_signature()
            && answer.suits_mechanism(Some(mechanism))
        {
            for _ in 0..MAX_SIGNING_ATTEMPTS {
                let signature = sign()?;
                if answer.matches_signature(&signature) {
                    return Ok(signature);
                }
            }
        }

        sign()
    }

    fn matches_signature(self, signature: &[u8]) -> bool {
        let (r, s) = signature.split_at(signature.len() / 2);
        let integer = if self == Self::LeadingZeroR { r } else { s };

        // The zero must be followed by a byte below 0x80. Otherwise DER would keep the zero, and the integer
        // wouldn't be short enough to expose a caller that mishandles short integers.
        matches!(integer, [0, ..0x80, ..])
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
