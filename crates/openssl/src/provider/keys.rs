//! The provider's key management (the manual page `provider-keymgmt(7)`).

use std::ffi::{CStr, c_char, c_int};
use std::ptr;
use std::sync::Arc;

use strongroom_reference_pem::Algorithm;

use super::Provider;
use super::abi::{Callback, Dispatch, NO_PARAMS, PRIVATE_KEY, PUBLIC_KEY, Param, Params};
use super::catalog::{name, of_algorithm, operation_name};
use super::dispatch::table;
use super::software::SoftwareKey;
use crate::hsm::Reference;
use crate::libcrypto::Opaque;

/// A key of the provider.
#[derive(Clone)]
pub(crate) struct Key {
    pub(super) provider: &'static Provider,
    pub(super) algorithm: Algorithm,
    /// `None` in a new key, until OpenSSL imports one.
    pub(super) public: Option<SoftwareKey>,
    /// `None` in a key that OpenSSL has imported to compare it.
    pub(super) private: Option<Arc<Reference>>,
}

pub(super) fn functions(algorithm: Algorithm) -> &'static [Dispatch] {
    of_algorithm!(algorithm, ALGORITHM => table![
        keymgmt_new => create::<ALGORITHM>,
        keymgmt_load => load,
        keymgmt_free => free,
        keymgmt_get_params => get_params,
        keymgmt_gettable_params => gettable_params::<ALGORITHM>,
        keymgmt_query_operation_name => query_operation_name::<ALGORITHM>,
        keymgmt_has => has,
        keymgmt_validate => validate,
        keymgmt_match => matches,
        keymgmt_import => import,
        keymgmt_import_types => param_types,
        keymgmt_export => export,
        keymgmt_export_types => param_types,
        keymgmt_dup => duplicate,
    ])
}

fn create<const ALGORITHM: usize>(provider: &'static Provider) -> Option<Box<Key>> {
    Some(Box::new(Key { provider, algorithm: Algorithm::ALL[ALGORITHM], public: None, private: None }))
}

fn gettable_params<const ALGORITHM: usize>(provider: &Provider) -> *const Param<'static> {
    provider.gettable_key_params(name(Algorithm::ALL[ALGORITHM])).unwrap_or(NO_PARAMS.as_ptr())
}

fn query_operation_name<const ALGORITHM: usize>(operation: c_int) -> *const c_char {
    operation_name(Algorithm::ALL[ALGORITHM], operation).map_or(ptr::null(), CStr::as_ptr)
}

/// Copies the key that the decoder has passed to OpenSSL.
pub(super) unsafe fn load(key: *const Key, len: usize) -> Option<Box<Key>> {
    // SAFETY: OpenSSL passes what the decoder of this provider gave it, while the decoder runs.
    (len == size_of::<Key>()).then(|| Box::new(unsafe { &*key }.clone()))
}

fn free(_key: Option<Box<Key>>) {}

fn duplicate(key: &Key, selection: c_int) -> Option<Box<Key>> {
    Some(Box::new(Key {
        private: key.private.clone().filter(|_| selection & PRIVATE_KEY != 0),
        ..key.clone()
    }))
}

fn get_params(key: &Key, params: Params<'_>) -> c_int {
    key.public.as_ref().map_or(0, |public| public.get_params(params))
}

fn has(key: Option<&Key>, selection: c_int) -> c_int {
    key.is_some_and(|key| key.public.is_some() && (selection & PRIVATE_KEY == 0 || key.private.is_some()))
        .into()
}

/// Checks that the cluster has the private key, as `openssl pkey -check` asks.
fn validate(key: &Key, selection: c_int, _thoroughness: c_int) -> c_int {
    (has(Some(key), selection) == 1 && (selection & PRIVATE_KEY == 0 || key.is_in_cluster())).into()
}

/// Compares keys. Servers compare key and certificate when they start, and name the file if that fails. So
/// this also checks that the cluster has the private key. The decoder can't do that: after its failure,
/// OpenSSL would load the filler as a software key.
fn matches(one: &Key, other: &Key, selection: c_int) -> c_int {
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

fn import(key: &mut Key, selection: c_int, params: Params<'_>) -> c_int {
    key.public = SoftwareKey::import(key.provider, name(key.algorithm), selection, params);
    key.private = None;
    key.public.is_some().into()
}

/// Exports the public key, also if OpenSSL asks for more. Another provider never gets the filler.
pub(super) unsafe fn export(key: &Key, selection: c_int, callback: Callback, argument: Opaque) -> c_int {
    // Only EC keys have parameters. For the others an encoder would get an empty key, and read its numbers.
    if selection & (PRIVATE_KEY | PUBLIC_KEY) == 0 && key.algorithm != Algorithm::Ec {
        return 0;
    }
    // SAFETY: OpenSSL passes a callback with its argument.
    key.public.as_ref().map_or(0, |public| unsafe { public.export(selection, callback, argument) })
}

fn param_types(_selection: c_int) -> *const Param<'static> {
    NO_PARAMS.as_ptr()
}
