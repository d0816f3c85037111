//! The slots that a fault plan puts before those of the clusters, with `answer = "other-slot"`. One is empty,
//! like a card reader. The other has a token that isn't initialized, like SoftHSM's spare slot.

use std::sync::atomic::{AtomicBool, Ordering};

use cryptoki_sys::{CK_SLOT_ID, CK_SLOT_INFO, CK_TOKEN_INFO, CKF_REMOVABLE_DEVICE, CKF_TOKEN_PRESENT};
use strongroom_model::{Error, ReturnCode};

use crate::slot::info::{base_slot_info, base_token_info, padded};

const EMPTY: CK_SLOT_ID = 0x7fff_fff0;
const UNINITIALIZED: CK_SLOT_ID = 0x7fff_fff1;

/// Whether this process has got their IDs. Until then, these are invalid.
static ARE_LISTED: AtomicBool = AtomicBool::new(false);

/// One of these slots.
#[derive(Clone, Copy)]
pub(crate) struct OtherSlot {
    pub(crate) has_token: bool,
}

/// Returns their IDs for `C_GetSlotList`.
pub(crate) fn list(needs_token: bool) -> Vec<CK_SLOT_ID> {
    ARE_LISTED.store(true, Ordering::Relaxed);
    if needs_token { vec![UNINITIALIZED] } else { vec![EMPTY, UNINITIALIZED] }
}

impl OtherSlot {
    pub(crate) fn from_id(id: CK_SLOT_ID) -> Option<Self> {
        let exists = [EMPTY, UNINITIALIZED].contains(&id) && ARE_LISTED.load(Ordering::Relaxed);
        exists.then_some(Self { has_token: id == UNINITIALIZED })
    }

    pub(crate) fn info(self) -> CK_SLOT_INFO {
        let flags = if self.has_token { CKF_TOKEN_PRESENT } else { CKF_REMOVABLE_DEVICE };
        CK_SLOT_INFO { slotDescription: padded("Another slot (fault plan)"), flags, ..base_slot_info() }
    }

    pub(crate) fn token_info(self) -> Option<CK_TOKEN_INFO> {
        self.has_token.then(|| CK_TOKEN_INFO {
            label: padded(""),
            serialNumber: padded(""),
            ..base_token_info()
        })
    }

    /// Returns the error of a function that needs a usable token.
    pub(crate) fn error(self) -> Error {
        let code =
            if self.has_token { ReturnCode::TOKEN_NOT_RECOGNIZED } else { ReturnCode::TOKEN_NOT_PRESENT };
        Error::new(code, "this slot has no usable token: choose the token by its label (fault plan)")
    }
}
