//! An `EC_KEY_METHOD` that signs in the cluster for a reference PEM, and leaves ordinary (software) keys to
//! OpenSSL. A reference PEM is a key file whose private number is a placeholder for a key in a cluster.
//!
//! The engine handles all EC keys through this method. The provider needs it for reference PEMs that bypass
//! the provider's decoders. The method still sees those keys because it's a process-wide default, which
//! OpenSSL's default provider uses in every library context.

use std::ffi::c_int;
use std::ptr;
use std::sync::{Once, OnceLock};

use strongroom_model::{Mechanism, MechanismType};
use strongroom_reference_pem::{Layout, PublicKey, has_marker};

use crate::entry_point::{entry_point, entry_points};
use crate::error::{Error, Reason, Result};
use crate::hsm::Reference;
use crate::libcrypto::{Bignums, ErrorQueue, Library, Opaque, functions, slice_or_empty};

/// The first byte of an uncompressed point (SEC 1, section 2.3.3).
const UNCOMPRESSED: u8 = 4;
/// The maximum number of copies of OpenSSL in one process that can use the method.
const MAX_COPIES: usize = 4;

/// The method's `sign_sig` function. It takes a digest, the digest's length, two precomputed numbers and the
/// key, and returns an `ECDSA_SIG` or null.
type Sign = unsafe extern "C" fn(*const u8, c_int, Opaque, Opaque, Opaque) -> Opaque;
/// The method's `compute_key` function for ECDH. It takes output pointers for the shared secret and its
/// length, the peer's point, and the key.
type Agree = unsafe extern "C" fn(*mut *mut u8, *mut usize, Opaque, Opaque) -> c_int;

entry_points! {
    fn sign_sig(digest: *const u8, len: c_int, inverse: Opaque, r: Opaque, key: Opaque) -> Opaque,
        else ptr::null_mut();
    fn compute_key(secret: *mut *mut u8, len: *mut usize, peer: Opaque, key: Opaque) -> c_int, else 0;
}

functions! {
    struct Functions {
        fn ECDSA_SIG_new() -> Opaque;
        fn ECDSA_SIG_set0(Opaque, Opaque, Opaque) -> c_int;
        fn EC_GROUP_get_curve_name(Opaque) -> c_int;
        fn EC_GROUP_get_degree(Opaque) -> c_int;
        fn EC_KEY_METHOD_get_compute_key(Opaque, *mut Option<Agree>);
        fn EC_KEY_METHOD_get_sign(Opaque, *mut Opaque, *mut Opaque, *mut Option<Sign>);
        fn EC_KEY_METHOD_new(Opaque) -> Opaque;
        fn EC_KEY_METHOD_set_compute_key(Opaque, Agree);
        fn EC_KEY_METHOD_set_sign(Opaque, Opaque, Opaque, Sign);
        fn EC_KEY_get0_group(Opaque) -> Opaque;
        fn EC_KEY_get0_private_key(Opaque) -> Opaque;
        fn EC_KEY_get0_public_key(Opaque) -> Opaque;
        fn EC_KEY_get_default_method() -> Opaque;
        fn EC_KEY_set_default_method(Opaque);
        fn EC_POINT_get_Jprojective_coordinates_GFp(Opaque, Opaque, Opaque, Opaque, Opaque, Opaque) -> c_int;
        fn OBJ_get0_data(Opaque) -> *const u8;
        fn OBJ_length(Opaque) -> usize;
        fn OBJ_nid2obj(c_int) -> Opaque;
    }
}

/// The method for one copy of OpenSSL, together with the functions of that copy that the method replaces.
pub(crate) struct EcMethod {
    library: Library,
    functions: Functions,
    errors: &'static ErrorQueue,
    bignums: Bignums,
    /// The `EC_KEY_METHOD`, which is never freed.
    pub(crate) method: Opaque,
    software_sign: Sign,
    software_agree: Agree,
    made_default: Once,
}

// SAFETY: the only raw pointer is `method`. OpenSSL doesn't tie a method to a thread, and it's never freed.
unsafe impl Send for EcMethod {}
// SAFETY: the `EC_KEY_METHOD` behind `method` is never modified after `EcMethod::new`, so threads only read
// it.
unsafe impl Sync for EcMethod {}

static METHODS: [OnceLock<EcMethod>; MAX_COPIES] = [const { OnceLock::new() }; MAX_COPIES];

macro_rules! callbacks {
    ($($slot:literal)*) => {
        [$((entry_point!(sign_sig => sign::<$slot>), entry_point!(compute_key => agree::<$slot>))),*]
    };
}

/// The callbacks for each slot of [`METHODS`]. No argument of a callback identifies the calling copy of
/// OpenSSL, so each copy gets its own instances of the functions, with the slot's index built in.
const CALLBACKS: [(Sign, Agree); MAX_COPIES] = callbacks!(0 1 2 3);

