//! Verifies stateful hash-based signatures: HSS (RFC 8554), and XMSS and XMSS^MT (RFC 8391), with the
//! parameter sets of NIST SP 800-208 (PKCS#11 3.2 sections 6.65 and 6.66).
//!
//! Signing is deliberately unsupported. A private key must record which one-time keys it has used. If that
//! state were copied to several nodes or into a backup, a one-time key could sign twice, which breaks the
//! scheme's security.
//!
//! No well-maintained crate implements these algorithms, so the code is Strongroom's own. It handles no
//! secrets.

mod lms;
mod xmss;

use std::fmt;
use std::sync::Arc;

use strongroom_model::{
    AttributeType, Attributes, Error, Hash, KeyType, MechanismSpec, Result, ReturnCode, limits,
};

use crate::Key;
use crate::digest::digest;
use crate::ffi::shake::Shake;
use crate::operations::family::{AlgorithmFamily, Operation};
use crate::operations::one_shot::Input;
use crate::operations::stream::StreamKind;
use crate::post_quantum::parameter_set;

use lms::Hss;
use xmss::Xmss;

/// An HSS, XMSS or XMSS^MT public key.
#[derive(Clone)]
pub struct HashBasedPublic {
    key_type: KeyType,
    /// The encoded key. `new` has validated it, and each use parses it again.
    value: Arc<[u8]>,
}

impl fmt::Debug for HashBasedPublic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HashBasedPublic({:?})", self.key_type)
    }
}

impl HashBasedPublic {
    pub(crate) fn from_attributes(key_type: KeyType, attributes: &Attributes) -> Result<Self> {
        Self::new(key_type, parameter_set::public_value(attributes)?)
    }

    pub(crate) fn new(key_type: KeyType, value: &[u8]) -> Result<Self> {
        let is_valid = match key_type {
            KeyType::Hss => Hss::parse(value).is_some(),
            _ => Xmss::parse(value, key_type == KeyType::XmssMt).is_some(),
        };
        if !is_valid {
            return Err(Error::new(
                ReturnCode::ATTRIBUTE_VALUE_INVALID,
                format!("CKA_VALUE isn't a public key of {key_type:?} with a known parameter set"),
            ));
        }

        Ok(Self { key_type, value: value.into() })
    }

    /// Returns the encoded public key, as `CKA_VALUE` holds it.
    pub(crate) fn value(&self) -> &[u8] {
        &self.value
    }

    /// Returns the object identifier of the key's algorithm (RFC 9708 section 4, RFC 9802 section 4).
    pub(crate) fn oid(&self) -> &'static str {
        oid(self.key_type)
    }

    /// Returns the attributes that describe the key's parameters: `HSS_LEVELS`, `HSS_LMS_TYPE` and
    /// `HSS_LMOTS_TYPE` for HSS, or `PARAMETER_SET` for XMSS and XMSS^MT.
    pub(crate) fn attributes(&self) -> Attributes {
        let attributes = match self.key_type {
            KeyType::Hss => Hss::parse(&self.value).map(|key| {
                Attributes::new()
                    .with(AttributeType::HSS_LEVELS, u64::from(key.levels))
                    .with(AttributeType::HSS_LMS_TYPE, u64::from(key.top.lms_type))
                    .with(AttributeType::HSS_LMOTS_TYPE, u64::from(key.top.ots_type))
            }),
            _ => self.parse_xmss().map(|key| {
                Attributes::new().with(AttributeType::PARAMETER_SET, u64::from(key.parameter_set))
            }),
        };
        // `new` has checked that the key parses, so the fallback is unreachable.
        attributes.unwrap_or_default()
    }

    fn verify(&self, message: &[u8], signature: &[u8]) -> Result<()> {
        let is_valid = match self.key_type {
            KeyType::Hss => Hss::parse(&self.value).and_then(|key| key.verify(message, signature)),
            _ => self.parse_xmss().and_then(|key| key.verify(message, signature)),
        };
        // `None` means a malformed signature, which is reported like a wrong one.
        if is_valid == Some(true) { Ok(()) } else { Err(ReturnCode::SIGNATURE_INVALID.into()) }
    }

    fn parse_xmss(&self) -> Option<Xmss<'_>> {
        Xmss::parse(&self.value, self.key_type == KeyType::XmssMt)
    }
}

