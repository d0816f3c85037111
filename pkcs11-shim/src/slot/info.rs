//! The PKCS#11 functions that list and describe slots, tokens and mechanisms.
//!
//! Each slot's token is a cluster. A fault plan, which injects failures for tests, can also add unusable
//! slots ([`OtherSlot`]).

use std::sync::Arc;

use cryptoki_sys::{
    CK_EFFECTIVELY_INFINITE, CK_FLAGS, CK_INFO, CK_MECHANISM_INFO, CK_MECHANISM_TYPE, CK_SLOT_ID,
    CK_SLOT_INFO, CK_TOKEN_INFO, CK_UNAVAILABLE_INFORMATION, CK_VERSION, CKF_DUAL_CRYPTO_OPERATIONS,
    CKF_HW_SLOT, CKF_LOGIN_REQUIRED, CKF_REMOVABLE_DEVICE, CKF_RESTORE_KEY_NOT_NEEDED, CKF_RNG,
    CKF_TOKEN_INITIALIZED, CKF_TOKEN_PRESENT, CKF_USER_PIN_COUNT_LOW, CKF_USER_PIN_FINAL_TRY,
    CKF_USER_PIN_INITIALIZED, CKF_USER_PIN_LOCKED,
};
use strongroom_model::{Limits, MechanismType, Profile, Result, UnusualAnswer};
use strongroom_wire::ClusterInfo;

use crate::abi::{OutList, OutPtr, narrow, narrow_limit, widen};
use crate::login::MAX_PIN_LEN;
use crate::module::Module;
use crate::slot::Slot;
use crate::slot::other_slots::{self, OtherSlot};
use crate::token_directory::token;
use crate::watched;

const MANUFACTURER: &str = "Strongroom";
/// The version of the module and of the nodes, which are released together.
const VERSION: CK_VERSION = CK_VERSION {
    major: parse_decimal(env!("CARGO_PKG_VERSION_MAJOR")),
    minor: parse_decimal(env!("CARGO_PKG_VERSION_MINOR")),
};

/// Returns the result of `C_GetInfo` for a module that imitates no other library.
pub(crate) fn library_info(cryptoki: CK_VERSION) -> CK_INFO {
    CK_INFO {
        cryptokiVersion: cryptoki,
        manufacturerID: padded(MANUFACTURER),
        flags: 0,
        libraryDescription: padded("Strongroom software HSM cluster"),
        libraryVersion: VERSION,
    }
}

/// Implements `C_GetSlotList`.
pub(crate) fn slot_list(module: &Module, only_with_token: bool, list: OutList<CK_SLOT_ID>) -> Result<()> {
    list.check_not_null()?;
    // Applications call twice: for the number of slots, and then for the list. Add a slot only in the first
    // call, so that the number still holds in the second.
    if list.is_count_query() {
        module.add_spare_slot_if_needed();
    }

    let mut ids = Vec::new();
    if watched::fault_plan_demands(UnusualAnswer::OtherSlot) {
        ids = other_slots::enable_and_list(only_with_token);
    }
    for slot in module.slots() {
        if !only_with_token || slot.probe_presence() {
            ids.push(narrow(slot.id())?);
        }
    }
    list.fill(&ids)
}

/// Implements `C_GetSlotInfo`.
pub(crate) fn slot_info(module: &Module, slot: CK_SLOT_ID, info: OutPtr<CK_SLOT_INFO>) -> Result<()> {
    info.check_not_null()?;
    if let Some(other_slot) = OtherSlot::from_id(slot) {
        return info.put(other_slot.info());
    }
    let slot = module.slot(slot)?;

    // The standard requires `CKF_REMOVABLE_DEVICE` on a slot without a token. Some applications poll the
    // slots that have this flag, so it's set only while the token is absent.
    let presence = if slot.probe_presence() { CKF_TOKEN_PRESENT } else { CKF_REMOVABLE_DEVICE };
    // Only the `standard` profile reports a software slot. The other profiles claim to be hardware.
    let hardware = if slot.profile_settings().profile == Profile::Standard { 0 } else { CKF_HW_SLOT };
    let mut description = CK_SLOT_INFO {
        slotDescription: padded(&slot.description()),
        flags: hardware | presence,
        ..base_slot_info()
    };

    slot.device().describe_slot(module, slot, &mut description);
    info.put(description)
}

