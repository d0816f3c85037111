//! What the benchmarks share: PKCS#11 calls on any module, and rates measured in turns.

mod peer;
mod rate;
mod session;

pub use peer::{Peer, SOFTHSM};
pub use rate::{Rates, Rounds, compare, interleave, median, rate, repeat};
pub use session::{Key, Session};

/// Returns whether a row's name contains one of the words on the command line, or there are none.
pub fn is_wanted(name: &str) -> bool {
    let mut words = std::env::args().skip(1).filter(|word| !word.starts_with('-')).peekable();
    words.peek().is_none() || words.any(|word| name.contains(&word))
}
