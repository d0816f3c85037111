//! The provider's key management (the manual page `provider-keymgmt(7)`).

use std::ffi::{CStr, c_char, c_int};
use std::ptr;
use std::sync::Arc;

use strongroom_reference_pem::Algorithm;

use super::Provider;
use super::abi::{Callback, Dispatch, NO_PARAMS, PRIVATE_KEY, PUBLIC_KEY, Param, Params, dispatch};
use super::catalogue::{name, of_algorithm, operation_name};
use super::software::SoftwareKey;
use crate::hsm::Reference;
use crate::libcrypto::Opaque;

/// A key of the provider.
#[derive(Clone)]
pub(super) struct Key {
    pub(super) provider: &'static Provider,
    pub(super) algorithm: Algorithm,
    /// `None` in a new key, until OpenSSL imports one.
    pub(super) public: Option<SoftwareKey>,
    /// `None` in a key that OpenSSL has imported to compare it.
    pub(super) private: Option<Arc<Reference>>,
}

struct Table<const ALGORITHM: usize>;

impl<const ALGORITHM: usize> Table<ALGORITHM> {
    const ALL: &[Dispatch] = dispatch![
        1 => Self::create,
        8 => load,
        10 => free,
        11 => get_params,
        12 => Self::gettable_params,
        20 => Self::query_operation_name,
        21 => has,
        22 => validate,
        23 => matches,
        40 => import,
        41 => param_types,
        42 => export,
        43 => param_types,
        44 => duplicate,
    ];

    extern "C" fn create(provider: &'static Provider) -> Box<Key> {
        Box::new(Key { provider, algorithm: Algorithm::ALL[ALGORITHM], public: None, private: None })
    }

    extern "C" fn gettable_params(provider: &Provider) -> *const Param<'static> {
        provider.gettable_key_params(name(Algorithm::ALL[ALGORITHM])).unwrap_or(NO_PARAMS.as_ptr())
    }

    extern "C" fn query_operation_name(operation: c_int) -> *const c_char {
        operation_name(Algorithm::ALL[ALGORITHM], operation).map_or(ptr::null(), CStr::as_ptr)
    }
}

pub(super) fn functions(algorithm: Algorithm) -> &'static [Dispatch] {
    of_algorithm!(Table, algorithm)
}

/// Copies the key that the decoder has passed to OpenSSL.
pub(super) unsafe extern "C" fn load(key: *const Key, len: usize) -> Option<Box<Key>> {
    // SAFETY: OpenSSL passes what the decoder of this provider gave it, while the decoder runs.
    (len == size_of::<Key>()).then(|| Box::new(unsafe { &*key }.clone()))
}

extern "C" fn free(_key: Option<Box<Key>>) {}

extern "C" fn duplicate(key: &Key, selection: c_int) -> Box<Key> {
    Box::new(Key { private: key.private.clone().filter(|_| selection & PRIVATE_KEY != 0), ..key.clone() })
}

extern "C" fn get_params(key: &Key, params: Params<'_>) -> c_int {
    key.public.as_ref().map_or(0, |public| public.get_params(params))
}

extern "C" fn has(key: Option<&Key>, selection: c_int) -> c_int {
    key.is_some_and(|key| key.public.is_some() && (selection & PRIVATE_KEY == 0 || key.private.is_some()))
        .into()
}

/// Checks that the cluster has the private key, as `openssl pkey -check` asks.
extern "C" fn validate(key: &Key, selection: c_int, _thoroughness: c_int) -> c_int {
    (has(Some(key), selection) == 1 && (selection & PRIVATE_KEY == 0 || key.is_in_cluster())).into()
}

/// Compares keys. Servers compare key and certificate when they start, and name the file if that fails. So this also checks that the cluster
/// has the private key. The decoder can't do that: after its failure, OpenSSL would load the filler as a software key.
extern "C" fn matches(one: &Key, other: &Key, selection: c_int) -> c_int {
    let only_parameters = selection & (PRIVATE_KEY | PUBLIC_KEY) == 0;
    let are_equal = one
        .public
        .as_ref()
        .zip(other.public.as_ref())
        .is_some_and(|(one, other)| one.equals(other, only_parameters));
    (are_equal && (only_parameters || one.is_in_cluster() && other.is_in_cluster())).into()
}

impl Key {
    /// Reports whether the cluster has the private key, if this key refers to one.
    fn is_in_cluster(&self) -> bool {
        self.private.as_ref().is_none_or(|private| self.provider.errors.status(|| private.check()) == 1)
    }
}

extern "C" fn import(key: &mut Key, selection: c_int, params: Params<'_>) -> c_int {
    key.public = SoftwareKey::import(key.provider, name(key.algorithm), selection, params);
    key.private = None;
    key.public.is_some().into()
}

/// Exports the public key, also if OpenSSL asks for more. Another provider never gets the filler.
pub(super) unsafe extern "C" fn export(
    key: &Key,
    selection: c_int,
    callback: Callback,
    argument: Opaque,
) -> c_int {
    // SAFETY: OpenSSL passes a callback with its argument.
    key.public.as_ref().map_or(0, |public| unsafe { public.export(selection, callback, argument) })
}

extern "C" fn param_types(_selection: c_int) -> *const Param<'static> {
    NO_PARAMS.as_ptr()
}
