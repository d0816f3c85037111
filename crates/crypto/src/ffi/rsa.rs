//! RSA keys, with the raw, PKCS #1 v1.5, PSS and OAEP operations.

use std::ffi::c_int;
use std::ptr::NonNull;

use aws_lc_sys::{
    EVP_PKEY_CTX_set_rsa_mgf1_md, EVP_PKEY_CTX_set_rsa_oaep_md, EVP_PKEY_CTX_set_rsa_padding,
    EVP_PKEY_CTX_set0_rsa_oaep_label, EVP_PKEY_decrypt, EVP_PKEY_decrypt_init, EVP_PKEY_encrypt,
    EVP_PKEY_encrypt_init, EVP_PKEY_new, EVP_PKEY_set1_RSA, OPENSSL_free, OPENSSL_memdup, RSA,
    RSA_NO_PADDING, RSA_PKCS1_OAEP_PADDING, RSA_PKCS1_PADDING, RSA_encrypt, RSA_free, RSA_generate_key_ex,
    RSA_get0_d, RSA_get0_dmp1, RSA_get0_dmq1, RSA_get0_e, RSA_get0_iqmp, RSA_get0_n, RSA_get0_p, RSA_get0_q,
    RSA_new, RSA_new_private_key, RSA_new_public_key, RSA_sign_pss_mgf1, RSA_sign_raw, RSA_size,
    RSA_verify_pss_mgf1, RSA_verify_raw,
};
use strongroom_model::{Blob, Hash};

use super::bignum::Number;
use super::pkey::{Context, Pkey};
use super::{AwsLcError, check, evp_md, non_null, prime};

/// The function type that `RSA_sign_raw`, `RSA_verify_raw` and `RSA_encrypt` share.
type Transform = unsafe extern "C" fn(
    rsa: *mut RSA,
    out_len: *mut usize,
    out: *mut u8,
    max_out: usize,
    input: *const u8,
    input_len: usize,
    padding: c_int,
) -> c_int;

/// The components of a private key, named as in PKCS #1.
pub(crate) struct PrivateNumbers {
    pub(crate) n: Number,
    pub(crate) e: Number,
    pub(crate) d: Number,
    pub(crate) p: Number,
    pub(crate) q: Number,
    pub(crate) dp: Number,
    pub(crate) dq: Number,
    pub(crate) qinv: Number,
}

/// The parameters of RSAES-OAEP.
#[derive(Clone, Copy)]
pub(crate) struct Oaep<'a> {
    pub(crate) hash: Hash,
    /// The hash of the mask generation function MGF1.
    pub(crate) mgf: Hash,
    pub(crate) label: &'a [u8],
}

/// A public or private RSA key. AWS-LC caches Montgomery forms and blinding factors in the key.
pub(crate) struct RsaKey {
    /// The same key as `rsa`, wrapped in an `EVP_PKEY`. OAEP needs this form, because its parameters are set
    /// through an `EVP_PKEY_CTX`.
    pkey: Pkey,
    rsa: OwnedRsa,
    /// The length of the modulus in bytes.
    modulus_len: usize,
}

impl RsaKey {
    /// Generates a key. AWS-LC rounds `bits` down to a multiple of 128. `e` must be odd and below 2^32.
    pub(crate) fn generate(bits: u32, e: &Number) -> Result<Self, AwsLcError> {
        let bits = i32::try_from(bits).map_err(|_| AwsLcError)?;
        // SAFETY: `RSA_new` has no preconditions.
        let rsa = OwnedRsa(non_null(unsafe { RSA_new() })?);

        // SAFETY: `rsa` owns a valid key that isn't shared yet, `e` owns a valid `BIGNUM`, and
        // `run_cancelable` keeps the callback alive during the call.
        prime::run_cancelable(&mut prime::always_proceed, |callback| unsafe {
            RSA_generate_key_ex(rsa.as_ptr(), bits, e.as_ptr(), callback)
        })?;
        Self::new(rsa)
    }

