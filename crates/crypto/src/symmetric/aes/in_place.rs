//! AES-GCM in the buffer of its input. That saves clearing and wiping a second one.

use strongroom_model::{Blob, MechanismType, Params, Result};

use super::stream::Gcm;
use super::{Action, TAG, check_key, library_failed, open_gcm, run};
use crate::operations::family::Job;

/// Encrypts or decrypts as [`run`] does, in place if it can.
pub(super) fn run_owned(action: Action, job: &Job<'_>, mut data: Blob) -> Result<Blob> {
    let value = &job.secret()?.value;
    let is_plain_gcm = job.spec.kind == MechanismType::AES_GCM
        && matches!(job.params, Params::Gcm { iv, .. } if !iv.is_empty());
    if !is_plain_gcm || (action.encrypts() && data.spare_capacity() < TAG) {
        return run(action, value, job.spec, job.params, &data);
    }
    if !action.encrypts() {
        return open_gcm(action, value, job.params, data);
    }
    check_key(action, value)?;
    let gcm = Gcm::from_params(job.params)?;
    let mut cipher = gcm.cipher(action, value)?;
    let tag = &mut [0; TAG][..gcm.tag_len];
    cipher.update_in_place(&mut data).and_then(|()| cipher.write_tag(tag)).map_err(|_| library_failed())?;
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
            let mut data = Blob::from(vec![3; len + TAG]);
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
