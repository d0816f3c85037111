//! The entry points that open a provider or operate on one.

use std::ffi::c_void;

use strongroom_client::process_log;
use strongroom_model::Blob;
use windows_sys::Win32::Security::Cryptography::{NCryptAlgorithmName, NCryptKeyName};
use windows_sys::core::{HRESULT, PCWSTR};

use super::buffers::StringPool;
use super::memory::{Output, out_param, read_bytes, read_optional_string, read_string};
use super::{KEYS, PROVIDERS, buffers, credential_manager, guard};
use crate::algorithm::Algorithm;
use crate::credentials::Credentials;
use crate::error::KspError;
use crate::flags::{self, MACHINE_KEY};
use crate::provider::Provider;

/// Implements `NCryptOpenStorageProvider`, which also logs in to the cluster.
///
/// # Safety
///
/// `handle` must be null or valid for a write, and `name` must be null or a terminated string.
pub(super) unsafe extern "system" fn open(handle: *mut usize, name: PCWSTR, flags: u32) -> HRESULT {
    guard("OpenProvider", || {
        // SAFETY: the caller guarantees that `handle` is null or writable.
        let handle = unsafe { out_param(handle) }?;
        // SAFETY: the caller guarantees that `name` is null or a terminated string.
        let name = unsafe { read_optional_string(name) }?;

        let provider = Provider::open(name.as_deref(), flags, || {
            Credentials::find(read_variable, credential_manager::read)
        });
        // Print the reason for a failure. The caller gets only `NTE_FAIL`, which doesn't show the user what
        // to correct.
        if let Err(KspError::Fail(message)) = &provider {
            process_log::report_to_user(format_args!("the key storage provider can't be opened: {message}"));
        }

        handle.write(PROVIDERS.insert(provider?));
        Ok(())
    })
}

/// Reads an environment variable that contains a secret.
fn read_variable(name: &str) -> Option<Blob> {
    process_log::variable(name).map(|value| Blob::from(value.into_encoded_bytes()))
}

/// Implements `NCryptFreeObject` for a provider.
pub(super) extern "system" fn free(provider: usize) -> HRESULT {
    guard("FreeProvider", || PROVIDERS.remove(provider).map(drop))
}

/// Implements `NCryptOpenKey`.
///
/// # Safety
///
/// `handle` must be null or valid for a write, and `name` must be null or a terminated string.
pub(super) unsafe extern "system" fn open_key(
    provider: usize,
    handle: *mut usize,
    name: PCWSTR,
    _legacy_key_spec: u32,
    flags: u32,
) -> HRESULT {
    guard("OpenKey", || {
        // SAFETY: the caller guarantees that `handle` is null or writable.
        let handle = unsafe { out_param(handle) }?;
        // SAFETY: the caller guarantees that `name` is null or a terminated string.
        let name = unsafe { read_string(name) }?;

        let key = PROVIDERS.get(provider)?.open_key(name, flags)?;
        handle.write(KEYS.insert(key));
        Ok(())
    })
}

/// Implements `NCryptCreatePersistedKey`. The key isn't generated until the caller finalizes it.
///
/// # Safety
///
/// `handle` must be null or valid for a write. `algorithm` and `name` must each be null or a terminated
/// string.
pub(super) unsafe extern "system" fn create_key(
    provider: usize,
    handle: *mut usize,
    algorithm: PCWSTR,
    name: PCWSTR,
    _legacy_key_spec: u32,
    flags: u32,
) -> HRESULT {
    guard("CreatePersistedKey", || {
        // SAFETY: the caller guarantees that `handle` is null or writable.
        let handle = unsafe { out_param(handle) }?;
        // SAFETY: the caller guarantees that `algorithm` is null or a terminated string.
        let algorithm = unsafe { read_string(algorithm) }?;
        // SAFETY: the caller guarantees that `name` is null or a terminated string.
        let name = unsafe { read_optional_string(name) }?;

        let key = PROVIDERS.get(provider)?.create_key(&algorithm, name, flags)?;
        handle.write(KEYS.insert(key));
        Ok(())
    })
}

/// Implements `NCryptGetProperty` for a provider.
///
/// # Safety
///
/// `name` must be null or a terminated string, and `output`, `capacity` and `len` must satisfy
/// [`Output::new`].
pub(super) unsafe extern "system" fn get_property(
    provider: usize,
    name: PCWSTR,
    output: *mut u8,
    capacity: u32,
    len: *mut u32,
    flags: u32,
) -> HRESULT {
    guard("GetProviderProperty", || {
        // SAFETY: the caller guarantees that `name` is null or a terminated string.
        let name = unsafe { read_string(name) }?;
        // SAFETY: the caller guarantees that `output` is null or holds `capacity` bytes, and that `len` is
        // null or writable.
        let output = unsafe { Output::new(output, capacity, len) }?;

        output.write(&PROVIDERS.get(provider)?.property(&name, flags)?)
    })
}

