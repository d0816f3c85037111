//! Converts mechanism parameters from the application's C structures to [`Mechanism`].
//!
//! A mechanism's [`Algorithm`] in the mechanism table decides which structure it has. This module copies everything,
//! since applications free their parameters after the `Init` function.
//!
//! The standard's structures are packed on Windows. Those that this module declares itself are packed on every system:
//! elsewhere their fields have the same size, so there is no padding anyway.
//!
//! A [`Handle`](strongroom_model::Handle) in the result is the application's number, until `C_DeriveKey` looks it up.

mod derive;
mod ec;
mod ike;
mod kbkdf;
pub(crate) mod message;
mod outputs;
mod password;
mod post_quantum;
mod rsa;
mod symmetric;
#[cfg(test)]
mod tests;
mod tls;

use std::mem::size_of;

use cryptoki_sys::{CK_MECHANISM, CK_ULONG};
use strongroom_model::{
    Algorithm, Blob, Error, Mechanism, MechanismSpec, MechanismType, Params, Result, ReturnCode, leniency,
};

use crate::abi::{InBytes, InPtr, to_usize, widen};

pub(crate) use outputs::ParamOutputs;
pub(super) use symmetric::{gcm_iv, gcm_iv_buffer};

/// The most additional authenticated data in bytes.
pub(crate) const MAX_AAD: usize = 4 * 1024 * 1024;
/// The most bytes in an OAEP label, and in the shared data of a key derivation.
const MAX_LABEL: usize = 64 * 1024;

/// A mechanism and its row in the mechanism table.
#[derive(Clone, Debug)]
pub(crate) struct ParsedMechanism {
    /// The mechanism.
    pub(crate) mechanism: Mechanism,
    /// The row.
    pub(crate) spec: &'static MechanismSpec,
}

/// Reads a mechanism and its parameters. If the function `verifies`, it ignores what only concerns new
/// signatures (PKCS#11 3.2, sections 6.67 and 6.69).
///
/// # Errors
///
/// `CKR_MECHANISM_INVALID` for a mechanism that isn't in the table, `CKR_MECHANISM_PARAM_INVALID` for wrong parameters.
///
/// # Safety
///
/// `pParameter` is NULL or points to `ulParameterLen` readable bytes. If they are the mechanism's structure, each
/// pointer in it is NULL or points to as many readable bytes as its length says. Nothing needs to be aligned.
pub(super) unsafe fn parse(ck: CK_MECHANISM, verifies: bool) -> Result<ParsedMechanism> {
    let kind = MechanismType(widen(ck.mechanism));
    let spec = kind.spec().ok_or(ReturnCode::MECHANISM_INVALID)?;
    let parameter = Parameter { verifies, ..Parameter::new(ck) };
    // SAFETY: readable, as the caller guarantees.
    let params = unsafe {
        match spec.algorithm {
            // PowerDNS passes uninitialised parameters to digests, which have none. So they are ignored.
            Algorithm::Digest => Params::None,
            Algorithm::RsaPss => parameter.pss(spec.hash)?,
            Algorithm::RsaOaep => parameter.oaep()?,
            Algorithm::RsaAesKeyWrap => parameter.rsa_aes_wrap()?,
            Algorithm::Ecdh => parameter.ecdh()?,
            Algorithm::EcdhAesKeyWrap => parameter.ecdh_aes_wrap()?,
            Algorithm::MlDsa
            | Algorithm::HashMlDsa
            | Algorithm::MlDsaMu
            | Algorithm::SlhDsa
            | Algorithm::HashSlhDsa => parameter.context()?,
            Algorithm::MlDsaOfDigest | Algorithm::SlhDsaOfDigest => parameter.hash_context()?,
            Algorithm::Eddsa => parameter.eddsa()?,
            Algorithm::KbkdfCounter if kind == MechanismType::CLOUDHSM_SP800_108_COUNTER_KDF => {
                parameter.vendor_kbkdf()?
            }
            Algorithm::KbkdfCounter => parameter.kbkdf(true)?,
            Algorithm::KbkdfDoublePipeline => parameter.kbkdf(false)?,
            Algorithm::KbkdfFeedback => parameter.kbkdf_feedback()?,
            Algorithm::DhDerive => parameter.public_value()?,
            Algorithm::X942Derive => parameter.x942()?,
            Algorithm::SeededParameterGen => parameter.parameter_seed()?,
            Algorithm::HkdfDerive | Algorithm::HkdfData => parameter.hkdf()?,
            Algorithm::Pbkdf2 => parameter.pbkdf2()?,
            Algorithm::Pkcs12Pbe => parameter.pbe(spec.hash.expect("the table has the hash of each PBE"))?,
            Algorithm::ConcatenateKey => parameter.other_key()?,
            Algorithm::ConcatenateData | Algorithm::ConcatenateToData | Algorithm::XorData => {
                parameter.string_data()?
            }
            Algorithm::ExtractBits => parameter.position()?,
            Algorithm::EncryptData => parameter.encrypt_data(ck.mechanism)?,
            Algorithm::Ike2PrfPlus | Algorithm::IkePrf | Algorithm::Ike1Prf | Algorithm::Ike1Extended => {
                parameter.ike(ck.mechanism)?
            }
            Algorithm::TlsPreMasterGen
            | Algorithm::Ssl3Master
            | Algorithm::Ssl3MasterDh
            | Algorithm::Ssl3KeyAndMac
            | Algorithm::TlsMaster
            | Algorithm::TlsMasterDh
            | Algorithm::TlsKeyAndMac
            | Algorithm::TlsPrf
            | Algorithm::Tls12Master
            | Algorithm::Tls12MasterDh
            | Algorithm::Tls12ExtendedMaster
            | Algorithm::Tls12ExtendedMasterDh
            | Algorithm::Tls12KeyAndMac
            | Algorithm::Tls12KeySafe
            | Algorithm::TlsMac
            | Algorithm::TlsKdf => parameter.tls(spec)?,
            _ => match parameter.symmetric(spec)? {
                Some(params) => params,
                None => parameter.none()?,
            },
        }
    };
    Ok(ParsedMechanism { mechanism: Mechanism { kind, params }, spec })
}

