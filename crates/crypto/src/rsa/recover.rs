//! Verifies RSA signatures with message recovery, for `C_VerifyRecover` (PKCS#11 3.2 sections 6.1.6 and
//! 6.1.7).

use strongroom_model::{Algorithm, Blob, Error, MechanismSpec, Params, Result, ReturnCode};

use super::{RsaPublic, pkcs1};
use crate::operations::family::check_no_params;

/// Returns the data that a signature contains. For raw RSA, the result is as long as the modulus, including
/// any leading zeros.
///
/// # Errors
/// `SIGNATURE_LEN_RANGE`, `SIGNATURE_INVALID` or `MECHANISM_PARAM_INVALID`.
pub(super) fn recover(
    key: &RsaPublic,
    spec: &MechanismSpec,
    params: &Params,
    signature: &[u8],
) -> Result<Blob> {
    check_no_params(params)?;
    key.check_signature_len(signature)?;

    // The public-key operation fails if the signature isn't less than the modulus, so its error is reported
    // as an invalid signature.
    let block = key.key.public_operation(signature).map_err(|_| ReturnCode::SIGNATURE_INVALID)?;
    match spec.algorithm {
        Algorithm::RsaX509 => Ok(Blob::from(&block[..])),
        Algorithm::RsaPkcs => match pkcs1::unpad_type_1(&block) {
            Some(message) => Ok(Blob::from(message)),
            None => Err(ReturnCode::SIGNATURE_INVALID.into()),
        },
        _ => Err(Error::new(ReturnCode::MECHANISM_INVALID, format!("{} doesn't recover", spec.name))),
    }
}
