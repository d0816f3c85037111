//! Message authentication codes: HMAC (FIPS 198-1), CMAC (NIST SP 800-38B), GMAC (SP 800-38D), CBC-MAC (FIPS
//! 113), XCBC-MAC (RFC 3566), Poly1305 (RFC 8439).

mod cbc;

use strongroom_model::algorithm_sizes::MAX_IV;
use strongroom_model::{Algorithm, Blob, Error, Family, Hash, MechanismSpec, Params, Result, ReturnCode};
use subtle::ConstantTimeEq;

use self::cbc::CbcMac;
use crate::ffi::cipher::chacha::Poly1305;
use crate::ffi::cipher::{BLOCK_LEN, Cipher, Direction, Mode};
use crate::ffi::{AwsLcError, mac as ffi};
use crate::operations::family::{AlgorithmFamily, Operation, bad_params, wrong_params};
use crate::operations::one_shot::Input;
use crate::operations::stream::{Multipart, StreamKind};

/// The maximum length of a MAC in bytes, which is the length of HMAC-SHA512.
const MAX_MAC_LEN: usize = 64;

/// The panic message for a failed HMAC. AWS-LC's HMAC fails only when memory is exhausted, which is also
/// fatal for Rust's own allocations.
const OUT_OF_MEMORY: &str = "no memory for an HMAC";

/// The family of all MAC mechanisms, except those of SSL and TLS.
pub(crate) struct Mac;

impl AlgorithmFamily for Mac {
    fn sign(&self, op: &Operation<'_>, input: Input<'_>) -> Result<Blob> {
        sign_with_params(&op.secret()?.value, op.spec, op.params, input.mac_message()?)
    }

    fn verify(&self, op: &Operation<'_>, input: Input<'_>, signature: &[u8]) -> Result<()> {
        compare(&self.sign(op, input)?, signature)
    }

    fn open_stream(&self, _kind: StreamKind, op: &Operation<'_>) -> Result<Box<dyn Multipart>> {
        Ok(Box::new(MacStream::start(&op.secret()?.value, op.spec, op.params)?))
    }
}

/// Computes the MAC of `data` with a mechanism that takes no parameters.
///
/// # Errors
///
/// - `KEY_SIZE_RANGE` if the mechanism doesn't accept the key's length
/// - `MECHANISM_INVALID` if the mechanism isn't a MAC
/// - `MECHANISM_PARAM_INVALID` if the mechanism needs parameters
pub fn sign(key: &[u8], spec: &MechanismSpec, data: &[u8]) -> Result<Blob> {
    sign_with_params(key, spec, &Params::None, data)
}

fn sign_with_params(key: &[u8], spec: &MechanismSpec, params: &Params, data: &[u8]) -> Result<Blob> {
    // This is a fast path: a full-length HMAC takes a single call to AWS-LC, without setting up a stream.
    if spec.algorithm == Algorithm::Hmac
        && matches!(params, Params::None)
        && let Some(hash) = spec.hash
    {
        check_key_len(key, spec)?;
        let mut out = Blob::zeroed(hash.len());
        ffi::hmac(hash, key, data, &mut out).map_err(library_error)?;
        return Ok(out);
    }

    let mut stream = MacStream::start(key, spec, params)?;
    stream.update(data)?;
    stream.finish()
}

/// Verifies the MAC of `data` in constant time, with a mechanism that takes no parameters.
///
/// # Errors
///
/// `SIGNATURE_LEN_RANGE` if the MAC has the wrong length, `SIGNATURE_INVALID` if the MAC is wrong, and the
/// errors of [`sign`].
pub fn verify(key: &[u8], spec: &MechanismSpec, data: &[u8], signature: &[u8]) -> Result<()> {
    compare(&sign(key, spec, data)?, signature)
}

/// Returns the HMAC of the concatenated parts, with a key of any length.
pub fn hmac(hash: Hash, key: &[u8], parts: &[&[u8]]) -> Vec<u8> {
    let mut out = vec![0; hash.len()];
    hmac_into(hash, key, parts, &mut out);
    out
}

/// Writes the HMAC of the concatenated parts to `out`, which must have the hash's length.
pub(crate) fn hmac_into(hash: Hash, key: &[u8], parts: &[&[u8]], out: &mut [u8]) {
    // A single part needs only one call to AWS-LC.
    if let [data] = parts {
        return ffi::hmac(hash, key, data, out).expect(OUT_OF_MEMORY);
    }

    let mut hmac = ffi::Hmac::new(hash, key).expect(OUT_OF_MEMORY);
    for part in parts {
        hmac.update(part).expect(OUT_OF_MEMORY);
    }
    hmac.finish(out).expect(OUT_OF_MEMORY);
}