/// Returns a `CK_SLOT_INFO` with the fields that are the same for all slots.
pub(crate) fn base_slot_info() -> CK_SLOT_INFO {
    CK_SLOT_INFO {
        manufacturerID: padded(MANUFACTURER),
        hardwareVersion: VERSION,
        firmwareVersion: VERSION,
        ..CK_SLOT_INFO::default()
    }
}

/// Implements `C_GetTokenInfo`.
pub(crate) fn token_info(module: &Module, slot: CK_SLOT_ID, info: OutPtr<CK_TOKEN_INFO>) -> Result<()> {
    info.check_not_null()?;
    if let Some(other_token) = OtherSlot::from_id(slot).and_then(OtherSlot::token_info) {
        return info.put(other_token);
    }
    let slot = module.slot(slot)?;

    // A slot has a directory only in SoftHSM mode, where the token's header file provides the information.
    let mut description =
        if slot.directory.is_some() { token::info(slot)? } else { cluster_token_info(slot)? };
    slot.device().describe_token(module, slot, &mut description);
    info.put(description)
}

fn cluster_token_info(slot: &Slot) -> Result<CK_TOKEN_INFO> {
    let cluster = slot.fetch_cluster_info()?;
    let sessions = slot.login_state.sessions();
    let limits = Limits::of(cluster.profile);

    Ok(CK_TOKEN_INFO {
        label: padded(&cluster.label),
        serialNumber: padded(&cluster.serial),
        flags: token_flags(&cluster),
        ulMaxSessionCount: narrow(limits.sessions)?,
        ulSessionCount: narrow(sessions.total())?,
        ulMaxRwSessionCount: narrow(limits.sessions)?,
        ulRwSessionCount: narrow(sessions.read_write)?,
        ulMaxPinLen: narrow(MAX_PIN_LEN)?,
        ulMinPinLen: narrow(cluster.min_password)?,
        ..base_token_info()
    })
}

/// Returns a `CK_TOKEN_INFO` with the defaults for all tokens.
pub(crate) fn base_token_info() -> CK_TOKEN_INFO {
    CK_TOKEN_INFO {
        manufacturerID: padded(MANUFACTURER),
        model: padded("HSM cluster"),
        ulMaxSessionCount: CK_EFFECTIVELY_INFINITE,
        ulSessionCount: CK_UNAVAILABLE_INFORMATION,
        ulMaxRwSessionCount: CK_EFFECTIVELY_INFINITE,
        ulRwSessionCount: CK_UNAVAILABLE_INFORMATION,
        ulTotalPublicMemory: CK_UNAVAILABLE_INFORMATION,
        ulFreePublicMemory: CK_UNAVAILABLE_INFORMATION,
        ulTotalPrivateMemory: CK_UNAVAILABLE_INFORMATION,
        ulFreePrivateMemory: CK_UNAVAILABLE_INFORMATION,
        hardwareVersion: VERSION,
        firmwareVersion: VERSION,
        // The time is blank because the token doesn't set `CKF_CLOCK_ON_TOKEN`.
        utcTime: padded(""),
        ..CK_TOKEN_INFO::default()
    }
}

/// Implements `C_GetMechanismList`.
pub(crate) fn mechanism_list(
    module: &Module,
    slot: CK_SLOT_ID,
    list: OutList<CK_MECHANISM_TYPE>,
) -> Result<()> {
    list.check_not_null()?;
    let slot = slot_for_mechanisms(module, slot)?;

    let node_mechanisms = slot.mechanisms()?;
    let entries = slot.device().mechanism_list(&node_mechanisms);
    let kinds = entries.iter().map(|entry| narrow(entry.kind)).collect::<Result<Vec<_>>>()?;
    list.fill(&kinds)
}

/// Implements `C_GetMechanismInfo`.
pub(crate) fn mechanism_info(
    module: &Module,
    slot: CK_SLOT_ID,
    kind: CK_MECHANISM_TYPE,
    info: OutPtr<CK_MECHANISM_INFO>,
) -> Result<()> {
    info.check_not_null()?;
    let slot = slot_for_mechanisms(module, slot)?;

    let node_mechanisms = slot.mechanisms()?;
    let entry = slot.device().mechanism_info(&node_mechanisms, MechanismType(widen(kind)))?;
    info.put(CK_MECHANISM_INFO {
        ulMinKeySize: narrow_limit(entry.min_key),
        ulMaxKeySize: narrow_limit(entry.max_key),
        flags: narrow(entry.flags)?,
    })
}

