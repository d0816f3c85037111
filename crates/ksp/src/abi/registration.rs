//! Registers the DLL in `System32` under both names. `regsvr32` calls these functions, for an administrator.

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

/// The name of the DLL in `System32`.
const IMAGE: PCWSTR = w!("strongroom_ksp.dll");
/// The context of CNG that applications use unless they name another.
const DEFAULT_CONTEXT: PCWSTR = std::ptr::null();

/// Registers both names or none. It fails if a name is taken, so that it never replaces AWS's provider.
#[unsafe(no_mangle)]
extern "system" fn DllRegisterServer() -> HRESULT {
    guard("DllRegisterServer", || {
        let mut registered = Vec::new();
        let result = NAMES.into_iter().try_for_each(|name| {
            register(name)?;
            registered.push(name);
            add_to_context(name)
        });
        if result.is_err() {
            // The first error says more than those of the cleanup.
            for name in registered {
                drop(unregister(name));
            }
        }
        result
    })
}

/// Unregisters each name, also if the other fails.
#[unsafe(no_mangle)]
extern "system" fn DllUnregisterServer() -> HRESULT {
    guard("DllUnregisterServer", || NAMES.map(unregister).into_iter().collect())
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
        pszImage: IMAGE.cast_mut(),
        cInterfaces: 1,
        rgpInterfaces: interfaces.as_mut_ptr(),
    };
    let provider =
        CRYPT_PROVIDER_REG { cAliases: 0, rgpszAliases: null_mut(), pUM: &raw mut image, pKM: null_mut() };
    // SAFETY: the texts end with NUL, and the structures outlive the call, which only reads them.
    let status = unsafe { BCryptRegisterProvider(wide(name).as_ptr(), 0, &raw const provider) };
    check("BCryptRegisterProvider", name, status)
}

/// Adds the provider after all others, so that it doesn't become the default.
fn add_to_context(name: &str) -> Result<()> {
    // SAFETY: the texts end with NUL.
    let status = unsafe {
        // The context usually has the function. If it still lacks it afterwards, the next call fails.
        BCryptAddContextFunction(CRYPT_LOCAL, DEFAULT_CONTEXT, INTERFACE, FUNCTION, CRYPT_PRIORITY_BOTTOM);
        let name = wide(name);
        BCryptAddContextFunctionProvider(
            CRYPT_LOCAL,
            DEFAULT_CONTEXT,
            INTERFACE,
            FUNCTION,
            name.as_ptr(),
            CRYPT_PRIORITY_BOTTOM,
        )
    };
    check("BCryptAddContextFunctionProvider", name, status)
}

fn unregister(name: &str) -> Result<()> {
    let text = wide(name);
    // SAFETY: the texts end with NUL.
    let status = unsafe {
        // After a failed registration, the context lacks the provider.
        BCryptRemoveContextFunctionProvider(CRYPT_LOCAL, DEFAULT_CONTEXT, INTERFACE, FUNCTION, text.as_ptr());
        BCryptUnregisterProvider(text.as_ptr())
    };
    check("BCryptUnregisterProvider", name, status)
}

fn check(function: &str, name: &str, status: NTSTATUS) -> Result<()> {
    if status >= 0 {
        Ok(())
    } else {
        Err(KspError::Fail(format!("{function} of {name:?} returned {status:#x}")))
    }
}