/// Looks up a hash-based key type by its object identifier in dotted form.
pub(crate) fn key_type_from_oid(dotted: &str) -> Option<KeyType> {
    [KeyType::Hss, KeyType::Xmss, KeyType::XmssMt].into_iter().find(|key_type| oid(*key_type) == dotted)
}

/// Returns the dotted object identifier of a hash-based key type. The fallback arm is for `KeyType::Xmss`.
const fn oid(key_type: KeyType) -> &'static str {
    match key_type {
        KeyType::Hss => "1.2.840.113549.1.9.16.3.17",
        KeyType::XmssMt => "1.3.6.1.5.5.7.6.35",
        _ => "1.3.6.1.5.5.7.6.34",
    }
}

/// The family of HSS, XMSS and XMSS^MT, which only verifies signatures.
pub(crate) struct HashBased;

impl AlgorithmFamily for HashBased {
    fn verify(&self, op: &Operation<'_>, input: Input<'_>, signature: &[u8]) -> Result<()> {
        self.check_stream(StreamKind::Verify, op)?;
        let Key::HashBasedPublic(key) = op.key else { return Err(op.wrong_key()) };
        key.verify(input.bytes(), signature)
    }

    fn check_stream(&self, kind: StreamKind, op: &Operation<'_>) -> Result<()> {
        op.check_no_params()?;
        match (kind, op.key) {
            (StreamKind::Verify, Key::HashBasedPublic(key)) if op.spec.key_type == Some(key.key_type) => {
                Ok(())
            }
            _ => Err(op.wrong_key()),
        }
    }

    /// Allows buffering the whole message. The message can't be hashed as it arrives, because the hash input
    /// starts with fields of the signature, and the signature arrives last.
    fn max_buffered_len(&self, _spec: &MechanismSpec) -> usize {
        limits::MAX_DATA
    }
}

/// A hash function of HSS or XMSS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Hasher {
    /// SHA-256, truncated to `len` bytes.
    Sha256 { len: usize },
    /// SHA-512, with its full output.
    Sha512,
    /// SHAKE128 with 32 bytes of output.
    Shake128,
    /// SHAKE256 with `len` bytes of output.
    Shake256 { len: usize },
}

impl Hasher {
    /// Returns the length of the output in bytes.
    const fn len(self) -> usize {
        match self {
            Self::Sha256 { len } | Self::Shake256 { len } => len,
            Self::Sha512 => 64,
            Self::Shake128 => 32,
        }
    }

    fn hash(self, parts: &[&[u8]]) -> Vec<u8> {
        match self {
            Self::Sha256 { len } => {
                let mut hash = digest(Hash::Sha256, parts);
                hash.truncate(len);
                hash
            }
            Self::Sha512 => digest(Hash::Sha512, parts),
            Self::Shake128 => shake(Shake::Shake128, parts, self.len()),
            Self::Shake256 { len } => shake(Shake::Shake256, parts, len),
        }
    }
}

/// Returns `len` bytes of SHAKE. Like [`digest`], panics only when memory is exhausted.
fn shake(variant: Shake, parts: &[&[u8]], len: usize) -> Vec<u8> {
    let mut out = vec![0; len];
    variant.hash_into(parts, &mut out).expect("memory for a digest");
    out
}

/// A cursor over the unread bytes of a key or a signature. Each method returns `None` if too few bytes
/// remain.
#[derive(Clone, Copy)]
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(len)?;
        self.0 = rest;
        Some(taken)
    }

    /// Reads a big-endian 32-bit integer.
    fn u32(&mut self) -> Option<u32> {
        self.take(4)?.try_into().ok().map(u32::from_be_bytes)
    }

    const fn is_empty(self) -> bool {
        self.0.is_empty()
    }
}
