//! The `EC_KEY_METHOD` that signs with a reference PEM in the cluster, and leaves other keys to OpenSSL.
//!
//! The engine gets all its EC keys this way. The provider gets those that its decoders never see: the method
//! is a default of the whole process, and OpenSSL's default provider uses it in every library context.

use std::ffi::c_int;
use std::ptr;
use std::sync::{Once, OnceLock};

use strongroom_model::{Mechanism, MechanismType};
use strongroom_reference_pem::{Layout, PublicKey, has_filler};

use crate::entry_point::{entry_point, entry_points};
use crate::error::{Error, Reason, Result};
use crate::hsm::Reference;
use crate::libcrypto::{Errors, Library, Numbers, Opaque, bytes, functions};

/// The first byte of an uncompressed point.
const UNCOMPRESSED: u8 = 4;
/// The most copies of OpenSSL in one process that get a method.
const MAX_COPIES: usize = 4;

/// Signs a digest. It gets the digest, its length, two precomputed numbers and the key, and returns an
/// `ECDSA_SIG` or null.
type Sign = unsafe extern "C" fn(*const u8, c_int, Opaque, Opaque, Opaque) -> Opaque;
/// Agrees on a secret. It gets the places for the secret and its length, the other side's point, and the key.
type Agree = unsafe extern "C" fn(*mut *mut u8, *mut usize, Opaque, Opaque) -> c_int;

entry_points! {
    fn sign_sig(digest: *const u8, len: c_int, inverse: Opaque, r: Opaque, key: Opaque) -> Opaque,
        else ptr::null_mut();
    fn compute_key(secret: *mut *mut u8, len: *mut usize, other: Opaque, key: Opaque) -> c_int, else 0;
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

/// The method of one copy of OpenSSL, and the functions of that copy that it replaces.
pub(crate) struct EcMethod {
    library: Library,
    functions: Functions,
    errors: &'static Errors,
    numbers: Numbers,
    pub(crate) method: Opaque,
    software_sign: Sign,
    software_agree: Agree,
    made_default: Once,
}

// SAFETY: nobody changes or frees the method after its creation.
unsafe impl Send for EcMethod {}
// SAFETY: as above.
unsafe impl Sync for EcMethod {}

static METHODS: [OnceLock<EcMethod>; MAX_COPIES] = [const { OnceLock::new() }; MAX_COPIES];

macro_rules! callbacks {
    ($($copy:literal)*) => {
        [$((entry_point!(sign_sig => sign::<$copy>), entry_point!(compute_key => agree::<$copy>))),*]
    };
}

/// The functions of each of [`METHODS`]. No argument tells them which copy of OpenSSL calls.
const CALLBACKS: [(Sign, Agree); MAX_COPIES] = callbacks!(0 1 2 3);

impl EcMethod {
    /// Returns the method of a copy of OpenSSL. The engine and all instances of the provider share it.
    pub(crate) fn of(library: Library) -> Result<&'static Self> {
        for (slot, callbacks) in METHODS.iter().zip(CALLBACKS) {
            if slot.get().is_none() {
                // If another thread was first, this method stays unused.
                let _ = slot.set(Self::new(library, callbacks)?);
            }
            if let Some(method) = slot.get().filter(|method| method.library == library) {
                return Ok(method);
            }
        }
        Err(Reason::Unsupported.because(format!("the program has more than {MAX_COPIES} copies of OpenSSL")))
    }

    fn at(copy: usize) -> &'static Self {
        METHODS[copy].get().expect("OpenSSL gets a method only after it's stored")
    }

    fn new(library: Library, (sign, agree): (Sign, Agree)) -> Result<Self> {
        let f = Functions::load(library)?;
        let errors = Errors::of(library)?;
        let numbers = Numbers::load(library)?;
        let failed = || Error::of_openssl("EC_KEY_METHOD_new");
        // SAFETY: each function gets a method that isn't null. The copy is this function's own.
        unsafe {
            let method = (f.EC_KEY_METHOD_new)((f.EC_KEY_get_default_method)());
            if method.is_null() {
                return Err(failed());
            }
            // OpenSSL's function for a signature in DER calls the one for an `ECDSA_SIG`, so it stays.
            let mut sign_to_der = ptr::null_mut();
            let mut prepare = ptr::null_mut();
            let mut software_sign = None;
            let mut software_agree = None;
            (f.EC_KEY_METHOD_get_sign)(method, &mut sign_to_der, &mut prepare, &mut software_sign);
            (f.EC_KEY_METHOD_set_sign)(method, sign_to_der, prepare, sign);
            (f.EC_KEY_METHOD_get_compute_key)(method, &mut software_agree);
            (f.EC_KEY_METHOD_set_compute_key)(method, agree);
            let (software_sign, software_agree) = software_sign.zip(software_agree).ok_or_else(failed)?;
            let made_default = Once::new();
            Ok(Self {
                library,
                functions: f,
                errors,
                numbers,
                method,
                software_sign,
                software_agree,
                made_default,
            })
        }
    }

    /// Sets the method of new keys that have no engine. Later calls keep what the program has set since.
    pub(crate) fn make_default(&self) {
        // SAFETY: the method lives as long as the process.
        self.made_default.call_once(|| unsafe { (self.functions.EC_KEY_set_default_method)(self.method) });
    }
}

