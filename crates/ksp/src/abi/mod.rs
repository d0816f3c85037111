//! The ABI of C: the exports of the DLL, and the table of functions that `ncrypt.dll` calls.
//!
//! Handles and buffers are looked up in tables. Other pointers must be null, or valid as Microsoft documents
//! for the `NCrypt` function of the same name. That is the condition of each unsafe function in the table.

#![cfg(windows)]

mod buffers;
mod credential_manager;
mod key;
mod memory;
mod provider;
mod registration;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Once;

use strongroom_client::process_log::{self, Level};
use strongroom_client::trace_file;
use windows_sys::Win32::Foundation::{NTSTATUS, STATUS_INVALID_PARAMETER, STATUS_SUCCESS};
use windows_sys::Win32::Security::Cryptography::{
    BCRYPT_INTERFACE_VERSION, GetKeyStorageInterfaceFn, NCRYPT_KEY_STORAGE_FUNCTION_TABLE,
};
use windows_sys::Win32::System::LibraryLoader::{
    GET_MODULE_HANDLE_EX_FLAG_FROM_ADDRESS, GET_MODULE_HANDLE_EX_FLAG_PIN, GetModuleHandleExW,
};
use windows_sys::core::{HRESULT, PCWSTR};

use crate::error::{KspError, Result};
use crate::handles::Handles;
use crate::key::Key;
use crate::provider::Provider;

static PROVIDERS: Handles<Provider> = Handles::empty();
static KEYS: Handles<Key> = Handles::empty();

/// Returns a function that takes as many arguments as there are names, and returns `NTE_NOT_SUPPORTED`.
macro_rules! not_supported {
    ($name:literal, $($argument:ident)+) => {{
        extern "system" fn refuse<$($argument),+>($(_: $argument),+) -> HRESULT {
            guard($name, || Err(KspError::NotSupported))
        }
        Some(refuse)
    }};
}

static TABLE: NCRYPT_KEY_STORAGE_FUNCTION_TABLE = NCRYPT_KEY_STORAGE_FUNCTION_TABLE {
    Version: BCRYPT_INTERFACE_VERSION { MajorVersion: 1, MinorVersion: 0 },
    OpenProvider: Some(provider::open),
    OpenKey: Some(provider::open_key),
    CreatePersistedKey: Some(provider::create_key),
    GetProviderProperty: Some(provider::get_property),
    GetKeyProperty: Some(key::get_property),
    SetProviderProperty: Some(provider::set_property),
    SetKeyProperty: Some(key::set_property),
    FinalizeKey: Some(key::finalize),
    DeleteKey: Some(key::delete),
    FreeProvider: Some(provider::free),
    FreeKey: Some(key::free),
    FreeBuffer: Some(buffers::free),
    Encrypt: not_supported!("Encrypt", A B C D E F G H I),
    Decrypt: not_supported!("Decrypt", A B C D E F G H I),
    IsAlgSupported: Some(provider::is_algorithm_supported),
    EnumAlgorithms: Some(provider::enumerate_algorithms),
    EnumKeys: Some(provider::enumerate_keys),
    ImportKey: not_supported!("ImportKey", A B C D E F G H),
    ExportKey: Some(key::export),
    SignHash: Some(key::sign),
    VerifySignature: Some(key::verify),
    PromptUser: not_supported!("PromptUser", A B C D),
    NotifyChangeKey: not_supported!("NotifyChangeKey", A B C),
    SecretAgreement: not_supported!("SecretAgreement", A B C D E),
    DeriveKey: not_supported!("DeriveKey", A B C D E F G H),
    FreeSecret: not_supported!("FreeSecret", A B),
    KeyDerivation: not_supported!("KeyDerivation", A B C D E F G),
    CreateClaim: not_supported!("CreateClaim", A B C D E F G H I),
    VerifyClaim: not_supported!("VerifyClaim", A B C D E F G H I),
};

const _: GetKeyStorageInterfaceFn = Some(GetKeyStorageInterface);

/// Returns the table, which is the same under both names.
#[unsafe(no_mangle)]
unsafe extern "system" fn GetKeyStorageInterface(
    _name: PCWSTR,
    table: *mut *mut NCRYPT_KEY_STORAGE_FUNCTION_TABLE,
    _flags: u32,
) -> NTSTATUS {
    // SAFETY: the pointer is null, or the caller's variable for the result.
    let Some(table) = (unsafe { table.as_mut() }) else { return STATUS_INVALID_PARAMETER };
    // Windows may unload a provider that has no handles. This one would lose its login, and try a refused
    // password again, so it pins itself.
    let pin = GET_MODULE_HANDLE_EX_FLAG_PIN | GET_MODULE_HANDLE_EX_FLAG_FROM_ADDRESS;
    let mut module = std::ptr::null_mut();
    // SAFETY: with these flags, the second argument is any address in this DLL.
    unsafe { GetModuleHandleExW(pin, (&raw const TABLE).cast(), &raw mut module) };
    // Callers only read the table.
    *table = (&raw const TABLE).cast_mut();
    STATUS_SUCCESS
}

/// Runs the body of a function, catches its panics, logs its result, and returns that as a code.
fn guard(function: &str, body: impl FnOnce() -> Result<()>) -> HRESULT {
    static SET_UP: Once = Once::new();
    let logged = || {
        SET_UP.call_once(|| {
            process_log::set_up();
            trace_file::set_up();
        });
        let result = body();
        match &result {
            Ok(()) => process_log::write(Level::Trace, format_args!("{function} -> ERROR_SUCCESS")),
            Err(error) => {
                // Callers provoke the other errors to learn what exists.
                let level = if matches!(error, KspError::Fail(_)) { Level::Error } else { Level::Debug };
                process_log::write(level, format_args!("{function} -> {error}"));
            }
        }
        result
    };
    let result = catch_unwind(AssertUnwindSafe(logged)).unwrap_or(Err(KspError::InternalError));
    result.map_or_else(|error| error.code().cast_signed(), |()| 0)
}