    /// Creates a private key. Fails if the components are inconsistent, or if AWS-LC doesn't support them: e
    /// must be odd, at least 3, and at most 33 bits long.
    pub(crate) fn from_private(numbers: &PrivateNumbers) -> Result<Self, AwsLcError> {
        let PrivateNumbers { n, e, d, p, q, dp, dq, qinv } = numbers;
        // SAFETY: Each `Number` owns a valid `BIGNUM`, which AWS-LC copies.
        let rsa = non_null(unsafe {
            RSA_new_private_key(
                n.as_ptr(),
                e.as_ptr(),
                d.as_ptr(),
                p.as_ptr(),
                q.as_ptr(),
                dp.as_ptr(),
                dq.as_ptr(),
                qinv.as_ptr(),
            )
        })?;
        Self::new(OwnedRsa(rsa))
    }

    /// Creates a public key. Fails if AWS-LC doesn't support the components: n and e must be odd, and e must
    /// be at least 3 and at most 33 bits long.
    pub(crate) fn from_public(n: &Number, e: &Number) -> Result<Self, AwsLcError> {
        // SAFETY: Each `Number` owns a valid `BIGNUM`, which AWS-LC copies.
        let rsa = non_null(unsafe { RSA_new_public_key(n.as_ptr(), e.as_ptr()) })?;
        Self::new(OwnedRsa(rsa))
    }

    fn new(rsa: OwnedRsa) -> Result<Self, AwsLcError> {
        // SAFETY: `EVP_PKEY_new` returns null or a new key, whose only reference passes to the `Pkey`.
        let pkey = unsafe { Pkey::from_raw(EVP_PKEY_new()) }?;
        // SAFETY: `rsa` owns a valid key, and each constructor has given that key a modulus.
        let modulus_len = unsafe { RSA_size(rsa.as_ptr()) } as usize;

        // SAFETY: `pkey` and `rsa` own valid objects that aren't shared yet. The `EVP_PKEY` takes its own
        // reference to the `RSA`.
        check(unsafe { EVP_PKEY_set1_RSA(pkey.as_ptr(), rsa.as_ptr()) })?;
        Ok(Self { pkey, rsa, modulus_len })
    }

    /// Returns the length of the modulus in bytes.
    pub(crate) fn modulus_len(&self) -> usize {
        self.modulus_len
    }

    /// Returns copies of the components of a private key. Fails for a public key.
    pub(crate) fn private_numbers(&self) -> Result<PrivateNumbers, AwsLcError> {
        let rsa = self.rsa.as_ptr();
        // SAFETY: `self` owns the key, which keeps its components alive while they're copied. A missing
        // component is null, which `copy_from_raw` allows.
        unsafe {
            Ok(PrivateNumbers {
                n: Number::copy_from_raw(RSA_get0_n(rsa))?,
                e: Number::copy_from_raw(RSA_get0_e(rsa))?,
                d: Number::copy_from_raw(RSA_get0_d(rsa))?,
                p: Number::copy_from_raw(RSA_get0_p(rsa))?,
                q: Number::copy_from_raw(RSA_get0_q(rsa))?,
                dp: Number::copy_from_raw(RSA_get0_dmp1(rsa))?,
                dq: Number::copy_from_raw(RSA_get0_dmq1(rsa))?,
                qinv: Number::copy_from_raw(RSA_get0_iqmp(rsa))?,
            })
        }
    }

    /// Applies the private-key operation without padding. AWS-LC blinds the input, and verifies the result to
    /// detect hardware faults.
    ///
    /// `input` must be as long as the modulus, and numerically smaller. AWS-LC rejects 0, 1 and n - 1.
    pub(crate) fn private_operation(&self, input: &[u8]) -> Result<Blob, AwsLcError> {
        self.transform(RSA_sign_raw, input, RSA_NO_PADDING)
    }

