//! Parses the parameters of mechanisms that derive keys from passwords.

use cryptoki_sys::*;
use strongroom_model::{Blob, Hash, Params, PasswordBased, Result, limits};
use strongroom_os::application::read_if_readable;

use super::{MAX_KDF_INPUT_LEN, Parameter, copy_bytes};
use crate::abi::{IS_NARROW, InPtr, narrow_limit, to_usize, widen};

/// The maximum length of a password in bytes. Linux maps no memory at or below this address, so a valid
/// length can't be mistaken for a pointer. [`resolve_password_len`] relies on that.
const MAX_PASSWORD_LEN: CK_ULONG = 65_535;

/// In these methods, `self` is the mechanism's raw parameter. The text that they pass to `invalid` completes
/// the error message "the mechanism ...".
impl Parameter {
    /// Reads the parameters of PBKDF2 (PKCS#11 3.2, section 6.37).
    ///
    /// Both `CK_PKCS5_PBKD2_PARAMS2` and the older `CK_PKCS5_PBKD2_PARAMS`, which NSS uses, are accepted. In
    /// the older structure, `ulPasswordLen` is a pointer to the length.
    ///
    /// # Safety
    ///
    /// The parameter, its password, its salt and any pointer in `ulPasswordLen` must each be null or readable
    /// for their length.
    pub(super) unsafe fn pbkdf2(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter, and a pointer in `ulPasswordLen`, are null or
        // readable.
        let ck = unsafe { self.pbkdf2_structure()? };
        let hash = self.pbkdf2_hash(ck.prf)?;
        if ck.saltSource != CKZ_SALT_SPECIFIED {
            return Err(self.invalid("takes a salt of source CKZ_SALT_SPECIFIED"));
        }

        let password_len = resolve_password_len(ck.ulPasswordLen);
        // SAFETY: The caller guarantees that `pPassword` is null or readable for the password's length.
        let password = unsafe { copy_bytes(ck.pPassword, password_len, to_usize(MAX_PASSWORD_LEN))? };
        // SAFETY: The caller guarantees that `pSaltSourceData` is null or readable for `ulSaltSourceDataLen`
        // bytes.
        let salt =
            unsafe { copy_bytes(ck.pSaltSourceData.cast(), ck.ulSaltSourceDataLen, MAX_KDF_INPUT_LEN)? };

        self.password_based(hash, password, salt, ck.iterations)
    }

    /// Copies PBKDF2's parameters as the current structure.
    ///
    /// With a 32-bit `CK_ULONG`, the older structure has another size, and is converted here. With 64 bits,
    /// it's copied as it is, and [`resolve_password_len`] follows its pointer to the length.
    ///
    /// # Safety
    ///
    /// The parameter must be null or readable for its length. In the older structure, `ulPasswordLen` must be
    /// null or point to a readable `CK_ULONG`.
    unsafe fn pbkdf2_structure(self) -> Result<CK_PKCS5_PBKD2_PARAMS2> {
        if self.has_size_of::<CK_PKCS5_PBKD2_PARAMS2>() {
            // SAFETY: The caller guarantees that the parameter is null or readable for its length.
            return unsafe { self.structure() };
        }

        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let old: CK_PKCS5_PBKD2_PARAMS = unsafe { self.structure()? };
        // SAFETY: The caller guarantees that the older structure's `ulPasswordLen` is null or readable.
        let password_len = unsafe { InPtr::new(old.ulPasswordLen.cast_const()) }.get();
        let Some(password_len) = password_len else {
            return Err(self.invalid("takes a pointer to the password's length, not NULL"));
        };

        Ok(CK_PKCS5_PBKD2_PARAMS2 {
            saltSource: old.saltSource,
            pSaltSourceData: old.pSaltSourceData,
            ulSaltSourceDataLen: old.ulSaltSourceDataLen,
            iterations: old.iterations,
            prf: old.prf,
            pPrfData: old.pPrfData,
            ulPrfDataLen: old.ulPrfDataLen,
            pPassword: old.pPassword,
            ulPasswordLen: password_len,
        })
    }

    fn pbkdf2_hash(self, prf: CK_ULONG) -> Result<Hash> {
        match prf {
            CKP_PKCS5_PBKD2_HMAC_SHA1 => Ok(Hash::Sha1),
            CKP_PKCS5_PBKD2_HMAC_SHA224 => Ok(Hash::Sha224),
            CKP_PKCS5_PBKD2_HMAC_SHA256 => Ok(Hash::Sha256),
            CKP_PKCS5_PBKD2_HMAC_SHA384 => Ok(Hash::Sha384),
            CKP_PKCS5_PBKD2_HMAC_SHA512 => Ok(Hash::Sha512),
            CKP_PKCS5_PBKD2_HMAC_SHA512_224 => Ok(Hash::Sha512_224),
            CKP_PKCS5_PBKD2_HMAC_SHA512_256 => Ok(Hash::Sha512_256),
            _ => Err(self.invalid("takes HMAC with SHA-1 or SHA-2 as its PRF")),
        }
    }

    /// Reads `CK_PBE_PARAMS` (PKCS#11 3.2, section 6.38). Its `pInitVector` is an output, which
    /// [`super::ParamOutputs`] handles.
    ///
    /// # Safety
    ///
    /// The parameter, its `pPassword` and its `pSalt` must each be null or readable for their length.
    pub(super) unsafe fn pbe(self, hash: Hash) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_PBE_PARAMS = unsafe { self.structure()? };
        // SAFETY: The caller guarantees that `pPassword` is null or readable for `ulPasswordLen` bytes.
        let password = unsafe { copy_bytes(ck.pPassword, ck.ulPasswordLen, to_usize(MAX_PASSWORD_LEN))? };
        // SAFETY: The caller guarantees that `pSalt` is null or readable for `ulSaltLen` bytes.
        let salt = unsafe { copy_bytes(ck.pSalt, ck.ulSaltLen, MAX_KDF_INPUT_LEN)? };

        self.password_based(hash, password, salt, ck.ulIteration)
    }

    /// Validates the iteration count, and assembles the parameters.
    fn password_based(self, hash: Hash, password: Blob, salt: Blob, iterations: CK_ULONG) -> Result<Params> {
        match u32::try_from(widen(iterations)) {
            Ok(iterations @ 1..=limits::MAX_PBE_ITERATIONS) => {
                Ok(Params::PasswordBased(PasswordBased { hash, password, salt, iterations }))
            }
            _ => Err(self.invalid("takes 1 to 4,000,000 iterations")),
        }
    }
}

/// Interprets PBKDF2's `ulPasswordLen`, which may be a length or a pointer to the length.
///
/// With a 64-bit `CK_ULONG`, the older and the current structure have the same size, so only the value shows
/// which of them the application has passed. An unreadable address is returned unchanged, and the caller then
/// rejects it as too long.
fn resolve_password_len(field: CK_ULONG) -> CK_ULONG {
    if field <= MAX_PASSWORD_LEN || IS_NARROW {
        return field;
    }
    read_if_readable(widen(field)).map_or(field, narrow_limit)
}
