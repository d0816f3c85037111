//! AES-GCM (NIST SP 800-38D): validates the parameters, generates an IV if the caller passes none, and
//! decrypts. [`AesStream`] does the encryption.

use strongroom_model::algorithm_sizes::{GENERATED_IV, MAX_IV};
use strongroom_model::{Blob, Error, MechanismSpec, MechanismType, Params, Result, leniency};

use super::{Action, AesStream, check_key_len, library_error};
use crate::ffi::cipher::{Cipher, Mode};
use crate::operations::family::bad_params;
use crate::random;

/// The validated `CK_GCM_PARAMS`.
pub(super) struct GcmParams<'a> {
    iv: &'a [u8],
    aad: &'a [u8],
    /// The length of the tag in bytes.
    pub(super) tag_len: usize,
}

impl<'a> GcmParams<'a> {
    pub(super) fn new(params: &'a Params) -> Result<Self> {
        let Params::Gcm { iv, aad, tag_bits } = params else { return Err(not_gcm_params()) };

        if !(1..=MAX_IV).contains(&iv.len()) {
            return Err(bad_params(format!("the IV of AES-GCM has 1 to 1024 bytes, not {}", iv.len())));
        }
        if !(leniency::min_gcm_tag_bits()..=128).contains(tag_bits) || !tag_bits.is_multiple_of(8) {
            return Err(bad_params(format!(
                "the tag of AES-GCM has 8 to 128 bits in steps of 8, not {tag_bits}"
            )));
        }
        Ok(Self { iv, aad, tag_len: usize::from(tag_bits / 8) })
    }

    /// Creates a cipher with these parameters, and feeds it the additional data.
    pub(super) fn start_cipher(&self, action: Action, key: &[u8]) -> Result<Cipher> {
        let mut cipher = Cipher::new(Mode::Gcm, action.direction(), key, self.iv).map_err(library_error)?;
        cipher.add_aad(self.aad).map_err(library_error)?;
        Ok(cipher)
    }
}

/// Encrypts or decrypts all data of a single-part operation.
///
/// If the IV in the parameters is empty, encryption generates an IV and prepends it to the ciphertext, and
/// decryption reads the IV from the start of the data. `CKM_CLOUDHSM_AES_GCM` requires an empty IV.
pub(super) fn run(
    action: Action,
    key: &[u8],
    spec: &MechanismSpec,
    params: &Params,
    data: &[u8],
) -> Result<Blob> {
    let Params::Gcm { iv, aad, tag_bits } = params else { return Err(not_gcm_params()) };
    if !iv.is_empty() {
        if spec.kind == MechanismType::CLOUDHSM_AES_GCM {
            return Err(bad_params(format!("{} generates the IV itself: don't pass one", spec.name)));
        }
        return if action.encrypts() {
            AesStream::start(action, key, spec, params)?.run(data)
        } else {
            decrypt(action, key, params, data.into())
        };
    }

    if action.encrypts() {
        // The output starts with the generated IV.
        let mut out = random::blob(GENERATED_IV);
        let params = Params::Gcm { iv: out.clone(), aad: aad.clone(), tag_bits: *tag_bits };
        out.extend(&AesStream::start(action, key, spec, &params)?.run(data)?);
        return Ok(out);
    }

    let (iv, ciphertext) = data
        .split_at_checked(GENERATED_IV)
        .ok_or_else(|| action.length_error("the data is shorter than an IV"))?;
    let params = Params::Gcm { iv: Blob::from(iv), aad: aad.clone(), tag_bits: *tag_bits };
    decrypt(action, key, &params, ciphertext.into())
}

/// Decrypts `data` in place, and verifies the tag at its end. The parameters must contain the IV.
pub(super) fn decrypt(action: Action, key: &[u8], params: &Params, data: Blob) -> Result<Blob> {
    check_key_len(action, key)?;
    let params = GcmParams::new(params)?;
    let cipher = params.start_cipher(action, key)?;
    decrypt_and_verify(action, cipher, params.tag_len, data)
}

/// Decrypts `data` in place, and returns the plaintext only if the tag at the end of `data` is correct.
/// `cipher` must already have processed the additional data.
pub(super) fn decrypt_and_verify(
    action: Action,
    mut cipher: Cipher,
    tag_len: usize,
    mut data: Blob,
) -> Result<Blob> {
    let Some(len) = data.len().checked_sub(tag_len) else {
        return Err(
            action.length_error(format!("{} bytes are too few for a GCM tag of {tag_len}", data.len()))
        );
    };

    let (ciphertext, tag) = data.split_at_mut(len);
    cipher.update_in_place(ciphertext).map_err(|_| action.length_error("too much data for GCM"))?;
    cipher.check_tag(tag).map_err(|_| action.integrity_error())?;

    data.truncate(len);
    Ok(data)
}

fn not_gcm_params() -> Error {
    bad_params("AES-GCM takes an IV, additional data and a tag's length")
}
