//! The engine's `RSA_METHOD`: signatures, decryption and key generation.
//!
//! The method uses the cluster for a *reference PEM*, a key file whose private exponent is a placeholder for
//! a key in the cluster. It leaves ordinary (software) keys to OpenSSL.

use std::ffi::c_int;
use std::ptr;

use strongroom_model::{Blob, Hash, Mechanism, MechanismType, Params};
use strongroom_reference_pem::{Layout, PublicKey};
use strongroom_wire::UnexpectedResponse;

use super::engine;
use crate::entry_point::{entry_point, entry_points};
use crate::error::{Error, Result};
use crate::hsm::{self, Reference};
use crate::libcrypto::{Library, Opaque, check_len, copy_result, functions, padding, slice_or_empty};

/// The signature of `rsa_priv_enc` and `rsa_priv_dec`. The arguments are the input's length, the input, the
/// output, the key and the padding mode. The result is the output's length, or -1.
type PrivateOperation = unsafe extern "C" fn(c_int, *const u8, *mut u8, Opaque, c_int) -> c_int;

entry_points! {
    fn private_op(len: c_int, input: *const u8, output: *mut u8, key: Opaque, padding: c_int) -> c_int,
        else -1;
    fn keygen(key: Opaque, bits: c_int, exponent: Opaque, progress: Opaque) -> c_int, else 0;
}

functions! {
    struct Functions {
        fn RSA_get0_key(Opaque, *mut Opaque, *mut Opaque, *mut Opaque);
        fn RSA_get_default_method() -> Opaque;
        fn RSA_meth_dup(Opaque) -> Opaque;
        fn RSA_meth_get_priv_dec(Opaque) -> Option<PrivateOperation>;
        fn RSA_meth_get_priv_enc(Opaque) -> Option<PrivateOperation>;
        fn RSA_meth_set_keygen(Opaque, unsafe extern "C" fn(Opaque, c_int, Opaque, Opaque) -> c_int) -> c_int;
        fn RSA_meth_set_priv_dec(Opaque, PrivateOperation) -> c_int;
        fn RSA_meth_set_priv_enc(Opaque, PrivateOperation) -> c_int;
        fn RSA_set0_crt_params(Opaque, Opaque, Opaque, Opaque) -> c_int;
        fn RSA_set0_factors(Opaque, Opaque, Opaque) -> c_int;
        fn RSA_set0_key(Opaque, Opaque, Opaque, Opaque) -> c_int;
        fn RSA_set_default_method(Opaque);
        fn RSA_size(Opaque) -> c_int;
    }
}

/// Where an `RSA_METHOD` generates new keys.
#[derive(Clone, Copy)]
pub(super) enum KeyGeneration {
    Cluster,
    Software,
}

/// The engine's two `RSA_METHOD`s, which differ only in key generation, and the OpenSSL functions that they
/// replace.
pub(super) struct RsaMethods {
    functions: Functions,
    /// The method that generates keys in the cluster.
    pub(super) with_cluster_keygen: Opaque,
    /// The method that leaves key generation to OpenSSL.
    with_software_keygen: Opaque,
    software_sign: PrivateOperation,
    software_decrypt: PrivateOperation,
}

impl RsaMethods {
    /// Copies OpenSSL's default method twice, and replaces the private-key operations in both copies.
    pub(super) fn new(library: Library) -> Result<Self> {
        let functions = Functions::load(library)?;

        // SAFETY: `RSA_get_default_method` returns a valid method. The copies are modified only after the
        // check for null, and before any other code has them.
        unsafe {
            let default = (functions.RSA_get_default_method)();
            let with_cluster_keygen = (functions.RSA_meth_dup)(default);
            let with_software_keygen = (functions.RSA_meth_dup)(default);

            for method in [with_cluster_keygen, with_software_keygen] {
                if method.is_null() {
                    return Err(method_error());
                }
                (functions.RSA_meth_set_priv_enc)(method, entry_point!(private_op => sign));
                (functions.RSA_meth_set_priv_dec)(method, entry_point!(private_op => decrypt));
            }
            (functions.RSA_meth_set_keygen)(with_cluster_keygen, entry_point!(keygen => generate));

            let software_sign = (functions.RSA_meth_get_priv_enc)(default).ok_or_else(method_error)?;
            let software_decrypt = (functions.RSA_meth_get_priv_dec)(default).ok_or_else(method_error)?;
            Ok(Self { functions, with_cluster_keygen, with_software_keygen, software_sign, software_decrypt })
        }
    }

