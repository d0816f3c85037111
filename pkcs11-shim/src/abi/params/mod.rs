//! Converts mechanism parameters from the application's C structures to a [`Mechanism`].
//!
//! The mechanism's [`Algorithm`] in the mechanism table determines which structure it takes. Everything is
//! copied, because applications free their parameters once the `Init` function has returned.
//!
//! The standard's structures are packed on Windows only. The structures that these parsers declare themselves
//! are packed on every system. Outside Windows, all their fields have the same size, so packing doesn't
//! change their layout.
//!
//! A key [`Handle`](strongroom_model::Handle) in the parameters is copied as the application passed it.
//! `C_DeriveKey` must still translate it to the cluster's handle.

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

use cryptoki_sys::{CK_MECHANISM, CK_MECHANISM_TYPE, CK_ULONG};
use strongroom_model::{
    Algorithm, Blob, Error, Hash, Mechanism, MechanismSpec, MechanismType, Params, Result, ReturnCode,
    leniency,
};

use self::kbkdf::KbkdfMode;
use crate::abi::{InBytes, InPtr, to_usize, widen};

pub(crate) use outputs::ParamOutputs;
pub(super) use symmetric::{gcm_iv, gcm_iv_buffer};

/// The maximum length of additional authenticated data, in bytes.
pub(crate) const MAX_AAD_LEN: usize = 4 * 1024 * 1024;
/// The maximum length of an OAEP label or of a key agreement's shared data, in bytes.
const MAX_LABEL_LEN: usize = 64 * 1024;
/// The maximum length of one input of a key derivation, such as a salt or a seed, in bytes.
const MAX_KDF_INPUT_LEN: usize = 64 * 1024;

/// A validated mechanism with its parameters, and its row in the mechanism table.
#[derive(Clone, Debug)]
pub(crate) struct ParsedMechanism {
    pub(crate) mechanism: Mechanism,
    pub(crate) spec: &'static MechanismSpec,
}

/// Validates a mechanism and copies its parameters.
///
/// `verifies` is true if the called function verifies a signature. The parameters that only affect signing
/// are then ignored (PKCS#11 3.2, sections 6.67 and 6.69).
///
/// # Errors
///
/// `CKR_MECHANISM_INVALID` for a mechanism that isn't in the table, and `CKR_MECHANISM_PARAM_INVALID` for
/// wrong parameters.
///
/// # Safety
///
/// `pParameter` must be null or point to `ulParameterLen` readable bytes. If those bytes are the mechanism's
/// structure, each pointer in the structure must be null or readable for the length that goes with it.
/// Nothing needs to be aligned.
pub(super) unsafe fn parse(ck: CK_MECHANISM, verifies: bool) -> Result<ParsedMechanism> {
    let kind = MechanismType(widen(ck.mechanism));
    let spec = kind.spec().ok_or(ReturnCode::MECHANISM_INVALID)?;
    let parameter = Parameter { verifies, ..Parameter::new(ck) };

    // SAFETY: The caller guarantees that the parameter is valid for the mechanism, and each arm reads it as
    // the structure that PKCS#11 specifies for the mechanism's algorithm.
    let params = unsafe {
        match spec.algorithm {
            // Digests take no parameters. Some applications leave `pParameter` and its length uninitialized,
            // so neither is checked.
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
            | Algorithm::HashSlhDsa => parameter.sign_context()?,
            Algorithm::MlDsaOfDigest | Algorithm::SlhDsaOfDigest => parameter.hash_sign_context()?,
            Algorithm::Eddsa => parameter.eddsa()?,
            Algorithm::KbkdfCounter if kind == MechanismType::CLOUDHSM_SP800_108_COUNTER_KDF => {
                parameter.vendor_kbkdf()?
            }
            Algorithm::KbkdfCounter => parameter.kbkdf(KbkdfMode::Counter)?,
            Algorithm::KbkdfDoublePipeline => parameter.kbkdf(KbkdfMode::DoublePipeline)?,
            Algorithm::KbkdfFeedback => parameter.kbkdf_feedback()?,
            Algorithm::DhDerive => parameter.dh_public_value()?,
            Algorithm::X942Derive => parameter.x942()?,
            Algorithm::SeededParameterGen => parameter.parameter_seed()?,
            Algorithm::HkdfDerive | Algorithm::HkdfData => parameter.hkdf()?,
            Algorithm::Pbkdf2 => parameter.pbkdf2()?,
            Algorithm::Pkcs12Pbe => parameter.pbe(spec.hash.expect("the table has the hash of each PBE"))?,
            Algorithm::ConcatenateKey => parameter.key_handle()?,
            Algorithm::ConcatenateData | Algorithm::ConcatenateToData | Algorithm::XorData => {
                parameter.string_data()?
            }
            Algorithm::ExtractBits => parameter.bit_position()?,
            Algorithm::EncryptData => parameter.encrypt_data(ck.mechanism)?,
            Algorithm::Ike2PrfPlus => parameter.ike2_prf_plus()?,
            Algorithm::IkePrf => parameter.ike_prf()?,
            Algorithm::Ike1Prf => parameter.ike1_prf()?,
            Algorithm::Ike1Extended => parameter.ike1_extended()?,
            Algorithm::TlsPreMasterGen => parameter.tls_version()?,
            Algorithm::Ssl3Master
            | Algorithm::Ssl3MasterDh
            | Algorithm::TlsMaster
            | Algorithm::TlsMasterDh => parameter.ssl3_master()?,
            Algorithm::Tls12Master | Algorithm::Tls12MasterDh => parameter.tls12_master()?,
            Algorithm::Tls12ExtendedMaster | Algorithm::Tls12ExtendedMasterDh => {
                parameter.extended_master()?
            }
            Algorithm::Ssl3KeyAndMac | Algorithm::TlsKeyAndMac => parameter.ssl3_key_material()?,
            Algorithm::Tls12KeyAndMac | Algorithm::Tls12KeySafe => parameter.tls12_key_material(spec)?,
            Algorithm::TlsPrf => parameter.tls_prf()?,
            Algorithm::TlsKdf => parameter.tls_exporter()?,
            Algorithm::TlsMac => parameter.tls_finished()?,
            _ => parameter.symmetric_or_none(spec)?,
        }
    };
    Ok(ParsedMechanism { mechanism: Mechanism { kind, params }, spec })
}

