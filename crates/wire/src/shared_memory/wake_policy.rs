//! The choice between sleeping on a futex and sleeping on the socket.

/// The way in which a thread sleeps while it waits for a message in the shared memory.
///
/// A *caller* is a thread of the client with a request in flight. With a single caller, or with more callers
/// than cores, both sides sleep on a futex, which has the cheapest wake-up. The woken thread then runs on any
/// free core.
///
/// With several callers but no more callers than cores, both sides sleep on the socket. The scheduler expects
/// a thread that writes to a socket to sleep next, so it runs the woken thread on the waker's core. The woken
/// thread thus doesn't take a core from another caller.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WakePolicy {
    /// Sleep on the futex, and wake up on any free core.
    #[default]
    Anywhere,
    /// Sleep on the socket, and wake up on the waker's core.
    NearWaker,
}

impl WakePolicy {
    /// Encodes the policy for its control word in the shared memory.
    pub(super) const fn to_word(self) -> u32 {
        match self {
            Self::Anywhere => 0,
            Self::NearWaker => 1,
        }
    }

    /// Decodes the control word that the peer has written. An unknown value selects the default policy.
    pub(super) const fn from_word(word: u32) -> Self {
        match word {
            1 => Self::NearWaker,
            _ => Self::Anywhere,
        }
    }
}
