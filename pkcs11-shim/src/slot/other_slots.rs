//! Two unusable slots, which test whether an application blindly picks the first slot. A fault plan with
//! `answer = "other-slot"` makes `C_GetSlotList` return them before the clusters' slots.
//!
//! The first slot is empty, like a card reader without a card. The second has an uninitialized token, like
//! SoftHSM's spare slot.

use std::sync::atomic::{AtomicBool, Ordering};

use cryptoki_sys::{CK_SLOT_ID, CK_SLOT_INFO, CK_TOKEN_INFO, CKF_REMOVABLE_DEVICE, CKF_TOKEN_PRESENT};
use strongroom_model::{Error, ReturnCode};

use crate::slot::info::{base_slot_info, base_token_info, padded};

const EMPTY_SLOT_ID: CK_SLOT_ID = 0x7fff_fff0;
const UNINITIALIZED_SLOT_ID: CK_SLOT_ID = 0x7fff_fff1;

/// Whether `C_GetSlotList` has listed the fault plan's slots in this process. Until then, their IDs are
/// invalid.
static ARE_LISTED: AtomicBool = AtomicBool::new(false);

/// An unusable slot that a fault plan has added to the slot list.
#[derive(Clone, Copy)]
pub(crate) struct OtherSlot {
    pub(crate) has_token: bool,
}

/// Returns the IDs of the fault plan's slots for `C_GetSlotList`, and makes the IDs valid.
pub(crate) fn enable_and_list(only_with_token: bool) -> Vec<CK_SLOT_ID> {
    ARE_LISTED.store(true, Ordering::Relaxed);
    if only_with_token { vec![UNINITIALIZED_SLOT_ID] } else { vec![EMPTY_SLOT_ID, UNINITIALIZED_SLOT_ID] }
}

impl OtherSlot {
    /// Returns the slot with this ID, if a fault plan has listed it.
    pub(crate) fn from_id(id: CK_SLOT_ID) -> Option<Self> {
        if ![EMPTY_SLOT_ID, UNINITIALIZED_SLOT_ID].contains(&id) || !ARE_LISTED.load(Ordering::Relaxed) {
            return None;
        }
        Some(Self { has_token: id == UNINITIALIZED_SLOT_ID })
    }

    /// Returns the result of `C_GetSlotInfo`.
    pub(crate) fn info(self) -> CK_SLOT_INFO {
        let flags = if self.has_token { CKF_TOKEN_PRESENT } else { CKF_REMOVABLE_DEVICE };
        CK_SLOT_INFO { slotDescription: padded("Another slot (fault plan)"), flags, ..base_slot_info() }
    }

    /// Returns the result of `C_GetTokenInfo`, or `None` for the empty slot.
    pub(crate) fn token_info(self) -> Option<CK_TOKEN_INFO> {
        if !self.has_token {
            return None;
        }
        Some(CK_TOKEN_INFO { label: padded(""), serialNumber: padded(""), ..base_token_info() })
    }

    /// Returns the error for a call that needs a usable token in this slot.
    pub(crate) fn error(self) -> Error {
        let code =
            if self.has_token { ReturnCode::TOKEN_NOT_RECOGNIZED } else { ReturnCode::TOKEN_NOT_PRESENT };
        Error::new(code, "this slot has no usable token: choose the token by its label (fault plan)")
    }
}
