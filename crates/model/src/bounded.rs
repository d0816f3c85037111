//! Deserializes lists of bounded length.
//!
//! An element can take one byte in a message but 50 in memory, and unauthenticated peers can send messages.
//! Without a bound, a peer could exhaust the receiver's memory.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{Deserialize, Deserializer, Error, SeqAccess, Visitor};

/// The maximum number of elements to reserve memory for in advance, whatever length the message declares.
const MAX_PREALLOCATED: usize = 16;

/// Reads a list of at most `N` elements, for `#[serde(deserialize_with)]`.
///
/// # Errors
///
/// Fails if an element can't be decoded, or as soon as the list turns out to have more than `N` elements.
pub fn at_most<'de, const N: usize, T, D>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    T: Deserialize<'de>,
    D: Deserializer<'de>,
{
    struct AtMost<T, const N: usize>(PhantomData<T>);

    impl<'de, T: Deserialize<'de>, const N: usize> Visitor<'de> for AtMost<T, N> {
        type Value = Vec<T>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "at most {N} elements")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Vec<T>, A::Error> {
            let declared_len = elements.size_hint().unwrap_or(0);
            if declared_len > N {
                return Err(A::Error::invalid_length(declared_len, &self));
            }

            let mut list = Vec::with_capacity(declared_len.min(MAX_PREALLOCATED));
            while let Some(element) = elements.next_element()? {
                // Not every format declares a length in advance, so the bound is also checked here.
                if list.len() == N {
                    return Err(A::Error::invalid_length(N + 1, &self));
                }
                list.push(element);
            }

            Ok(list)
        }
    }

    deserializer.deserialize_seq(AtMost::<T, N>(PhantomData))
}