/// An incremental MAC computation, for data that arrives in parts.
pub struct MacStream {
    state: State,
    /// The length of the MAC in bytes. The algorithm's output is truncated to this length.
    len: usize,
}

enum State {
    Hmac(ffi::Hmac, Hash),
    Cmac(ffi::Cmac),
    Cbc(CbcMac),
    Gmac(Cipher),
    Poly1305(Poly1305),
}

impl State {
    /// Starts any algorithm except GMAC, which needs an IV and is started by [`start_gmac`].
    fn new(key: &[u8], spec: &MechanismSpec) -> Result<Self> {
        Ok(match (spec.algorithm, spec.hash) {
            (Algorithm::Hmac | Algorithm::HmacGeneral, Some(hash)) => {
                Self::Hmac(ffi::Hmac::new(hash, key).map_err(library_error)?, hash)
            }
            (Algorithm::DesCmac | Algorithm::DesCmacGeneral, _) => {
                Self::Cmac(ffi::Cmac::with_des(key).map_err(library_error)?)
            }
            (Algorithm::AesMac | Algorithm::AesMacGeneral, _) => Self::Cbc(CbcMac::new(Mode::Cbc, key)?),
            (Algorithm::DesMac | Algorithm::DesMacGeneral, _) => Self::Cbc(CbcMac::new(Mode::DesCbc, key)?),
            (Algorithm::AesXcbcMac | Algorithm::AesXcbcMac96, _) => Self::Cbc(CbcMac::xcbc(key)?),
            (Algorithm::Poly1305, _) => {
                let key = key.try_into().map_err(|_| wrong_key_len(key, spec))?;
                Self::Poly1305(Poly1305::new(key))
            }
            // The remaining mechanisms are the variants of AES-CMAC.
            _ => Self::Cmac(ffi::Cmac::with_aes(key).map_err(library_error)?),
        })
    }
}

impl Multipart for MacStream {
    fn update(&mut self, data: &[u8]) -> Result<Blob> {
        Self::update(self, data)?;
        Ok(Blob::new())
    }

    fn finish(self: Box<Self>) -> Result<Blob> {
        Self::finish(*self)
    }

    fn verify(self: Box<Self>, signature: &[u8]) -> Result<()> {
        Self::verify(*self, signature)
    }
}

impl MacStream {
    /// Starts a MAC with a mechanism that takes no parameters.
    ///
    /// # Errors
    ///
    /// The errors of [`sign`].
    pub fn open(key: &[u8], spec: &MechanismSpec) -> Result<Self> {
        Self::start(key, spec, &Params::None)
    }

    fn start(key: &[u8], spec: &MechanismSpec, params: &Params) -> Result<Self> {
        let full_len = full_mac_len(spec)?;
        check_key_len(key, spec)?;

        // GMAC takes the GCM parameters, a general-length mechanism takes the length of the MAC, and all
        // other mechanisms take no parameters.
        let len = match params {
            Params::Gcm { iv, aad, tag_bits } if spec.algorithm == Algorithm::AesGmac => {
                return start_gmac(key, iv, aad, *tag_bits);
            }
            Params::MacLen(len) if spec.takes_mac_len() => {
                let len = usize::try_from(*len).ok().filter(|len| (1..=full_len).contains(len));
                len.ok_or_else(|| bad_params(format!("{} makes 1 to {full_len} bytes", spec.name)))?
            }
            Params::None if !spec.takes_mac_len() && spec.algorithm != Algorithm::AesGmac => full_len,
            _ => return Err(wrong_params(spec.name)),
        };

        Ok(Self { state: State::new(key, spec)?, len })
    }

    /// Authenticates the next part of the data.
    ///
    /// # Errors
    ///
    /// `FUNCTION_FAILED` if AWS-LC fails, which no input can cause.
    pub fn update(&mut self, data: &[u8]) -> Result<()> {
        match &mut self.state {
            State::Hmac(hmac, _) => hmac.update(data),
            State::Cmac(cmac) => cmac.update(data),
            State::Cbc(cbc) => cbc.update(data),
            State::Gmac(gcm) => gcm.add_aad(data),
            State::Poly1305(poly1305) => {
                poly1305.update(data);
                Ok(())
            }
        }
        .map_err(library_error)
    }

