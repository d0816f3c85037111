//! Limits the total memory that all connections use for messages.
//!
//! A connection's buffers can grow to the maximum length of a frame, and a client needs no login to connect.
//! Buffers larger than [`FREE_BUFFERS`] bytes therefore count against a budget that all connections share.
//! When the budget is exhausted, a connection waits for memory, and is closed if the wait times out.
//! Connections without a logged-in user can use only half of the budget.

use std::io;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use strongroom_model::limits::{FREE_BUFFERS, MAX_BUFFERS};

/// How long a connection waits for memory before it's closed.
const RESERVE_TIMEOUT: Duration = Duration::from_secs(20);
/// How often a thread that waits for memory checks whether its connection was closed.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// For a connection without a logged-in user, the budget's size is divided by this number. The rest is kept
/// for logged-in users.
const UNAUTHENTICATED_DIVISOR: usize = 2;

/// The memory that a daemon allows for the message buffers of all connections, in bytes.
#[derive(Debug)]
pub(crate) struct Budget {
    max: usize,
    used: Mutex<usize>,
    /// Notified whenever `used` decreases.
    released: Condvar,
}

/// The part of the budget that one connection holds. Dropping the reservation returns it to the budget.
#[derive(Debug)]
pub(crate) struct Reservation<'a> {
    budget: &'a Budget,
    /// The reserved amount, in bytes.
    held: usize,
}

impl Default for Budget {
    fn default() -> Self {
        Self::new(MAX_BUFFERS)
    }
}

impl Budget {
    fn new(max: usize) -> Self {
        Self { max, used: Mutex::default(), released: Condvar::new() }
    }

    /// Returns an empty reservation for a new connection.
    pub(crate) fn reservation(&self) -> Reservation<'_> {
        Reservation { budget: self, held: 0 }
    }

    /// Returns whether so much of the budget is `used` that idle connections should free their buffers.
    const fn is_under_pressure(&self, used: usize) -> bool {
        used > self.max / 2
    }
}

impl Reservation<'_> {
    /// Grows the reservation to `size` bytes, the total size of the connection's buffers. Blocks until the
    /// budget has enough memory.
    ///
    /// # Errors
    ///
    /// `OutOfMemory` after [`RESERVE_TIMEOUT`], or `ConnectionAborted` if `is_closed` returns true during the
    /// wait.
    pub(crate) fn reserve(
        &mut self,
        size: usize,
        is_authenticated: bool,
        is_closed: impl Fn() -> bool,
    ) -> io::Result<()> {
        self.reserve_within(RESERVE_TIMEOUT, size, is_authenticated, is_closed)
    }

    fn reserve_within(
        &mut self,
        timeout: Duration,
        size: usize,
        is_authenticated: bool,
        is_closed: impl Fn() -> bool,
    ) -> io::Result<()> {
        let additional = charged_size(size).saturating_sub(self.held);
        if additional == 0 {
            return Ok(());
        }

        let max = if is_authenticated { self.budget.max } else { self.budget.max / UNAUTHENTICATED_DIVISOR };
        let deadline = Instant::now() + timeout;
        let mut used = self.budget.used.lock();
        while *used + additional > max {
            if is_closed() {
                return Err(io::ErrorKind::ConnectionAborted.into());
            }
            if Instant::now() >= deadline {
                return Err(io::Error::new(
                    io::ErrorKind::OutOfMemory,
                    format!("messages already use {used} bytes of memory, and the maximum is {max}"),
                ));
            }
            self.budget.released.wait_for(&mut used, POLL_INTERVAL);
        }

        *used += additional;
        self.held += additional;
        Ok(())
    }

    /// Sets the reservation to the actual size of the connection's buffers, even if that exceeds the budget.
    ///
    /// Returns whether the connection should free its buffers while it's idle. That is the case if its
    /// buffers count against the budget and more than half of the budget is in use.
    pub(crate) fn record_usage(&mut self, size: usize) -> bool {
        let charged = charged_size(size);
        if charged == self.held {
            return charged > 0 && self.budget.is_under_pressure(*self.budget.used.lock());
        }

        let mut used = self.budget.used.lock();
        *used = *used - self.held + charged;
        if charged < self.held {
            self.budget.released.notify_all();
        }
        self.held = charged;

        charged > 0 && self.budget.is_under_pressure(*used)
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.record_usage(0);
    }
}

/// Returns how many bytes count against the budget for buffers of `size` bytes. Small buffers are free, and
/// larger buffers count in full.
const fn charged_size(size: usize) -> usize {
    if size <= FREE_BUFFERS { 0 } else { size }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn small_buffers_are_free_and_large_ones_wait() {
        let budget = Budget::new(16 * MIB);
        let mut small: Vec<_> = (0..10_000).map(|_| budget.reservation()).collect();
        for share in &mut small {
            share.reserve(FREE_BUFFERS, false, || false).unwrap();
        }
        let (mut large, mut other) = (budget.reservation(), budget.reservation());
        large.reserve(10 * MIB, true, || false).unwrap();
        large.reserve(16 * MIB, true, || false).unwrap();
        let moment = Duration::from_millis(50);
        let full = other.reserve_within(moment, MIB, true, || false).unwrap_err();
        assert_eq!(full.kind(), io::ErrorKind::OutOfMemory);
        assert!(full.to_string().contains(&(16 * MIB).to_string()), "{full}");
        let closed = other.reserve(MIB, true, || true).unwrap_err();
        assert_eq!(closed.kind(), io::ErrorKind::ConnectionAborted);

        std::thread::scope(|scope| {
            scope.spawn(|| other.reserve(MIB, true, || false).unwrap());
            std::thread::sleep(moment);
            large.record_usage(FREE_BUFFERS);
        });
        assert_eq!(*budget.used.lock(), MIB);
        drop(other);
        assert_eq!(*budget.used.lock(), 0);
    }

    #[test]
    fn unauthenticated_clients_get_half_of_the_budget() {
        let budget = Budget::new(16 * MIB);
        let (mut unauthenticated, mut other, mut user) =
            (budget.reservation(), budget.reservation(), budget.reservation());
        unauthenticated.reserve(8 * MIB, false, || false).unwrap();
        other.reserve_within(Duration::ZERO, MIB, false, || false).unwrap_err();
        user.reserve(8 * MIB, true, || false).unwrap();
    }

    #[test]
    fn output_buffers_count_and_are_released_under_pressure() {
        let budget = Budget::new(16 * MIB);
        let (mut one, mut two) = (budget.reservation(), budget.reservation());
        assert!(!one.record_usage(2 * MIB), "there's room");
        assert!(two.record_usage(20 * MIB), "what exists is counted, whether it fits or not");
        assert!(one.record_usage(2 * MIB) && !one.record_usage(FREE_BUFFERS));
        assert_eq!(*budget.used.lock(), 20 * MIB);
    }
}
