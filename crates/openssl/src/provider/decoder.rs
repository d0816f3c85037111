//! The provider's decoders, which load reference PEMs: key files whose private number is a placeholder for a
//! key in a cluster. See the manual page `provider-decoder(7)`.

use std::cell::Cell;
use std::ffi::c_int;
use std::sync::Arc;

use strongroom_model::Blob;
use strongroom_reference_pem::der::SEQUENCE;
use strongroom_reference_pem::{Algorithm, Layout, has_marker, with_public_key};

use super::Provider;
use super::abi::{ALL_PARAMETERS, Callback, Dispatch, PRIVATE_KEY, PUBLIC_KEY, Param, ParamType};
use super::catalog::{openssl_name, per_algorithm};
use super::dispatch::table;
use super::keys::{self, Key};
use super::software::SoftwareKey;
use crate::error::Result;
use crate::hsm::Reference;
use crate::libcrypto::Opaque;

/// `OSSL_OBJECT_PKEY`: the type of a decoded object that is a key.
const OBJECT_PKEY: c_int = 2;
/// The result with which a decoder that doesn't recognize its input lets OpenSSL try the next decoder.
const TRY_NEXT_DECODER: c_int = 1;

thread_local! {
    /// Whether this thread is delegating a file to OpenSSL's own decoders. OpenSSL tries this provider's
    /// decoders first, so they must decline the file to avoid endless recursion.
    static IS_DELEGATING: Cell<bool> = const { Cell::new(false) };
}

/// Returns the dispatch table of the decoder for an algorithm.
pub(super) fn functions(algorithm: Algorithm) -> &'static [Dispatch] {
    per_algorithm!(algorithm, ALGORITHM => table![
        decoder_newctx => create,
        decoder_freectx => free,
        decoder_does_selection => does_selection,
        decoder_decode => decode::<ALGORITHM>,
        decoder_export_object => export_object,
    ])
}

/// Reads a reference PEM's DER from `input`, and passes its key to `callback`. Any other input is left to the
/// next decoder.
///
/// # Safety
///
/// `input` must be a valid `OSSL_CORE_BIO`, and `callback` must be safe to call with `argument`.
unsafe fn decode<const ALGORITHM: usize>(
    provider: &'static Provider,
    input: Opaque,
    _selection: c_int,
    callback: Callback,
    argument: Opaque,
    _password_callback: Opaque,
    _password_argument: Opaque,
) -> c_int {
    if IS_DELEGATING.get() {
        return TRY_NEXT_DECODER;
    }

    let algorithm = Algorithm::ALL[ALGORITHM];
    provider.errors.guard(0, || {
        // SAFETY: the caller guarantees that `input` is a valid `OSSL_CORE_BIO`.
        let Some(file) = provider.errors.suppress(|| unsafe { read_sequence(provider, input) }) else {
            return Ok(TRY_NEXT_DECODER);
        };
        let Some(reference) = parse_reference(provider, algorithm, file)? else {
            return Ok(TRY_NEXT_DECODER);
        };

        let public = SoftwareKey::decode_public(provider, &reference.public_key_info)?;
        let mut key = Key { provider, algorithm, public: Some(public), private: Some(Arc::new(reference)) };

        // `key` can live on the stack, because OpenSSL passes the parameter `reference` to `keys::load`
        // during the callback, and that function clones the key.
        let mut object_type = OBJECT_PKEY;
        let params = [
            Param::new(c"type", ParamType::Integer, &mut object_type),
            Param::string(c"data-type", openssl_name(algorithm)),
            Param::new(c"reference", ParamType::OctetString, &mut key),
            Param::END,
        ];
        // SAFETY: the caller guarantees that `callback` accepts `argument`. `params` is terminated, and its
        // values outlive the call.
        Ok(unsafe { callback(params.as_ptr(), argument) })
    })
}

/// Returns the context for a decoder. A decoder has no state of its own, so the provider serves as its
/// context.
fn create(provider: &Provider) -> Option<&Provider> {
    Some(provider)
}

fn free(_provider: Opaque) {}

/// Returns 1 if the decoder can produce the selected parts of a key. A selection of 0 accepts any parts.
fn does_selection(_provider: Opaque, selection: c_int) -> c_int {
    (selection == 0 || selection & PRIVATE_KEY != 0).into()
}

