//! The algorithm identifiers of DSA and Diffie-Hellman keys, for both PKCS#8 and SubjectPublicKeyInfo.
//!
//! The parameters of such an identifier contain the key's group: the prime, the base and, except in PKCS #3,
//! the subprime, which is the order of the base.

use p256::pkcs8::der::asn1::{AnyRef, ObjectIdentifier, UintRef};
use p256::pkcs8::der::{self, Decode, Encode, Reader, SliceReader, Tag, Tagged};
use p256::pkcs8::spki::AlgorithmIdentifierRef;
use strongroom_model::{AttributeType, Attributes, KeyType};

use crate::key::key_number;

/// A key algorithm whose parameters are a SEQUENCE of the group's numbers.
pub(super) struct GroupAlgorithm {
    pub(super) key_type: KeyType,
    /// The name of the algorithm in error messages.
    name: &'static str,
    oid: ObjectIdentifier,
    /// The attributes that hold the group's numbers, in the order in which the numbers are encoded.
    numbers: &'static [AttributeType],
}

/// DSA (RFC 3279 section 2.3.2).
pub(super) const DSA: GroupAlgorithm = GroupAlgorithm {
    key_type: KeyType::Dsa,
    name: "DSA",
    oid: ObjectIdentifier::new_unwrap("1.2.840.10040.4.1"),
    numbers: &[AttributeType::PRIME, AttributeType::SUBPRIME, AttributeType::BASE],
};

/// PKCS #3 Diffie-Hellman.
const PKCS3_DH: GroupAlgorithm = GroupAlgorithm {
    key_type: KeyType::Dh,
    name: "Diffie-Hellman",
    oid: ObjectIdentifier::new_unwrap("1.2.840.113549.1.3.1"),
    numbers: &[AttributeType::PRIME, AttributeType::BASE],
};

/// X9.42 Diffie-Hellman (RFC 3279 section 2.3.3).
const X942_DH: GroupAlgorithm = GroupAlgorithm {
    key_type: KeyType::X942Dh,
    name: "Diffie-Hellman",
    oid: ObjectIdentifier::new_unwrap("1.2.840.10046.2.1"),
    numbers: &[AttributeType::PRIME, AttributeType::BASE, AttributeType::SUBPRIME],
};

impl GroupAlgorithm {
    pub(super) fn from_oid(oid: ObjectIdentifier) -> Option<Self> {
        [DSA, PKCS3_DH, X942_DH].into_iter().find(|algorithm| algorithm.oid == oid)
    }

    /// Returns the algorithm for the attributes of a parsed Diffie-Hellman key. Only X9.42 keys have a
    /// subprime.
    pub(super) fn for_dh_key(key: &Attributes) -> Self {
        if key.contains(AttributeType::SUBPRIME) { X942_DH } else { PKCS3_DH }
    }

    /// Encodes the group of a parsed key as an algorithm identifier, and passes the identifier to
    /// `encode_key`. The identifier borrows a local buffer, so it can't be returned.
    pub(super) fn with_identifier<T>(
        &self,
        key: &Attributes,
        encode_key: impl FnOnce(AlgorithmIdentifierRef<'_>) -> der::Result<T>,
    ) -> der::Result<T> {
        let mut numbers = Vec::new();
        for attribute in self.numbers {
            numbers.extend(UintRef::new(key_number(key, *attribute))?.to_der()?);
        }

        let parameters = Some(AnyRef::new(Tag::Sequence, &numbers)?);
        encode_key(AlgorithmIdentifierRef { oid: self.oid, parameters })
    }

    /// Decodes the group in the parameters of an algorithm identifier. Returns `None` if the parameters are
    /// missing or malformed.
    pub(super) fn decode_group(&self, parameters: Option<AnyRef<'_>>) -> Option<Attributes> {
        let parameters = parameters?;
        if parameters.tag() != Tag::Sequence {
            return None;
        }

        let mut reader = SliceReader::new(parameters.value()).ok()?;
        let mut group = Attributes::new();
        for attribute in self.numbers {
            group.set(*attribute, UintRef::decode(&mut reader).ok()?.as_bytes());
        }

        // Trailing data is an error only for DSA. Diffie-Hellman parameters may end with optional fields,
        // which are ignored.
        if self.key_type == KeyType::Dsa {
            reader.finish().ok()?;
        }
        Some(group)
    }

    /// Returns the error message for parameters that [`Self::decode_group`] rejects.
    pub(super) fn invalid_group_message(&self) -> String {
        format!("the group isn't one of {}", self.name)
    }
}