/// `pParameter` and `ulParameterLen`.
///
/// # Safety
///
/// For all `unsafe` methods: `pointer` is NULL or points to `len` readable bytes, and each pointer in them is NULL or
/// points to as many as its length says.
#[derive(Clone, Copy)]
struct Parameter {
    pointer: *const u8,
    len: CK_ULONG,
    /// True to verify signatures.
    verifies: bool,
}

impl Parameter {
    fn new(ck: CK_MECHANISM) -> Self {
        Self { pointer: ck.pParameter.cast(), len: ck.ulParameterLen, verifies: false }
    }

    /// Checks that there are no parameters. Some applications pass a pointer with length 0, which is fine.
    fn none(self) -> Result<Params> {
        if self.len == 0 || leniency::is_enabled() {
            Ok(Params::None)
        } else {
            Err(self.invalid("takes no parameters"))
        }
    }

    fn has_size_of<T>(self) -> bool {
        to_usize(self.len) == size_of::<T>()
    }

    unsafe fn structure<T: Copy>(self) -> Result<T> {
        if !self.has_size_of::<T>() {
            return Err(self.invalid("takes a structure of another length"));
        }
        // SAFETY: `len` bytes are readable, which is the size of `T`. `T` has only integers and pointers.
        let structure = unsafe { InPtr::new(self.pointer.cast::<T>()) };
        structure.get().ok_or_else(|| self.invalid("takes a structure, not NULL"))
    }

    fn invalid(self, why: &str) -> Error {
        Error::new(
            ReturnCode::MECHANISM_PARAM_INVALID,
            format!("the mechanism {why} (ulParameterLen is {})", self.len),
        )
    }
}

/// Copies `len` bytes. NULL with length 0 is an empty blob. Rejects NULL with another length, and more than `limit` bytes.
///
/// # Safety
///
/// `pointer` is NULL or points to `len` readable bytes.
unsafe fn bytes(pointer: *const u8, len: CK_ULONG, limit: usize) -> Result<Blob> {
    // SAFETY: readable, as the caller guarantees; copied before this function returns.
    let bytes = unsafe { InBytes::new(pointer, len) };
    match bytes.bytes_at_most(limit) {
        Ok(bytes) => Ok(Blob::from(bytes)),
        Err(error) => Err(Error::new(ReturnCode::MECHANISM_PARAM_INVALID, error.message)),
    }
}
