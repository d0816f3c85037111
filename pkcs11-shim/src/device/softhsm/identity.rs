//! The names and versions that SoftHSM reports, which scripts match in their PKCS#11 URIs.
//!
//! Only the library's description reveals that the module is Strongroom. In strict mode
//! (`strongroom softhsm on --strict`), the module reports SoftHSM's description too.

use cryptoki_sys::{CK_INFO, CK_SLOT_INFO, CK_TOKEN_INFO, CK_VERSION, CKF_REMOVABLE_DEVICE};

use crate::slot::info::padded;
use crate::token_directory::{DirectorySlot, is_strict};

const MANUFACTURER: &str = "SoftHSM project";
const VERSION: CK_VERSION = CK_VERSION { major: 2, minor: 6 };

/// Returns the result of `C_GetInfo`.
pub(crate) fn library_info(cryptoki: CK_VERSION) -> CK_INFO {
    let description = if is_strict() { "Implementation of PKCS11" } else { "Strongroom in place of SoftHSM" };

    CK_INFO {
        cryptokiVersion: cryptoki,
        manufacturerID: padded("SoftHSM"),
        flags: 0,
        libraryDescription: padded(description),
        libraryVersion: VERSION,
    }
}

/// Replaces the names and versions in the result of `C_GetSlotInfo` with SoftHSM's.
pub(super) fn describe_slot(slot: &DirectorySlot, info: &mut CK_SLOT_INFO) {
    info.slotDescription = padded(&format!("SoftHSM slot ID {:#x}", slot.id));
    info.manufacturerID = padded(MANUFACTURER);
    info.hardwareVersion = VERSION;
    info.firmwareVersion = VERSION;

    if slot.config().is_removable {
        info.flags |= CKF_REMOVABLE_DEVICE;
    }
}

/// Replaces the names and versions in the result of `C_GetTokenInfo` with SoftHSM's. `describe_twin` applies
/// the values of another HSM that the slot imitates. It can override the versions, but not the names.
pub(super) fn describe_token(info: &mut CK_TOKEN_INFO, describe_twin: impl FnOnce(&mut CK_TOKEN_INFO)) {
    info.hardwareVersion = VERSION;
    info.firmwareVersion = VERSION;

    describe_twin(info);
    info.manufacturerID = padded(MANUFACTURER);
    info.model = padded("SoftHSM v2");
}
