//! Keys and points on Weierstrass curves, with ECDSA and ECDH.

use std::ptr::{self, NonNull};
use std::sync::OnceLock;

use aws_lc_sys::{
    BN_bn2bin_padded, EC_GROUP, EC_GROUP_get_curve_GFp, EC_GROUP_get0_generator, EC_GROUP_get0_order,
    EC_GROUP_new_by_curve_name, EC_KEY, EC_KEY_free, EC_KEY_generate_key, EC_KEY_get0_private_key,
    EC_KEY_get0_public_key, EC_KEY_new, EC_KEY_set_group, EC_KEY_set_private_key, EC_KEY_set_public_key,
    EC_POINT, EC_POINT_cmp, EC_POINT_free, EC_POINT_mul, EC_POINT_new, EC_POINT_oct2point,
    EC_POINT_point2oct, ECDH_compute_key, ECDSA_SIG, ECDSA_SIG_free, ECDSA_SIG_get0_r, ECDSA_SIG_get0_s,
    ECDSA_SIG_new, ECDSA_SIG_set0, ECDSA_do_sign, ECDSA_do_verify, NID_X9_62_prime256v1, NID_secp224r1,
    NID_secp256k1, NID_secp384r1, NID_secp521r1, point_conversion_form_t,
};
use strongroom_model::Blob;

use super::bignum::Number;
use super::custom_curves::CustomCurve;
use super::{AwsLcError, check, non_null, take_error};

/// The group of a supported curve.
#[derive(Clone, Copy)]
pub(crate) enum Group {
    P224,
    P256,
    P384,
    P521,
    Secp256k1,
    /// A curve that is passed to AWS-LC as explicit parameters.
    CustomCurve(&'static CustomCurve),
}

impl Group {
    /// Returns the length of a field element in bytes. On all supported curves, the order has the same
    /// length.
    pub(crate) const fn field_len(self) -> usize {
        match self {
            Self::P224 => 28,
            Self::P256 | Self::Secp256k1 => 32,
            Self::P384 => 48,
            Self::P521 => 66,
            Self::CustomCurve(curve) => curve.field_len,
        }
    }

    /// Returns the prime p, the coefficients a and b, and the order of the curve.
    pub(crate) fn numbers(self) -> Result<[Number; 4], AwsLcError> {
        let p = Number::zero()?;
        let a = Number::zero()?;
        let b = Number::zero()?;
        let group = self.raw()?;

        // SAFETY: `group` is never freed, so its order is valid while it's copied. `p`, `a` and `b` own valid
        // `BIGNUM`s that aren't shared yet.
        unsafe {
            check(EC_GROUP_get_curve_GFp(group, p.as_ptr(), a.as_ptr(), b.as_ptr(), ptr::null_mut()))?;
            Ok([p, a, b, Number::copy_from_raw(EC_GROUP_get0_order(group))?])
        }
    }

    /// Returns the `EC_GROUP`, which stays valid until the process exits.
    fn raw(self) -> Result<*const EC_GROUP, AwsLcError> {
        let nid = match self {
            Self::P224 => NID_secp224r1,
            Self::P256 => NID_X9_62_prime256v1,
            Self::P384 => NID_secp384r1,
            Self::P521 => NID_secp521r1,
            Self::Secp256k1 => NID_secp256k1,
            Self::CustomCurve(curve) => return curve.group(),
        };

        // SAFETY: The function has no preconditions. The group of a built-in curve is static, so it needn't
        // be freed.
        let group = non_null(unsafe { EC_GROUP_new_by_curve_name(nid) })?;
        Ok(group.as_ptr().cast_const())
    }
}

/// A public or private key. A private key includes its public point.
pub(crate) struct EcKey {
    key: NonNull<EC_KEY>,
    group: Group,
    /// The cached result of [`Self::public_point`]. Encoding the point takes about a third as long as
    /// signing.
    public_point: OnceLock<Vec<u8>>,
}

// SAFETY: An `EC_KEY` isn't tied to a thread, and AWS-LC counts its references atomically.
unsafe impl Send for EcKey {}
// SAFETY: Only the constructors of `EcKey` modify the `EC_KEY`. All methods that take `&self` only read it.
unsafe impl Sync for EcKey {}

impl Drop for EcKey {
    fn drop(&mut self) {
        // SAFETY: `self` is the only owner of the `EC_KEY`, and nothing uses the pointer after `drop`.
        unsafe { EC_KEY_free(self.key.as_ptr()) }
    }
}

impl EcKey {
    /// Creates a private key, and computes its public point. Fails unless 0 < `value` < order.
    pub(crate) fn from_private(group: Group, value: &Number) -> Result<Self, AwsLcError> {
        let key = Self::empty(group)?;
        let point = Point::new(group)?;

        // SAFETY: `key` and `point` own valid, unshared objects of the same group, and `value` owns a valid
        // `BIGNUM`. Both setters copy their argument. The null arguments of `EC_POINT_mul` are optional.
        unsafe {
            check(EC_KEY_set_private_key(key.key.as_ptr(), value.as_ptr()))?;
            check(EC_POINT_mul(
                group.raw()?,
                point.point.as_ptr(),
                value.as_ptr(),
                ptr::null(),
                ptr::null(),
                ptr::null_mut(),
            ))?;
            check(EC_KEY_set_public_key(key.key.as_ptr(), point.point.as_ptr()))?;
        }
        Ok(key)
    }

