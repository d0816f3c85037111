//! SoftHSM's names, which scripts have in their URIs. Only the library's description tells who answers.

use cryptoki_sys::{
    CK_EFFECTIVELY_INFINITE, CK_FLAGS, CK_INFO, CK_SLOT_INFO, CK_TOKEN_INFO, CK_UNAVAILABLE_INFORMATION,
    CK_VERSION, CKF_REMOVABLE_DEVICE,
};
use strongroom_model::{Result, limits};

use super::SoftHsmSlot;
use crate::abi::narrow;
use crate::slot::Slot;
use crate::slots::padded;

const MANUFACTURER: &str = "SoftHSM project";
const VERSION: CK_VERSION = CK_VERSION { major: 2, minor: 6 };

/// Returns the result of `C_GetInfo`.
pub(crate) fn library(cryptoki: CK_VERSION) -> CK_INFO {
    CK_INFO {
        cryptokiVersion: cryptoki,
        manufacturerID: padded("SoftHSM"),
        flags: 0,
        libraryDescription: padded("Strongroom in place of SoftHSM"),
        libraryVersion: VERSION,
    }
}

/// Returns the result of `C_GetSlotInfo`.
pub(crate) fn slot(slot: &SoftHsmSlot, flags: CK_FLAGS) -> CK_SLOT_INFO {
    CK_SLOT_INFO {
        slotDescription: padded(&format!("SoftHSM slot ID {:#x}", slot.id)),
        manufacturerID: padded(MANUFACTURER),
        flags: flags | if slot.settings.config.is_removable { CKF_REMOVABLE_DEVICE } else { 0 },
        hardwareVersion: VERSION,
        firmwareVersion: VERSION,
    }
}

/// Returns the result of `C_GetTokenInfo`. Programs stop searching for their token at the first error, so
/// this also works for a token whose daemon can't start.
pub(crate) fn token(slot: &Slot) -> Result<CK_TOKEN_INFO> {
    if !slot.is_always_present() {
        slot.find()?;
    }
    let header = super::token::header(slot);
    let mut info = CK_TOKEN_INFO {
        label: header.label,
        manufacturerID: padded(MANUFACTURER),
        model: padded("SoftHSM v2"),
        serialNumber: header.serial,
        flags: narrow(header.flags)?,
        ulMaxSessionCount: CK_EFFECTIVELY_INFINITE,
        ulSessionCount: CK_UNAVAILABLE_INFORMATION,
        ulMaxRwSessionCount: CK_EFFECTIVELY_INFINITE,
        ulRwSessionCount: CK_UNAVAILABLE_INFORMATION,
        ulMaxPinLen: narrow(limits::MAX_PASSWORD)?,
        ulMinPinLen: narrow(limits::MIN_PASSWORD)?,
        ulTotalPublicMemory: CK_UNAVAILABLE_INFORMATION,
        ulFreePublicMemory: CK_UNAVAILABLE_INFORMATION,
        ulTotalPrivateMemory: CK_UNAVAILABLE_INFORMATION,
        ulFreePrivateMemory: CK_UNAVAILABLE_INFORMATION,
        hardwareVersion: VERSION,
        firmwareVersion: VERSION,
        utcTime: padded(""),
    };
    if let Some(twin) = slot.twin() {
        let CK_TOKEN_INFO { manufacturerID: manufacturer, model, .. } = info;
        twin.describe_token(&mut info);
        info = CK_TOKEN_INFO { manufacturerID: manufacturer, model, ..info };
    }
    Ok(info)
}