impl EcMethod {
    /// Returns the method for a copy of OpenSSL, and creates it if necessary. The engine and all instances of
    /// the provider share the method.
    pub(crate) fn for_library(library: Library) -> Result<&'static Self> {
        for (slot, callbacks) in METHODS.iter().zip(CALLBACKS) {
            if slot.get().is_none() {
                // If another thread has filled the slot meanwhile, the new method stays unused.
                let _ = slot.set(Self::new(library, callbacks)?);
            }

            if let Some(method) = slot.get()
                && method.library == library
            {
                return Ok(method);
            }
        }
        Err(Reason::Unsupported.because(format!("the program has more than {MAX_COPIES} copies of OpenSSL")))
    }

    fn in_slot(slot: usize) -> &'static Self {
        METHODS[slot].get().expect("OpenSSL gets a method only after it's stored")
    }

    /// Copies OpenSSL's default method, and replaces its functions for signing and ECDH.
    fn new(library: Library, (sign, agree): (Sign, Agree)) -> Result<Self> {
        let functions = Functions::load(library)?;
        let errors = ErrorQueue::for_library(library)?;
        let bignums = Bignums::load(library)?;

        // SAFETY: `EC_KEY_get_default_method` returns a valid method, which `EC_KEY_METHOD_new` only copies.
        let method = unsafe { (functions.EC_KEY_METHOD_new)((functions.EC_KEY_get_default_method)()) };
        if method.is_null() {
            return Err(Error::from_openssl("EC_KEY_METHOD_new"));
        }

        // Only `sign_sig` is replaced. OpenSSL's function for DER signatures can stay, because it calls
        // `sign_sig`.
        let mut sign_to_der = ptr::null_mut();
        let mut sign_setup = ptr::null_mut();
        let mut software_sign = None;
        let mut software_agree = None;
        // SAFETY: `method` isn't null, and no other code has it yet. All output pointers refer to locals.
        unsafe {
            (functions.EC_KEY_METHOD_get_sign)(method, &mut sign_to_der, &mut sign_setup, &mut software_sign);
            (functions.EC_KEY_METHOD_set_sign)(method, sign_to_der, sign_setup, sign);
            (functions.EC_KEY_METHOD_get_compute_key)(method, &mut software_agree);
            (functions.EC_KEY_METHOD_set_compute_key)(method, agree);
        }

        let Some((software_sign, software_agree)) = software_sign.zip(software_agree) else {
            return Err(Error::from_openssl("EC_KEY_METHOD_new"));
        };
        let made_default = Once::new();
        Ok(Self { library, functions, errors, bignums, method, software_sign, software_agree, made_default })
    }

    /// Makes this method the default for new EC keys that have no engine. Only the first call has an effect,
    /// so a default that the program sets later is kept.
    pub(crate) fn make_default(&self) {
        // SAFETY: OpenSSL keeps the pointer, which stays valid because the method is never freed.
        self.made_default.call_once(|| unsafe { (self.functions.EC_KEY_set_default_method)(self.method) });
    }

    /// Returns the handle in a key that was loaded from a reference PEM, or `None` for a software key.
    ///
    /// # Safety
    ///
    /// `key` must be a valid `EC_KEY`.
    unsafe fn handle(&self, key: Opaque) -> Option<u64> {
        // SAFETY: the caller guarantees that `key` is valid, so `private` is null or a `BIGNUM` that the key
        // owns. `leading_bits` is called only if `private` isn't null.
        unsafe {
            let private = (self.functions.EC_KEY_get0_private_key)(key);

            // In a reference PEM, the private number starts with marker bytes and contains the handle. Check
            // the marker first, because every signature with a software key passes through here, and copying
            // the whole number would add 2% to its time.
            if private.is_null() || !has_marker(&self.bignums.leading_bits(private).to_be_bytes()) {
                return None;
            }
            Layout::EC.extract_handle(&self.bignums.to_bytes(private))
        }
    }

    /// Returns the public part of a key, as a `SubjectPublicKeyInfo`.
    ///
    /// # Safety
    ///
    /// `key` must be a valid `EC_KEY`.
    unsafe fn public_key_info(&self, key: Opaque) -> Result<Vec<u8>> {
        let functions = &self.functions;

        // SAFETY: the caller guarantees that `key` is valid, so its group and point are valid unless they are
        // null. The `OBJ_*` functions accept null, and return static data for a named curve.
        unsafe {
            let group = (functions.EC_KEY_get0_group)(key);
            let point = (functions.EC_KEY_get0_public_key)(key);
            if group.is_null() || point.is_null() {
                return Err(incomplete_key_error());
            }

            let oid = (functions.OBJ_nid2obj)((functions.EC_GROUP_get_curve_name)(group));
            let curve = slice_or_empty((functions.OBJ_get0_data)(oid), (functions.OBJ_length)(oid));
            let point = self.encode_point(group, point).ok_or_else(incomplete_key_error)?;
            if curve.is_empty() {
                return Err(incomplete_key_error());
            }
            Ok(PublicKey::Ec { curve, point: &point }.to_info())
        }
    }

    /// Encodes a point in the uncompressed form. Returns `None` unless the projective coordinate Z is 1, as
    /// it is in a point that OpenSSL has read from a file.
    ///
    /// This avoids `EC_POINT_point2oct`, which would invert Z for every signature. That takes a fifth of the
    /// signature's time.
    ///
    /// # Safety
    ///
    /// `group` must be a valid `EC_GROUP`, and `point` a valid `EC_POINT` in that group.
    unsafe fn encode_point(&self, group: Opaque, point: Opaque) -> Option<Vec<u8>> {
        let get_coordinates = self.functions.EC_POINT_get_Jprojective_coordinates_GFp;
        let outputs @ [x, y, z] = self.bignums.create([&[]; 3]).ok()?;

        // SAFETY: the caller guarantees that `group` and `point` are valid. This function owns the three
        // `BIGNUM`s, and frees each once, after its last use.
        let (status, [x, y, z]) = unsafe {
            let status = get_coordinates(group, point, x, y, z, ptr::null_mut());
            let coordinates = outputs.map(|number| self.bignums.to_bytes(number));
            for number in outputs {
                (self.bignums.BN_clear_free)(number);
            }
            (status, coordinates)
        };
        if status != 1 || *z != [1] {
            return None;
        }

        // SAFETY: the caller guarantees that `group` is valid.
        let field_bits = unsafe { (self.functions.EC_GROUP_get_degree)(group) };
        let coordinate_len = usize::try_from(field_bits).ok()?.div_ceil(8);

        let mut encoded = vec![UNCOMPRESSED];
        for coordinate in [x, y] {
            let leading_zeros = coordinate_len.checked_sub(coordinate.len())?;
            encoded.resize(encoded.len() + leading_zeros, 0);
            encoded.extend_from_slice(&coordinate);
        }
        Some(encoded)
    }

    /// Converts a PKCS#11 ECDSA signature, which is `r` followed by `s`, to an `ECDSA_SIG` that the caller
    /// owns.
    fn to_ecdsa_sig(&self, signature: &[u8]) -> Result<Opaque> {
        let [r, s] = self.bignums.create(signature.split_at(signature.len() / 2).into())?;

        // SAFETY: this function owns `r` and `s`. It either frees them, or passes them to the new
        // `ECDSA_SIG`, which isn't null.
        unsafe {
            let ecdsa_sig = (self.functions.ECDSA_SIG_new)();
            if ecdsa_sig.is_null() {
                (self.bignums.BN_clear_free)(r);
                (self.bignums.BN_clear_free)(s);
                return Err(Error::from_openssl("ECDSA_SIG_new"));
            }

            (self.functions.ECDSA_SIG_set0)(ecdsa_sig, r, s);
            Ok(ecdsa_sig)
        }
    }
}