    /// Makes one of the two methods the default for new RSA keys that have no engine.
    pub(super) fn make_default(&self, key_generation: KeyGeneration) {
        let method = match key_generation {
            KeyGeneration::Cluster => self.with_cluster_keygen,
            KeyGeneration::Software => self.with_software_keygen,
        };
        // SAFETY: OpenSSL keeps the pointer, which stays valid because neither method is ever freed.
        unsafe { (self.functions.RSA_set_default_method)(method) }
    }
}

fn method_error() -> Error {
    Error::from_openssl("RSA_meth_dup")
}

/// Implements `rsa_priv_enc`. OpenSSL has already applied the PSS padding, or wrapped the digest in a
/// `DigestInfo`.
///
/// # Safety
///
/// `key` must be a valid `RSA`, `input` must point to `len` bytes, and `output` must be valid for writes of
/// `RSA_size(key)` bytes.
unsafe fn sign(len: c_int, input: *const u8, output: *mut u8, key: Opaque, padding: c_int) -> c_int {
    // SAFETY: `run_in_cluster`, `modulus_len` and OpenSSL's own function require no more of the arguments
    // than this function's caller guarantees.
    unsafe {
        let Some(reference) = reference(key) else {
            return (engine().rsa.software_sign)(len, input, output, key, padding);
        };

        run_in_cluster(len, input, output, key, |input| {
            let mechanism = sign_mechanism(padding)?;
            if padding == padding::NONE {
                check_len(input, modulus_len(key), "input without padding")?;
            }
            reference.sign(&mechanism, input)
        })
    }
}

fn sign_mechanism(padding: c_int) -> Result<Mechanism> {
    match padding {
        padding::PKCS1 => Ok(Mechanism::plain(MechanismType::RSA_PKCS)),
        padding::NONE => Ok(Mechanism::plain(MechanismType::RSA_X_509)),
        _ => Err(padding::unsupported(padding)),
    }
}

/// Implements `rsa_priv_dec`. For TLS padding, and for OAEP with a hash other than SHA-1, OpenSSL requests a
/// raw decryption and removes the padding itself.
///
/// # Safety
///
/// `key` must be a valid `RSA`, `input` must point to `len` bytes, and `output` must be valid for writes of
/// `RSA_size(key)` bytes.
unsafe fn decrypt(len: c_int, input: *const u8, output: *mut u8, key: Opaque, padding: c_int) -> c_int {
    // SAFETY: `run_in_cluster` and OpenSSL's own function require no more of the arguments than this
    // function's caller guarantees.
    unsafe {
        let Some(reference) = reference(key) else {
            return (engine().rsa.software_decrypt)(len, input, output, key, padding);
        };
        run_in_cluster(len, input, output, key, |input| {
            reference.decrypt(&decrypt_mechanism(padding)?, input)
        })
    }
}

fn decrypt_mechanism(padding: c_int) -> Result<Mechanism> {
    match padding {
        padding::PKCS1 | padding::PKCS1_WITHOUT_IMPLICIT_REJECTION => {
            Ok(Mechanism::plain(MechanismType::RSA_PKCS))
        }
        padding::NONE => Ok(Mechanism::plain(MechanismType::RSA_X_509)),
        padding::OAEP => Ok(Mechanism {
            kind: MechanismType::RSA_PKCS_OAEP,
            params: Params::Oaep { hash: Hash::Sha1, mgf: Hash::Sha1, label: Blob::new() },
        }),
        _ => Err(padding::unsupported(padding)),
    }
}