/// Implements `NCryptSetProperty` for a provider.
///
/// # Safety
///
/// `name` must be null or a terminated string, and `value` must be null or point to `len` bytes.
pub(super) unsafe extern "system" fn set_property(
    provider: usize,
    name: PCWSTR,
    value: *const u8,
    len: u32,
    flags: u32,
) -> HRESULT {
    guard("SetProviderProperty", || {
        let provider = PROVIDERS.get(provider)?;
        // SAFETY: the caller guarantees that `name` is null or a terminated string.
        let name = unsafe { read_string(name) }?;
        // SAFETY: the caller guarantees that `value` is null or points to `len` bytes.
        let value = unsafe { read_bytes(value, len) }?;

        provider.set_property(&name, value, flags)
    })
}

/// Implements `NCryptIsAlgSupported`.
///
/// # Safety
///
/// `name` must be null or a terminated string.
pub(super) unsafe extern "system" fn is_algorithm_supported(
    provider: usize,
    name: PCWSTR,
    flags: u32,
) -> HRESULT {
    guard("IsAlgSupported", || {
        PROVIDERS.get(provider)?; // Only validates the handle.
        flags::check(flags, flags::NONE)?;

        // SAFETY: the caller guarantees that `name` is null or a terminated string.
        let name = unsafe { read_string(name) }?;
        Algorithm::from_name(&name).map(drop)
    })
}

/// Implements `NCryptEnumAlgorithms`. The caller must release the list with `FreeBuffer`.
///
/// # Safety
///
/// `count` and `list` must each be null or valid for a write.
pub(super) unsafe extern "system" fn enumerate_algorithms(
    provider: usize,
    operations: u32,
    count: *mut u32,
    list: *mut *mut NCryptAlgorithmName,
    flags: u32,
) -> HRESULT {
    guard("EnumAlgorithms", || {
        PROVIDERS.get(provider)?; // Only validates the handle.
        flags::check(flags, flags::NONE)?;

        // SAFETY: the caller guarantees that `count` is null or writable.
        let count = unsafe { out_param(count) }?;
        // SAFETY: the caller guarantees that `list` is null or writable.
        let list = unsafe { out_param(list) }?;

        let algorithms = Algorithm::with_operations(operations)?;
        count.write(u32::try_from(algorithms.len()).expect("there are four algorithms"));
        list.write(buffers::allocate_array(|strings| {
            algorithms.iter().map(|algorithm| describe_algorithm(*algorithm, strings)).collect()
        }));
        Ok(())
    })
}

fn describe_algorithm(algorithm: Algorithm, strings: &mut StringPool) -> NCryptAlgorithmName {
    NCryptAlgorithmName {
        pszName: strings.add(algorithm.name()),
        dwClass: algorithm.class(),
        dwAlgOperations: algorithm.operations(),
        dwFlags: 0,
    }
}

/// Implements `NCryptEnumKeys`, which returns one key per call. `*state` is null in the first call, and the
/// caller passes its new value back in later calls.
///
/// # Safety
///
/// `key` must be null or valid for a write, and `state` must be null or valid for reads and writes.
pub(super) unsafe extern "system" fn enumerate_keys(
    provider: usize,
    scope: PCWSTR,
    key: *mut *mut NCryptKeyName,
    state: *mut *mut c_void,
    flags: u32,
) -> HRESULT {
    guard("EnumKeys", || {
        let provider = PROVIDERS.get(provider)?;
        flags::check(flags, MACHINE_KEY)?;

        // SAFETY: the caller guarantees that `key` is null or writable.
        let key = unsafe { out_param(key) }?;
        // SAFETY: the caller guarantees that `state` is null or points to an initialized, writable variable.
        let state = unsafe { state.as_mut() }.ok_or(KspError::InvalidParameter)?;
        if !scope.is_null() {
            return Err(KspError::InvalidParameter);
        }

        if state.is_null() {
            let keys = provider.keys()?;
            // No state is allocated for an empty list, because a caller that gets no key might not free it.
            if keys.is_empty() {
                return Err(KspError::NoMoreItems);
            }
            *state = buffers::start_enumeration(keys);
        }

        let (name, algorithm) = buffers::next_key(*state)?;
        key.write(buffers::allocate_array(|strings| {
            vec![NCryptKeyName {
                pszName: strings.add(&name),
                pszAlgid: strings.add(algorithm.name()),
                dwLegacyKeySpec: 0,
                dwFlags: flags & MACHINE_KEY,
            }]
        }));
        Ok(())
    })
}
