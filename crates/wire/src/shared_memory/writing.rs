//! Writes messages, and wakes their reader.

use std::io::{self, Write};
use std::sync::atomic::Ordering;
use std::time::Instant;

use strongroom_os::shared_memory::{sleep_on, wake};

use super::memory::{CAPACITY, Word};
use super::{AWAKE, BY_SOCKET, FUTEX_SLEEP, SLEEPS_ON_FUTEX, SLEEPS_ON_SOCKET, SharedMemoryChannel};
use crate::Stream;

impl SharedMemoryChannel {
    /// Sends a message.
    ///
    /// # Errors
    ///
    /// `WouldBlock` if the other end doesn't read, `BrokenPipe` if it has gone, `InvalidData` if it claims to have
    /// read a message that wasn't sent, and those of `send(2)`. [`Self::was_taken`] then reports whether it has begun
    /// to read this message.
    pub fn write_all<'s>(&mut self, socket: impl Fn() -> Option<&'s Stream>, bytes: &[u8]) -> io::Result<()> {
        self.write(socket, [bytes, &[]], &[])
    }

    /// Sends a message that consists of two parts.
    ///
    /// # Errors
    ///
    /// As [`Self::write_all`].
    pub fn write_both<'s>(
        &mut self,
        socket: impl Fn() -> Option<&'s Stream>,
        first: &[u8],
        second: &[u8],
    ) -> io::Result<()> {
        self.write(socket, [first, second], &[])
    }

    /// Sends a message that consists of two parts, and its data for the data area.
    pub(super) fn write<'s>(
        &mut self,
        socket: impl Fn() -> Option<&'s Stream>,
        [first, second]: [&[u8]; 2],
        data: &[u8],
    ) -> io::Result<()> {
        let socket = || socket().ok_or(io::ErrorKind::BrokenPipe);
        let len = match u32::try_from(first.len() + second.len()) {
            Ok(0) => return Ok(()),
            Ok(len @ ..BY_SOCKET) => len,
            _ => return Err(io::ErrorKind::InvalidInput.into()),
        };
        self.wait_for_room(socket)?;
        self.put_data(data)?;
        if len as usize <= CAPACITY {
            self.memory.put(self.outbox, [first, second])?;
            return self.post(socket, len);
        }
        self.post(socket, len | BY_SOCKET)?;
        socket()?.write_both(first, second)
    }

    /// Announces a message. `len`: its length, with the flag [`BY_SOCKET`] if it isn't in the memory.
    fn post<'s>(
        &mut self,
        socket: impl Fn() -> Result<&'s Stream, io::ErrorKind>,
        len: u32,
    ) -> io::Result<()> {
        self.memory.word(self.outbox, Word::Len).store(len, Ordering::Relaxed);
        self.memory.word(self.outbox, Word::WakePolicy).store(self.wake_policy.to_word(), Ordering::Relaxed);
        self.posted = self.posted.wrapping_add(1);
        self.memory.word(self.outbox, Word::Posted).store(self.posted, Ordering::SeqCst);
        // Either this end sees the flag, or the other one sees the message after setting it.
        if self.memory.word(self.outbox, Word::Abandoned).load(Ordering::SeqCst) != 0 {
            self.memory.wipe_message(self.outbox, self.max_data());
        }
        self.wake_reader(socket)
    }

    fn wake_reader<'s>(&self, socket: impl Fn() -> Result<&'s Stream, io::ErrorKind>) -> io::Result<()> {
        let reader = self.memory.word(self.outbox, Word::Reader);
        match reader.load(Ordering::SeqCst) {
            SLEEPS_ON_FUTEX => wake(self.memory.word(self.outbox, Word::Posted)),
            SLEEPS_ON_SOCKET => {
                let claimed =
                    reader.compare_exchange(SLEEPS_ON_SOCKET, AWAKE, Ordering::SeqCst, Ordering::SeqCst);
                if claimed.is_ok() {
                    socket()?.write_all(&[0])?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Waits until the other end has read the last message. It has if both ends write in turns.
    fn wait_for_room<'s>(&self, socket: impl Fn() -> Result<&'s Stream, io::ErrorKind>) -> io::Result<()> {
        let freed = self.memory.word(self.outbox, Word::Freed);
        if freed.load(Ordering::Acquire) == self.posted {
            return Ok(());
        }
        let wants_room = self.memory.word(self.outbox, Word::WantsRoom);
        let begun = Instant::now();
        loop {
            wants_room.store(1, Ordering::SeqCst);
            let now = freed.load(Ordering::SeqCst);
            if now == self.posted {
                wants_room.store(0, Ordering::Relaxed);
                return Ok(());
            }
            // A client may write anything there. The node must not loop for it.
            if now != self.posted.wrapping_sub(1) {
                return Err(io::ErrorKind::InvalidData.into());
            }
            sleep_on(freed, now, FUTEX_SLEEP);
            if socket()?.is_over() {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            if self.write_timeout.is_some_and(|limit| begun.elapsed() >= limit) {
                return Err(io::ErrorKind::WouldBlock.into());
            }
        }
    }

    /// Wakes the other end, so that it notices the closed socket.
    pub fn hang_up(&self) {
        wake(self.memory.word(self.outbox, Word::Posted));
    }

    /// Reports whether the other end has begun to read the last message.
    pub fn was_taken(&self) -> bool {
        self.memory.word(self.outbox, Word::Taken).load(Ordering::Acquire) == self.posted
    }
}