/// Passes the input to `request`, and copies the result to `output`. Returns the result's length, or -1 after
/// reporting an error.
///
/// # Safety
///
/// `key` must be a valid `RSA`, `input` must point to `len` bytes, and `output` must be valid for writes of
/// `RSA_size(key)` bytes.
unsafe fn run_in_cluster(
    len: c_int,
    input: *const u8,
    output: *mut u8,
    key: Opaque,
    request: impl FnOnce(&[u8]) -> Result<Blob>,
) -> c_int {
    engine().errors.guard(-1, || {
        // SAFETY: the caller guarantees that `input` points to `len` bytes. The slice isn't used any more
        // when `output` is written, so both may be the same buffer.
        let result = request(unsafe { slice_or_empty(input, usize::try_from(len).unwrap_or(0)) })?;

        // SAFETY: the caller guarantees that `key` is valid, and that `output` holds as many bytes as the
        // modulus.
        let written = unsafe { copy_result(&result, output, modulus_len(key)) }?;
        Ok(c_int::try_from(written).unwrap_or(-1))
    })
}

/// Generates a key pair in the cluster, and fills `key` with the numbers of the pair's reference PEM.
///
/// # Safety
///
/// `key` must be a valid `RSA`, and `exponent` null or a valid `BIGNUM`.
unsafe fn generate(key: Opaque, bits: c_int, exponent: Opaque, _progress: Opaque) -> c_int {
    let engine = engine();
    engine.errors.guard_status(|| {
        // SAFETY: the caller guarantees that `exponent` is null or a valid `BIGNUM`.
        let exponent = unsafe { engine.bignums.to_bytes(exponent) };
        let Reference { public_key_info, handle } =
            hsm::generate_rsa(u64::try_from(bits).unwrap_or(0), &exponent)?;

        let Some(PublicKey::Rsa { modulus, exponent }) = PublicKey::from_info(&public_key_info) else {
            return Err(UnexpectedResponse.into());
        };
        let placeholder = Layout::RSA.build_placeholder(handle, modulus.len()).ok_or(UnexpectedResponse)?;
        // In a reference PEM, the primes and the CRT values are 0.
        let [n, e, d, p, q, dp, dq, inverse] =
            engine.bignums.create([modulus, exponent, &placeholder, &[], &[], &[], &[], &[]])?;

        let functions = &engine.rsa.functions;
        // SAFETY: the caller guarantees that `key` is valid. The key takes ownership of all eight numbers,
        // because the `RSA_set0_*` functions fail only for null pointers.
        unsafe {
            (functions.RSA_set0_key)(key, n, e, d);
            (functions.RSA_set0_factors)(key, p, q);
            (functions.RSA_set0_crt_params)(key, dp, dq, inverse);
        }
        Ok(())
    })
}

/// Returns the key in the cluster that `key` refers to, or `None` for a software key.
///
/// # Safety
///
/// `key` must be a valid `RSA`.
unsafe fn reference(key: Opaque) -> Option<Reference> {
    let engine = engine();
    let [mut modulus, mut exponent, mut private] = [ptr::null_mut(); 3];

    // SAFETY: the caller guarantees that `key` is valid, so each of the three numbers is null or a `BIGNUM`
    // that the key owns.
    unsafe {
        (engine.rsa.functions.RSA_get0_key)(key, &mut modulus, &mut exponent, &mut private);
        let handle = Layout::RSA.extract_handle(&engine.bignums.to_bytes(private))?;

        let public = PublicKey::Rsa {
            modulus: &engine.bignums.to_bytes(modulus),
            exponent: &engine.bignums.to_bytes(exponent),
        };
        Some(Reference { public_key_info: public.to_info(), handle })
    }
}

/// Returns the length of a key's modulus in bytes.
///
/// # Safety
///
/// `key` must be a valid `RSA` that has a modulus.
unsafe fn modulus_len(key: Opaque) -> usize {
    // SAFETY: the caller guarantees that `key` is valid and has the modulus that `RSA_size` reads.
    usize::try_from(unsafe { (engine().rsa.functions.RSA_size)(key) }).unwrap_or(0)
}
