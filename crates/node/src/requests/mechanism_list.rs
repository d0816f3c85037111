//! Builds the list of mechanisms, which the PKCS#11 module uses to implement `C_GetMechanismList` and
//! `C_GetMechanismInfo`.

use strongroom_model::{MechanismType, ProfileSettings, Quirk, ck};
use strongroom_wire::MechanismEntry;

use crate::rules::{Allowed, all_allowed};

/// The mechanisms for authenticated encryption.
const AEAD_MECHANISMS: [MechanismType; 3] =
    [MechanismType::AES_GCM, MechanismType::AES_CCM, MechanismType::CHACHA20_POLY1305];

/// Returns the mechanisms of a profile, with their key sizes and flags.
pub(super) fn mechanism_list(profile_settings: ProfileSettings) -> Vec<MechanismEntry> {
    all_allowed(profile_settings)
        .map(|allowed| {
            let (min_key, max_key) = allowed.stated_sizes(profile_settings.profile);
            let flags = allowed.purposes.0 | ck::CKF_HW | message_flags(profile_settings, &allowed);
            MechanismEntry { kind: allowed.spec.kind.0, min_key, max_key, flags }
        })
        .collect()
}

/// Returns a mechanism's flags for the message-based functions, such as `C_EncryptMessage`.
///
/// Every mechanism that signs or verifies can also do so for messages. Only AEAD mechanisms can encrypt and
/// decrypt messages.
fn message_flags(profile_settings: ProfileSettings, allowed: &Allowed) -> u64 {
    if profile_settings.has(Quirk::MissingFunctions) {
        return 0;
    }

    let is_aead = AEAD_MECHANISMS.contains(&allowed.spec.kind);
    let mut flags = 0;
    for (purpose, message_flag, is_supported) in [
        (ck::CKF_SIGN, ck::CKF_MESSAGE_SIGN, true),
        (ck::CKF_VERIFY, ck::CKF_MESSAGE_VERIFY, true),
        (ck::CKF_ENCRYPT, ck::CKF_MESSAGE_ENCRYPT, is_aead),
        (ck::CKF_DECRYPT, ck::CKF_MESSAGE_DECRYPT, is_aead),
    ] {
        if is_supported && allowed.purposes.contains(purpose) {
            flags |= message_flag | ck::CKF_MULTI_MESSAGE;
        }
    }
    flags
}
