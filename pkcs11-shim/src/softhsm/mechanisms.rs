//! `slots.mechanisms`, and the mechanisms of the spare slot.

use std::sync::Arc;

use strongroom_model::{Error, Family, MECHANISMS, MechanismType, Result, ReturnCode};
use strongroom_softhsm_files::MechanismFilter;
use strongroom_wire::MechanismEntry;

use crate::abi::widen;
use crate::module::Module;
use crate::slot::Slot;
use crate::watched::{Arguments, mechanism};

/// Returns the module's filter, if it has one.
#[inline]
pub(crate) fn filter(module: &Module) -> Option<&MechanismFilter> {
    module.slots().first()?.softhsm.as_ref()?.filter()
}

/// Refuses a call with a mechanism that the filter excludes. As in SoftHSM, that only concerns the use of
/// keys.
#[cold]
pub(crate) fn check(
    filter: &MechanismFilter,
    function: &str,
    arguments: &dyn Fn() -> Arguments,
) -> Result<()> {
    let uses_key = !matches!(function, "C_DigestInit" | "C_GenerateKey" | "C_GenerateKeyPair");
    match mechanism(&arguments()).map(|given| MechanismType(widen(given.mechanism))) {
        Some(kind) if uses_key && !filter.allows(kind) => Err(Error::new(
            ReturnCode::MECHANISM_INVALID,
            format!("slots.mechanisms in softhsm2.conf excludes {kind}"),
        )),
        _ => Ok(()),
    }
}

/// Returns whether `C_GetMechanismList` has a mechanism of the slot's profile.
pub(crate) fn is_listed(slot: &Slot, kind: MechanismType) -> bool {
    let filter = slot.softhsm.as_ref().and_then(|softhsm| softhsm.filter());
    // Test suites take these for the sign of a later SoftHSM, and then need keys that their setup hasn't
    // made.
    let is_post_quantum = kind.spec().is_some_and(|spec| {
        matches!(spec.algorithm.family(), Family::MlKem | Family::MlDsa | Family::SlhDsa | Family::HashBased)
    });
    let is_hidden =
        is_post_quantum && slot.has_softhsm_habits() && !filter.is_some_and(|filter| filter.names(kind));
    !is_hidden && filter.is_none_or(|filter| filter.allows(kind))
}

/// Returns the mechanisms of a slot that has no node to ask.
pub(crate) fn of_spare() -> Arc<[MechanismEntry]> {
    MECHANISMS
        .iter()
        .map(|spec| MechanismEntry {
            kind: spec.kind.0,
            min_key: spec.min_key,
            max_key: spec.max_key,
            flags: spec.purposes.0,
        })
        .collect()
}
