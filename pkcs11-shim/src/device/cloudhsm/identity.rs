//! The names, versions and flags that AWS's Client SDK 5.18 reports for an `hsm2m.medium` HSM.
//!
//! The module reports them for clusters that have [`Quirk::VendorIdentity`] turned on.

use cryptoki_sys::{
    CK_FLAGS, CK_INFO, CK_SLOT_INFO, CK_TOKEN_INFO, CK_VERSION, CKF_DUAL_CRYPTO_OPERATIONS,
    CKF_RESTORE_KEY_NOT_NEEDED, CKF_TOKEN_INITIALIZED, CKF_USER_PIN_INITIALIZED,
};
use strongroom_model::{CLOUDHSM_TOKEN_LABEL, ProfileSettings, Quirk};
use strongroom_wire::ClusterInfo;

use crate::module::Module;
use crate::slot::Slot;
use crate::slot::info::padded;
use crate::{configuration, state, token_directory};

/// The major and minor version of PKCS#11 that AWS's library claims.
pub(crate) const CRYPTOKI_VERSION: (u8, u8) = (2, 40);
const MANUFACTURER: &str = "CloudHSM";

/// Returns whether the whole module identifies as AWS's library, which requires [`Quirk::VendorIdentity`] in
/// all slots.
pub(crate) fn applies_to_module() -> bool {
    if let Ok(module) = state::module() {
        return module.slots().iter().all(|slot| slot.profile_settings().has(Quirk::VendorIdentity));
    }
    if token_directory::is_enabled() {
        return false;
    }

    // Applications choose their interface before `C_Initialize`, when only the configuration is available.
    let Ok(config) = configuration::preview() else { return false };
    config.clusters.iter().all(|cluster| cluster.local_profile().has(Quirk::VendorIdentity))
}

/// Returns the result of `C_GetInfo`.
pub(crate) fn library_info() -> CK_INFO {
    CK_INFO {
        cryptokiVersion: CK_VERSION { major: CRYPTOKI_VERSION.0, minor: CRYPTOKI_VERSION.1 },
        manufacturerID: padded(MANUFACTURER),
        flags: 0,
        libraryDescription: padded("CloudHSM PKCS#11"),
        libraryVersion: CK_VERSION { major: 5, minor: 18 },
    }
}

/// Sets AWS's names in the result of `C_GetSlotInfo`. The slot's description is its token's label.
pub(crate) fn describe_slot(module: &Module, slot: &Slot, info: &mut CK_SLOT_INFO) {
    if let Some(cluster) = slot.existing_client().and_then(|client| client.cluster()) {
        info.slotDescription = padded(token_label(module, slot, &cluster));
    }
    info.manufacturerID = padded(MANUFACTURER);
}

/// Sets AWS's names, versions and limits in the result of `C_GetTokenInfo`. A PIN has the form
/// `user:password`, but the reported PIN lengths are those of the password alone.
pub(crate) fn describe_token(module: &Module, slot: &Slot, info: &mut CK_TOKEN_INFO) {
    if let Some(cluster) = slot.existing_client().and_then(|client| client.cluster()) {
        info.label = padded(token_label(module, slot, &cluster));
    }

    info.manufacturerID = padded(MANUFACTURER);
    info.model = padded("LS2");
    info.firmwareVersion = CK_VERSION { major: 10, minor: 23 };
    info.ulMinPinLen = 8;
    info.ulMaxPinLen = 32;
    info.flags &= !CKF_USER_PIN_INITIALIZED;
}

/// Adjusts a token's flags to CloudHSM's behavior. This also applies without [`Quirk::VendorIdentity`].
pub(super) fn token_flags(settings: ProfileSettings, mut flags: CK_FLAGS) -> CK_FLAGS {
    // On CloudHSM, each PIN includes its user's name, so no default user is needed. Any initialized token
    // therefore counts as having a user PIN.
    if flags & CKF_TOKEN_INITIALIZED != 0 {
        flags |= CKF_USER_PIN_INITIALIZED;
    }
    if settings.has(Quirk::MissingFunctions) {
        flags &= !(CKF_DUAL_CRYPTO_OPERATIONS | CKF_RESTORE_KEY_NOT_NEEDED);
    }
    flags
}

/// Returns the label that the application sees for the token.
///
/// Normally, that is the cluster's label. But the label of a cluster from the CloudHSM API is a cluster ID:
/// its own, or the source's ID if the cluster was restored from another cluster's backup. If the application
/// is configured as it would be for AWS, it expects what AWS's library reports instead: a fixed label if
/// there is one slot, and each cluster's own ID (its `name`) if there are several.
fn token_label<'a>(module: &Module, slot: &Slot, cluster: &'a ClusterInfo) -> &'a str {
    // A configuration file in AWS's format turns `connect_at_initialize` on, so that option serves as the
    // sign of such a file.
    let is_configured_for_aws =
        slot.existing_client().is_some_and(|client| client.config().connect_at_initialize);
    let label_is_id = cluster.label == cluster.name
        || [&cluster.label, &cluster.name].iter().all(|text| text.starts_with("cluster-"));
    if !is_configured_for_aws || !label_is_id {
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