    /// Creates a public key. Fails for the point at infinity.
    pub(crate) fn from_public(point: &Point) -> Result<Self, AwsLcError> {
        let key = Self::empty(point.group)?;
        // SAFETY: `key` and `point` own valid objects of the same group, and AWS-LC copies the point.
        check(unsafe { EC_KEY_set_public_key(key.key.as_ptr(), point.point.as_ptr()) })?;
        Ok(key)
    }

    pub(crate) fn generate(group: Group) -> Result<Self, AwsLcError> {
        let key = Self::empty(group)?;
        // SAFETY: `key` owns a valid `EC_KEY` that has a group and isn't shared yet.
        check(unsafe { EC_KEY_generate_key(key.key.as_ptr()) })?;
        Ok(key)
    }

    /// Returns the public point in the uncompressed form of SEC 1.
    pub(crate) fn public_point(&self) -> Result<Vec<u8>, AwsLcError> {
        if let Some(cached) = self.public_point.get() {
            return Ok(cached.clone());
        }

        let mut bytes = vec![0; 1 + 2 * self.group.field_len()];
        // SAFETY: `self` owns the key, which keeps its public point alive. The point is checked for null, and
        // the output pointer and the length come from `bytes`.
        let len = unsafe {
            let point = EC_KEY_get0_public_key(self.key.as_ptr());
            if point.is_null() {
                return Err(take_error());
            }
            EC_POINT_point2oct(
                self.group.raw()?,
                point,
                point_conversion_form_t::POINT_CONVERSION_UNCOMPRESSED,
                bytes.as_mut_ptr(),
                bytes.len(),
                ptr::null_mut(),
            )
        };
        if len != bytes.len() {
            return Err(take_error());
        }

        Ok(self.public_point.get_or_init(|| bytes).clone())
    }

    /// Returns the private value, padded to the length of the order. Fails for a public key.
    pub(crate) fn private_value(&self) -> Result<Blob, AwsLcError> {
        // SAFETY: `self` owns the key, which keeps its private value alive. For a public key the pointer is
        // null, which `copy_from_raw` allows.
        let value = unsafe { Number::copy_from_raw(EC_KEY_get0_private_key(self.key.as_ptr())) }?;
        value.to_padded(self.group.field_len())
    }

    /// Signs a digest with ECDSA, truncating a digest that is longer than the order. Returns r followed by s,
    /// each padded to the length of the order.
    pub(crate) fn sign(&self, digest: &[u8]) -> Result<Blob, AwsLcError> {
        // SAFETY: `self` owns a valid key, and the pointer and the length come from `digest`. For a key
        // without a private value, AWS-LC returns null.
        let signature = unsafe { ECDSA_do_sign(digest.as_ptr(), digest.len(), self.key.as_ptr()) };
        let signature = Signature(non_null(signature)?);

        let len = self.group.field_len();
        let mut output = Blob::zeroed(2 * len);
        // SAFETY: `signature` keeps r and s alive, and each half of `output` has `len` bytes.
        unsafe {
            let r = ECDSA_SIG_get0_r(signature.0.as_ptr());
            let s = ECDSA_SIG_get0_s(signature.0.as_ptr());
            check(BN_bn2bin_padded(output.as_mut_ptr(), len, r))?;
            check(BN_bn2bin_padded(output[len..].as_mut_ptr(), len, s))?;
        }
        Ok(output)
    }

