//! A file through which a daemon tells all local clients at once that it wants to know about their calls.
//!
//! Clients look at it before each call of a PKCS#11 function, so it's memory that they share, not a message.

use std::ops::Range;

/// The name of the file, beside the sockets of the nodes.
pub const WATCH_FILE: &str = "watch";

/// The index of the word with the flags below, and from [`NEXT_PLAN`] on the number of plans so far.
pub const FLAGS_WORD: usize = 0;
/// The index of the word that counts the removals of tokens. When it changes, modules send
/// [`Request::LastRemoval`](crate::Request::LastRemoval). The count continues after the daemon's restart.
pub const REMOVALS_WORD: usize = 1;
/// The indexes of the words that list functions, if [`LISTS_FUNCTIONS`] is set. See [`function_bit`].
pub const FUNCTION_WORDS: Range<usize> = 2..66;

/// A cluster of the daemon has a fault plan: clients announce calls ([`Request::Announce`](crate::Request::Announce)).
pub const HAS_PLAN: u32 = 1;
/// Calls are recorded: clients report them ([`Request::Record`](crate::Request::Record)).
pub const IS_RECORDED: u32 = 2;
/// Always set. Modules from before protocol 18 report the calls that they refuse only if they see this flag
/// ([`CallRecord::refusal`](crate::CallRecord::refusal)).
pub const ACCEPTS_REFUSALS: u32 = 4;
/// The plans affect only the functions in [`FUNCTION_WORDS`], so clients needn't announce other calls.
pub const LISTS_FUNCTIONS: u32 = 8;

/// Added to the flags with each plan, so that clients notice a new one.
pub const NEXT_PLAN: u32 = 1 << 8;

/// Returns the index of the word that lists a function, and the mask of the function's bit.
///
/// The position comes from the FNV-1a hash of the name, so that all versions of module and daemon agree on
/// it. If two names had the same bit, clients would only announce more calls than necessary.
pub fn function_bit(name: &str) -> (usize, u32) {
    let hash =
        name.bytes().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    let word = (hash / u32::BITS) as usize % FUNCTION_WORDS.len();
    (FUNCTION_WORDS.start + word, 1 << (hash % u32::BITS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn function_bits_stay_where_released_modules_read_them() {
        assert_eq!(function_bit("C_Sign"), (58, 1 << 18));
        assert_eq!(function_bit("C_GenerateKeyPair"), (61, 1 << 31));
    }
}