fn incomplete_key_error() -> Error {
    Reason::Unsupported.because("the reference PEM is missing a named prime curve or its public key")
}

/// Signs a digest: in the cluster for a reference PEM, and with OpenSSL's own function for a software key.
///
/// # Safety
///
/// `digest` must point to `len` bytes, and `key` must be a valid `EC_KEY`. `inverse` and `r` must each be
/// null or a valid `BIGNUM`.
unsafe fn sign<const SLOT: usize>(
    digest: *const u8,
    len: c_int,
    inverse: Opaque,
    r: Opaque,
    key: Opaque,
) -> Opaque {
    let method = EcMethod::in_slot(SLOT);

    // SAFETY: the caller guarantees that `key` is a valid `EC_KEY`.
    let Some(handle) = (unsafe { method.handle(key) }) else {
        // SAFETY: OpenSSL's own function has the same requirements as this one, and gets the same arguments.
        return unsafe { (method.software_sign)(digest, len, inverse, r, key) };
    };

    method.errors.guard(ptr::null_mut(), || {
        // SAFETY: the caller guarantees that `key` is a valid `EC_KEY`.
        let public_key_info = unsafe { method.public_key_info(key) }?;
        // SAFETY: the caller guarantees that `digest` points to `len` bytes.
        let digest = unsafe { slice_or_empty(digest, usize::try_from(len).unwrap_or(0)) };

        let reference = Reference { public_key_info, handle };
        let signature = reference.sign(&Mechanism::plain(MechanismType::ECDSA), digest)?;
        method.to_ecdsa_sig(&signature)
    })
}

/// Performs ECDH for a software key, and rejects it for a reference PEM. OpenSSL would otherwise derive the
/// shared secret from the file's placeholder, which isn't secret.
///
/// # Safety
///
/// `secret` and `len` must be valid for writes, `peer` must be a valid `EC_POINT`, and `key` a valid
/// `EC_KEY`.
unsafe fn agree<const SLOT: usize>(
    secret: *mut *mut u8,
    len: *mut usize,
    peer: Opaque,
    key: Opaque,
) -> c_int {
    let method = EcMethod::in_slot(SLOT);

    // SAFETY: the caller guarantees that `key` is a valid `EC_KEY`.
    if unsafe { method.handle(key) }.is_some() {
        let message = "the engine and the provider can't do ECDH with a key in a cluster: use PKCS#11";
        return method.errors.guard_status(|| Err(Reason::Unsupported.because(message)));
    }

    // SAFETY: OpenSSL's own function has the same requirements as this one, and gets the same arguments.
    unsafe { (method.software_agree)(secret, len, peer, key) }
}
