//! The writing half of a [`SharedMemoryChannel`]: posts messages, and wakes the reader.

use std::io::{self, Write};
use std::sync::atomic::Ordering;
use std::time::Instant;

use strongroom_os::shared_memory::{sleep_on, wake};

use super::memory::{CAPACITY, Word};
use super::{AWAKE, BY_SOCKET, FUTEX_TIMEOUT, SLEEPS_ON_FUTEX, SLEEPS_ON_SOCKET, SharedMemoryChannel};
use crate::Stream;

impl SharedMemoryChannel {
    /// Sends a message.
    ///
    /// `socket` returns the connection's socket, or `None` if the application has closed its descriptor. It
    /// is a function because that check needs a system call, and most messages don't use the socket.
    ///
    /// # Errors
    ///
    /// Returns `WouldBlock` if the peer doesn't read the previous message in time, `BrokenPipe` if the peer
    /// is gone, `InvalidData` if the peer claims to have read a message that wasn't sent, and the errors of
    /// `send(2)`. If [`Self::was_taken`] is false after an error, the peer hasn't started to read this
    /// message. A true result can refer to the previous message, if this one was never posted.
    pub fn write_all<'s>(&mut self, socket: impl Fn() -> Option<&'s Stream>, bytes: &[u8]) -> io::Result<()> {
        self.write(socket, [bytes, &[]], &[])
    }

    /// Sends the concatenation of two slices as one message.
    ///
    /// # Errors
    ///
    /// Fails in the same cases as [`Self::write_all`].
    pub fn write_both<'s>(
        &mut self,
        socket: impl Fn() -> Option<&'s Stream>,
        first: &[u8],
        second: &[u8],
    ) -> io::Result<()> {
        self.write(socket, [first, second], &[])
    }

    /// Sends one message that consists of `first`, `second` and `payload`.
    ///
    /// The first two go through the outbox. `payload` may be empty, and goes through the *data area*, a
    /// larger part of the shared memory (`data_area.rs`). If the first two are empty, nothing is sent.
    pub(super) fn write<'s>(
        &mut self,
        socket: impl Fn() -> Option<&'s Stream>,
        [first, second]: [&[u8]; 2],
        payload: &[u8],
    ) -> io::Result<()> {
        // The length shares its control word with the flag `BY_SOCKET`, so it must stay below that bit.
        let len = match u32::try_from(first.len() + second.len()) {
            Ok(0) => return Ok(()),
            Ok(len @ ..BY_SOCKET) => len,
            _ => return Err(io::ErrorKind::InvalidInput.into()),
        };

        self.wait_for_free_outbox(&socket)?;
        self.put_payload(payload)?;

        if len as usize <= CAPACITY {
            self.memory.put(self.outbox, [first, second])?;
            return self.post(&socket, len);
        }

        // The message is too long for the buffer. Post only its length, and send its content through the
        // socket.
        self.post(&socket, len | BY_SOCKET)?;
        socket().ok_or(io::ErrorKind::BrokenPipe)?.write_both(first, second)
    }

    /// Publishes a message to the reader. `len_and_flag` is the message's length, combined with [`BY_SOCKET`]
    /// if the content isn't in the shared memory.
    fn post<'s>(&mut self, socket: impl Fn() -> Option<&'s Stream>, len_and_flag: u32) -> io::Result<()> {
        self.memory.word(self.outbox, Word::Len).store(len_and_flag, Ordering::Relaxed);
        self.memory.word(self.outbox, Word::WakePolicy).store(self.wake_policy.to_word(), Ordering::Relaxed);
        self.posted = self.posted.wrapping_add(1);
        self.memory.word(self.outbox, Word::Posted).store(self.posted, Ordering::SeqCst);

        // A reader that has abandoned the channel won't wipe this message, so wipe it here. If the reader
        // abandons it concurrently, `SeqCst` ensures that either this load sees the flag, or the reader sees
        // the message.
        if self.memory.word(self.outbox, Word::Abandoned).load(Ordering::SeqCst) != 0 {
            self.memory.wipe_message(self.outbox, self.usable_data_len());
        }

        self.wake_reader(socket)
    }

    /// Wakes the reader through the futex or the socket, depending on where it sleeps.
    fn wake_reader<'s>(&self, socket: impl Fn() -> Option<&'s Stream>) -> io::Result<()> {
        let reader_state = self.memory.word(self.outbox, Word::Reader);
        match reader_state.load(Ordering::SeqCst) {
            SLEEPS_ON_FUTEX => wake(self.memory.word(self.outbox, Word::Posted)),
            SLEEPS_ON_SOCKET => {
                // Send a wake byte only if this exchange is what sets the state to `AWAKE`. Otherwise the
                // reader has woken up on its own, and doesn't expect the byte.
                let reset = reader_state.compare_exchange(
                    SLEEPS_ON_SOCKET,
                    AWAKE,
                    Ordering::SeqCst,
                    Ordering::SeqCst,
                );
                if reset.is_ok() {
                    socket().ok_or(io::ErrorKind::BrokenPipe)?.write_all(&[0])?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Waits until the peer has read the previous message. No wait is needed if requests and replies
    /// alternate.
    fn wait_for_free_outbox<'s>(&self, socket: impl Fn() -> Option<&'s Stream>) -> io::Result<()> {
        let freed = self.memory.word(self.outbox, Word::Freed);
        if freed.load(Ordering::Acquire) == self.posted {
            return Ok(());
        }

        let writer_waiting = self.memory.word(self.outbox, Word::WriterWaiting);
        let started = Instant::now();
        loop {
            writer_waiting.store(1, Ordering::SeqCst);
            let freed_count = freed.load(Ordering::SeqCst);
            if freed_count == self.posted {
                writer_waiting.store(0, Ordering::Relaxed);
                return Ok(());
            }

            // An honest reader is at most one message behind, so reject any other count. A hostile client
            // could otherwise keep changing the count, which would make the node spin in this loop.
            if freed_count != self.posted.wrapping_sub(1) {
                return Err(io::ErrorKind::InvalidData.into());
            }

            sleep_on(freed, freed_count, FUTEX_TIMEOUT);

            // The peer has nothing to send until it has received this message. A readable socket therefore
            // means that the peer has closed the connection.
            if socket().is_none_or(Stream::is_closed_or_readable) {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            if self.write_timeout.is_some_and(|timeout| started.elapsed() >= timeout) {
                return Err(io::ErrorKind::WouldBlock.into());
            }
        }
    }

    /// Wakes a peer that sleeps on the futex, so that it notices the closed socket without delay.
    pub fn wake_peer_after_close(&self) {
        wake(self.memory.word(self.outbox, Word::Posted));
    }

    /// Returns whether the peer has started to read the last message that this side sent.
    pub fn was_taken(&self) -> bool {
        self.memory.word(self.outbox, Word::Taken).load(Ordering::Acquire) == self.posted
    }
}
