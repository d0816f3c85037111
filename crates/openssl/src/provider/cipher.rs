//! Decryption with RSA (the manual page `provider-asym_cipher(7)`).

use std::ffi::{CStr, c_int};

use rustix::rand::{GetRandomFlags, getrandom};
use strongroom_model::{self as model, Blob, Hash, Mechanism, MechanismType};
use subtle::{Choice, ConditionallySelectable, ConstantTimeEq};

use super::abi::{Dispatch, Params};
use super::dispatch::table;
use super::keys::Key;
use super::operation::{self, Operation};
use super::software::Purpose;
use crate::error::{Reason, Result};
use crate::libcrypto::{bytes, padding};

/// The bytes of the premaster secret of TLS.
const SECRET_LEN: usize = 48;
/// The fewest bytes of padding before the zero that ends it.
const MIN_PADDING: usize = 10;

pub(super) const FUNCTIONS: &[Dispatch] = table![
    asym_cipher_newctx => operation::create,
    asym_cipher_encrypt_init => encrypt_init,
    asym_cipher_encrypt => operation::transform,
    asym_cipher_decrypt_init => decrypt_init,
    asym_cipher_decrypt => decrypt,
    asym_cipher_freectx => operation::free,
    asym_cipher_dupctx => operation::duplicate,
    asym_cipher_get_ctx_params => operation::get_params,
    asym_cipher_gettable_ctx_params => operation::gettable_params,
    asym_cipher_set_ctx_params => operation::set_params,
    asym_cipher_settable_ctx_params => operation::settable_params,
];

fn encrypt_init(operation: &mut Operation, key: Option<&Key>, params: Params<'_>) -> c_int {
    operation.begin(key, Purpose::Encrypt, params, |_| Ok(()))
}

fn decrypt_init(operation: &mut Operation, key: Option<&Key>, params: Params<'_>) -> c_int {
    operation.begin(key, Purpose::Decrypt, params, |_| Ok(()))
}

unsafe fn decrypt(
    operation: &mut Operation,
    output: *mut u8,
    output_len: *mut usize,
    room: usize,
    input: *const u8,
    len: usize,
) -> c_int {
    // SAFETY: OpenSSL passes both buffers with their lengths.
    unsafe { operation.answer(output, output_len, room, |operation| plaintext(operation, bytes(input, len))) }
}

fn plaintext(operation: &Operation, ciphertext: &[u8]) -> Result<Blob> {
    let (private, software) = (operation.private()?, operation.software()?);
    let raw = Mechanism::plain(MechanismType::RSA_X_509);
    match software.integer(c"pad-mode")? {
        padding::NONE => private.decrypt(&raw, ciphertext),
        padding::PKCS1 => private.decrypt(&Mechanism::plain(MechanismType::RSA_PKCS), ciphertext),
        padding::OAEP => {
            let hash = |name: &'static CStr, default| {
                software.name(name)?.map_or(Ok(default), |name| operation.provider.hash(&name))
            };
            let of_label = hash(c"digest", Hash::Sha1)?;
            let params = model::Params::Oaep {
                hash: of_label,
                mgf: hash(c"mgf1-digest", of_label)?,
                label: software.bytes(c"oaep-label")?.into(),
            };
            private.decrypt(&Mechanism { kind: MechanismType::RSA_PKCS_OAEP, params }, ciphertext)
        }
        padding::PKCS1_WITH_TLS => {
            let versions =
                [software.integer(c"tls-client-version")?, software.integer(c"tls-negotiated-version")?];
            let versions: Vec<u16> = versions
                .into_iter()
                .filter_map(|version| u16::try_from(version).ok().filter(|version| *version != 0))
                .collect();
            let mut random = Blob::zeroed(SECRET_LEN);
            if rustix::io::retry_on_intr(|| getrandom(&mut *random, GetRandomFlags::empty()))
                != Ok(SECRET_LEN)
            {
                return Err(
                    Reason::Internal.because("the operating system provides no random bytes (getrandom)")
                );
            }
            Ok(premaster_secret(&private.decrypt(&raw, ciphertext)?, &versions, random))
        }
        other => Err(padding::unsupported(other)),
    }
}

/// Returns the secret in a decrypted block, or `random` if its padding or its version is wrong. The time
/// doesn't depend on that, so a client learns nothing about the plaintext (RFC 5246, section 7.4.7.1).
fn premaster_secret(block: &[u8], versions: &[u16], mut random: Blob) -> Blob {
    let Some(end) = block.len().checked_sub(SECRET_LEN + 1).filter(|end| *end >= MIN_PADDING) else {
        return random;
    };
    let secret = &block[end + 1..];
    let has_frame = block[..2].ct_eq(&[0, 2]) & block[end].ct_eq(&0);
    let is_padded = block[2..end].iter().fold(has_frame, |all, byte| all & !byte.ct_eq(&0));
    let has_version =
        versions.iter().fold(Choice::from(0), |any, version| any | secret[..2].ct_eq(&version.to_be_bytes()));
    for (result, byte) in random.iter_mut().zip(secret) {
        result.conditional_assign(byte, is_padded & has_version);
    }
    random
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_mistake_in_a_premaster_secret_gives_the_random_one() {
        let secret = [&[3, 3][..], &[7; 46]].concat();
        let block = [&[0, 2][..], &[9; 205], &[0], &secret].concat();
        let result = |block: &[u8], versions: &[u16]| {
            premaster_secret(block, versions, [1; SECRET_LEN].into()).to_vec()
        };
        assert_eq!(result(&block, &[0x0304, 0x0303]), secret);
        assert_eq!(result(&block, &[0x0302]), [1; SECRET_LEN]);
        assert_eq!(result(&block[..40], &[0x0303]), [1; SECRET_LEN]);
        for (at, wrong) in [(0, 1), (1, 1), (2, 0), (206, 0), (207, 9), (208, 2), (209, 1)] {
            let mut changed = block.clone();
            changed[at] = wrong;
            assert_eq!(result(&changed, &[0x0303]), [1; SECRET_LEN], "byte {at}");
        }
    }
}
