//! RSA: keys, signatures and encryption.

mod encrypt;
mod generate;
mod hybrid;
mod numbers;
mod pkcs1;
pub(crate) mod prepared;
mod prime_search;
mod recover;
mod sign;
mod x931;

use std::fmt;
use std::sync::Arc;

use strongroom_model::{Algorithm, AttributeType, Attributes, Blob, Error, Hash, Result, ReturnCode};
use zeroize::Zeroizing;

use encrypt::{check_encryption, decrypt, encrypt};
use recover::recover;
use sign::{check_signing, sign, verify};

use crate::ffi::bignum::Number;
use crate::ffi::rsa::{PrivateNumbers, RsaKey};
use crate::operations::family::{AlgorithmFamily, Job, Order, no_params};
use crate::operations::one_shot::{Input, recoded};
use crate::operations::stream::StreamKind;
use crate::{Key, KeyPair, digest};

/// The smallest modulus of a public key in bits. Old signatures can be verified with it.
pub(crate) const MIN_PUBLIC_BITS: u32 = 512;
/// The largest modulus in bits.
pub(crate) const MAX_BITS: u32 = 8192;

/// RSA: keys, signatures, encryption, and the wrapping of keys by encryption.
pub(crate) struct Rsa;

impl AlgorithmFamily for Rsa {
    fn sign(&self, job: &Job<'_>, input: Input<'_>) -> Result<Blob> {
        match job.key {
            Key::RsaPrivate(key) => sign(key, job.spec, job.params, input),
            _ => Err(job.wrong_key()),
        }
    }

    fn verify(&self, job: &Job<'_>, input: Input<'_>, signature: &[u8]) -> Result<()> {
        match job.key {
            Key::RsaPublic(key) => verify(key, job.spec, job.params, input, signature),
            _ => Err(job.wrong_key()),
        }
    }

    fn recover(&self, job: &Job<'_>, signature: &[u8]) -> Result<Blob> {
        match job.key {
            Key::RsaPublic(key) => recover(key, job.spec, job.params, signature),
            _ => Err(job.wrong_key()),
        }
    }

    fn encrypt(&self, job: &Job<'_>, data: &[u8]) -> Result<Blob> {
        match job.key {
            Key::RsaPublic(key) => encrypt(key, job.spec, job.params, data),
            _ => Err(job.wrong_key()),
        }
    }

    fn decrypt(&self, job: &Job<'_>, data: &[u8]) -> Result<Blob> {
        match job.key {
            Key::RsaPrivate(key) => decrypt(key, job.spec, job.params, data, &[]),
            _ => Err(job.wrong_key()),
        }
    }

    fn wrap(&self, job: &Job<'_>, plain: &[u8]) -> Result<Blob> {
        let wrapped = match (job.spec.algorithm, job.key) {
            (Algorithm::RsaAesKeyWrap, Key::RsaPublic(key)) => hybrid::wrap(key, job.params, plain),
            _ => self.encrypt(job, plain),
        };
        wrapped.map_err(|error| match error.code {
            ReturnCode::KEY_SIZE_RANGE => recoded(error, ReturnCode::WRAPPING_KEY_SIZE_RANGE),
            ReturnCode::DATA_LEN_RANGE => recoded(error, ReturnCode::KEY_SIZE_RANGE),
            ReturnCode::DATA_INVALID => recoded(error, ReturnCode::KEY_NOT_WRAPPABLE),
            _ => error,
        })
    }

    fn unwrap(&self, job: &Job<'_>, wrapped: &[u8], lengths: &[usize]) -> Result<Blob> {
        let Key::RsaPrivate(key) = job.key else { return Err(job.wrong_key()) };
        let plain = match job.spec.algorithm {
            Algorithm::RsaAesKeyWrap => hybrid::unwrap(key, job.params, wrapped),
            _ => decrypt(key, job.spec, job.params, wrapped, lengths),
        };
        plain.map_err(|error| match error.code {
            ReturnCode::KEY_SIZE_RANGE => recoded(error, ReturnCode::UNWRAPPING_KEY_SIZE_RANGE),
            ReturnCode::ENCRYPTED_DATA_LEN_RANGE => recoded(error, ReturnCode::WRAPPED_KEY_LEN_RANGE),
            ReturnCode::ENCRYPTED_DATA_INVALID => recoded(error, ReturnCode::WRAPPED_KEY_INVALID),
            _ => error,
        })
    }

    fn generate_pair(&self, order: &Order<'_>, public_template: &Attributes) -> Result<KeyPair> {
        no_params(order.params)?;
        generate::pair(public_template)
    }

    fn check(&self, kind: StreamKind, job: &Job<'_>) -> Result<()> {
        match (kind, job.key) {
            (StreamKind::Encrypt, Key::RsaPublic(_)) | (StreamKind::Decrypt, Key::RsaPrivate(_)) => {
                check_encryption(job.spec, job.params)
            }
            (StreamKind::Sign, Key::RsaPrivate(key)) => check_signing(key.public(), job.spec, job.params),
            (StreamKind::Verify, Key::RsaPublic(key)) => check_signing(key, job.spec, job.params),
            _ => Err(job.wrong_key()),
        }
    }
}

/// An RSA private key.
#[derive(Clone)]
pub struct RsaPrivate {
    public: RsaPublic,
    /// The SHA-256 of the private exponent, which generates the messages for wrong PKCS #1 v1.5 padding.
    rejection: Arc<Zeroizing<Vec<u8>>>,
}

