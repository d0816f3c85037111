//! DSA keys and signatures (FIPS 186-4). AWS-LC handles nonces and private values in constant time.

use std::ptr::{self, NonNull};

use aws_lc_sys as c;
use strongroom_model::Blob;

use super::bignum::Number;
use super::{AwsLcError, check, non_null, take_error};

/// The domain parameters of DSA, which FIPS 186-4 calls p, q and g.
#[derive(Clone, Copy)]
pub(crate) struct Group<'a> {
    pub(crate) prime: &'a Number,
    pub(crate) order: &'a Number,
    pub(crate) base: &'a Number,
}

/// A public or private DSA key. AWS-LC wipes the key material when the key is freed.
pub(crate) struct Key {
    key: NonNull<c::DSA>,
    /// The length of the group's order in bytes.
    order_len: usize,
}

// SAFETY: A `Key` is the only owner of its `DSA`, which isn't tied to a thread.
unsafe impl Send for Key {}
// SAFETY: No method modifies the `DSA` after `Key::new`. AWS-LC caches some values in it on first use, and
// guards those writes with its own lock.
unsafe impl Sync for Key {}

impl Drop for Key {
    fn drop(&mut self) {
        // SAFETY: `self` is the only owner of the `DSA`, and nothing uses the pointer after `drop`.
        unsafe { c::DSA_free(self.key.as_ptr()) }
    }
}

impl Key {
    /// Creates a private key if `private` is given, and otherwise a public key. The caller must have
    /// validated the group.
    pub(crate) fn new(
        group: Group<'_>,
        public: &Number,
        private: Option<&Number>,
    ) -> Result<Self, AwsLcError> {
        // SAFETY: `DSA_new` has no preconditions.
        let key = non_null(unsafe { c::DSA_new() })?;
        let key = Self { key, order_len: (group.order.bits() as usize).div_ceil(8) };

        // The `DSA` takes ownership of the numbers that are passed to it, so the borrowed numbers are copied.
        let prime = group.prime.try_clone()?;
        let order = group.order.try_clone()?;
        let base = group.base.try_clone()?;
        let public = public.try_clone()?;
        let private = private.map(Number::try_clone).transpose()?;

        // SAFETY: `key` owns a valid `DSA`. The call fails only for null numbers, so it takes ownership of
        // the three numbers that `into_raw` gives up.
        check(unsafe {
            c::DSA_set0_pqg(key.key.as_ptr(), prime.into_raw(), order.into_raw(), base.into_raw())
        })?;
        let private = private.map_or(ptr::null_mut(), Number::into_raw);
        // SAFETY: `key` owns a valid `DSA`, which takes ownership of both values. Only the private value can
        // be null, which AWS-LC allows.
        check(unsafe { c::DSA_set0_key(key.key.as_ptr(), public.into_raw(), private) })?;
        Ok(key)
    }

    /// Signs a digest, truncated to the bit length of the order. Returns r followed by s, each padded to
    /// [`Self::order_len`].
    pub(crate) fn sign(&self, digest: &[u8]) -> Result<Blob, AwsLcError> {
        // SAFETY: `self` owns a valid `DSA`, and the pointer and the length come from `digest`.
        let signature = unsafe { c::DSA_do_sign(digest.as_ptr(), digest.len(), self.key.as_ptr()) };
        let signature = Signature(non_null(signature)?);

        let mut r = ptr::null();
        let mut s = ptr::null();
        // SAFETY: `signature` owns a valid `DSA_SIG`, and both output pointers point to locals.
        unsafe { c::DSA_SIG_get0(signature.0.as_ptr(), &raw mut r, &raw mut s) };
        // SAFETY: `r` and `s` are null or point to numbers that `signature` keeps alive.
        let [r, s] = unsafe { [Number::copy_from_raw(r)?, Number::copy_from_raw(s)?] };

        let mut encoded = r.to_padded(self.order_len)?.to_vec();
        encoded.extend_from_slice(&s.to_padded(self.order_len)?);
        Ok(encoded.into())
    }

    /// Returns whether (r, s) is a valid signature of the digest.
    pub(crate) fn verify(&self, digest: &[u8], r: Number, s: Number) -> bool {
        // SAFETY: `DSA_SIG_new` has no preconditions.
        let Ok(signature) = non_null(unsafe { c::DSA_SIG_new() }).map(Signature) else { return false };
        // SAFETY: `signature` owns a valid `DSA_SIG`. The call fails only for null numbers, so it takes
        // ownership of the two numbers that `into_raw` gives up.
        if unsafe { c::DSA_SIG_set0(signature.0.as_ptr(), r.into_raw(), s.into_raw()) } != 1 {
            return false;
        }

        let mut valid = 0;
        // SAFETY: `self` and `signature` own valid objects, `valid` is a local, and the pointer and the
        // length come from `digest`.
        let code = unsafe {
            c::DSA_do_check_signature(
                &raw mut valid,
                digest.as_ptr(),
                digest.len(),
                signature.0.as_ptr(),
                self.key.as_ptr(),
            )
        };
        if code != 1 || valid != 1 {
            // The call only clears AWS-LC's error queue. An error counts as an invalid signature.
            take_error();
            return false;
        }
        true
    }

    /// Returns the length of the order in bytes, which is also the length of r and of s in a signature.
    pub(crate) const fn order_len(&self) -> usize {
        self.order_len
    }
}

/// An owned `DSA_SIG`.
struct Signature(NonNull<c::DSA_SIG>);

impl Drop for Signature {
    fn drop(&mut self) {
        // SAFETY: `self` is the only owner of the `DSA_SIG`, and nothing uses the pointer after `drop`.
        unsafe { c::DSA_SIG_free(self.0.as_ptr()) }
    }
}