    /// Signs `input` with PKCS #1 v1.5 padding (block type 1). The caller builds any DigestInfo.
    pub(crate) fn sign_pkcs1(&self, input: &[u8]) -> Result<Blob, AwsLcError> {
        self.transform(RSA_sign_raw, input, RSA_PKCS1_PADDING)
    }

    /// Applies the public-key operation without padding. `input` must be as long as the modulus, and
    /// numerically smaller.
    pub(crate) fn public_operation(&self, input: &[u8]) -> Result<Blob, AwsLcError> {
        self.transform(RSA_verify_raw, input, RSA_NO_PADDING)
    }

    /// Encrypts `input` with PKCS #1 v1.5 padding (block type 2).
    pub(crate) fn encrypt_pkcs1(&self, input: &[u8]) -> Result<Blob, AwsLcError> {
        self.transform(RSA_encrypt, input, RSA_PKCS1_PADDING)
    }

    /// Signs a digest with RSASSA-PSS. A salt of `salt_len` bytes must fit into the encoded message.
    pub(crate) fn sign_pss(
        &self,
        digest: &[u8],
        hash: Hash,
        mgf: Hash,
        salt_len: u32,
    ) -> Result<Blob, AwsLcError> {
        // The conversion is checked, because a cast could turn a large length negative. AWS-LC would treat a
        // negative length as a request to choose the salt length itself.
        let salt_len = i32::try_from(salt_len).map_err(|_| AwsLcError)?;

        let mut output = Blob::zeroed(self.modulus_len);
        let mut len = 0;
        // SAFETY: `self` owns a valid key, each pointer is passed with the length of its buffer, and `evp_md`
        // returns static descriptors.
        check(unsafe {
            RSA_sign_pss_mgf1(
                self.rsa.as_ptr(),
                &mut len,
                output.as_mut_ptr(),
                output.len(),
                digest.as_ptr(),
                digest.len(),
                evp_md(hash),
                evp_md(mgf),
                salt_len,
            )
        })?;
        self.require_full_output(output, len)
    }

    /// Returns whether `signature` is a valid RSASSA-PSS signature with a salt of exactly `salt_len` bytes.
    pub(crate) fn verify_pss(
        &self,
        digest: &[u8],
        hash: Hash,
        mgf: Hash,
        salt_len: u32,
        signature: &[u8],
    ) -> bool {
        let Ok(salt_len) = i32::try_from(salt_len) else { return false };

        // SAFETY: `self` owns a valid key, each pointer is passed with the length of its slice, and `evp_md`
        // returns static descriptors.
        let code = unsafe {
            RSA_verify_pss_mgf1(
                self.rsa.as_ptr(),
                digest.as_ptr(),
                digest.len(),
                evp_md(hash),
                evp_md(mgf),
                salt_len,
                signature.as_ptr(),
                signature.len(),
            )
        };
        check(code).is_ok()
    }

    pub(crate) fn encrypt_oaep(&self, input: &[u8], oaep: Oaep<'_>) -> Result<Blob, AwsLcError> {
        let context = self.pkey.context()?;
        // SAFETY: `context` owns a valid context for this key.
        check(unsafe { EVP_PKEY_encrypt_init(context.as_ptr()) })?;
        oaep.configure(&context)?;

        let mut output = Blob::zeroed(self.modulus_len);
        let mut len = output.len();
        // SAFETY: `context` is initialized for encryption. AWS-LC writes at most `len` bytes, the length of
        // `output`, and the input pointer and its length come from `input`.
        check(unsafe {
            EVP_PKEY_encrypt(context.as_ptr(), output.as_mut_ptr(), &mut len, input.as_ptr(), input.len())
        })?;
        self.require_full_output(output, len)
    }

