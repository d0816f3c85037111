//! Parses the parameters of TLS and SSL 3.0 mechanisms (PKCS#11 3.2, sections 6.39 and 6.40).
//!
//! Only TLS 1.2 lets the application choose the PRF's hash. For older versions, the parsed `hash` is `None`.

use cryptoki_sys::*;
use strongroom_model::algorithm_sizes::MIN_TLS_FINISHED;
use strongroom_model::{
    Algorithm, ConnectionSizes, Hash, MechanismSpec, Params, Randoms, Result, Tls, limits,
};

use super::{MAX_KDF_INPUT_LEN, Parameter, copy_bytes};
use crate::abi::{InPtr, widen};

/// The value of `ulServerOrClient` for the server's Finished message.
const SERVER: CK_ULONG = 1;
/// The value of `ulServerOrClient` for the client's Finished message.
const CLIENT: CK_ULONG = 2;
/// The maximum length of an exporter's context in bytes. The PRF's input encodes that length in 16 bits.
const MAX_EXPORTER_CONTEXT_LEN: usize = u16::MAX as usize;

/// In these methods, `self` is the mechanism's raw parameter. The text that they pass to `invalid` completes
/// the error message "the mechanism ...".
impl Parameter {
    /// Reads the protocol version for a new premaster secret.
    ///
    /// # Safety
    ///
    /// The parameter must be null or readable for its length.
    pub(super) unsafe fn tls_version(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_VERSION = unsafe { self.structure()? };
        Ok(Params::Tls(Tls::Version([ck.major, ck.minor])))
    }

    /// Reads `CK_SSL3_MASTER_KEY_DERIVE_PARAMS`, which TLS 1.0 and 1.1 also use.
    ///
    /// # Safety
    ///
    /// The parameter and the two buffers in its `RandomInfo` must each be null or readable for their length.
    pub(super) unsafe fn ssl3_master(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_SSL3_MASTER_KEY_DERIVE_PARAMS = unsafe { self.structure()? };
        // SAFETY: The caller guarantees that the buffers in `RandomInfo` are null or readable.
        let randoms = unsafe { copy_randoms(ck.RandomInfo)? };
        Ok(Params::Tls(Tls::Master { hash: None, randoms }))
    }

    /// Reads `CK_TLS12_MASTER_KEY_DERIVE_PARAMS`.
    ///
    /// # Safety
    ///
    /// The parameter and the two buffers in its `RandomInfo` must each be null or readable for their length.
    pub(super) unsafe fn tls12_master(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_TLS12_MASTER_KEY_DERIVE_PARAMS = unsafe { self.structure()? };
        let hash = self.hash(ck.prfHashMechanism)?;

        // SAFETY: The caller guarantees that the buffers in `RandomInfo` are null or readable.
        let randoms = unsafe { copy_randoms(ck.RandomInfo)? };
        Ok(Params::Tls(Tls::Master { hash: Some(hash), randoms }))
    }

    /// Reads `CK_TLS12_EXTENDED_MASTER_KEY_DERIVE_PARAMS`.
    ///
    /// # Safety
    ///
    /// The parameter and its `pSessionHash` must each be null or readable for their length.
    pub(super) unsafe fn extended_master(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_TLS12_EXTENDED_MASTER_KEY_DERIVE_PARAMS = unsafe { self.structure()? };
        let hash = self.hash(ck.prfHashMechanism)?;

        // SAFETY: The caller guarantees that `pSessionHash` is null or readable for `ulSessionHashLen` bytes.
        let session_hash = unsafe { copy_bytes(ck.pSessionHash, ck.ulSessionHashLen, MAX_KDF_INPUT_LEN)? };
        Ok(Params::Tls(Tls::ExtendedMaster { hash: Some(hash), session_hash }))
    }

    /// Reads `CK_SSL3_KEY_MAT_PARAMS`, which TLS 1.0 and 1.1 also use.
    ///
    /// # Safety
    ///
    /// The parameter and the two buffers in its `RandomInfo` must each be null or readable for their length.
    pub(super) unsafe fn ssl3_key_material(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter, and the buffers in its `RandomInfo`, are null or
        // readable.
        unsafe { self.key_material(self.structure()?, None) }
    }

