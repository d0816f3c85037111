//! The provider's decoders, which load key files (the manual page `provider-decoder(7)`).

use std::cell::Cell;
use std::ffi::c_int;
use std::sync::Arc;

use strongroom_model::Blob;
use strongroom_reference_pem::der::SEQUENCE;
use strongroom_reference_pem::{Algorithm, Layout, has_filler, with_public_key};

use super::Provider;
use super::abi::{Callback, Dispatch, Kind, PRIVATE_KEY, PUBLIC_KEY, Param};
use super::catalog::{name, of_algorithm};
use super::dispatch::table;
use super::keys::{self, Key};
use super::software::SoftwareKey;
use crate::error::Result;
use crate::hsm::Reference;
use crate::libcrypto::Opaque;

/// `OSSL_OBJECT_PKEY`.
const OBJECT_IS_KEY: c_int = 2;
/// `OSSL_KEYMGMT_SELECT_ALL_PARAMETERS`.
const PARAMETERS: c_int = 0x84;

thread_local! {
    /// True while this thread lets OpenSSL's own decoders read a file. OpenSSL asks this provider's first.
    static IS_DELEGATING: Cell<bool> = const { Cell::new(false) };
}

pub(super) fn functions(algorithm: Algorithm) -> &'static [Dispatch] {
    of_algorithm!(algorithm, ALGORITHM => table![
        decoder_newctx => create,
        decoder_freectx => free,
        decoder_does_selection => does_selection,
        decoder_decode => decode::<ALGORITHM>,
        decoder_export_object => export_object,
    ])
}

/// Passes the key of a reference PEM to `callback`. For any other file it returns 1, and OpenSSL asks the
/// next decoder.
unsafe fn decode<const ALGORITHM: usize>(
    provider: &'static Provider,
    input: Opaque,
    _selection: c_int,
    callback: Callback,
    argument: Opaque,
    _ask_for_password: Opaque,
    _password_argument: Opaque,
) -> c_int {
    if IS_DELEGATING.get() {
        return 1;
    }
    let algorithm = Algorithm::ALL[ALGORITHM];
    provider.errors.guard(0, || {
        // SAFETY: OpenSSL passes a valid `OSSL_CORE_BIO` to read from.
        let file = provider
            .errors
            .quietly(|| unsafe { read_sequence(provider, input) })
            .filter(|file| has_filler(file));
        let Some(reference) = file.map(|file| reference(provider, algorithm, &file)).transpose()?.flatten()
        else {
            return Ok(1);
        };
        let public = Some(SoftwareKey::public(provider, &reference.public_key_info)?);
        let (mut object, mut key) =
            (OBJECT_IS_KEY, Key { provider, algorithm, public, private: Some(Arc::new(reference)) });
        let params = [
            Param::at(c"type", Kind::Integer, &mut object),
            Param::text(c"data-type", name(algorithm)),
            Param::at(c"reference", Kind::Bytes, &mut key),
            Param::END,
        ];
        // SAFETY: OpenSSL passes a callback with its argument, and the list has an end.
        Ok(unsafe { callback(params.as_ptr(), argument) })
    })
}

/// Returns the state of a decoder. It needs only the provider.
fn create(provider: &Provider) -> Option<&Provider> {
    Some(provider)
}

fn free(_provider: Opaque) {}

fn does_selection(_provider: Opaque, selection: c_int) -> c_int {
    (selection == 0 || selection & PRIVATE_KEY != 0).into()
}

/// Passes the public key on, if OpenSSL has chosen another provider's key management.
unsafe fn export_object(
    _provider: Opaque,
    key: *const Key,
    len: usize,
    callback: Callback,
    argument: Opaque,
) -> c_int {
    // SAFETY: OpenSSL passes what `decode` gave it, and a callback with its argument.
    unsafe {
        keys::load(key, len).map_or(0, |key| keys::export(&key, PUBLIC_KEY | PARAMETERS, callback, argument))
    }
}

/// Reads one SEQUENCE of less than 64 KiB, and nothing after it.
///
/// # Safety
///
/// `input` is an `OSSL_CORE_BIO`.
unsafe fn read_sequence(provider: &Provider, input: Opaque) -> Option<Blob> {
    let mut file = Blob::new();
    let read = |file: &mut Blob, len: usize| {
        let (mut part, mut filled) = (Blob::zeroed(len), 0);
        while filled < len {
            let (rest, mut got) = (&mut part[filled..], 0);
            // SAFETY: the caller promises the input, and the buffer has this length.
            if unsafe { (provider.read)(input, rest.as_mut_ptr(), rest.len(), &mut got) } != 1 || got == 0 {
                return None;
            }
            filled += got;
        }
        file.extend(&part);
        Some(())
    };
    read(&mut file, 2)?;
    let len = match file[..] {
        [SEQUENCE, short @ 0..=0x7f] => short.into(),
        [SEQUENCE, long @ (0x81 | 0x82)] => {
            read(&mut file, usize::from(long - 0x80))?;
            file[2..].iter().fold(0, |len, byte| len << 8 | usize::from(*byte))
        }
        _ => return None,
    };
    read(&mut file, len).map(|()| file)
}

/// Returns what a file refers to, or `None` if it's no reference PEM of this algorithm.
fn reference(provider: &'static Provider, algorithm: Algorithm, file: &[u8]) -> Result<Option<Reference>> {
    if let Some((public, handle)) = with_public_key::decode(file) {
        let reference = || Reference { public_key_info: public.to_info(), handle };
        return Ok((public.algorithm() == algorithm).then(reference));
    }
    let (layout, number) = match algorithm {
        Algorithm::Rsa => (Layout::RSA, c"d"),
        Algorithm::Ec => (Layout::EC, c"priv"),
        _ => return Ok(None),
    };
    // OpenSSL parses the file, so that the provider takes every form that OpenSSL would sign with.
    provider.errors.quietly(|| {
        IS_DELEGATING.set(true);
        let parsed = SoftwareKey::private(provider, file);
        IS_DELEGATING.set(false);
        let key = parsed.ok().filter(|key| key.is_a(name(algorithm)));
        let Some((handle, key)) = key.and_then(|key| Some((layout.handle(&key.number(number))?, key))) else {
            return Ok(None);
        };
        Ok(Some(Reference { public_key_info: key.into_public_key_info()?, handle }))
    })
}