    /// Returns the MAC of all parts.
    ///
    /// # Errors
    ///
    /// `FUNCTION_FAILED` if AWS-LC fails, which no input can cause.
    pub fn finish(self) -> Result<Blob> {
        let mut out = Blob::zeroed(MAX_MAC_LEN);
        match self.state {
            State::Hmac(hmac, hash) => hmac.finish(&mut out[..hash.len()]).map_err(library_error)?,
            State::Cmac(cmac) => {
                let mut block = [0; BLOCK_LEN];
                let len = cmac.finish(&mut block).map_err(library_error)?;
                out[..len].copy_from_slice(&block[..len]);
            }
            State::Cbc(cbc) => out[..BLOCK_LEN].copy_from_slice(&*cbc.finish().map_err(library_error)?),
            State::Gmac(gcm) => gcm.write_tag(&mut out[..self.len]).map_err(library_error)?,
            State::Poly1305(poly1305) => out[..BLOCK_LEN].copy_from_slice(&poly1305.finish()),
        }

        out.truncate(self.len);
        Ok(out)
    }

    /// Verifies the MAC of all parts in constant time.
    ///
    /// # Errors
    ///
    /// The errors of [`compare`].
    pub fn verify(self, signature: &[u8]) -> Result<()> {
        compare(&self.finish()?, signature)
    }
}

/// Returns the length of a mechanism's MAC in bytes, or the maximum length if the caller chooses the length.
/// Fails if the mechanism isn't a MAC.
fn full_mac_len(spec: &MechanismSpec) -> Result<usize> {
    if spec.algorithm.family() == Family::Mac
        && let Some(len) = spec.mac_len(&Params::None)
    {
        return Ok(len);
    }

    Err(Error::new(
        ReturnCode::MECHANISM_INVALID,
        format!("{} isn't a message authentication code", spec.name),
    ))
}

/// Starts a GMAC (NIST SP 800-38D), which is GCM with the whole message as additional data.
fn start_gmac(key: &[u8], iv: &[u8], aad: &[u8], tag_bits: u8) -> Result<MacStream> {
    if !aad.is_empty() {
        return Err(bad_params("GMAC takes no additional data besides the data that it signs"));
    }
    if !(1..=MAX_IV).contains(&iv.len()) || !(32..=128).contains(&tag_bits) || !tag_bits.is_multiple_of(8) {
        return Err(bad_params("GMAC takes an IV of 1 to 1,024 bytes and a tag of 32 to 128 bits"));
    }

    let gcm = Cipher::new(Mode::Gcm, Direction::Encrypt, key, iv).map_err(library_error)?;
    Ok(MacStream { state: State::Gmac(gcm), len: usize::from(tag_bits / 8) })
}

/// Checks that the mechanism accepts a key of this length.
fn check_key_len(key: &[u8], spec: &MechanismSpec) -> Result<()> {
    let in_range = (spec.min_key..=spec.max_key).contains(&(key.len() as u64));
    let is_valid = match spec.algorithm {
        Algorithm::Hmac | Algorithm::HmacGeneral | Algorithm::Poly1305 => in_range,
        // The other MACs use AES or DES, whose key lengths are the multiples of 8 bytes within the range.
        _ => in_range && key.len().is_multiple_of(8),
    };
    if is_valid { Ok(()) } else { Err(wrong_key_len(key, spec)) }
}

fn wrong_key_len(key: &[u8], spec: &MechanismSpec) -> Error {
    let message = format!("a key of {} bytes doesn't fit {}", key.len(), spec.name);
    Error::new(ReturnCode::KEY_SIZE_RANGE, message)
}

/// Compares the caller's `signature` with the `expected` MAC in constant time.
///
/// # Errors
///
/// `SIGNATURE_LEN_RANGE` if the lengths differ, and `SIGNATURE_INVALID` if the bytes differ.
pub fn compare(expected: &[u8], signature: &[u8]) -> Result<()> {
    if signature.len() != expected.len() {
        let message = format!("the MAC has {} bytes, not {}", expected.len(), signature.len());
        return Err(Error::new(ReturnCode::SIGNATURE_LEN_RANGE, message));
    }

    if bool::from(expected.ct_eq(signature)) {
        Ok(())
    } else {
        Err(Error::new(ReturnCode::SIGNATURE_INVALID, "the MAC is wrong for this data and key"))
    }
}

/// Converts a failure of AWS-LC that no input can cause.
fn library_error(_: AwsLcError) -> Error {
    Error::new(
        ReturnCode::FUNCTION_FAILED,
        "AWS-LC failed to compute the MAC: check whether the system is out of memory",
    )
}

#[cfg(test)]
mod tests;
