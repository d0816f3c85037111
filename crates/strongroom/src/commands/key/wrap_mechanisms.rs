//! The PKCS#11 mechanisms that the subcommands of `key wrap` and `key unwrap` stand for.
//!
//! For the variants of AES key wrap, see the AWS CloudHSM User Guide, "AES key wrapping in AWS CloudHSM":
//! <https://docs.aws.amazon.com/cloudhsm/latest/userguide/manage-aes-key-wrapping.html>

use strongroom_model::{Blob, Hash, Mechanism, MechanismType, Params};

use crate::args::{Gcm, MgfName, Oaep};
use crate::attributes::parse_hex;
use crate::error::{CliError, ErrorCode};

pub(super) const AES_NO_PAD: MechanismType = MechanismType::CLOUDHSM_AES_KEY_WRAP_NO_PAD;
pub(super) const AES_PKCS5_PAD: MechanismType = MechanismType::CLOUDHSM_AES_KEY_WRAP_PKCS5_PAD;
pub(super) const AES_ZERO_PAD: MechanismType = MechanismType::CLOUDHSM_AES_KEY_WRAP_ZERO_PAD;

/// Returns an AES-GCM mechanism of the type `kind`. For wrapping, `iv` is empty and the node generates the
/// IV.
pub(super) fn aes_gcm(kind: MechanismType, options: &Gcm, iv: Blob) -> Result<Mechanism, CliError> {
    let tag_bits = options.tag_length_bits;
    if !(64..=128).contains(&tag_bits) || !tag_bits.is_multiple_of(8) {
        let message =
            format!("a tag can't have {tag_bits} bits: --tag-length-bits is 64 to 128, in steps of 8");
        return Err(CliError::new(ErrorCode::Usage, message));
    }

    let aad = options.aad.as_deref().map(parse_hex).transpose()?.unwrap_or_else(Blob::new);
    Ok(Mechanism { kind, params: Params::Gcm { iv, aad, tag_bits } })
}

/// Returns `CKM_RSA_PKCS_OAEP` with an empty label.
pub(super) fn rsa_oaep(options: &Oaep) -> Mechanism {
    let params =
        Params::Oaep { hash: options.hash_function.hash(), mgf: mgf_hash(options), label: Blob::new() };
    Mechanism { kind: MechanismType::RSA_PKCS_OAEP, params }
}

/// Returns `CKM_RSA_AES_KEY_WRAP` with the hash functions that the command line selects.
pub(super) fn rsa_aes(options: &Oaep) -> Mechanism {
    rsa_aes_with_hashes(options.hash_function.hash(), mgf_hash(options))
}

/// Returns `CKM_RSA_AES_KEY_WRAP`, in which a temporary AES-256 key wraps the payload (RFC 5649), and
/// RSA-OAEP wraps the AES key. `hash` and `mgf` are the hash functions for OAEP and for its mask generation
/// function.
pub(super) fn rsa_aes_with_hashes(hash: Hash, mgf: Hash) -> Mechanism {
    let params = Params::RsaAesWrap { key_len: 32, hash, mgf, label: Blob::new() };
    Mechanism { kind: MechanismType::RSA_AES_KEY_WRAP, params }
}

/// Returns the hash function for MGF1, which defaults to OAEP's own hash function.
fn mgf_hash(options: &Oaep) -> Hash {
    options.mgf.map_or(options.hash_function.hash(), MgfName::hash)
}