/// A mechanism's `pParameter` and `ulParameterLen`. The submodules add a parsing method for each structure.
///
/// The parsing methods are `unsafe`, because they follow the pointers in the structure. Only [`parse`] knows
/// which structure the application has passed, and therefore which method it may call.
#[derive(Clone, Copy)]
struct Parameter {
    pointer: *const u8,
    len: CK_ULONG,
    /// Whether the called function verifies a signature.
    verifies: bool,
}

impl Parameter {
    fn new(ck: CK_MECHANISM) -> Self {
        Self { pointer: ck.pParameter.cast(), len: ck.ulParameterLen, verifies: false }
    }

    /// Checks that there are no parameters. A non-null pointer with length 0, which some applications pass,
    /// is accepted. Any parameters are accepted and ignored in SoftHSM mode, which enables `leniency`.
    fn expect_none(self) -> Result<Params> {
        if self.len != 0 && !leniency::is_enabled() {
            return Err(self.invalid("takes no parameters"));
        }
        Ok(Params::None)
    }

    fn has_size_of<T>(self) -> bool {
        to_usize(self.len) == size_of::<T>()
    }

    /// Copies the parameter as a `T`, after checking its length. Doesn't follow any pointers in `T`.
    ///
    /// # Safety
    ///
    /// `self.pointer` must be null or readable for `self.len` bytes. `T` must consist of integers and raw
    /// pointers, as all parameter structures of PKCS#11 do.
    unsafe fn structure<T: Copy>(self) -> Result<T> {
        if !self.has_size_of::<T>() {
            return Err(self.invalid("takes a structure of a different length"));
        }

        // SAFETY: The caller guarantees that the pointer is null or readable for `len` bytes, which is the
        // size of `T`, and that any bytes are a valid `T`.
        let structure = unsafe { InPtr::new(self.pointer.cast::<T>()) };
        structure.get().ok_or_else(|| self.invalid("takes a structure, not NULL"))
    }

    /// Copies an array of at most `limit` structures that the parameter points to.
    ///
    /// # Safety
    ///
    /// `start` must be null or point to `count` readable structures.
    unsafe fn array<T: Copy>(self, start: *const T, count: CK_ULONG, limit: usize) -> Result<Vec<T>> {
        debug_assert!(size_of::<T>() > 0, "only structures are listed");
        let count = to_usize(count);
        if count > limit || (start.is_null() && count > 0) {
            return Err(self.invalid(&format!("takes a list of at most {limit} structures, not NULL")));
        }

        let mut items = Vec::with_capacity(count);
        for index in 0..count {
            // SAFETY: The caller guarantees `count` readable structures at `start`, and `index` is below
            // `count`.
            let item = unsafe { InPtr::new(start.wrapping_add(index)) };
            items.push(item.get().ok_or_else(|| self.invalid("takes a list, not NULL"))?);
        }
        Ok(items)
    }

    /// Converts a digest mechanism in the parameter, such as `CKM_SHA256`, to its hash.
    fn hash(self, kind: CK_MECHANISM_TYPE) -> Result<Hash> {
        Hash::from_mechanism(MechanismType(widen(kind))).ok_or_else(|| self.invalid("takes a supported hash"))
    }

    /// Returns `CKR_MECHANISM_PARAM_INVALID`. `requirement` completes the message "the mechanism ...".
    fn invalid(self, requirement: &str) -> Error {
        Error::new(
            ReturnCode::MECHANISM_PARAM_INVALID,
            format!("the mechanism {requirement} (ulParameterLen is {})", self.len),
        )
    }
}

/// Copies a buffer that a parameter structure points to. NULL with length 0 is an empty blob.
///
/// # Errors
///
/// `CKR_MECHANISM_PARAM_INVALID` for NULL with a nonzero length, and for more than `limit` bytes.
///
/// # Safety
///
/// `pointer` must be null or point to `len` readable bytes.
unsafe fn copy_bytes(pointer: *const u8, len: CK_ULONG, limit: usize) -> Result<Blob> {
    // SAFETY: The caller guarantees that the bytes are readable, and they're copied before this function
    // returns.
    let input = unsafe { InBytes::new(pointer, len) };
    match input.bytes_at_most(limit) {
        Ok(bytes) => Ok(Blob::from(bytes)),
        Err(error) => Err(Error::new(ReturnCode::MECHANISM_PARAM_INVALID, error.message)),
    }
}