    /// Reads `CK_TLS12_KEY_MAT_PARAMS`.
    ///
    /// # Safety
    ///
    /// The parameter and the two buffers in its `RandomInfo` must each be null or readable for their length.
    pub(super) unsafe fn tls12_key_material(self, spec: &MechanismSpec) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_TLS12_KEY_MAT_PARAMS = unsafe { self.structure()? };
        let hash = self.hash(ck.prfHashMechanism)?;

        // SAFETY: The caller guarantees that the buffers in `RandomInfo` are null or readable.
        unsafe { self.key_material(to_ssl3_key_material(ck, spec.algorithm), Some(hash)) }
    }

    /// Reads `CK_TLS_PRF_PARAMS`.
    ///
    /// # Safety
    ///
    /// The parameter and its `pLabel`, `pSeed` and `pulOutputLen` must each be null or readable for their
    /// length.
    pub(super) unsafe fn tls_prf(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_TLS_PRF_PARAMS = unsafe { self.structure()? };

        // SAFETY: The caller guarantees that `pulOutputLen` is null or points to a readable `CK_ULONG`.
        let len = unsafe { InPtr::new(ck.pulOutputLen.cast_const()) }.get();
        // SAFETY: The caller guarantees that `pLabel` is null or readable for `ulLabelLen` bytes.
        let label = unsafe { copy_bytes(ck.pLabel, ck.ulLabelLen, MAX_KDF_INPUT_LEN)? };
        // SAFETY: The caller guarantees that `pSeed` is null or readable for `ulSeedLen` bytes.
        let seed = unsafe { copy_bytes(ck.pSeed, ck.ulSeedLen, MAX_KDF_INPUT_LEN)? };

        // A NULL `pulOutputLen` is treated as length 0, which is rejected.
        let len = self.checked_output_len(len.unwrap_or(0))?;
        Ok(Params::Tls(Tls::Prf { label, seed, len }))
    }

    /// Reads `CK_TLS_KDF_PARAMS`, the parameters of a keying material exporter.
    ///
    /// # Safety
    ///
    /// The parameter, its `pLabel`, its `pContextData` and the two buffers in its `RandomInfo` must each be
    /// null or readable for their length.
    pub(super) unsafe fn tls_exporter(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_TLS_KDF_PARAMS = unsafe { self.structure()? };

        // SAFETY: The caller guarantees that `pContextData` is null or readable for `ulContextDataLength`
        // bytes.
        let context =
            unsafe { copy_bytes(ck.pContextData, ck.ulContextDataLength, MAX_EXPORTER_CONTEXT_LEN)? };
        // An exporter distinguishes an absent context, passed as NULL, from an empty context.
        let context = if ck.pContextData.is_null() { None } else { Some(context) };

        let hash = self.prf_hash(ck.prfMechanism)?;
        // SAFETY: The caller guarantees that `pLabel` is null or readable for `ulLabelLength` bytes.
        let label = unsafe { copy_bytes(ck.pLabel, ck.ulLabelLength, MAX_KDF_INPUT_LEN)? };
        // SAFETY: The caller guarantees that the buffers in `RandomInfo` are null or readable.
        let randoms = unsafe { copy_randoms(ck.RandomInfo)? };

        Ok(Params::Tls(Tls::Exporter { hash, label, randoms, context }))
    }

    /// Reads `CK_TLS_MAC_PARAMS`, the parameters of a Finished message.
    ///
    /// # Safety
    ///
    /// The parameter must be null or readable for its length.
    pub(super) unsafe fn tls_finished(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_TLS_MAC_PARAMS = unsafe { self.structure()? };
        let is_server = match ck.ulServerOrClient {
            SERVER => true,
            CLIENT => false,
            _ => return Err(self.invalid("is for the server (1) or the client (2)")),
        };
        if widen(ck.ulMacLength) < u64::from(MIN_TLS_FINISHED) {
            return Err(self.invalid("returns at least 12 bytes"));
        }

        let hash = self.prf_hash(ck.prfHashMechanism)?;
        let len = self.checked_output_len(ck.ulMacLength)?;
        Ok(Params::Tls(Tls::Finished { hash, len, server: is_server }))
    }

    /// Validates the sizes of a connection's keys and IVs, and copies the random values.
    ///
    /// # Safety
    ///
    /// The two buffers in `ck.RandomInfo` must each be null or readable for their length.
    unsafe fn key_material(self, ck: CK_SSL3_KEY_MAT_PARAMS, hash: Option<Hash>) -> Result<Params> {
        if ck.bIsExport != CK_FALSE {
            return Err(self.invalid("doesn't derive keys of 40 bits for export"));
        }

        let sizes = ConnectionSizes {
            mac: self.size_in_bytes(ck.ulMacSizeInBits)?,
            key: self.size_in_bytes(ck.ulKeySizeInBits)?,
            iv: self.size_in_bytes(ck.ulIVSizeInBits)?,
        };
        // SAFETY: The caller guarantees that the buffers in `RandomInfo` are null or readable.
        let randoms = unsafe { copy_randoms(ck.RandomInfo)? };
        Ok(Params::Tls(Tls::Connection { hash, randoms, sizes }))
    }

    /// Converts the size of a connection's key or IV from bits to bytes. A size of 0 is valid, and means that
    /// the connection doesn't use this key or IV.
    fn size_in_bytes(self, bits: CK_ULONG) -> Result<u32> {
        if bits == 0 {
            return Ok(0);
        }
        if !bits.is_multiple_of(8) {
            return Err(self.invalid("takes sizes of whole bytes"));
        }
        self.checked_output_len(bits / 8)
    }

    /// Returns the hash of TLS 1.2's PRF, or `None` for the PRF of TLS 1.0 and 1.1.
    fn prf_hash(self, kind: CK_MECHANISM_TYPE) -> Result<Option<Hash>> {
        if kind == CKM_TLS_PRF { Ok(None) } else { self.hash(kind).map(Some) }
    }

    /// Validates the requested length of a derived value, in bytes.
    fn checked_output_len(self, len: CK_ULONG) -> Result<u32> {
        match u32::try_from(widen(len)) {
            Ok(len) if len > 0 && len as usize <= limits::MAX_SECRET => Ok(len),
            _ => Err(self.invalid("returns 1 to 4,096 bytes")),
        }
    }
}

