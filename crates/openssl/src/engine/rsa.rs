//! The engine's `RSA_METHOD`: signatures, decryption and key generation.

use std::ffi::c_int;
use std::ptr;

use strongroom_model::{Blob, Hash, Mechanism, MechanismType, Params};
use strongroom_reference_pem::{Layout, PublicKey};
use strongroom_wire::UnexpectedResponse;

use super::engine;
use crate::entry_point::{entry_point, entry_points};
use crate::error::{Error, Result};
use crate::hsm::{self, Reference};
use crate::libcrypto::padding::{self, unsupported};
use crate::libcrypto::{Library, Opaque, bytes, check_len, functions, put};

/// A private operation. It gets the input's length, the input, the output, the key and the padding, and
/// returns the output's length or -1.
type Private = unsafe extern "C" fn(c_int, *const u8, *mut u8, Opaque, c_int) -> c_int;

entry_points! {
    fn private_op(len: c_int, input: *const u8, output: *mut u8, key: Opaque, padding: c_int) -> c_int, else -1;
    fn keygen(key: Opaque, bits: c_int, exponent: Opaque, progress: Opaque) -> c_int, else 0;
}

functions! {
    struct Functions {
        fn RSA_get0_key(Opaque, *mut Opaque, *mut Opaque, *mut Opaque);
        fn RSA_get_default_method() -> Opaque;
        fn RSA_meth_dup(Opaque) -> Opaque;
        fn RSA_meth_get_priv_dec(Opaque) -> Option<Private>;
        fn RSA_meth_get_priv_enc(Opaque) -> Option<Private>;
        fn RSA_meth_set_keygen(Opaque, unsafe extern "C" fn(Opaque, c_int, Opaque, Opaque) -> c_int) -> c_int;
        fn RSA_meth_set_priv_dec(Opaque, Private) -> c_int;
        fn RSA_meth_set_priv_enc(Opaque, Private) -> c_int;
        fn RSA_set0_crt_params(Opaque, Opaque, Opaque, Opaque) -> c_int;
        fn RSA_set0_factors(Opaque, Opaque, Opaque) -> c_int;
        fn RSA_set0_key(Opaque, Opaque, Opaque, Opaque) -> c_int;
        fn RSA_set_default_method(Opaque);
        fn RSA_size(Opaque) -> c_int;
    }
}

/// The methods, and the functions of OpenSSL that they replace.
pub(super) struct RsaMethods {
    functions: Functions,
    /// The method that generates keys in the cluster.
    pub(super) generating: Opaque,
    /// The method that leaves new keys to OpenSSL.
    using: Opaque,
    software_sign: Private,
    software_decrypt: Private,
}

impl RsaMethods {
    pub(super) fn new(library: Library) -> Result<Self> {
        let f = Functions::load(library)?;
        let failed = || Error::of_openssl("RSA_meth_dup");
        // SAFETY: each function gets a method that isn't null. The copies are this function's own.
        unsafe {
            let software = (f.RSA_get_default_method)();
            let [generating, using] = [(f.RSA_meth_dup)(software), (f.RSA_meth_dup)(software)];
            for method in [generating, using] {
                if method.is_null() {
                    return Err(failed());
                }
                (f.RSA_meth_set_priv_enc)(method, entry_point!(private_op => sign));
                (f.RSA_meth_set_priv_dec)(method, entry_point!(private_op => decrypt));
            }
            (f.RSA_meth_set_keygen)(generating, entry_point!(keygen => generate));
            let software_sign = (f.RSA_meth_get_priv_enc)(software).ok_or_else(failed)?;
            let software_decrypt = (f.RSA_meth_get_priv_dec)(software).ok_or_else(failed)?;
            Ok(Self { functions: f, generating, using, software_sign, software_decrypt })
        }
    }

    /// Sets the method of new keys that have no engine.
    pub(super) fn make_default(&self, generates: bool) {
        // SAFETY: both methods live as long as the process.
        unsafe {
            (self.functions.RSA_set_default_method)(if generates { self.generating } else { self.using })
        }
    }
}

/// Returns what a key refers to, or `None` for a software key.
///
/// # Safety
///
/// `key` is an `RSA`.
unsafe fn reference(key: Opaque) -> Option<Reference> {
    let engine = engine();
    let [mut modulus, mut exponent, mut private] = [ptr::null_mut(); 3];
    // SAFETY: the caller promises a key, whose numbers are null or valid.
    unsafe {
        (engine.rsa.functions.RSA_get0_key)(key, &mut modulus, &mut exponent, &mut private);
        let handle = Layout::RSA.handle(&engine.numbers.bytes(private))?;
        let public = PublicKey::Rsa {
            modulus: &engine.numbers.bytes(modulus),
            exponent: &engine.numbers.bytes(exponent),
        };
        Some(Reference { public_key_info: public.to_info(), handle })
    }
}