/// Exports the public part of a decoded key. OpenSSL calls this function instead of `keys::load` if it has
/// chosen another provider's key management for the key.
///
/// # Safety
///
/// `key` and `len` must be the parameter `reference` that [`decode`] is passing to OpenSSL, and `callback`
/// must be safe to call with `argument`.
unsafe fn export_object(
    _provider: Opaque,
    key: *const Key,
    len: usize,
    callback: Callback,
    argument: Opaque,
) -> c_int {
    // SAFETY: the caller guarantees that `key` and `len` come from a running call of `decode`.
    let Some(key) = (unsafe { keys::load(key, len) }) else { return 0 };
    // SAFETY: the caller guarantees that `callback` accepts `argument`.
    unsafe { keys::export(&key, PUBLIC_KEY | ALL_PARAMETERS, callback, argument) }
}

/// Reads one DER SEQUENCE with less than 64 KiB of content, and leaves any data after it unread.
///
/// # Safety
///
/// `input` must be a valid `OSSL_CORE_BIO`.
unsafe fn read_sequence(provider: &Provider, input: Opaque) -> Option<Blob> {
    // SAFETY: the caller guarantees that `input` is a valid `OSSL_CORE_BIO`.
    let read = |len| unsafe { read_exact(provider, input, len) };

    // The second byte is either the length, or 0x80 plus the number of length bytes that follow.
    let mut file = read(2)?;
    let content_len = match file[..] {
        [SEQUENCE, short @ 0..=0x7f] => short.into(),
        [SEQUENCE, long @ (0x81 | 0x82)] => {
            let length_bytes = read(usize::from(long - 0x80))?;
            file.extend(&length_bytes);
            length_bytes.iter().fold(0, |len, byte| len << 8 | usize::from(*byte))
        }
        _ => return None,
    };

    file.extend(&read(content_len)?);
    Some(file)
}

/// Reads exactly `len` bytes, or returns `None` if the input fails or ends first.
///
/// # Safety
///
/// `input` must be a valid `OSSL_CORE_BIO`.
unsafe fn read_exact(provider: &Provider, input: Opaque, len: usize) -> Option<Blob> {
    let mut buffer = Blob::zeroed(len);
    let mut filled = 0;

    while filled < len {
        let rest = &mut buffer[filled..];
        let mut received = 0;
        // SAFETY: the caller guarantees that `input` is valid, and `rest` is writable for its whole length.
        let status = unsafe { (provider.read_bio)(input, rest.as_mut_ptr(), rest.len(), &mut received) };
        if status != 1 || received == 0 {
            return None;
        }
        filled += received;
    }
    Some(buffer)
}

/// Returns the key in the cluster that a file refers to, or `None` if the file isn't a reference PEM for
/// `algorithm`.
fn parse_reference(
    provider: &'static Provider,
    algorithm: Algorithm,
    file: Blob,
) -> Result<Option<Reference>> {
    if !has_marker(&file) {
        return Ok(None);
    }

    // Strongroom's own format needs no help from OpenSSL.
    if let Some((public, handle)) = with_public_key::decode(&file) {
        if public.algorithm() != algorithm {
            return Ok(None);
        }
        return Ok(Some(Reference { public_key_info: public.to_info(), handle }));
    }

    // AWS's format exists only for RSA and EC keys.
    let (layout, private_param) = match algorithm {
        Algorithm::Rsa => (Layout::RSA, c"d"),
        Algorithm::Ec => (Layout::EC, c"priv"),
        _ => return Ok(None),
    };

    // OpenSSL's own decoders parse the file, so that the provider recognizes every encoding that OpenSSL
    // would otherwise load as a software key.
    provider.errors.suppress(|| {
        IS_DELEGATING.set(true);
        let parsed = SoftwareKey::decode_private(provider, &file);
        IS_DELEGATING.set(false);

        if let Ok(key) = parsed
            && key.is_a(openssl_name(algorithm))
            && let Some(handle) = layout.extract_handle(&key.bignum_param(private_param))
        {
            return Ok(Some(Reference { public_key_info: key.into_public_key_info()?, handle }));
        }
        Ok(None)
    })
}
