//! RSA keys, and the dispatch of RSA mechanisms to the submodules that sign, encrypt, wrap and generate.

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
use crate::operations::family::{ANY_LEN, AlgorithmFamily, KeyGeneration, Operation, check_no_params};
use crate::operations::one_shot::{Input, with_code};
use crate::operations::stream::StreamKind;
use crate::{Key, KeyPair, digest};

/// The minimum size of a public key's modulus in bits. The limit is lower than for private keys, so that old
/// signatures can still be verified.
pub(crate) const MIN_PUBLIC_BITS: u32 = 512;
/// The maximum size of a modulus in bits.
pub(crate) const MAX_BITS: u32 = 8192;

/// The family of RSA signatures, encryption, key wrapping and key generation.
pub(crate) struct Rsa;

impl AlgorithmFamily for Rsa {
    fn sign(&self, op: &Operation<'_>, input: Input<'_>) -> Result<Blob> {
        let Key::RsaPrivate(key) = op.key else { return Err(op.wrong_key()) };
        sign(key, op.spec, op.params, input)
    }

    fn verify(&self, op: &Operation<'_>, input: Input<'_>, signature: &[u8]) -> Result<()> {
        let Key::RsaPublic(key) = op.key else { return Err(op.wrong_key()) };
        verify(key, op.spec, op.params, input, signature)
    }

    fn recover(&self, op: &Operation<'_>, signature: &[u8]) -> Result<Blob> {
        let Key::RsaPublic(key) = op.key else { return Err(op.wrong_key()) };
        recover(key, op.spec, op.params, signature)
    }

    fn encrypt(&self, op: &Operation<'_>, data: &[u8]) -> Result<Blob> {
        let Key::RsaPublic(key) = op.key else { return Err(op.wrong_key()) };
        encrypt(key, op.spec, op.params, data)
    }

    fn decrypt(&self, op: &Operation<'_>, data: &[u8]) -> Result<Blob> {
        let Key::RsaPrivate(key) = op.key else { return Err(op.wrong_key()) };
        decrypt(key, op.spec, op.params, data, ANY_LEN)
    }

    fn wrap(&self, op: &Operation<'_>, plain: &[u8]) -> Result<Blob> {
        let Key::RsaPublic(key) = op.key else { return Err(op.wrong_key()) };
        let wrapped = match op.spec.algorithm {
            Algorithm::RsaAesKeyWrap => hybrid::wrap(key, op.params, plain),
            _ => encrypt(key, op.spec, op.params, plain),
        };

        // Wrapping reuses the code for encryption, so its errors are translated to the codes of `C_WrapKey`.
        wrapped.map_err(|error| match error.code {
            ReturnCode::KEY_SIZE_RANGE => with_code(error, ReturnCode::WRAPPING_KEY_SIZE_RANGE),
            ReturnCode::DATA_LEN_RANGE => with_code(error, ReturnCode::KEY_SIZE_RANGE),
            ReturnCode::DATA_INVALID => with_code(error, ReturnCode::KEY_NOT_WRAPPABLE),
            _ => error,
        })
    }

    fn unwrap(&self, op: &Operation<'_>, wrapped: &[u8], allowed_lens: &[usize]) -> Result<Blob> {
        let Key::RsaPrivate(key) = op.key else { return Err(op.wrong_key()) };
        let plain = match op.spec.algorithm {
            Algorithm::RsaAesKeyWrap => hybrid::unwrap(key, op.params, wrapped),
            _ => decrypt(key, op.spec, op.params, wrapped, allowed_lens),
        };

        // Unwrapping reuses the code for decryption, so its errors are translated to the codes of
        // `C_UnwrapKey`.
        plain.map_err(|error| match error.code {
            ReturnCode::KEY_SIZE_RANGE => with_code(error, ReturnCode::UNWRAPPING_KEY_SIZE_RANGE),
            ReturnCode::ENCRYPTED_DATA_LEN_RANGE => with_code(error, ReturnCode::WRAPPED_KEY_LEN_RANGE),
            ReturnCode::ENCRYPTED_DATA_INVALID => with_code(error, ReturnCode::WRAPPED_KEY_INVALID),
            _ => error,
        })
    }

    fn generate_pair(&self, keygen: &KeyGeneration<'_>, public_template: &Attributes) -> Result<KeyPair> {
        check_no_params(keygen.params)?;
        generate::key_pair(public_template)
    }

    fn check_stream(&self, kind: StreamKind, op: &Operation<'_>) -> Result<()> {
        match (kind, op.key) {
            (StreamKind::Encrypt, Key::RsaPublic(_)) | (StreamKind::Decrypt, Key::RsaPrivate(_)) => {
                check_encryption(op.spec, op.params)
            }
            (StreamKind::Sign, Key::RsaPrivate(key)) => check_signing(key.public(), op.spec, op.params),
            (StreamKind::Verify, Key::RsaPublic(key)) => check_signing(key, op.spec, op.params),
            _ => Err(op.wrong_key()),
        }
    }
}

/// An RSA private key.
#[derive(Clone)]
pub struct RsaPrivate {
    /// The public components. The AWS-LC key inside this field also holds the private components.
    public: RsaPublic,
    /// The SHA-256 of the private exponent, for implicit rejection: a ciphertext with invalid PKCS #1 v1.5
    /// padding decrypts to a pseudorandom message, which is derived from this key.
    rejection_key: Arc<Zeroizing<Vec<u8>>>,
}

