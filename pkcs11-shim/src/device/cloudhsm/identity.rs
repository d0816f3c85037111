//! The names, versions and flags of Client SDK 5.18 with an `hsm2m.medium`.

use cryptoki_sys::{
    CK_FLAGS, CK_INFO, CK_SLOT_INFO, CK_TOKEN_INFO, CK_VERSION, CKF_DUAL_CRYPTO_OPERATIONS,
    CKF_RESTORE_KEY_NOT_NEEDED, CKF_TOKEN_INITIALIZED, CKF_USER_PIN_INITIALIZED,
};
use strongroom_model::{CLOUDHSM_TOKEN_LABEL, ProfileSettings, Quirk};
use strongroom_wire::ClusterInfo;

use crate::module::Module;
use crate::slot::Slot;
use crate::slot::info::padded;
use crate::state;

/// The version of PKCS#11 that the library claims.
pub(crate) const CRYPTOKI: (u8, u8) = (2, 40);
const MANUFACTURER: &str = "CloudHSM";

/// Reports whether the module has the identity of AWS's library, which needs the quirk in all slots.
/// Applications choose their interface before `C_Initialize`, so this may have to read the configuration.
pub(crate) fn is_for_module() -> bool {
    match state::module() {
        Ok(module) => module.slots().iter().all(|slot| slot.profile_settings().has(Quirk::VendorIdentity)),
        Err(_) if crate::token_directory::is_enabled() => false,
        Err(_) => crate::configuration::preview().is_ok_and(|config| {
            config.clusters.iter().all(|cluster| cluster.local_profile().has(Quirk::VendorIdentity))
        }),
    }
}

/// Returns the result of `C_GetInfo`.
pub(crate) fn library_info() -> CK_INFO {
    CK_INFO {
        cryptokiVersion: CK_VERSION { major: CRYPTOKI.0, minor: CRYPTOKI.1 },
        manufacturerID: padded(MANUFACTURER),
        flags: 0,
        libraryDescription: padded("CloudHSM PKCS#11"),
        libraryVersion: CK_VERSION { major: 5, minor: 18 },
    }
}

/// Names a slot for its token.
pub(crate) fn describe_slot(module: &Module, slot: &Slot, info: &mut CK_SLOT_INFO) {
    if let Some(cluster) = slot.existing_client().and_then(|client| client.cluster()) {
        info.slotDescription = padded(label(module, slot, &cluster));
    }
    info.manufacturerID = padded(MANUFACTURER);
}

/// Replaces what a token says about its kind. The lengths are those of a password, although a PIN also has
/// the user's name.
pub(crate) fn describe_token(module: &Module, slot: &Slot, info: &mut CK_TOKEN_INFO) {
    if let Some(cluster) = slot.existing_client().and_then(|client| client.cluster()) {
        info.label = padded(label(module, slot, &cluster));
    }
    info.manufacturerID = padded(MANUFACTURER);
    info.model = padded("LS2");
    info.firmwareVersion = CK_VERSION { major: 10, minor: 23 };
    info.ulMinPinLen = 8;
    info.ulMaxPinLen = 32;
    info.flags &= !CKF_USER_PIN_INITIALIZED;
}

/// Corrects a token's flags, whatever its identity is.
pub(super) fn token_flags(settings: ProfileSettings, mut flags: CK_FLAGS) -> CK_FLAGS {
    // Each PIN names its user, so there's no default user.
    if flags & CKF_TOKEN_INITIALIZED != 0 {
        flags |= CKF_USER_PIN_INITIALIZED;
    }
    if settings.has(Quirk::MissingFunctions) {
        flags &= !(CKF_DUAL_CRYPTO_OPERATIONS | CKF_RESTORE_KEY_NOT_NEEDED);
    }
    flags
}

/// Returns the token's label. A cluster that the CloudHSM API has created has its ID as label, and a clone
/// that of its source. But an application that is configured as for AWS looks for AWS's, or tells its slots
/// apart by theirs.
fn label<'a>(module: &Module, slot: &Slot, cluster: &'a ClusterInfo) -> &'a str {
    let is_configured_for_aws =
        slot.existing_client().is_some_and(|client| client.config().connect_at_initialize);
    let is_id = cluster.label == cluster.name
        || [&cluster.label, &cluster.name].iter().all(|text| text.starts_with("cluster-"));
    if !is_configured_for_aws || !is_id {
        return &cluster.label;
    }

    if module.slots().len() == 1 { CLOUDHSM_TOKEN_LABEL } else { &cluster.name }
}

#[cfg(test)]
mod tests {
    use strongroom_model::Profile;

    use super::*;

    #[test]
    fn flags_announce_no_missing_function() {
        let plain = CKF_TOKEN_INITIALIZED | CKF_DUAL_CRYPTO_OPERATIONS | CKF_RESTORE_KEY_NOT_NEEDED;
        let flags = token_flags(ProfileSettings::of(Profile::CloudHsm), plain);
        assert_eq!(flags, CKF_TOKEN_INITIALIZED | CKF_USER_PIN_INITIALIZED);
    }
}
