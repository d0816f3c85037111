//! Runs AES-GCM in the caller's buffer. That saves allocating, zeroing and later wiping a second buffer for
//! the output.

use strongroom_model::{Blob, MechanismType, Params, Result};

use super::{Action, MAX_TAG_LEN, check_key_len, gcm, library_error, run};
use crate::operations::family::Operation;

/// Encrypts or decrypts like [`run`], but reuses the buffer of `data` for `CKM_AES_GCM` with an IV from the
/// caller. Encryption also needs enough spare capacity in `data` for the tag. In all other cases, this
/// function falls back to [`run`].
pub(super) fn run_owned(action: Action, op: &Operation<'_>, mut data: Blob) -> Result<Blob> {
    let key = &op.secret()?.value;
    let is_gcm_with_iv = op.spec.kind == MechanismType::AES_GCM
        && matches!(op.params, Params::Gcm { iv, .. } if !iv.is_empty());
    let needs_more_capacity = action.encrypts() && data.spare_capacity() < MAX_TAG_LEN;
    if !is_gcm_with_iv || needs_more_capacity {
        return run(action, key, op.spec, op.params, &data);
    }

    if !action.encrypts() {
        return gcm::decrypt(action, key, op.params, data);
    }

    check_key_len(action, key)?;
    let params = gcm::GcmParams::new(op.params)?;
    let mut cipher = params.start_cipher(action, key)?;
    cipher.update_in_place(&mut data).map_err(library_error)?;

    let tag = &mut [0; MAX_TAG_LEN][..params.tag_len];
    cipher.write_tag(tag).map_err(library_error)?;
    data.extend(tag);
    Ok(data)
}

#[cfg(test)]
mod tests {
    use strongroom_model::{AttributeType, Attributes, KeyType, Mechanism, ObjectClass, ReturnCode};

    use super::*;
    use crate::{Key, decrypt_owned, encrypt, encrypt_owned};

    #[test]
    fn gcm_in_place_gives_the_same_result_and_checks_the_tag() {
        let value = Attributes::new().with(AttributeType::VALUE, [7; 32].as_slice());
        let key = Key::from_attributes(ObjectClass::SecretKey, KeyType::Aes, &value).unwrap();
        for (len, tag_bits) in [(0, 128), (17, 96), (20_000, 128)] {
            let params = Params::Gcm { iv: Blob::from([1; 12]), aad: Blob::from([2; 5]), tag_bits };
            let mechanism = Mechanism { kind: MechanismType::AES_GCM, params };
            let mut data = Blob::from(vec![3; len + MAX_TAG_LEN]);
            data.truncate(len);
            let buffer = data.as_ptr();
            let mut sealed = encrypt_owned(&key, &mechanism, data).unwrap();
            assert_eq!(sealed.as_ptr(), buffer);
            assert_eq!(sealed, encrypt(&key, &mechanism, &vec![3; len]).unwrap());
            assert_eq!(*decrypt_owned(&key, &mechanism, sealed.clone()).unwrap(), vec![3; len]);
            sealed[0] ^= 1;
            let error = decrypt_owned(&key, &mechanism, sealed).unwrap_err();
            assert_eq!(error.code, ReturnCode::ENCRYPTED_DATA_INVALID);
        }
    }
}