/// Returns the handle in a key, or `None` for a software key.
///
/// # Safety
///
/// `key` is an `EC_KEY`.
unsafe fn handle(ec: &EcMethod, key: Opaque) -> Option<u64> {
    // SAFETY: the caller promises a key, whose number is null or valid.
    unsafe {
        let number = (ec.functions.EC_KEY_get0_private_key)(key);
        // Each signature of a software key passes here, and copying its number would add 2% to its time.
        if number.is_null() || !has_filler(&ec.numbers.leading_bits(number).to_be_bytes()) {
            return None;
        }
        Layout::EC.handle(&ec.numbers.bytes(number))
    }
}

/// Returns the public part of a key, as a `SubjectPublicKeyInfo`.
///
/// # Safety
///
/// `key` is an `EC_KEY`.
unsafe fn public_key_info(ec: &EcMethod, key: Opaque) -> Result<Vec<u8>> {
    let f = &ec.functions;
    let incomplete =
        || Reason::Unsupported.because("the reference PEM lacks a named prime curve or its public key");
    // SAFETY: the caller promises a key. Its parts aren't null where they are used, and the functions for
    // objects accept null.
    unsafe {
        let group = (f.EC_KEY_get0_group)(key);
        let point = (f.EC_KEY_get0_public_key)(key);
        if group.is_null() || point.is_null() {
            return Err(incomplete());
        }
        let name = (f.OBJ_nid2obj)((f.EC_GROUP_get_curve_name)(group));
        let curve = bytes((f.OBJ_get0_data)(name), (f.OBJ_length)(name));
        let point = uncompressed(ec, group, point).filter(|_| !curve.is_empty()).ok_or_else(incomplete)?;
        Ok(PublicKey::Ec { curve, point: &point }.to_info())
    }
}

/// Encodes a point that OpenSSL has read from a file, so that its Z is 1. `EC_POINT_point2oct` would invert Z
/// for each signature, which takes a fifth of its time.
///
/// # Safety
///
/// `point` is an `EC_POINT` of `group`.
unsafe fn uncompressed(ec: &EcMethod, group: Opaque, point: Opaque) -> Option<Vec<u8>> {
    let f = &ec.functions;
    let numbers = &ec.numbers;
    let places @ [x, y, z] = numbers.create([&[]; 3]).ok()?;
    // SAFETY: the caller promises the point, and the numbers are this function's own.
    let (status, [x, y, z], bits) = unsafe {
        let status = (f.EC_POINT_get_Jprojective_coordinates_GFp)(group, point, x, y, z, ptr::null_mut());
        let coordinates = places.map(|number| numbers.bytes(number));
        for number in places {
            (numbers.BN_clear_free)(number);
        }
        (status, coordinates, (f.EC_GROUP_get_degree)(group))
    };
    let len = usize::try_from(bits).ok().filter(|_| status == 1 && *z == [1])?.div_ceil(8);
    let mut encoded = vec![UNCOMPRESSED];
    for coordinate in [x, y] {
        encoded.resize(encoded.len() + len.checked_sub(coordinate.len())?, 0);
        encoded.extend_from_slice(&coordinate);
    }
    Some(encoded)
}

unsafe fn sign<const COPY: usize>(
    digest: *const u8,
    len: c_int,
    inverse: Opaque,
    r: Opaque,
    key: Opaque,
) -> Opaque {
    let ec = EcMethod::at(COPY);
    let f = &ec.functions;
    // SAFETY: OpenSSL passes a digest and a key. The new signature takes the new numbers.
    unsafe {
        let Some(handle) = handle(ec, key) else {
            return (ec.software_sign)(digest, len, inverse, r, key);
        };
        ec.errors.guard(ptr::null_mut(), || {
            let reference = Reference { public_key_info: public_key_info(ec, key)?, handle };
            let digest = bytes(digest, usize::try_from(len).unwrap_or(0));
            let numbers = reference.sign(&Mechanism::plain(MechanismType::ECDSA), digest, false)?;
            let [r, s] = ec.numbers.create(numbers.split_at(numbers.len() / 2).into())?;
            let signature = (f.ECDSA_SIG_new)();
            if signature.is_null() {
                (ec.numbers.BN_clear_free)(r);
                (ec.numbers.BN_clear_free)(s);
                return Err(Error::of_openssl("ECDSA_SIG_new"));
            }
            (f.ECDSA_SIG_set0)(signature, r, s);
            Ok(signature)
        })
    }
}

/// Refuses ECDH with a reference PEM. OpenSSL would compute a secret from the filler, which everybody knows.
unsafe fn agree<const COPY: usize>(
    secret: *mut *mut u8,
    len: *mut usize,
    other: Opaque,
    key: Opaque,
) -> c_int {
    let ec = EcMethod::at(COPY);
    // SAFETY: OpenSSL passes the arguments of its own function.
    unsafe {
        match handle(ec, key) {
            None => (ec.software_agree)(secret, len, other, key),
            Some(_) => ec.errors.status(|| {
                Err(Reason::Unsupported.because(
                    "the engine and the provider can't do ECDH with a key in a cluster: use PKCS#11",
                ))
            }),
        }
    }
}
