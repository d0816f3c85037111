//! AES-CCM (NIST SP 800-38C, RFC 3610). The MAC's input starts with the length of the data, so this module
//! processes all data at once.

use strongroom_model::{Blob, Params, Result};

use super::{Action, check_key_len};
use crate::ffi::cipher::ccm::Ccm;
use crate::operations::family::bad_params;

/// Encrypts or decrypts with CCM. The MAC follows the ciphertext, and decryption returns no data unless the
/// MAC is correct.
pub(super) fn run(action: Action, key: &[u8], params: &Params, data: &[u8]) -> Result<Blob> {
    check_key_len(action, key)?;
    let params = CcmParams::new(params)?;
    let len = params.plaintext_len(action, data.len())?;
    let ccm = Ccm { key, nonce: params.nonce, aad: params.aad };

    if action.encrypts() {
        let mut out = Blob::zeroed(len + params.mac_len);
        let (ciphertext, mac) = out.split_at_mut(len);
        ccm.seal(data, ciphertext, mac).map_err(|_| action.length_error("too much data for CCM"))?;
        return Ok(out);
    }

    let (ciphertext, mac) = data.split_at(len);
    let mut plain = Blob::zeroed(len);
    ccm.open(ciphertext, mac, &mut plain).map_err(|_| action.integrity_error())?;
    Ok(plain)
}

/// The validated `CK_CCM_PARAMS`.
pub(super) struct CcmParams<'a> {
    /// The length of the plaintext that the caller has declared in `ulDataLen`.
    declared_len: u64,
    nonce: &'a [u8],
    aad: &'a [u8],
    mac_len: usize,
}

impl<'a> CcmParams<'a> {
    pub(super) fn new(params: &'a Params) -> Result<Self> {
        let Params::Ccm { data_len, nonce, aad, mac_len } = params else {
            return Err(bad_params(
                "AES-CCM takes the data's length, a nonce, additional data and the MAC's length",
            ));
        };

        if !(7..=13).contains(&nonce.len()) {
            return Err(bad_params(format!("the nonce of AES-CCM has 7 to 13 bytes, not {}", nonce.len())));
        }
        if !(4..=16).contains(mac_len) || !mac_len.is_multiple_of(2) {
            return Err(bad_params(format!(
                "the MAC of AES-CCM has 4 to 16 bytes in steps of 2, not {mac_len}"
            )));
        }
        Ok(Self { declared_len: *data_len, nonce, aad, mac_len: usize::from(*mac_len) })
    }

    /// Returns the length of the plaintext for an input of `input_len` bytes. When encrypting or decrypting,
    /// the result must equal the declared length. When wrapping or unwrapping a key, the declared length is
    /// ignored.
    fn plaintext_len(&self, action: Action, input_len: usize) -> Result<usize> {
        let len = if action.encrypts() { Some(input_len) } else { input_len.checked_sub(self.mac_len) };
        let is_key_wrapping = matches!(action, Action::Wrap | Action::Unwrap);

        if let Some(len) = len
            && (is_key_wrapping || len as u64 == self.declared_len)
            && self.fits_length_field(len)
        {
            return Ok(len);
        }

        Err(action.length_error(format!(
            "the data has {input_len} bytes, but ulDataLen is {} and the MAC has {}",
            self.declared_len, self.mac_len
        )))
    }

    /// Returns whether CCM's length field can hold `len`. The length field and the nonce have 15 bytes
    /// together, so a longer nonce allows less data.
    fn fits_length_field(&self, len: usize) -> bool {
        let bits = 8 * (15 - self.nonce.len()) as u32;
        bits >= usize::BITS || len >> bits == 0
    }
}
