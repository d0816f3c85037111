//! The layout of the watch page: a memory-mapped file through which a daemon signals to all local clients
//! that it is recording calls, or has a *fault plan* (a list of failures to inject).
//!
//! Clients check the page before every PKCS#11 call, which is why it's shared memory and not a message. The
//! page is an array of 32-bit words.

use std::ops::Range;

use strongroom_model::Function;

/// The name of the watch page's file, in the directory of the nodes' sockets.
pub const WATCH_FILE: &str = "watch";

/// The index of the word with the flags, such as [`HAS_PLAN`]. The bits from [`NEXT_PLAN`] upward count the
/// fault plans that have been installed.
pub const FLAGS_WORD: usize = 0;
/// The index of the word that counts the simulated removals of tokens. When it changes, modules send
/// [`Request::LastRemoval`](crate::Request::LastRemoval). The count survives a restart of the daemon.
pub const REMOVALS_WORD: usize = 1;
/// The indexes of the words that form a bitmap of the functions affected by fault plans. The bitmap is valid
/// only if [`LISTS_FUNCTIONS`] is set. [`function_bit`] returns a function's position.
pub const FUNCTION_WORDS: Range<usize> = 2..66;

/// The flag that is set while any of the daemon's clusters has a fault plan. Clients must then send
/// [`Request::Notify`](crate::Request::Notify) before each call.
pub const HAS_PLAN: u32 = 1;
/// The flag that is set while the daemon is recording calls. Clients must then send
/// [`Request::Record`](crate::Request::Record) after each call.
pub const IS_RECORDED: u32 = 2;
/// A flag that is always set. Modules older than protocol 18 report the calls that they reject only if they
/// see this flag ([`CallRecord::refusal`](crate::CallRecord::refusal)).
pub const ACCEPTS_REFUSALS: u32 = 4;
/// The flag that is set if the fault plans affect only the functions in [`FUNCTION_WORDS`]. Clients can then
/// skip the notification for all other functions.
pub const LISTS_FUNCTIONS: u32 = 8;

/// The increment that the daemon adds to the flags word for each new fault plan, so that clients notice it.
pub const NEXT_PLAN: u32 = 1 << 8;

/// Returns the position of a function in the bitmap, as the index of a word and a bit mask.
///
/// The position comes from the FNV-1a hash of the function's name, so that all versions of the module and the
/// daemon agree on it. A collision is harmless: clients would only send more notifications than necessary.
pub fn function_bit(function: Function) -> (usize, u32) {
    let hash = fnv1a(function.name());
    let word = (hash / u32::BITS) as usize % FUNCTION_WORDS.len();
    (FUNCTION_WORDS.start + word, 1 << (hash % u32::BITS))
}

/// Computes the 32-bit FNV-1a hash of a string.
fn fnv1a(text: &str) -> u32 {
    const OFFSET_BASIS: u32 = 0x811c_9dc5;
    const PRIME: u32 = 0x0100_0193;

    text.bytes().fold(OFFSET_BASIS, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(PRIME))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn function_bits_stay_where_released_modules_read_them() {
        assert_eq!(function_bit(Function::C_Sign), (58, 1 << 18));
        assert_eq!(function_bit(Function::C_GenerateKeyPair), (61, 1 << 31));
    }
}