/// Returns the fields that TLS 1.2's structure shares with SSL 3.0's. `CKM_TLS12_KEY_SAFE_DERIVE` derives no
/// IVs, so its IV size is treated as 0.
pub(super) fn to_ssl3_key_material(
    ck: CK_TLS12_KEY_MAT_PARAMS,
    algorithm: Algorithm,
) -> CK_SSL3_KEY_MAT_PARAMS {
    CK_SSL3_KEY_MAT_PARAMS {
        ulMacSizeInBits: ck.ulMacSizeInBits,
        ulKeySizeInBits: ck.ulKeySizeInBits,
        ulIVSizeInBits: if algorithm == Algorithm::Tls12KeySafe { 0 } else { ck.ulIVSizeInBits },
        bIsExport: ck.bIsExport,
        RandomInfo: ck.RandomInfo,
        pReturnedKeyMaterial: ck.pReturnedKeyMaterial,
    }
}

/// Copies the client's and the server's random value.
///
/// # Safety
///
/// `pClientRandom` and `pServerRandom` must each be null or readable for their length.
unsafe fn copy_randoms(ck: CK_SSL3_RANDOM_DATA) -> Result<Randoms> {
    // SAFETY: The caller guarantees that both buffers are null or readable for their length.
    unsafe {
        Ok(Randoms {
            client: copy_bytes(ck.pClientRandom, ck.ulClientRandomLen, MAX_KDF_INPUT_LEN)?,
            server: copy_bytes(ck.pServerRandom, ck.ulServerRandomLen, MAX_KDF_INPUT_LEN)?,
        })
    }
}