    /// Decrypts with OAEP. All failures return the same error. This function adds no timing differences
    /// between the kinds of failure, and relies on AWS-LC to have none either.
    pub(crate) fn decrypt_oaep(&self, input: &[u8], oaep: Oaep<'_>) -> Result<Blob, AwsLcError> {
        let context = self.pkey.context()?;
        // SAFETY: `context` owns a valid context for this key.
        check(unsafe { EVP_PKEY_decrypt_init(context.as_ptr()) })?;
        oaep.configure(&context)?;

        let mut output = Blob::zeroed(self.modulus_len);
        let mut len = output.len();
        // SAFETY: `context` is initialized for decryption. AWS-LC writes at most `len` bytes, the length of
        // `output`, and the input pointer and its length come from `input`.
        check(unsafe {
            EVP_PKEY_decrypt(context.as_ptr(), output.as_mut_ptr(), &mut len, input.as_ptr(), input.len())
        })?;
        output.truncate(len);
        Ok(output)
    }

    /// Calls an AWS-LC function whose output is as long as the modulus.
    fn transform(&self, operation: Transform, input: &[u8], padding: c_int) -> Result<Blob, AwsLcError> {
        let mut output = Blob::zeroed(self.modulus_len);
        let mut len = 0;

        // SAFETY: `self` owns a valid key, and each pointer is passed with the length of its buffer. The
        // three functions that callers pass as `operation` have no other preconditions.
        check(unsafe {
            operation(
                self.rsa.as_ptr(),
                &mut len,
                output.as_mut_ptr(),
                output.len(),
                input.as_ptr(),
                input.len(),
                padding,
            )
        })?;
        self.require_full_output(output, len)
    }

    /// Returns `output` if `written` equals the length of the modulus, and fails otherwise.
    fn require_full_output(&self, output: Blob, written: usize) -> Result<Blob, AwsLcError> {
        if written == self.modulus_len { Ok(output) } else { Err(AwsLcError) }
    }
}

impl Oaep<'_> {
    /// Sets OAEP padding with these parameters on a context that is initialized for encryption or decryption.
    fn configure(self, context: &Context) -> Result<(), AwsLcError> {
        let context = context.as_ptr();
        // SAFETY: The borrowed `Context` owns a valid context, and `evp_md` returns static descriptors.
        unsafe {
            check(EVP_PKEY_CTX_set_rsa_padding(context, RSA_PKCS1_OAEP_PADDING))?;
            check(EVP_PKEY_CTX_set_rsa_oaep_md(context, evp_md(self.hash)))?;
            check(EVP_PKEY_CTX_set_rsa_mgf1_md(context, evp_md(self.mgf)))?;
        }
        if self.label.is_empty() {
            return Ok(());
        }

        // SAFETY: The pointer and the length come from `self.label`.
        let label = non_null(unsafe { OPENSSL_memdup(self.label.as_ptr().cast(), self.label.len()) })?;
        // SAFETY: `label` has `self.label.len()` bytes, and comes from AWS-LC's allocator. That's required,
        // because on success the context takes ownership of the label.
        let result = check(unsafe {
            EVP_PKEY_CTX_set0_rsa_oaep_label(context, label.as_ptr().cast(), self.label.len())
        });
        if result.is_err() {
            // SAFETY: The context hasn't taken ownership of the label, so this is the only pointer to it.
            unsafe { OPENSSL_free(label.as_ptr()) };
        }
        result
    }
}

/// An owned reference to an `RSA`.
struct OwnedRsa(NonNull<RSA>);

// SAFETY: An `RSA` isn't tied to a thread, and AWS-LC counts its references atomically.
unsafe impl Send for OwnedRsa {}
// SAFETY: After `RsaKey` is constructed, only the cached blinding factors and Montgomery forms of the `RSA`
// change, and AWS-LC guards those with its own lock.
unsafe impl Sync for OwnedRsa {}

impl OwnedRsa {
    const fn as_ptr(&self) -> *mut RSA {
        self.0.as_ptr()
    }
}

impl Drop for OwnedRsa {
    fn drop(&mut self) {
        // SAFETY: `self` owns one reference to the key, and nothing uses the pointer after `drop`.
        unsafe { RSA_free(self.as_ptr()) }
    }
}