/// Returns the slot to query for the mechanisms of slot `id`. The uninitialized token that a fault plan adds
/// has no cluster, so it reports the mechanisms of the first slot.
fn slot_for_mechanisms(module: &Module, id: CK_SLOT_ID) -> Result<&Arc<Slot>> {
    match (OtherSlot::from_id(id), module.slots().first()) {
        (Some(OtherSlot { has_token: true }), Some(first)) => Ok(first),
        _ => module.slot(id),
    }
}

/// Returns the token's flags. Some applications use them to decide which functions to call.
fn token_flags(cluster: &ClusterInfo) -> CK_FLAGS {
    // `CKF_RESTORE_KEY_NOT_NEEDED` holds because only a digest's state can be saved, and a digest has no key.
    const FIXED_FLAGS: CK_FLAGS =
        CKF_RNG | CKF_LOGIN_REQUIRED | CKF_DUAL_CRYPTO_OPERATIONS | CKF_RESTORE_KEY_NOT_NEEDED;

    // The user PIN flags describe the default user, whose PIN needs no `name:` prefix.
    let conditional_flags = [
        (cluster.initialized, CKF_TOKEN_INITIALIZED),
        (cluster.initialized && cluster.default_user.is_some(), CKF_USER_PIN_INITIALIZED),
        (cluster.default_user_failing, CKF_USER_PIN_COUNT_LOW),
        (cluster.default_user_final_try, CKF_USER_PIN_FINAL_TRY),
        (cluster.default_user_locked, CKF_USER_PIN_LOCKED),
    ];
    conditional_flags
        .into_iter()
        .filter(|(applies, _)| *applies)
        .fold(FIXED_FLAGS, |all, (_, flag)| all | flag)
}

/// Pads `text` with spaces to a fixed-size field. Longer text is truncated at a character boundary.
pub(crate) fn padded<const N: usize>(text: &str) -> [u8; N] {
    let len = text.floor_char_boundary(N);
    let mut field = [b' '; N];
    field[..len].copy_from_slice(&text.as_bytes()[..len]);
    field
}

/// Parses a decimal number at compile time.
const fn parse_decimal(digits: &str) -> u8 {
    let digits = digits.as_bytes();
    let mut number = 0;
    let mut at = 0;
    while at < digits.len() {
        number = number * 10 + (digits[at] - b'0');
        at += 1;
    }
    number
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_padded_with_spaces() {
        assert_eq!(&padded::<6>("abc"), b"abc   ");
        assert_eq!(&padded::<2>("abc"), b"ab");
        assert_eq!(&padded::<4>("ab\u{20ac}"), b"ab  ");
        assert_eq!(parse_decimal("12"), 12);
    }

    #[test]
    fn the_flags_depend_on_users() {
        let mut cluster = ClusterInfo {
            name: "default".to_owned(),
            label: "default".to_owned(),
            serial: "0123456789abcdef".to_owned(),
            profile: Profile::Standard,
            cloudhsm_options: Default::default(),
            initialized: false,
            default_user: None,
            default_user_failing: false,
            default_user_final_try: false,
            default_user_locked: false,
            min_password: 4,
            max_password: 255,
            members: Vec::new(),
            epoch: 0,
            is_limited: false,
        };
        let always = CKF_RNG | CKF_LOGIN_REQUIRED | CKF_DUAL_CRYPTO_OPERATIONS | CKF_RESTORE_KEY_NOT_NEEDED;
        assert_eq!(token_flags(&cluster), always);
        cluster.initialized = true;
        assert_eq!(token_flags(&cluster) & CKF_USER_PIN_INITIALIZED, 0);
        cluster.default_user = "app".parse().ok();
        let ready = always | CKF_TOKEN_INITIALIZED | CKF_USER_PIN_INITIALIZED;
        assert_eq!(token_flags(&cluster), ready);
        cluster.default_user_locked = true;
        assert_eq!(token_flags(&cluster), ready | CKF_USER_PIN_LOCKED);
        cluster.default_user_locked = false;
        cluster.default_user_failing = true;
        cluster.default_user_final_try = true;
        assert_eq!(token_flags(&cluster), ready | CKF_USER_PIN_COUNT_LOW | CKF_USER_PIN_FINAL_TRY);
    }
}