/// An RSA public key.
#[derive(Clone)]
pub struct RsaPublic {
    key: Arc<RsaKey>,
    modulus: Arc<[u8]>,
    exponent: Arc<[u8]>,
    bits: u32,
}

impl fmt::Debug for RsaPrivate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RsaPrivate({} bits)", self.bits())
    }
}

impl fmt::Debug for RsaPublic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RsaPublic({} bits)", self.bits)
    }
}

impl RsaPrivate {
    pub(crate) fn from_attributes(attributes: &Attributes) -> Result<Self> {
        Self::from_numbers(&numbers::complete(attributes)?)
    }

    fn from_numbers(numbers: &PrivateNumbers) -> Result<Self> {
        let key = RsaKey::from_private(numbers).map_err(|_| numbers::inconsistent())?;
        let exponent = numbers.d.to_padded(key.size())?;
        let rejection = Zeroizing::new(digest::digest(Hash::Sha256, &[&exponent]));
        let public = RsaPublic::new(key, &numbers.n, &numbers.e);
        Ok(Self { public, rejection: Arc::new(rejection) })
    }

    /// Returns the length of the modulus in bits.
    pub fn bits(&self) -> u32 {
        self.public.bits
    }

    /// Returns the public numbers. The contained key can also do private operations.
    pub(crate) fn public(&self) -> &RsaPublic {
        &self.public
    }

    /// Creates a separate public key, which can't do private operations.
    pub(crate) fn to_public(&self) -> Result<RsaPublic> {
        let (n, e) = (Number::from_bytes(&self.public.modulus)?, Number::from_bytes(&self.public.exponent)?);
        Ok(RsaPublic::new(RsaKey::from_public(&n, &e)?, &n, &e))
    }

    /// Returns all eight numbers as attributes.
    pub(crate) fn attributes(&self) -> Result<Attributes> {
        Ok(numbers::attributes(&self.public.key.private_numbers()?))
    }

    /// Applies the private operation without padding to a number below the modulus. `input` is as long as the modulus.
    fn private(&self, input: &[u8]) -> Result<Blob> {
        // AWS-LC refuses 0, 1 and n-1, which the operation doesn't change. Everybody can see that in the ciphertext, so the
        // shorter time reveals nothing.
        let (last, head) = input.split_last().ok_or(ReturnCode::ARGUMENTS_BAD)?;
        let (modulus_last, modulus_head) =
            self.public.modulus.split_last().ok_or(ReturnCode::ARGUMENTS_BAD)?;
        let trivial = (*last <= 1 && head.iter().all(|byte| *byte == 0))
            || (head == modulus_head && *last == modulus_last - 1);
        if trivial { Ok(Blob::from(input)) } else { Ok(self.public.key.private(input)?) }
    }
}

impl RsaPublic {
    pub(crate) fn from_attributes(attributes: &Attributes) -> Result<Self> {
        let (n, e) = (
            numbers::required(attributes, AttributeType::MODULUS)?,
            numbers::required(attributes, AttributeType::PUBLIC_EXPONENT)?,
        );
        numbers::check_public(&n, &e)?;
        let key = RsaKey::from_public(&n, &e).map_err(|_| numbers::inconsistent())?;
        Ok(Self::new(key, &n, &e))
    }

    fn new(key: RsaKey, n: &Number, e: &Number) -> Self {
        let (modulus, exponent) = (n.to_bytes(), e.to_bytes());
        Self {
            key: Arc::new(key),
            modulus: modulus[..].into(),
            exponent: exponent[..].into(),
            bits: n.bits(),
        }
    }

    /// Returns the length of the modulus in bits.
    pub fn bits(&self) -> u32 {
        self.bits
    }

    /// Returns the modulus, without leading zeros.
    pub(crate) fn modulus(&self) -> &[u8] {
        &self.modulus
    }

    /// Returns the public exponent, without leading zeros.
    pub(crate) fn exponent(&self) -> &[u8] {
        &self.exponent
    }

    /// Returns whether this key signed a message with this digest (RSASSA-PKCS1-v1_5).
    pub(crate) fn verifies_digest(&self, hash: Hash, digest: &[u8], signature: &[u8]) -> bool {
        let block = pkcs1::block_type_1(&pkcs1::digest_info(hash, digest), self.len());
        signature.len() == self.len()
            && self.key.public(signature).is_ok_and(|recovered| recovered[..] == block[..])
    }

    /// Returns the length of the modulus in bytes.
    fn len(&self) -> usize {
        self.key.size()
    }

    /// Pads data for raw RSA with leading zeros to the length of the modulus. The number must be less than the modulus (PKCS#11
    /// 3.2 section 6.1.12).
    fn pad_raw(&self, data: &[u8]) -> Result<Blob> {
        let Some(zeros) = self.len().checked_sub(data.len()) else {
            return Err(Error::new(
                ReturnCode::DATA_LEN_RANGE,
                format!("raw RSA takes up to {} bytes, not {}", self.len(), data.len()),
            ));
        };
        let mut padded = Blob::zeroed(self.len());
        padded[zeros..].copy_from_slice(data);
        if padded[..] < self.modulus[..] {
            Ok(padded)
        } else {
            Err(Error::new(ReturnCode::DATA_INVALID, "the data isn't less than the modulus"))
        }
    }
}

/// Returns the two numbers of a public key as attributes.
pub(crate) fn public_attributes(key: &RsaPublic) -> Attributes {
    Attributes::new()
        .with(AttributeType::MODULUS, key.modulus())
        .with(AttributeType::PUBLIC_EXPONENT, key.exponent())
}
