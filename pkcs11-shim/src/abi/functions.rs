//! The entry points of PKCS#11 2.40 for slots, sessions, objects, key management and random numbers.
//!
//! Each entry is a C signature followed by a closure (see [`entry_points`]), which wraps the raw pointers and
//! passes them to a safe function. The word before `fn` selects what the closure receives, such as the
//! session for the handle in the first argument.

use std::ffi::c_void;

use cryptoki_sys::*;
use strongroom_model::{Result, ReturnCode};

use super::call::PinLength;
use super::function_lists::FUNCTIONS_2_40;
use super::{InBytes, InitializeArguments, OutBuffer, OutBytes, OutList, OutPtr, entry_points};
use crate::abi::template::{AttributeQuery, Template};
use crate::{device, login, objects, operations, slot, state};

/// The length of the space-padded label that `C_InitToken` takes, in bytes.
const TOKEN_LABEL_LEN: CK_ULONG = 32;

entry_points! {
    /// Reads the configuration and initializes the module (PKCS#11 2.40, section 5.4).
    initializing fn C_Initialize(arguments: *mut c_void)
        |notify| state::initialize(InitializeArguments::read(arguments), notify);

    /// Releases the module's slots and sessions (PKCS#11 2.40, section 5.4).
    run_call fn C_Finalize(reserved: *mut c_void)
        || state::finalize(!reserved.is_null());

    /// Returns the library's name and version (PKCS#11 2.40, section 5.4).
    with_module fn C_GetInfo(info: *mut CK_INFO)
        |_, _| OutPtr::new(info).put(device::library_info());

    /// Returns the function table of version 2.40 (PKCS#11 2.40, section 5.4).
    run_call fn C_GetFunctionList(list: *mut *mut CK_FUNCTION_LIST)
        || OutPtr::new(list).put((&raw const FUNCTIONS_2_40).cast_mut());

    /// Lists the IDs of the slots (PKCS#11 2.40, section 5.5).
    with_module fn C_GetSlotList(present: CK_BBOOL, list: *mut CK_SLOT_ID, count: *mut CK_ULONG)
        |module, _| slot::info::slot_list(module, present != CK_FALSE, OutList::new(list, count));

    /// Describes a slot (PKCS#11 2.40, section 5.5).
    with_module fn C_GetSlotInfo(slot: CK_SLOT_ID, info: *mut CK_SLOT_INFO)
        |module, _| slot::info::slot_info(module, slot, OutPtr::new(info));

    /// Describes the token in a slot (PKCS#11 2.40, section 5.5).
    with_module fn C_GetTokenInfo(slot: CK_SLOT_ID, info: *mut CK_TOKEN_INFO)
        |module, _| slot::info::token_info(module, slot, OutPtr::new(info));

    /// Lists the mechanisms of a token (PKCS#11 2.40, section 5.5).
    with_module fn C_GetMechanismList(slot: CK_SLOT_ID, list: *mut CK_MECHANISM_TYPE, count: *mut CK_ULONG)
        |module, _| slot::info::mechanism_list(module, slot, OutList::new(list, count));

    /// Returns the key sizes and flags of a mechanism (PKCS#11 2.40, section 5.5).
    with_module fn C_GetMechanismInfo(slot: CK_SLOT_ID, kind: CK_MECHANISM_TYPE, info: *mut CK_MECHANISM_INFO)
        |module, _| slot::info::mechanism_info(module, slot, kind, OutPtr::new(info));

    /// Initializes a token with a label and the security officer's PIN (PKCS#11 2.40, section 5.5).
    with_module fn C_InitToken(
        slot: CK_SLOT_ID, pin: *mut CK_UTF8CHAR, pin_len: PinLength, label: *mut CK_UTF8CHAR,
    ) |module, _| {
        login::init_token(module, slot, InBytes::new(pin, pin_len), InBytes::new(label, TOKEN_LABEL_LEN))
    };

    /// Sets a user's PIN while the security officer is logged in (PKCS#11 2.40, section 5.5).
    with_session fn C_InitPIN(session: CK_SESSION_HANDLE, pin: *mut CK_UTF8CHAR, pin_len: PinLength)
        |session| login::init_pin(session, InBytes::new(pin, pin_len));

    /// Changes a PIN, given the old PIN (PKCS#11 2.40, section 5.5).
    with_session fn C_SetPIN(
        session: CK_SESSION_HANDLE, old: *mut CK_UTF8CHAR, old_len: PinLength, new: *mut CK_UTF8CHAR,
        new_len: PinLength,
    ) |session| login::set_pin(session, InBytes::new(old, old_len), InBytes::new(new, new_len));

    /// Waits until a token appears, disappears or is replaced (PKCS#11 2.40, section 5.5).
    with_module fn C_WaitForSlotEvent(flags: CK_FLAGS, slot: *mut CK_SLOT_ID, reserved: *mut c_void)
        |module, call| slot::events::wait(module, call, OutPtr::new(slot), !reserved.is_null());

    /// Opens a session with a token (PKCS#11 2.40, section 5.6).
    with_module fn C_OpenSession(
        slot: CK_SLOT_ID, flags: CK_FLAGS, application: *mut c_void, notify: CK_NOTIFY,
        session: *mut CK_SESSION_HANDLE,
    ) |module, call| module.open_session(slot, call, OutPtr::new(session));

    /// Closes a session and destroys its session objects (PKCS#11 2.40, section 5.6).
    with_session fn C_CloseSession(session: CK_SESSION_HANDLE)
        |_| state::module()?.close_session(session);

    /// Closes all sessions with a token (PKCS#11 2.40, section 5.6).
    with_module fn C_CloseAllSessions(slot: CK_SLOT_ID)
        |module, _| module.close_all_sessions(slot);

    /// Returns a session's slot, flags and login state (PKCS#11 2.40, section 5.6).
    with_session fn C_GetSessionInfo(session: CK_SESSION_HANDLE, info: *mut CK_SESSION_INFO)
        |session| OutPtr::new(info).put(session.info()?);

    /// Saves the state of a session's digest operation (PKCS#11 2.40, section 5.6).
    with_session fn C_GetOperationState(session: CK_SESSION_HANDLE, state: *mut CK_BYTE, len: *mut CK_ULONG)
        |session| operations::get_state(session, OutBytes::new(state, len));

    /// Restores a saved digest operation (PKCS#11 2.40, section 5.6).
    with_session fn C_SetOperationState(
        session: CK_SESSION_HANDLE, state: *mut CK_BYTE, len: CK_ULONG, encryption: CK_OBJECT_HANDLE,
        authentication: CK_OBJECT_HANDLE,
    ) |session| operations::set_state(session, InBytes::new(state, len), encryption, authentication);

    /// Logs a user in to the session's token (PKCS#11 2.40, section 5.6).
    with_session fn C_Login(
        session: CK_SESSION_HANDLE, user: CK_USER_TYPE, pin: *mut CK_UTF8CHAR, pin_len: PinLength,
    ) |session| login::login(session, user, InBytes::new(pin, pin_len));

    /// Logs the user out of the session's token (PKCS#11 2.40, section 5.6).
    with_session fn C_Logout(session: CK_SESSION_HANDLE)
        login::logout;

    /// Creates an object from a template (PKCS#11 2.40, section 5.7).
    with_session fn C_CreateObject(
        session: CK_SESSION_HANDLE, template: *mut CK_ATTRIBUTE, count: CK_ULONG,
        object: *mut CK_OBJECT_HANDLE,
    ) |session| objects::create(session, Template::new(template, count), OutPtr::new(object));

    /// Copies an object, with the changes in a template (PKCS#11 2.40, section 5.7).
    with_session fn C_CopyObject(
        session: CK_SESSION_HANDLE, object: CK_OBJECT_HANDLE, template: *mut CK_ATTRIBUTE, count: CK_ULONG,
        copy: *mut CK_OBJECT_HANDLE,
    ) |session| objects::copy(session, object, Template::new(template, count), OutPtr::new(copy));

    /// Destroys an object (PKCS#11 2.40, section 5.7).
    with_session fn C_DestroyObject(session: CK_SESSION_HANDLE, object: CK_OBJECT_HANDLE)
        |session| objects::destroy(session, object);

    /// Returns an object's size in bytes (PKCS#11 2.40, section 5.7).
    with_session fn C_GetObjectSize(session: CK_SESSION_HANDLE, object: CK_OBJECT_HANDLE, size: *mut CK_ULONG)
        |session| objects::size(session, object, OutPtr::new(size));

    /// Reads attributes of an object (PKCS#11 2.40, section 5.7).
    with_session fn C_GetAttributeValue(
        session: CK_SESSION_HANDLE, object: CK_OBJECT_HANDLE, template: *mut CK_ATTRIBUTE, count: CK_ULONG,
    ) |session| objects::get_attributes(session, object, AttributeQuery::new(template, count));

    /// Changes attributes of an object (PKCS#11 2.40, section 5.7).
    with_session fn C_SetAttributeValue(
        session: CK_SESSION_HANDLE, object: CK_OBJECT_HANDLE, template: *mut CK_ATTRIBUTE, count: CK_ULONG,
    ) |session| objects::set_attributes(session, object, Template::new(template, count));

    /// Starts a search for the objects that match a template (PKCS#11 2.40, section 5.7).
    with_session fn C_FindObjectsInit(
        session: CK_SESSION_HANDLE, template: *mut CK_ATTRIBUTE, count: CK_ULONG,
    ) |session| objects::find_init(session, Template::new(template, count));

    /// Returns the next results of a search (PKCS#11 2.40, section 5.7).
    with_session fn C_FindObjects(
        session: CK_SESSION_HANDLE, objects: *mut CK_OBJECT_HANDLE, room: CK_ULONG, count: *mut CK_ULONG,
    ) |session| objects::find(session, OutPtr::new(objects), room, OutPtr::new(count));

    /// Ends a search (PKCS#11 2.40, section 5.7).
    with_session fn C_FindObjectsFinal(session: CK_SESSION_HANDLE)
        objects::find_final;

    /// Generates a secret key or domain parameters (PKCS#11 2.40, section 5.14).
    with_session fn C_GenerateKey(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, template: *mut CK_ATTRIBUTE,
        count: CK_ULONG, key: *mut CK_OBJECT_HANDLE,
    ) |session| {
        operations::generate_key(session, mechanism, Template::new(template, count), OutPtr::new(key))
    };

    /// Generates a public and a private key (PKCS#11 2.40, section 5.14).
    with_session fn C_GenerateKeyPair(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, public: *mut CK_ATTRIBUTE,
        public_count: CK_ULONG, private: *mut CK_ATTRIBUTE, private_count: CK_ULONG,
        public_key: *mut CK_OBJECT_HANDLE, private_key: *mut CK_OBJECT_HANDLE,
    ) |session| {
        operations::generate_key_pair(
            session,
            mechanism,
            Template::new(public, public_count),
            Template::new(private, private_count),
            OutPtr::new(public_key),
            OutPtr::new(private_key),
        )
    };

    /// Exports a key, encrypted with a wrapping key (PKCS#11 2.40, section 5.14).
    with_session fn C_WrapKey(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, wrapping: CK_OBJECT_HANDLE,
        key: CK_OBJECT_HANDLE, wrapped: *mut CK_BYTE, wrapped_len: *mut CK_ULONG,
    ) |session| operations::wrap_key(session, mechanism, wrapping, key, OutBytes::new(wrapped, wrapped_len));

    /// Decrypts a wrapped key and creates an object from it (PKCS#11 2.40, section 5.14).
    with_session fn C_UnwrapKey(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, unwrapping: CK_OBJECT_HANDLE,
        wrapped: *mut CK_BYTE, wrapped_len: CK_ULONG, template: *mut CK_ATTRIBUTE, count: CK_ULONG,
        key: *mut CK_OBJECT_HANDLE,
    ) |session| {
        operations::unwrap_key(
            session,
            mechanism,
            unwrapping,
            InBytes::new(wrapped, wrapped_len),
            Template::new(template, count),
            OutPtr::new(key),
        )
    };

    /// Derives a key from a base key (PKCS#11 2.40, section 5.14).
    with_session fn C_DeriveKey(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, base: CK_OBJECT_HANDLE,
        template: *mut CK_ATTRIBUTE, count: CK_ULONG, key: *mut CK_OBJECT_HANDLE,
    ) |session| {
        operations::derive_key(session, mechanism, base, Template::new(template, count), OutPtr::new(key))
    };

    /// Accepts a seed, which the module ignores (PKCS#11 2.40, section 5.15).
    with_session fn C_SeedRandom(session: CK_SESSION_HANDLE, seed: *mut CK_BYTE, seed_len: CK_ULONG)
        |_| operations::seed_random(InBytes::new(seed, seed_len));

    /// Fills a buffer with random bytes (PKCS#11 2.40, section 5.15).
    with_session fn C_GenerateRandom(session: CK_SESSION_HANDLE, random: *mut CK_BYTE, random_len: CK_ULONG)
        |session| operations::generate_random(session, OutBuffer::new(random, random_len));

    /// A legacy function that returns `CKR_FUNCTION_NOT_PARALLEL` (PKCS#11 2.40, section 5.16).
    with_session fn C_GetFunctionStatus(session: CK_SESSION_HANDLE)
        |_| not_parallel();

    /// A legacy function that returns `CKR_FUNCTION_NOT_PARALLEL` (PKCS#11 2.40, section 5.16).
    with_session fn C_CancelFunction(session: CK_SESSION_HANDLE)
        |_| not_parallel();
}

fn not_parallel() -> Result<()> {
    Err(ReturnCode::FUNCTION_NOT_PARALLEL.into())
}