/// Returns the bytes of the modulus.
///
/// # Safety
///
/// `key` is an `RSA` with a modulus.
unsafe fn size(key: Opaque) -> usize {
    // SAFETY: the caller promises a key.
    usize::try_from(unsafe { (engine().rsa.functions.RSA_size)(key) }).unwrap_or(0)
}

/// Signs. OpenSSL pads for PSS itself, and puts a digest into its `DigestInfo`.
unsafe fn sign(len: c_int, input: *const u8, output: *mut u8, key: Opaque, padding: c_int) -> c_int {
    let in_cluster = |reference: &Reference, input: &[u8]| {
        let kind = match padding {
            padding::PKCS1 => MechanismType::RSA_PKCS,
            padding::NONE => {
                // SAFETY: OpenSSL passes a key.
                check_len(input, unsafe { size(key) }, "input without padding")?;
                MechanismType::RSA_X_509
            }
            _ => return Err(unsupported(padding)),
        };
        reference.sign(&Mechanism::plain(kind), input, false)
    };
    // SAFETY: OpenSSL passes the arguments of a private operation.
    unsafe {
        operate(len, input, output, key, in_cluster)
            .unwrap_or_else(|| (engine().rsa.software_sign)(len, input, output, key, padding))
    }
}

/// Decrypts. OpenSSL itself removes the padding of TLS, and that of OAEP with other hashes than SHA-1.
unsafe fn decrypt(len: c_int, input: *const u8, output: *mut u8, key: Opaque, padding: c_int) -> c_int {
    let in_cluster = |reference: &Reference, input: &[u8]| {
        let mechanism = match padding {
            padding::PKCS1 | padding::PKCS1_WITHOUT_IMPLICIT_REJECTION => {
                Mechanism::plain(MechanismType::RSA_PKCS)
            }
            padding::NONE => Mechanism::plain(MechanismType::RSA_X_509),
            padding::OAEP => Mechanism {
                kind: MechanismType::RSA_PKCS_OAEP,
                params: Params::Oaep { hash: Hash::Sha1, mgf: Hash::Sha1, label: Blob::new() },
            },
            _ => return Err(unsupported(padding)),
        };
        reference.decrypt(&mechanism, input)
    };
    // SAFETY: OpenSSL passes the arguments of a private operation.
    unsafe {
        operate(len, input, output, key, in_cluster)
            .unwrap_or_else(|| (engine().rsa.software_decrypt)(len, input, output, key, padding))
    }
}

/// Runs a private operation in the cluster. Returns `None` for a software key.
///
/// # Safety
///
/// `key` is an `RSA`, `input` has `len` bytes, and `output` has room for the key's size.
unsafe fn operate(
    len: c_int,
    input: *const u8,
    output: *mut u8,
    key: Opaque,
    in_cluster: impl FnOnce(&Reference, &[u8]) -> Result<Blob>,
) -> Option<c_int> {
    let engine = engine();
    // SAFETY: the caller guarantees what this function's section on safety requires.
    unsafe {
        let reference = reference(key)?;
        Some(engine.errors.guard(-1, || {
            let result = in_cluster(&reference, bytes(input, usize::try_from(len).unwrap_or(0)))?;
            Ok(c_int::try_from(put(&result, output, size(key))?).unwrap_or(-1))
        }))
    }
}

/// Generates a key pair in the cluster, and fills `key` with the numbers of its reference PEM.
unsafe fn generate(key: Opaque, bits: c_int, exponent: Opaque, _progress: Opaque) -> c_int {
    let engine = engine();
    engine.errors.status(|| {
        // SAFETY: OpenSSL passes a valid `BIGNUM`.
        let exponent = unsafe { engine.numbers.bytes(exponent) };
        let Reference { public_key_info, handle } =
            hsm::generate_rsa(u64::try_from(bits).unwrap_or(0), &exponent)?;
        let Some(PublicKey::Rsa { modulus, exponent }) = PublicKey::from_info(&public_key_info) else {
            return Err(UnexpectedResponse.into());
        };
        let private = Layout::RSA.number(handle, modulus.len()).ok_or(UnexpectedResponse)?;
        let [n, e, d, p, q, dp, dq, inverse] =
            engine.numbers.create([modulus, exponent, &private, &[], &[], &[], &[], &[]])?;
        let f = &engine.rsa.functions;
        // SAFETY: OpenSSL passes a key, which takes the numbers. The functions fail only for null pointers.
        unsafe {
            (f.RSA_set0_key)(key, n, e, d);
            (f.RSA_set0_factors)(key, p, q);
            (f.RSA_set0_crt_params)(key, dp, dq, inverse);
        }
        Ok(())
    })
}
