//! Prime generation that can be canceled, so that a long search doesn't delay the daemon's shutdown.

use std::ffi::c_int;
use std::ptr;
use std::sync::atomic::{AtomicBool, Ordering};

use aws_lc_sys as c;
use strongroom_model::{Error, ReturnCode};

use super::bignum::Number;
use super::{AwsLcError, check, non_null};

/// A callback that returns whether a search should continue. It's called from C, so it must not panic.
type Proceed<'a> = &'a mut dyn FnMut() -> bool;

/// Set when the process shuts down, and never cleared.
static SEARCHES_STOPPED: AtomicBool = AtomicBool::new(false);

/// The requirements for a new prime.
#[derive(Clone, Copy, Default)]
pub(crate) struct PrimeSpec<'a> {
    pub(crate) bits: u32,
    /// Whether (p - 1) / 2 must also be prime.
    pub(crate) is_safe: bool,
    /// A congruence that the prime must satisfy. Without one, AWS-LC sets the prime's two highest bits.
    pub(crate) congruence: Option<Congruence<'a>>,
}

/// The condition that p mod `modulus` equals `remainder`.
#[derive(Clone, Copy)]
pub(crate) struct Congruence<'a> {
    pub(crate) modulus: &'a Number,
    pub(crate) remainder: &'a Number,
}

/// Makes all running and future prime searches of this process fail.
pub(crate) fn stop_searches() {
    SEARCHES_STOPPED.store(true, Ordering::Relaxed);
}

/// Returns whether [`stop_prime_searches`](crate::stop_prime_searches) was called.
pub(crate) fn are_prime_searches_stopped() -> bool {
    SEARCHES_STOPPED.load(Ordering::Relaxed)
}

/// Returns the error to report for a canceled prime search, or `None` if
/// [`stop_prime_searches`](crate::stop_prime_searches) hasn't been called.
pub fn prime_search_cancellation() -> Option<Error> {
    if !are_prime_searches_stopped() {
        return None;
    }

    let message = "the daemon stopped before it found a prime: run `strongroom up`, and retry the call";
    Some(Error::new(ReturnCode::DEVICE_ERROR, message))
}

/// The [`Proceed`] callback for a search that only [`stop_searches`] can cancel.
pub(crate) const fn always_proceed() -> bool {
    true
}

/// Generates a prime. Calls `proceed` for each Miller-Rabin round, and fails as soon as `proceed` returns
/// false or [`stop_searches`] is called.
pub(crate) fn search(spec: PrimeSpec<'_>, proceed: Proceed<'_>) -> Result<Number, AwsLcError> {
    let prime = Number::zero()?;
    let bits = i32::try_from(spec.bits).map_err(|_| AwsLcError)?;
    let (modulus, remainder) = match spec.congruence {
        Some(Congruence { modulus, remainder }) => (modulus.as_ptr(), remainder.as_ptr()),
        None => (ptr::null_mut(), ptr::null_mut()),
    };

    // SAFETY: `prime` owns a valid, unshared `BIGNUM`. `modulus` and `remainder` are both null, which AWS-LC
    // allows, or both borrowed from `spec`. `run_cancelable` keeps the callback alive during the call.
    run_cancelable(proceed, |callback| unsafe {
        c::BN_generate_prime_ex(prime.as_ptr(), bits, spec.is_safe.into(), modulus, remainder, callback)
    })?;
    Ok(prime)
}

/// Calls `generate` with an AWS-LC progress callback, and checks the code that `generate` returns. The
/// callback cancels the generation once `proceed` returns false or [`stop_searches`] is called.
pub(super) fn run_cancelable(
    mut proceed: Proceed<'_>,
    generate: impl FnOnce(*mut c::BN_GENCB) -> c_int,
) -> Result<(), AwsLcError> {
    // SAFETY: The callback isn't null, and its argument points to `proceed`, as `on_progress` requires. The
    // callback is freed before `proceed` goes out of scope.
    check(unsafe {
        let callback = non_null(c::BN_GENCB_new())?.as_ptr();
        c::BN_GENCB_set(callback, Some(on_progress), (&raw mut proceed).cast());
        let code = generate(callback);
        c::BN_GENCB_free(callback);
        code
    })
}

/// Returns 1 if AWS-LC should continue the search, and 0 to cancel it.
///
/// # Safety
///
/// `callback` must be valid, and its argument must point to a `Proceed` that no other code uses during the
/// call.
unsafe extern "C" fn on_progress(_event: c_int, _count: c_int, callback: *mut c::BN_GENCB) -> c_int {
    // SAFETY: AWS-LC passes the callback that `run_cancelable` has set up, on the same thread. Its argument
    // points to the `Proceed` in the frame of `run_cancelable`, which is blocked until the search returns.
    let proceed = unsafe { &mut *c::BN_GENCB_get_arg(callback).cast::<Proceed<'_>>() };
    c_int::from(!are_prime_searches_stopped() && proceed())
}
