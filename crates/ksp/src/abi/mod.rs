//! The provider's C interface: the exports of the DLL, and the table of functions that `ncrypt.dll` calls.
//!
//! Handles and returned buffers are looked up in tables, so an invalid one causes an error instead of a
//! crash. Every other pointer must be null, or valid as Microsoft documents for the corresponding `NCrypt`
//! function.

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

/// Creates a table entry that always returns `NTE_NOT_SUPPORTED`. Pass one letter for each argument of the
/// entry. The letters become type parameters, which the compiler infers from the table.
macro_rules! not_supported {
    ($name:literal, $($argument:ident)+) => {{
        extern "system" fn unsupported<$($argument),+>($(_: $argument),+) -> HRESULT {
            guard($name, || Err(KspError::NotSupported))
        }
        Some(unsupported)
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

// Checks at compile time that the export has the signature that Windows expects.
const _: GetKeyStorageInterfaceFn = Some(GetKeyStorageInterface);

/// Returns the provider's function table. The provider is registered under two names, which share the table.
///
/// # Safety
///
/// `table` must be null or valid for a write.
#[unsafe(no_mangle)]
unsafe extern "system" fn GetKeyStorageInterface(
    _name: PCWSTR,
    table: *mut *mut NCRYPT_KEY_STORAGE_FUNCTION_TABLE,
    _flags: u32,
) -> NTSTATUS {
    // SAFETY: the caller guarantees that `table` is null or valid for a write.
    let Some(table) = (unsafe { table.as_mut() }) else { return STATUS_INVALID_PARAMETER };

    pin_library();

    // The signature requires a mutable pointer, but Windows only reads the table.
    *table = (&raw const TABLE).cast_mut();
    STATUS_SUCCESS
}

/// Keeps this DLL loaded until the process exits.
///
/// Windows may unload a provider that has no open handles. The provider would then lose its login, and would
/// retry a password that the cluster has already rejected.
fn pin_library() {
    let flags = GET_MODULE_HANDLE_EX_FLAG_PIN | GET_MODULE_HANDLE_EX_FLAG_FROM_ADDRESS;
    let mut module = std::ptr::null_mut();
    // SAFETY: with `GET_MODULE_HANDLE_EX_FLAG_FROM_ADDRESS`, Windows treats the second argument as an address
    // inside a DLL, and doesn't dereference it. `module` is valid for the write of the handle.
    unsafe { GetModuleHandleExW(flags, (&raw const TABLE).cast(), &raw mut module) };
}

/// Runs the body of an entry point, logs its result, and converts the result to a status code. A panic
/// becomes `NTE_INTERNAL_ERROR`.
fn guard(function: &str, body: impl FnOnce() -> Result<()>) -> HRESULT {
    let result = catch_unwind(AssertUnwindSafe(|| {
        set_up_logging();
        let result = body();
        log_result(function, &result);
        result
    }));

    match result.unwrap_or(Err(KspError::InternalError)) {
        Ok(()) => 0,
        Err(error) => error.code().cast_signed(),
    }
}

fn set_up_logging() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        process_log::set_up();
        trace_file::set_up();
    });
}

fn log_result(function: &str, result: &Result<()>) {
    match result {
        Ok(()) => process_log::write(Level::Trace, format_args!("{function} -> ERROR_SUCCESS")),
        Err(error) => {
            // Only `NTE_FAIL` is logged as an error. Callers routinely provoke the other codes to find out
            // which keys and properties exist.
            let level = if matches!(error, KspError::Fail(_)) { Level::Error } else { Level::Debug };
            process_log::write(level, format_args!("{function} -> {error}"));
        }
    }
}