    /// Returns whether (r, s) is a valid ECDSA signature of the digest.
    pub(crate) fn verify(&self, digest: &[u8], r: Number, s: Number) -> bool {
        // SAFETY: `ECDSA_SIG_new` has no preconditions.
        let Ok(signature) = non_null(unsafe { ECDSA_SIG_new() }).map(Signature) else { return false };
        // SAFETY: `signature` owns a valid `ECDSA_SIG`. The call fails only for null numbers, so it takes
        // ownership of the two numbers that `into_raw` gives up.
        if check(unsafe { ECDSA_SIG_set0(signature.0.as_ptr(), r.into_raw(), s.into_raw()) }).is_err() {
            return false;
        }

        // SAFETY: `self` and `signature` own valid objects, and the pointer and the length come from
        // `digest`.
        let code = unsafe {
            ECDSA_do_verify(digest.as_ptr(), digest.len(), signature.0.as_ptr(), self.key.as_ptr())
        };
        check(code).is_ok()
    }

    /// Computes the ECDH secret: the x coordinate of the shared point, padded to the length of a field
    /// element.
    pub(crate) fn agree(&self, peer: &Point) -> Result<Blob, AwsLcError> {
        let mut secret = Blob::zeroed(self.group.field_len());
        // SAFETY: `self` and `peer` own valid objects, and AWS-LC rejects a point of another curve. The
        // output pointer and the length come from `secret`.
        let len = unsafe {
            ECDH_compute_key(
                secret.as_mut_ptr().cast(),
                secret.len(),
                peer.point.as_ptr(),
                self.key.as_ptr(),
                None,
            )
        };
        if usize::try_from(len) == Ok(secret.len()) { Ok(secret) } else { Err(take_error()) }
    }

    /// Allocates a key that has a group, but no key material yet.
    fn empty(group: Group) -> Result<Self, AwsLcError> {
        // SAFETY: `EC_KEY_new` has no preconditions.
        let key = Self { key: non_null(unsafe { EC_KEY_new() })?, group, public_point: OnceLock::new() };
        // SAFETY: `key` owns a valid `EC_KEY` that isn't shared yet, and the group is never freed.
        check(unsafe { EC_KEY_set_group(key.key.as_ptr(), group.raw()?) })?;
        Ok(key)
    }
}

/// An owned `EC_POINT`, with the group that it belongs to.
pub(crate) struct Point {
    point: NonNull<EC_POINT>,
    group: Group,
}

impl Drop for Point {
    fn drop(&mut self) {
        // SAFETY: `self` is the only owner of the `EC_POINT`, and nothing uses the pointer after `drop`.
        unsafe { EC_POINT_free(self.point.as_ptr()) }
    }
}

impl Point {
    /// Parses a point in one of the encodings of SEC 1, and fails if the point isn't on the curve. AWS-LC
    /// also accepts the hybrid encoding and the point at infinity, so the caller must reject those first.
    pub(crate) fn from_bytes(group: Group, bytes: &[u8]) -> Result<Self, AwsLcError> {
        let point = Self::new(group)?;
        // SAFETY: `point` owns a valid, unshared `EC_POINT` of this group. The pointer and the length come
        // from `bytes`.
        check(unsafe {
            EC_POINT_oct2point(
                group.raw()?,
                point.point.as_ptr(),
                bytes.as_ptr(),
                bytes.len(),
                ptr::null_mut(),
            )
        })?;
        Ok(point)
    }

    /// Returns whether the point is the generator of its curve.
    pub(crate) fn is_generator(&self) -> Result<bool, AwsLcError> {
        let group = self.group.raw()?;
        // SAFETY: `self` owns a valid point of `group`. The group is never freed, and keeps its generator
        // alive.
        let comparison = unsafe {
            EC_POINT_cmp(group, self.point.as_ptr(), EC_GROUP_get0_generator(group), ptr::null_mut())
        };
        Ok(comparison == 0)
    }

    fn new(group: Group) -> Result<Self, AwsLcError> {
        // SAFETY: `Group::raw` returns a valid group that is never freed.
        let point = non_null(unsafe { EC_POINT_new(group.raw()?) })?;
        Ok(Self { point, group })
    }
}

/// An owned `ECDSA_SIG`.
struct Signature(NonNull<ECDSA_SIG>);

impl Drop for Signature {
    fn drop(&mut self) {
        // SAFETY: `self` is the only owner of the `ECDSA_SIG`, and nothing uses the pointer after `drop`.
        unsafe { ECDSA_SIG_free(self.0.as_ptr()) }
    }
}