/// An RSA public key.
#[derive(Clone)]
pub struct RsaPublic {
    /// The key in AWS-LC's form. Inside an [`RsaPrivate`], it also holds the private components.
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

        let private_exponent = numbers.d.to_padded(key.modulus_len())?;
        let rejection_key = Zeroizing::new(digest::digest(Hash::Sha256, &[&private_exponent]));

        let public = RsaPublic::new(key, &numbers.n, &numbers.e);
        Ok(Self { public, rejection_key: Arc::new(rejection_key) })
    }

    /// Returns the length of the modulus in bits.
    pub fn bits(&self) -> u32 {
        self.public.bits
    }

    /// Returns the public components. The AWS-LC key inside the result can also perform private-key
    /// operations, so use [`Self::to_public`] instead for a key that is returned to a caller.
    pub(crate) fn public(&self) -> &RsaPublic {
        &self.public
    }

    /// Creates a separate public key, which contains no private components.
    pub(crate) fn to_public(&self) -> Result<RsaPublic> {
        let n = Number::from_bytes(&self.public.modulus)?;
        let e = Number::from_bytes(&self.public.exponent)?;
        Ok(RsaPublic::new(RsaKey::from_public(&n, &e)?, &n, &e))
    }

    /// Returns all eight components of the key as attributes.
    pub(crate) fn attributes(&self) -> Result<Attributes> {
        Ok(numbers::attributes(&self.public.key.private_numbers()?))
    }

    /// Applies the private-key operation without padding. `input` must be as long as the modulus, and
    /// numerically smaller.
    fn private_operation(&self, input: &[u8]) -> Result<Blob> {
        let (last, head) = input.split_last().ok_or(ReturnCode::ARGUMENTS_BAD)?;
        let (modulus_last, modulus_head) =
            self.public.modulus.split_last().ok_or(ReturnCode::ARGUMENTS_BAD)?;

        // AWS-LC rejects the inputs 0, 1 and n - 1. The operation maps each of them to itself, so they're
        // returned unchanged. Anyone can recognize these inputs without the key, so the shortcut leaks
        // nothing through timing. n is odd, so n - 1 differs from n only in its last byte.
        let is_fixed_point = (*last <= 1 && head.iter().all(|byte| *byte == 0))
            || (head == modulus_head && *last == modulus_last - 1);
        if is_fixed_point { Ok(Blob::from(input)) } else { Ok(self.public.key.private_operation(input)?) }
    }
}

impl RsaPublic {
    pub(crate) fn from_attributes(attributes: &Attributes) -> Result<Self> {
        let n = numbers::parse_required(attributes, AttributeType::MODULUS)?;
        let e = numbers::parse_required(attributes, AttributeType::PUBLIC_EXPONENT)?;
        numbers::check_public(&n, &e)?;

        let key = RsaKey::from_public(&n, &e).map_err(|_| numbers::inconsistent())?;
        Ok(Self::new(key, &n, &e))
    }

    fn new(key: RsaKey, n: &Number, e: &Number) -> Self {
        Self {
            key: Arc::new(key),
            modulus: n.to_bytes()[..].into(),
            exponent: e.to_bytes()[..].into(),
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

    /// Returns whether `signature` is a valid RSASSA-PKCS1-v1_5 signature of a message with this digest.
    pub(crate) fn verifies_digest(&self, hash: Hash, digest: &[u8], signature: &[u8]) -> bool {
        let block = pkcs1::pad_type_1(&pkcs1::digest_info(hash, digest), self.modulus_len());
        signature.len() == self.modulus_len() && self.is_signature_of_block(signature, &block)
    }

    /// Returns whether the public-key operation turns `signature` into `block`. That operation fails for a
    /// number that isn't less than the modulus, so such a signature is invalid too.
    fn is_signature_of_block(&self, signature: &[u8], block: &[u8]) -> bool {
        self.key.public_operation(signature).is_ok_and(|recovered| recovered[..] == *block)
    }

    fn check_signature_len(&self, signature: &[u8]) -> Result<()> {
        if signature.len() == self.modulus_len() {
            return Ok(());
        }
        Err(Error::new(
            ReturnCode::SIGNATURE_LEN_RANGE,
            format!("the key's signatures have {} bytes, not {}", self.modulus_len(), signature.len()),
        ))
    }

    /// Returns the length of the modulus in bytes.
    fn modulus_len(&self) -> usize {
        self.key.modulus_len()
    }

    /// Pads the input of raw RSA with leading zeros to the length of the modulus. Fails unless the resulting
    /// number is less than the modulus (PKCS#11 3.2 section 6.1.12).
    fn pad_raw(&self, data: &[u8]) -> Result<Blob> {
        let Some(padding_len) = self.modulus_len().checked_sub(data.len()) else {
            return Err(Error::new(
                ReturnCode::DATA_LEN_RANGE,
                format!("raw RSA takes up to {} bytes, not {}", self.modulus_len(), data.len()),
            ));
        };

        let mut padded = Blob::zeroed(self.modulus_len());
        padded[padding_len..].copy_from_slice(data);
        if padded[..] < self.modulus[..] {
            Ok(padded)
        } else {
            Err(Error::new(ReturnCode::DATA_INVALID, "the data isn't less than the modulus"))
        }
    }
}

/// Returns the modulus and the public exponent of a key as attributes.
pub(crate) fn public_attributes(key: &RsaPublic) -> Attributes {
    Attributes::new()
        .with(AttributeType::MODULUS, key.modulus())
        .with(AttributeType::PUBLIC_EXPONENT, key.exponent())
}
