//! The provider's key management. See the manual page `provider-keymgmt(7)`.
//!
//! The keys come from *reference PEMs*: key files with a real public key, whose private number is a
//! placeholder for a key in a cluster.

use std::ffi::{CStr, c_char, c_int};
use std::ptr;
use std::sync::Arc;

use strongroom_reference_pem::Algorithm;

use super::Provider;
use super::abi::{Callback, Dispatch, KEY_PAIR, NO_PARAMS, PRIVATE_KEY, Param, Params};
use super::catalog::{openssl_name, operation_name, per_algorithm};
use super::dispatch::table;
use super::software::SoftwareKey;
use crate::hsm::Reference;
use crate::libcrypto::Opaque;

/// A key that the provider manages: a public key in software, and a reference to the private key in the
/// cluster.
#[derive(Clone)]
pub(crate) struct Key {
    pub(super) provider: &'static Provider,
    pub(super) algorithm: Algorithm,
    /// The public key. A newly created key has none until OpenSSL imports one.
    pub(super) public: Option<SoftwareKey>,
    /// The private key. A key that OpenSSL has imported only for a comparison has none.
    pub(super) private: Option<Arc<Reference>>,
}

impl Key {
    /// Checks that the cluster has the private key. If that fails, reports the error to OpenSSL and returns
    /// false. A key without a private part passes.
    fn check_private_key(&self) -> bool {
        let Some(private) = &self.private else { return true };
        self.provider.errors.guard_status(|| private.check_exists()) == 1
    }
}

/// Returns the dispatch table of the key management for an algorithm.
pub(super) fn functions(algorithm: Algorithm) -> &'static [Dispatch] {
    per_algorithm!(algorithm, ALGORITHM => table![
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
    provider.gettable_key_params(openssl_name(Algorithm::ALL[ALGORITHM])).unwrap_or(NO_PARAMS.as_ptr())
}

fn query_operation_name<const ALGORITHM: usize>(operation: c_int) -> *const c_char {
    operation_name(Algorithm::ALL[ALGORITHM], operation).map_or(ptr::null(), CStr::as_ptr)
}

/// Clones the key that the decoder is passing to OpenSSL.
///
/// # Safety
///
/// `key` and `len` must be the parameter `reference` from this provider's decoder, and the decoder's call
/// must not have returned yet.
pub(super) unsafe fn load(key: *const Key, len: usize) -> Option<Box<Key>> {
    if len != size_of::<Key>() {
        return None;
    }
    // SAFETY: the caller guarantees that `key` points to the `Key` on the stack of the running decoder.
    Some(Box::new(unsafe { &*key }.clone()))
}

fn free(_key: Option<Box<Key>>) {}

fn duplicate(key: &Key, selection: c_int) -> Option<Box<Key>> {
    let mut copy = key.clone();
    if selection & PRIVATE_KEY == 0 {
        copy.private = None;
    }
    Some(Box::new(copy))
}

fn get_params(key: &Key, params: Params<'_>) -> c_int {
    key.public.as_ref().map_or(0, |public| public.get_params(params))
}

/// Returns 1 if the key has the parts that `selection` names.
fn has(key: Option<&Key>, selection: c_int) -> c_int {
    let Some(key) = key else { return 0 };
    let needs_private = selection & PRIVATE_KEY != 0;
    (key.public.is_some() && (!needs_private || key.private.is_some())).into()
}

/// Validates a key for `openssl pkey -check`. A private key is valid if the cluster has it.
fn validate(key: &Key, selection: c_int, _check_type: c_int) -> c_int {
    if has(Some(key), selection) != 1 {
        return 0;
    }
    (selection & PRIVATE_KEY == 0 || key.check_private_key()).into()
}

/// Compares two keys, and checks that the cluster has their private keys.
///
/// The check is here because servers compare their key with their certificate at startup, and name the file
/// if the comparison fails. A missing key is therefore reported early. The decoder can't do the check: if the
/// decoder failed, OpenSSL would load the placeholder as a software key.
fn matches(left: &Key, right: &Key, selection: c_int) -> c_int {
    let Some(left_public) = &left.public else { return 0 };
    let Some(right_public) = &right.public else { return 0 };

    if selection & KEY_PAIR == 0 {
        return left_public.has_same_parameters(right_public).into();
    }
    (left_public.equals(right_public) && left.check_private_key() && right.check_private_key()).into()
}

/// Imports the public part of a key. The provider can't import private keys.
fn import(key: &mut Key, selection: c_int, params: Params<'_>) -> c_int {
    key.public = SoftwareKey::import(key.provider, openssl_name(key.algorithm), selection, params);
    key.private = None;
    key.public.is_some().into()
}

/// Exports only the public key, even if OpenSSL selects the private key too. Another provider therefore never
/// receives a reference PEM's placeholder.
///
/// # Safety
///
/// `callback` must be safe to call with `argument`.
pub(super) unsafe fn export(key: &Key, selection: c_int, callback: Callback, argument: Opaque) -> c_int {
    // A request for only the domain parameters fails unless the key is an EC key. Other keys have none, so an
    // encoder would receive an empty key, and would try to read its missing numbers.
    if selection & KEY_PAIR == 0 && key.algorithm != Algorithm::Ec {
        return 0;
    }

    let Some(public) = &key.public else { return 0 };
    // SAFETY: the caller guarantees that `callback` accepts `argument`.
    unsafe { public.export(selection, callback, argument) }
}

fn param_types(_selection: c_int) -> *const Param<'static> {
    NO_PARAMS.as_ptr()
}
