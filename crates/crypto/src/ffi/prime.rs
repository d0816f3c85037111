//! Searches for primes that can be canceled.

use std::ffi::c_int;
use std::ptr;
use std::sync::atomic::{AtomicBool, Ordering};

use aws_lc_sys as c;
use strongroom_model::{Error, ReturnCode};

use super::bignum::Number;
use super::{Failed, check, non_null};

/// Decides whether a search goes on. It must not panic.
type Proceed<'a> = &'a mut dyn FnMut() -> bool;

static ARE_STOPPED: AtomicBool = AtomicBool::new(false);

/// What a prime must be like.
#[derive(Clone, Copy, Default)]
pub(crate) struct PrimeSpec<'a> {
    pub(crate) bits: u32,
    /// Whether (p - 1) / 2 must be prime, too.
    pub(crate) is_safe: bool,
    /// A modulus, and the prime's remainder. Without them, the two highest bits are set.
    pub(crate) residue: Option<(&'a Number, &'a Number)>,
}

/// Makes all present and future searches of this process fail.
pub(crate) fn stop_searches() {
    ARE_STOPPED.store(true, Ordering::Relaxed);
}

/// Returns whether [`stop_prime_searches`](crate::stop_prime_searches) was called.
pub(crate) fn are_prime_searches_stopped() -> bool {
    ARE_STOPPED.load(Ordering::Relaxed)
}

/// Returns the error of a search, if [`stop_prime_searches`](crate::stop_prime_searches) was called.
pub fn prime_search_cancellation() -> Option<Error> {
    let message = "the daemon stopped before it found a prime: run `strongroom up`, and retry the call";
    are_prime_searches_stopped().then(|| Error::new(ReturnCode::DEVICE_ERROR, message))
}

/// Generates a prime. Fails as soon as `proceed` returns false, which is asked for each Miller-Rabin round.
pub(crate) fn search(spec: PrimeSpec<'_>, proceed: Proceed<'_>) -> Result<Number, Failed> {
    let prime = Number::from_u64(0)?;
    let bits = i32::try_from(spec.bits).map_err(|_| Failed)?;
    let (modulus, remainder) = match spec.residue {
        Some((modulus, remainder)) => (modulus.as_ptr(), remainder.as_ptr()),
        None => (ptr::null_mut(), ptr::null_mut()),
    };
    // SAFETY: The numbers are live or null, which means none. The callback is live.
    cancelable(proceed, |callback| unsafe {
        c::BN_generate_prime_ex(prime.as_ptr(), bits, spec.is_safe.into(), modulus, remainder, callback)
    })?;
    Ok(prime)
}

/// Passes a callback to `generate` that cancels it when `proceed` returns false or all searches are stopped.
pub(super) fn cancelable(
    mut proceed: Proceed<'_>,
    generate: impl FnOnce(*mut c::BN_GENCB) -> c_int,
) -> Result<(), Failed> {
    // SAFETY: The callback is freed before `proceed` ends.
    check(unsafe {
        let callback = non_null(c::BN_GENCB_new())?.as_ptr();
        c::BN_GENCB_set(callback, Some(on_progress), (&raw mut proceed).cast());
        let code = generate(callback);
        c::BN_GENCB_free(callback);
        code
    })
}

unsafe extern "C" fn on_progress(_event: c_int, _count: c_int, callback: *mut c::BN_GENCB) -> c_int {
    // SAFETY: AWS-LC passes the callback that `cancelable` has set up, on the same thread.
    let proceed = unsafe { &mut *c::BN_GENCB_get_arg(callback).cast::<Proceed<'_>>() };
    c_int::from(!are_prime_searches_stopped() && proceed())
}
