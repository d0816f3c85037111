//! Parameters of mechanisms that derive keys from passwords.

use cryptoki_sys::*;
use strongroom_model::{Hash, Params, PasswordBased, Result, limits};
use strongroom_os::application::read_if_readable;

use super::derive::MAX_DERIVATION_INPUT;
use super::{Parameter, bytes};
use crate::abi::{IS_NARROW, InPtr, narrow_limit, widen};

/// The longest password in bytes. A larger number is a pointer to the length, since Linux maps no memory below this address.
const MAX_PASSWORD: CK_ULONG = 65_535;

/// # Safety
///
/// As for all of [`Parameter`].
impl Parameter {
    /// PKCS#11 3.2, section 6.37. Older versions have `CK_PKCS5_PBKD2_PARAMS`, which NSS uses. It has a pointer to
    /// the password's length instead of the length. Only with a `CK_ULONG` of 32 bits does its size tell it apart.
    pub(super) unsafe fn pbkdf2(self) -> Result<Params> {
        // SAFETY: see the type.
        let ck = unsafe { self.pbkdf2_structure()? };
        let hash = match ck.prf {
            CKP_PKCS5_PBKD2_HMAC_SHA1 => Hash::Sha1,
            CKP_PKCS5_PBKD2_HMAC_SHA224 => Hash::Sha224,
            CKP_PKCS5_PBKD2_HMAC_SHA256 => Hash::Sha256,
            CKP_PKCS5_PBKD2_HMAC_SHA384 => Hash::Sha384,
            CKP_PKCS5_PBKD2_HMAC_SHA512 => Hash::Sha512,
            CKP_PKCS5_PBKD2_HMAC_SHA512_224 => Hash::Sha512_224,
            CKP_PKCS5_PBKD2_HMAC_SHA512_256 => Hash::Sha512_256,
            _ => return Err(self.invalid("takes HMAC with SHA-1 or SHA-2 as its PRF")),
        };
        if ck.saltSource != CKZ_SALT_SPECIFIED {
            return Err(self.invalid("takes a salt of source CKZ_SALT_SPECIFIED"));
        }
        let given_len = ck.ulPasswordLen;
        let password_len = match given_len {
            len @ 0..=MAX_PASSWORD => len,
            len if IS_NARROW => len,
            address => read_if_readable(widen(address)).map_or(address, narrow_limit),
        };
        // SAFETY: see the type.
        unsafe {
            self.password(
                hash,
                (ck.pPassword, password_len),
                (ck.pSaltSourceData.cast(), ck.ulSaltSourceDataLen),
                ck.iterations,
            )
        }
    }

    unsafe fn pbkdf2_structure(self) -> Result<CK_PKCS5_PBKD2_PARAMS2> {
        // SAFETY: see the type.
        unsafe {
            if self.has_size_of::<CK_PKCS5_PBKD2_PARAMS2>() {
                return self.structure();
            }
            let old: CK_PKCS5_PBKD2_PARAMS = self.structure()?;
            let password_len = InPtr::new(old.ulPasswordLen.cast_const()).get();
            Ok(CK_PKCS5_PBKD2_PARAMS2 {
                saltSource: old.saltSource,
                pSaltSourceData: old.pSaltSourceData,
                ulSaltSourceDataLen: old.ulSaltSourceDataLen,
                iterations: old.iterations,
                prf: old.prf,
                pPrfData: old.pPrfData,
                ulPrfDataLen: old.ulPrfDataLen,
                pPassword: old.pPassword,
                ulPasswordLen: password_len
                    .ok_or_else(|| self.invalid("takes a pointer to the password's length, not NULL"))?,
            })
        }
    }

    /// PKCS#11 3.2, section 6.38. [`super::ParamOutputs`] has the output for the initialisation vector.
    pub(super) unsafe fn pbe(self, hash: Hash) -> Result<Params> {
        // SAFETY: see the type.
        let ck: CK_PBE_PARAMS = unsafe { self.structure()? };
        // SAFETY: see the type.
        unsafe {
            self.password(hash, (ck.pPassword, ck.ulPasswordLen), (ck.pSalt, ck.ulSaltLen), ck.ulIteration)
        }
    }

    unsafe fn password(
        self,
        hash: Hash,
        password: (*const u8, CK_ULONG),
        salt: (*const u8, CK_ULONG),
        iterations: CK_ULONG,
    ) -> Result<Params> {
        // SAFETY: see the type.
        let (password, salt) = unsafe {
            (
                bytes(password.0, password.1, MAX_PASSWORD as usize)?,
                bytes(salt.0, salt.1, MAX_DERIVATION_INPUT)?,
            )
        };
        match u32::try_from(widen(iterations)) {
            Ok(iterations @ 1..=limits::MAX_PBE_ITERATIONS) => {
                Ok(Params::PasswordBased(PasswordBased { hash, password, salt, iterations }))
            }
            _ => Err(self.invalid("takes 1 to 4,000,000 iterations")),
        }
    }
}
