//! The entry points of PKCS#11 2.40, except those in `cryptography.rs`.

use std::ffi::c_void;

use cryptoki_sys::*;
use strongroom_model::{Result, ReturnCode};

use super::call::PinLength;
use super::function_lists::FUNCTIONS;
use super::{InBytes, InitializeArguments, OutBuffer, OutBytes, OutList, OutPtr, entry_points};
use crate::abi::template::{AttributeQuery, Template};
use crate::{device, login, objects, operations, slot, state};

entry_points! {
    /// PKCS#11 2.40, section 5.4.
    initializing fn C_Initialize(arguments: *mut c_void)
        |announce| state::initialize(InitializeArguments::read(arguments), announce);
    /// PKCS#11 2.40, section 5.4.
    standalone fn C_Finalize(reserved: *mut c_void) || state::finalize(!reserved.is_null());
    /// PKCS#11 2.40, section 5.4.
    with_module fn C_GetInfo(info: *mut CK_INFO) |_, _| OutPtr::new(info).put(device::library_info());
    /// PKCS#11 2.40, section 5.4.
    standalone fn C_GetFunctionList(list: *mut *mut CK_FUNCTION_LIST)
        || OutPtr::new(list).put((&raw const FUNCTIONS).cast_mut());

    /// PKCS#11 2.40, section 5.5.
    with_module fn C_GetSlotList(present: CK_BBOOL, list: *mut CK_SLOT_ID, count: *mut CK_ULONG)
        |m, _| slot::info::slot_list(m, present != CK_FALSE, OutList::new(list, count));
    /// PKCS#11 2.40, section 5.5.
    with_module fn C_GetSlotInfo(slot: CK_SLOT_ID, info: *mut CK_SLOT_INFO) |m, _| slot::info::slot_info(m, slot, OutPtr::new(info));
    /// PKCS#11 2.40, section 5.5.
    with_module fn C_GetTokenInfo(slot: CK_SLOT_ID, info: *mut CK_TOKEN_INFO)
        |m, _| slot::info::token_info(m, slot, OutPtr::new(info));
    /// PKCS#11 2.40, section 5.5.
    with_module fn C_GetMechanismList(slot: CK_SLOT_ID, list: *mut CK_MECHANISM_TYPE, count: *mut CK_ULONG)
        |m, _| slot::info::mechanism_list(m, slot, OutList::new(list, count));
    /// PKCS#11 2.40, section 5.5.
    with_module fn C_GetMechanismInfo(slot: CK_SLOT_ID, kind: CK_MECHANISM_TYPE, info: *mut CK_MECHANISM_INFO)
        |m, _| slot::info::mechanism_info(m, slot, kind, OutPtr::new(info));
    /// PKCS#11 2.40, section 5.5.
    with_module fn C_InitToken(slot: CK_SLOT_ID, pin: *mut CK_UTF8CHAR, pin_len: PinLength, label: *mut CK_UTF8CHAR)
        |m, _| login::init_token(m, slot, InBytes::new(pin, pin_len), InBytes::new(label, 32));
    /// PKCS#11 2.40, section 5.5.
    with_session fn C_InitPIN(session: CK_SESSION_HANDLE, pin: *mut CK_UTF8CHAR, pin_len: PinLength)
        |s| login::init_pin(s, InBytes::new(pin, pin_len));
    /// PKCS#11 2.40, section 5.5.
    with_session fn C_SetPIN(
        session: CK_SESSION_HANDLE, old: *mut CK_UTF8CHAR, old_len: PinLength, new: *mut CK_UTF8CHAR, new_len: PinLength,
    ) |s| login::set_pin(s, InBytes::new(old, old_len), InBytes::new(new, new_len));
    /// PKCS#11 2.40, section 5.5.
    with_module fn C_WaitForSlotEvent(flags: CK_FLAGS, slot: *mut CK_SLOT_ID, reserved: *mut c_void)
        |m, call| slot::events::wait(m, call, OutPtr::new(slot), !reserved.is_null());

    /// PKCS#11 2.40, section 5.6.
    with_module fn C_OpenSession(
        slot: CK_SLOT_ID, flags: CK_FLAGS, application: *mut c_void, notify: CK_NOTIFY, session: *mut CK_SESSION_HANDLE,
    ) |m, call| m.open_session(slot, call, OutPtr::new(session));
    /// PKCS#11 2.40, section 5.6.
    with_session fn C_CloseSession(session: CK_SESSION_HANDLE) |_| state::module()?.close_session(session);
    /// PKCS#11 2.40, section 5.6.
    with_module fn C_CloseAllSessions(slot: CK_SLOT_ID) |m, _| m.close_all_sessions(slot);
    /// PKCS#11 2.40, section 5.6.
    with_session fn C_GetSessionInfo(session: CK_SESSION_HANDLE, info: *mut CK_SESSION_INFO)
        |s| OutPtr::new(info).put(s.info()?);
    /// PKCS#11 2.40, section 5.6.
    with_session fn C_GetOperationState(session: CK_SESSION_HANDLE, state: *mut CK_BYTE, len: *mut CK_ULONG)
        |s| operations::get_state(s, OutBytes::new(state, len));
    /// PKCS#11 2.40, section 5.6.
    with_session fn C_SetOperationState(
        session: CK_SESSION_HANDLE, state: *mut CK_BYTE, len: CK_ULONG, encryption: CK_OBJECT_HANDLE,
        authentication: CK_OBJECT_HANDLE,
    ) |s| operations::set_state(s, InBytes::new(state, len), encryption, authentication);
    /// PKCS#11 2.40, section 5.6.
    with_session fn C_Login(session: CK_SESSION_HANDLE, user: CK_USER_TYPE, pin: *mut CK_UTF8CHAR, pin_len: PinLength)
        |s| login::login(s, user, InBytes::new(pin, pin_len));
    /// PKCS#11 2.40, section 5.6.
    with_session fn C_Logout(session: CK_SESSION_HANDLE) login::logout;

    /// PKCS#11 2.40, section 5.7.
    with_session fn C_CreateObject(
        session: CK_SESSION_HANDLE, template: *mut CK_ATTRIBUTE, count: CK_ULONG, object: *mut CK_OBJECT_HANDLE,
    ) |s| objects::create(s, Template::new(template, count), OutPtr::new(object));
    /// PKCS#11 2.40, section 5.7.
    with_session fn C_CopyObject(
        session: CK_SESSION_HANDLE, object: CK_OBJECT_HANDLE, template: *mut CK_ATTRIBUTE, count: CK_ULONG,
        copy: *mut CK_OBJECT_HANDLE,
    ) |s| objects::copy(s, object, Template::new(template, count), OutPtr::new(copy));
    /// PKCS#11 2.40, section 5.7.
    with_session fn C_DestroyObject(session: CK_SESSION_HANDLE, object: CK_OBJECT_HANDLE)
        |s| objects::destroy(s, object);
    /// PKCS#11 2.40, section 5.7.
    with_session fn C_GetObjectSize(session: CK_SESSION_HANDLE, object: CK_OBJECT_HANDLE, size: *mut CK_ULONG)
        |s| objects::size(s, object, OutPtr::new(size));
    /// PKCS#11 2.40, section 5.7.
    with_session fn C_GetAttributeValue(
        session: CK_SESSION_HANDLE, object: CK_OBJECT_HANDLE, template: *mut CK_ATTRIBUTE, count: CK_ULONG,
    ) |s| objects::get_attributes(s, object, AttributeQuery::new(template, count));
    /// PKCS#11 2.40, section 5.7.
    with_session fn C_SetAttributeValue(
        session: CK_SESSION_HANDLE, object: CK_OBJECT_HANDLE, template: *mut CK_ATTRIBUTE, count: CK_ULONG,
    ) |s| objects::set_attributes(s, object, Template::new(template, count));
    /// PKCS#11 2.40, section 5.7.
    with_session fn C_FindObjectsInit(session: CK_SESSION_HANDLE, template: *mut CK_ATTRIBUTE, count: CK_ULONG)
        |s| objects::find_init(s, Template::new(template, count));
    /// PKCS#11 2.40, section 5.7.
    with_session fn C_FindObjects(
        session: CK_SESSION_HANDLE, objects: *mut CK_OBJECT_HANDLE, room: CK_ULONG, count: *mut CK_ULONG,
    ) |s| objects::find(s, OutPtr::new(objects), room, OutPtr::new(count));
    /// PKCS#11 2.40, section 5.7.
    with_session fn C_FindObjectsFinal(session: CK_SESSION_HANDLE) objects::find_final;

    /// PKCS#11 2.40, section 5.14.
    with_session fn C_GenerateKey(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, template: *mut CK_ATTRIBUTE, count: CK_ULONG,
        key: *mut CK_OBJECT_HANDLE,
    ) |s| operations::generate_key(s, mechanism, Template::new(template, count), OutPtr::new(key));
    /// PKCS#11 2.40, section 5.14.
    with_session fn C_GenerateKeyPair(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, public: *mut CK_ATTRIBUTE, public_count: CK_ULONG,
        private: *mut CK_ATTRIBUTE, private_count: CK_ULONG, public_key: *mut CK_OBJECT_HANDLE,
        private_key: *mut CK_OBJECT_HANDLE,
    ) |s| operations::generate_key_pair(
        s, mechanism, Template::new(public, public_count), Template::new(private, private_count),
        OutPtr::new(public_key), OutPtr::new(private_key),
    );
    /// PKCS#11 2.40, section 5.14.
    with_session fn C_WrapKey(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, wrapping: CK_OBJECT_HANDLE, key: CK_OBJECT_HANDLE,
        wrapped: *mut CK_BYTE, wrapped_len: *mut CK_ULONG,
    ) |s| operations::wrap_key(s, mechanism, wrapping, key, OutBytes::new(wrapped, wrapped_len));
    /// PKCS#11 2.40, section 5.14.
    with_session fn C_UnwrapKey(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, unwrapping: CK_OBJECT_HANDLE, wrapped: *mut CK_BYTE,
        wrapped_len: CK_ULONG, template: *mut CK_ATTRIBUTE, count: CK_ULONG, key: *mut CK_OBJECT_HANDLE,
    ) |s| operations::unwrap_key(
        s, mechanism, unwrapping, InBytes::new(wrapped, wrapped_len), Template::new(template, count),
        OutPtr::new(key),
    );
    /// PKCS#11 2.40, section 5.14.
    with_session fn C_DeriveKey(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, base: CK_OBJECT_HANDLE, template: *mut CK_ATTRIBUTE,
        count: CK_ULONG, key: *mut CK_OBJECT_HANDLE,
    ) |s| operations::derive_key(s, mechanism, base, Template::new(template, count), OutPtr::new(key));

    /// PKCS#11 2.40, section 5.15.
    with_session fn C_SeedRandom(session: CK_SESSION_HANDLE, seed: *mut CK_BYTE, seed_len: CK_ULONG)
        |_| operations::seed_random(InBytes::new(seed, seed_len));
    /// PKCS#11 2.40, section 5.15.
    with_session fn C_GenerateRandom(session: CK_SESSION_HANDLE, random: *mut CK_BYTE, random_len: CK_ULONG)
        |s| operations::generate_random(s, OutBuffer::new(random, random_len));

    /// PKCS#11 2.40, section 5.16.
    with_session fn C_GetFunctionStatus(session: CK_SESSION_HANDLE) |_| not_parallel();
    /// PKCS#11 2.40, section 5.16.
    with_session fn C_CancelFunction(session: CK_SESSION_HANDLE) |_| not_parallel();
}

fn not_parallel() -> Result<()> {
    Err(ReturnCode::FUNCTION_NOT_PARALLEL.into())
}
