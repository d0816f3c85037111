//! Registers the DLL with Windows as a key storage provider, under both [`NAMES`] that AWS's provider has
//! had. An administrator runs these functions through `regsvr32`, after copying the DLL to `System32`.
//!
//! Each name takes two steps in Windows' Cryptography API: Next Generation (CNG). The first registers the DLL
//! under the name. The second adds the name to a *context*, which lists the providers for each *function*,
//! here key storage.

use std::ptr::null_mut;

use windows_sys::Win32::Foundation::NTSTATUS;
use windows_sys::Win32::Security::Cryptography::{
    BCryptAddContextFunction, BCryptAddContextFunctionProvider, BCryptRegisterProvider,
    BCryptRemoveContextFunctionProvider, BCryptUnregisterProvider, CRYPT_IMAGE_REG, CRYPT_INTERFACE_REG,
    CRYPT_LOCAL, CRYPT_PRIORITY_BOTTOM, CRYPT_PROVIDER_REG, NCRYPT_KEY_STORAGE_ALGORITHM as FUNCTION,
    NCRYPT_KEY_STORAGE_INTERFACE as INTERFACE,
};
use windows_sys::core::{HRESULT, PCWSTR, w};

use super::guard;
use super::memory::wide;
use crate::error::{KspError, Result};
use crate::provider::NAMES;

/// The file name of the DLL in `System32`.
const DLL_NAME: PCWSTR = w!("strongroom_ksp.dll");
/// The CNG configuration context that applications use by default.
const DEFAULT_CONTEXT: PCWSTR = std::ptr::null();

/// Registers the provider under both names, or under neither. Fails if a name is already registered, so that
/// AWS's provider is never replaced.
#[unsafe(no_mangle)]
extern "system" fn DllRegisterServer() -> HRESULT {
    guard("DllRegisterServer", || {
        let mut registered = Vec::new();
        let result = register_all(&mut registered);

        if result.is_err() {
            // Errors of the rollback are ignored, because the original error is more informative.
            for name in registered {
                let _ = unregister(name);
            }
        }
        result
    })
}

/// Unregisters both names. The second name is unregistered even if the first fails.
#[unsafe(no_mangle)]
extern "system" fn DllUnregisterServer() -> HRESULT {
    guard("DllUnregisterServer", || {
        let [first, second] = NAMES;
        let first_result = unregister(first);
        let second_result = unregister(second);
        first_result.and(second_result)
    })
}

/// Registers the names until one fails, and adds each name that would need a rollback to `registered`.
fn register_all(registered: &mut Vec<&'static str>) -> Result<()> {
    for name in NAMES {
        register(name)?;
        registered.push(name);
        add_to_context(name)?;
    }
    Ok(())
}

fn register(name: &str) -> Result<()> {
    let mut functions = [FUNCTION.cast_mut()];
    let mut interface = CRYPT_INTERFACE_REG {
        dwInterface: INTERFACE,
        dwFlags: CRYPT_LOCAL,
        cFunctions: 1,
        rgpszFunctions: functions.as_mut_ptr(),
    };

    let mut interfaces = [&raw mut interface];
    let mut image = CRYPT_IMAGE_REG {
        pszImage: DLL_NAME.cast_mut(),
        cInterfaces: 1,
        rgpInterfaces: interfaces.as_mut_ptr(),
    };
    let provider =
        CRYPT_PROVIDER_REG { cAliases: 0, rgpszAliases: null_mut(), pUM: &raw mut image, pKM: null_mut() };

    // SAFETY: all strings are terminated, and `provider` points only to locals that outlive the call. Windows
    // only reads the structures.
    let status = unsafe { BCryptRegisterProvider(wide(name).as_ptr(), 0, &raw const provider) };
    check("BCryptRegisterProvider", name, status)
}

/// Adds the provider to the default context with the lowest priority, so that it doesn't become the default
/// provider.
fn add_to_context(name: &str) -> Result<()> {
    // The result is ignored, because the context usually has the function already. If the function is still
    // missing, the next call fails.
    // SAFETY: `FUNCTION` is a terminated string, and a null context selects the default context.
    unsafe {
        BCryptAddContextFunction(CRYPT_LOCAL, DEFAULT_CONTEXT, INTERFACE, FUNCTION, CRYPT_PRIORITY_BOTTOM)
    };

    let wide_name = wide(name);
    // SAFETY: `FUNCTION` and `wide_name` are terminated strings, and a null context selects the default
    // context.
    let status = unsafe {
        BCryptAddContextFunctionProvider(
            CRYPT_LOCAL,
            DEFAULT_CONTEXT,
            INTERFACE,
            FUNCTION,
            wide_name.as_ptr(),
            CRYPT_PRIORITY_BOTTOM,
        )
    };
    check("BCryptAddContextFunctionProvider", name, status)
}

fn unregister(name: &str) -> Result<()> {
    let wide_name = wide(name);

    // The result is ignored, because the context doesn't contain the provider after a failed registration.
    // SAFETY: `FUNCTION` and `wide_name` are terminated strings, and a null context selects the default
    // context.
    unsafe {
        BCryptRemoveContextFunctionProvider(
            CRYPT_LOCAL,
            DEFAULT_CONTEXT,
            INTERFACE,
            FUNCTION,
            wide_name.as_ptr(),
        )
    };

    // SAFETY: `wide_name` is a terminated string.
    let status = unsafe { BCryptUnregisterProvider(wide_name.as_ptr()) };
    check("BCryptUnregisterProvider", name, status)
}

/// Checks the status that a registration function has returned. Only a negative `NTSTATUS` is a failure.
fn check(function: &str, name: &str, status: NTSTATUS) -> Result<()> {
    if status < 0 {
        return Err(KspError::Fail(format!("{function} of {name:?} returned {status:#x}")));
    }
    Ok(())
}
