//! The signatures of the functions that OpenSSL calls in a provider, with their names and numbers from
//! `openssl/core_dispatch.h`.
//!
//! A declaration has the form `fn name = number(arguments) -> result, else value;`. OpenSSL receives `value`
//! if the function panics.
//!
//! `tests/openssl/test_dispatch.py` compares each number and signature with the header.

use std::ffi::{c_char, c_int};
use std::ptr::null;

use super::Provider;
use super::abi::{Callback, OsslAlgorithm, Param, Params};
use super::keys::Key;
use super::operation::Operation;
use crate::entry_point::entry_points;
use crate::libcrypto::Opaque;

/// Builds a terminated `OSSL_DISPATCH` table that binds Rust functions to the entry points declared below.
macro_rules! table {
    ($($name:ident => $function:expr),* $(,)?) => {{
        use $crate::provider::abi::Dispatch;
        use $crate::provider::dispatch;
        const TABLE: &[Dispatch] = &[
            $(Dispatch {
                id: dispatch::$name::NUMBER,
                function: $crate::entry_point::entry_point!(dispatch::$name => $function) as *const _,
            },)*
            Dispatch { id: 0, function: std::ptr::null() },
        ];
        TABLE
    }};
}
pub(super) use table;

entry_points! {
    // The provider itself: `provider-base(7)`.
    fn provider_teardown = 1024(provider: Box<Provider>) -> (), else ();
    fn provider_gettable_params = 1025(provider: &'static Provider) -> *const Param<'static>, else null();
    fn provider_get_params = 1026(provider: &'static Provider, params: Params<'_>) -> c_int, else 0;
    fn provider_query_operation = 1027(
        provider: &'static Provider, operation: c_int, no_cache: &mut c_int
    ) -> *const OsslAlgorithm, else null();

    // Key management: `provider-keymgmt(7)`.
    fn keymgmt_new = 1(provider: &'static Provider) -> Option<Box<Key>>, else None;
    fn keymgmt_load = 8(key: *const Key, len: usize) -> Option<Box<Key>>, else None;
    fn keymgmt_free = 10(key: Option<Box<Key>>) -> (), else ();
    fn keymgmt_get_params = 11(key: &Key, params: Params<'_>) -> c_int, else 0;
    fn keymgmt_gettable_params = 12(provider: &'static Provider) -> *const Param<'static>, else null();
    fn keymgmt_query_operation_name = 20(operation: c_int) -> *const c_char, else null();
    fn keymgmt_has = 21(key: Option<&Key>, selection: c_int) -> c_int, else 0;
    fn keymgmt_validate = 22(key: &Key, selection: c_int, check_type: c_int) -> c_int, else 0;
    fn keymgmt_match = 23(left: &Key, right: &Key, selection: c_int) -> c_int, else 0;
    fn keymgmt_import = 40(key: &mut Key, selection: c_int, params: Params<'_>) -> c_int, else 0;
    fn keymgmt_import_types = 41(selection: c_int) -> *const Param<'static>, else null();
    fn keymgmt_export = 42(
        key: &Key, selection: c_int, callback: Callback, argument: Opaque
    ) -> c_int, else 0;
    fn keymgmt_export_types = 43(selection: c_int) -> *const Param<'static>, else null();
    fn keymgmt_dup = 44(key: &Key, selection: c_int) -> Option<Box<Key>>, else None;

    // Signatures: `provider-signature(7)`.
    fn signature_newctx = 1(
        provider: &'static Provider, properties: *const c_char
    ) -> Option<Box<Operation>>, else None;
    fn signature_sign_init = 2(
        operation: &mut Operation, key: Option<&Key>, params: Params<'_>
    ) -> c_int, else 0;
    fn signature_sign = 3(
        operation: &mut Operation, output: *mut u8, output_len: *mut usize, capacity: usize, input: *const u8,
        len: usize
    ) -> c_int, else 0;
    fn signature_verify_init = 4(
        operation: &mut Operation, key: Option<&Key>, params: Params<'_>
    ) -> c_int, else 0;
    fn signature_verify = 5(
        operation: &mut Operation, signature: *const u8, signature_len: usize, data: *const u8, len: usize
    ) -> c_int, else 0;
    fn signature_verify_recover_init = 6(
        operation: &mut Operation, key: Option<&Key>, params: Params<'_>
    ) -> c_int, else 0;
    fn signature_verify_recover = 7(
        operation: &mut Operation, output: *mut u8, output_len: *mut usize, capacity: usize, input: *const u8,
        len: usize
    ) -> c_int, else 0;
    fn signature_digest_sign_init = 8(
        operation: &mut Operation, hash: *const c_char, key: Option<&Key>, params: Params<'_>
    ) -> c_int, else 0;
    fn signature_digest_sign_update = 9(
        operation: &mut Operation, data: *const u8, len: usize
    ) -> c_int, else 0;
    fn signature_digest_sign_final = 10(
        operation: &mut Operation, output: *mut u8, output_len: *mut usize, capacity: usize
    ) -> c_int, else 0;
    fn signature_digest_sign = 11(
        operation: &mut Operation, output: *mut u8, output_len: *mut usize, capacity: usize, input: *const u8,
        len: usize
    ) -> c_int, else 0;
    fn signature_digest_verify_init = 12(
        operation: &mut Operation, hash: *const c_char, key: Option<&Key>, params: Params<'_>
    ) -> c_int, else 0;
    fn signature_digest_verify_update = 13(
        operation: &mut Operation, data: *const u8, len: usize
    ) -> c_int, else 0;
    fn signature_digest_verify_final = 14(
        operation: &mut Operation, signature: *const u8, len: usize
    ) -> c_int, else 0;
    fn signature_digest_verify = 15(
        operation: &mut Operation, signature: *const u8, signature_len: usize, data: *const u8, len: usize
    ) -> c_int, else 0;
    fn signature_freectx = 16(operation: Option<Box<Operation>>) -> (), else ();
    fn signature_dupctx = 17(operation: &Operation) -> Option<Box<Operation>>, else None;
    fn signature_get_ctx_params = 18(operation: &Operation, params: Params<'_>) -> c_int, else 0;
    fn signature_gettable_ctx_params = 19(
        operation: Option<&Operation>, provider: Opaque
    ) -> *const Param<'static>, else null();
    fn signature_set_ctx_params = 20(operation: &mut Operation, params: Params<'_>) -> c_int, else 0;
    fn signature_settable_ctx_params = 21(
        operation: Option<&Operation>, provider: Opaque
    ) -> *const Param<'static>, else null();

    // Asymmetric ciphers: `provider-asym_cipher(7)`.
    fn asym_cipher_newctx = 1(provider: &'static Provider) -> Option<Box<Operation>>, else None;
    fn asym_cipher_encrypt_init = 2(
        operation: &mut Operation, key: Option<&Key>, params: Params<'_>
    ) -> c_int, else 0;
    fn asym_cipher_encrypt = 3(
        operation: &mut Operation, output: *mut u8, output_len: *mut usize, capacity: usize, input: *const u8,
        len: usize
    ) -> c_int, else 0;
    fn asym_cipher_decrypt_init = 4(
        operation: &mut Operation, key: Option<&Key>, params: Params<'_>
    ) -> c_int, else 0;
    fn asym_cipher_decrypt = 5(
        operation: &mut Operation, output: *mut u8, output_len: *mut usize, capacity: usize, input: *const u8,
        len: usize
    ) -> c_int, else 0;
    fn asym_cipher_freectx = 6(operation: Option<Box<Operation>>) -> (), else ();
    fn asym_cipher_dupctx = 7(operation: &Operation) -> Option<Box<Operation>>, else None;
    fn asym_cipher_get_ctx_params = 8(operation: &Operation, params: Params<'_>) -> c_int, else 0;
    fn asym_cipher_gettable_ctx_params = 9(
        operation: Option<&Operation>, provider: Opaque
    ) -> *const Param<'static>, else null();
    fn asym_cipher_set_ctx_params = 10(operation: &mut Operation, params: Params<'_>) -> c_int, else 0;
    fn asym_cipher_settable_ctx_params = 11(
        operation: Option<&Operation>, provider: Opaque
    ) -> *const Param<'static>, else null();

    // Decoders: `provider-decoder(7)`.
    fn decoder_newctx = 1(provider: &'static Provider) -> Option<&'static Provider>, else None;
    fn decoder_freectx = 2(provider: Opaque) -> (), else ();
    fn decoder_does_selection = 10(provider: Opaque, selection: c_int) -> c_int, else 0;
    fn decoder_decode = 11(
        provider: &'static Provider, input: Opaque, selection: c_int, callback: Callback, argument: Opaque,
        password_callback: Opaque, password_argument: Opaque
    ) -> c_int, else 0;
    fn decoder_export_object = 20(
        provider: Opaque, key: *const Key, len: usize, callback: Callback, argument: Opaque
    ) -> c_int, else 0;
}
