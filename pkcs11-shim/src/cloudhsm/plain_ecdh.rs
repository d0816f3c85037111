//! The client's option for ECDH without a KDF.
//!
//! Nodes don't know the option. They leave it to the Java provider, so the module sends such a request as
//! that provider does, and itself applies the rule that the provider is exempt from.

use strongroom_model::{AttributeType, Library, Params, Quirk, Result, ReturnCode};
use strongroom_wire::{Extras, Request};

use crate::slot::Slot;

/// Returns the extras for a request, if it needs the option and the client has that.
///
/// # Errors
///
/// `CKR_ATTRIBUTE_VALUE_INVALID` for a key that isn't sensitive.
pub(crate) fn extras(slot: &Slot, request: &Request) -> Result<Option<Extras>> {
    let Request::Derive { mechanism, template, .. } = request else { return Ok(None) };
    let settings = slot.profile_settings();
    if !(matches!(mechanism.params, Params::Ecdh { kdf: None, .. })
        && settings.has(Quirk::KdfRequired)
        && slot.connected().is_some_and(|client| client.config().ecdh_without_kdf))
    {
        return Ok(None);
    }
    if settings.has(Quirk::VendorTemplates)
        && settings.has(Quirk::SensitiveKeys)
        && template.bool(AttributeType::SENSITIVE) == Some(false)
    {
        let why = "CKA_SENSITIVE must be true on CloudHSM";
        return Err(Quirk::SensitiveKeys.refusal(ReturnCode::ATTRIBUTE_VALUE_INVALID, why));
    }
    Ok(Some(Extras { library: Library::Jce, ..Extras::default() }))
}
