//! Memory that a client and a node on one machine share. Most messages go through it instead of the socket.
//!
//! The memory has one buffer for each direction. What one end writes at once, requests or answers, is a *message*.
//! The writer copies it into the buffer, increments [`Word::Posted`], and wakes the reader if it sleeps. The reader
//! copies the message out, wipes it, and frees the buffer. If a message is longer than [`CAPACITY`], the buffer has
//! only its length, and the content goes through the socket, which has larger buffers. Long data at the end of a message
//! can go through a third part of the memory (`data_area.rs`).
//!
//! The client decides how both ends sleep ([`WakePolicy`]), which affects their speed.
//!
//! The socket introduces the client, and the connection ends with it. Both ends use it only when they need to, since
//! the application may have closed the client's. A reader first sleeps on a futex for [`FUTEX_SLEEP`], which is the
//! cheapest way to be woken. Then it sleeps on the socket, where it notices if the other end has gone. The writer
//! wakes it there by sending one byte.
//!
//! Neither end trusts what the other writes. Each keeps the values that control its own actions in its own memory,
//! copies data before using it, and waits no longer than for a socket. The memory can't shrink, so reading it can't
//! fail.

mod data_area;
mod memory;
mod wake_policy;
mod writing;

use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::Duration;

use strongroom_os::descriptor::Identify;
use strongroom_os::files::Identity;
use strongroom_os::shared_memory::{seal, sleep_on, wake};

use data_area::DataArea;
pub use data_area::Destination;
use memory::{ANSWERS, BufferOffset, Memory, REQUESTS, Word};
pub use memory::{CAPACITY, DATA_CAPACITY};
pub use wake_policy::WakePolicy;

use crate::Stream;

/// A flag in a message's length: the content comes through the socket.
const BY_SOCKET: u32 = 1 << 31;
/// How long a reader sleeps on the futex, where it doesn't notice if the other end has gone.
const FUTEX_SLEEP: Duration = Duration::from_millis(5);

/// The reader's state, for the writer.
const AWAKE: u32 = 0;
const SLEEPS_ON_FUTEX: u32 = 1;
const SLEEPS_ON_SOCKET: u32 = 2;

/// The result of looking for a message.
enum Incoming {
    Message,
    Nothing,
    End,
}

/// One end of the shared memory.
#[derive(Debug)]
pub struct SharedMemoryChannel {
    memory: Memory,
    inbox: BufferOffset,
    outbox: BufferOffset,
    /// The number of received messages.
    received: u32,
    /// The number of sent messages.
    posted: u32,
    /// The unread part of the last message, in the buffer.
    unread: Range<usize>,
    /// The number of unread bytes that come through the socket.
    by_socket: usize,
    data_area: DataArea,
    wake_policy: WakePolicy,
    /// How long the other end may take to read.
    write_timeout: Option<Duration>,
    /// True if the other end has gone.
    closed: bool,
}

impl SharedMemoryChannel {
    /// Creates the memory and returns the node's end. The node sends its descriptor to the client.
    ///
    /// # Errors
    ///
    /// Those of `memfd_create(2)`, `ftruncate(2)` and `mmap(2)`.
    pub fn create() -> io::Result<Self> {
        Ok(Self::at_end(Memory::create()?, REQUESTS, ANSWERS))
    }

    /// Opens the client's end of a node's memory.
    ///
    /// # Errors
    ///
    /// Those of `mmap(2)`.
    pub fn open(file: File) -> io::Result<Self> {
        let memory = Memory::open(file)?;
        seal(memory.file());
        Ok(Self::at_end(memory, ANSWERS, REQUESTS))
    }

    fn at_end(memory: Memory, inbox: BufferOffset, outbox: BufferOffset) -> Self {
        Self {
            memory,
            inbox,
            outbox,
            received: 0,
            posted: 0,
            unread: 0..0,
            by_socket: 0,
            data_area: DataArea::default(),
            wake_policy: WakePolicy::default(),
            write_timeout: None,
            closed: false,
        }
    }

    /// Returns the file of the memory.
    pub fn file(&self) -> &File {
        self.memory.file()
    }

    /// Sets how long the other end may take to read a message before writing fails with `WouldBlock`; `None`: without limit.
    pub fn set_write_timeout(&mut self, limit: Option<Duration>) {
        self.write_timeout = limit;
    }

    /// Sets how both ends sleep from the next message on. Only the client calls this.
    pub fn set_wake_policy(&mut self, wake_policy: WakePolicy) {
        self.wake_policy = wake_policy;
    }

    /// Returns the current policy.
    pub fn wake_policy(&self) -> WakePolicy {
        self.wake_policy
    }

    /// Reads without waiting. Returns `None` if no data has come, and 0 at the end of the connection.
    ///
    /// # Errors
    ///
    /// `ConnectionReset` if the other end has gone without reading the last message, `InvalidData` for a malformed
    /// message, and those of `recv(2)`.
    pub fn try_read<'s>(
        &mut self,
        socket: impl Fn() -> Option<&'s Stream>,
        buffer: &mut [u8],
    ) -> io::Result<Option<usize>> {
        if self.by_socket == 0 && self.unread.is_empty() {
            match self.begin_message()? {
                Incoming::Message => {}
                Incoming::Nothing => return Ok(None),
                Incoming::End => return Ok(Some(0)),
            }
        }
        if self.by_socket > 0 {
            return Ok(self.read_from(socket(), buffer));
        }
        let len = buffer.len().min(self.unread.len());
        let part = self.unread.start..self.unread.start + len;
        self.memory.take(self.inbox, part, &mut buffer[..len])?;
        self.unread.start += len;
        if self.unread.is_empty() {
            self.free();
        }
        Ok(Some(len))
    }

    fn read_from(&mut self, socket: Option<&Stream>, buffer: &mut [u8]) -> Option<usize> {
        let len = buffer.len().min(self.by_socket);
        let Some(socket) = socket else { return Some(0) };
        // An error is the end of the connection. The other end has read the last message, since this is its answer.
        let read = socket.try_read(&mut buffer[..len]).unwrap_or(Some(0))?;
        self.by_socket -= read;
        Some(read)
    }

    fn begin_message(&mut self) -> io::Result<Incoming> {
        match (self.closed, self.has_message()) {
            (true, _) if self.was_taken() => return Ok(Incoming::End),
            (true, _) => return Err(io::ErrorKind::ConnectionReset.into()),
            (false, false) => return Ok(Incoming::Nothing),
            (false, true) => {}
        }
        let [posted, len, data_len, wake_policy] = [Word::Posted, Word::Len, Word::DataLen, Word::WakePolicy]
            .map(|word| self.memory.word(self.inbox, word).load(Ordering::Acquire));
        self.received = self.received.wrapping_add(1);
        self.wake_policy = WakePolicy::of_word(wake_policy);
        let by_socket = len & BY_SOCKET != 0;
        let size = (len & !BY_SOCKET) as usize;
        let fits = (by_socket || size <= CAPACITY) && self.expect_data(data_len as usize);
        if posted != self.received || size == 0 || !fits {
            let message = "the message in the shared memory is malformed";
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        self.memory.word(self.inbox, Word::Taken).store(self.received, Ordering::Release);
        if by_socket {
            self.by_socket = size;
            self.free();
        } else {
            self.unread = 0..size;
        }
        Ok(Incoming::Message)
    }

    /// Waits until there is data to read, the other end has gone, or `limit` has passed.
    ///
    /// # Errors
    ///
    /// `TimedOut`, and those of `poll(2)`.
    pub fn wait<'s>(
        &mut self,
        socket: impl Fn() -> Option<&'s Stream>,
        limit: Option<Duration>,
    ) -> io::Result<()> {
        let readable = |left| match socket() {
            Some(socket) => socket.wait_readable(left),
            None => Ok(()),
        };
        if self.by_socket > 0 {
            return readable(limit);
        }
        if self.closed || !self.unread.is_empty() || self.has_message() {
            return Ok(());
        }
        let reader = self.memory.word(self.inbox, Word::Reader);
        let mut slept = Duration::ZERO;
        if self.wake_policy != WakePolicy::NearWaker {
            slept = limit.map_or(FUTEX_SLEEP, |limit| limit.min(FUTEX_SLEEP));
            reader.store(SLEEPS_ON_FUTEX, Ordering::SeqCst);
            sleep_on(self.memory.word(self.inbox, Word::Posted), self.received, slept);
            if self.has_message() {
                reader.store(AWAKE, Ordering::Relaxed);
                return Ok(());
            }
        }
        reader.store(SLEEPS_ON_SOCKET, Ordering::SeqCst);
        let left = limit.map(|limit| limit.saturating_sub(slept));
        let waited = if self.has_message() { Ok(()) } else { readable(left) };
        let got_wake_byte =
            reader.compare_exchange(SLEEPS_ON_SOCKET, AWAKE, Ordering::SeqCst, Ordering::SeqCst).is_err();
        if got_wake_byte {
            return self.read_wake_byte(socket(), limit);
        }
        waited?;
        // The socket has something else than a wake byte: the end of the connection.
        self.closed = !self.has_message();
        Ok(())
    }

    /// Reads the byte with which the writer wakes this end. It may take a moment to come.
    fn read_wake_byte(&mut self, socket: Option<&Stream>, limit: Option<Duration>) -> io::Result<()> {
        let Some(socket) = socket else {
            self.closed = true;
            return Ok(());
        };
        loop {
            match socket.try_read(&mut [0]) {
                Ok(Some(1)) => return Ok(()),
                Ok(None) => socket.wait_readable(limit)?,
                // The writer has gone before it sent the byte. It then counts the message as not sent.
                Ok(_) | Err(_) => {
                    self.closed = true;
                    return Ok(());
                }
            }
        }
    }

    /// Stops reading for good, after a timeout. An unread message is wiped, and the other end wipes later
    /// ones.
    pub fn abandon(&self) {
        self.memory.word(self.inbox, Word::Abandoned).store(1, Ordering::SeqCst);
        if self.has_message() || !self.unread.is_empty() {
            self.memory.wipe_message(self.inbox, self.max_data());
        }
    }

    fn free(&self) {
        self.memory.word(self.inbox, Word::Freed).store(self.received, Ordering::SeqCst);
        if self.memory.word(self.inbox, Word::WantsRoom).load(Ordering::SeqCst) != 0 {
            wake(self.memory.word(self.inbox, Word::Freed));
        }
    }

    fn has_message(&self) -> bool {
        self.memory.word(self.inbox, Word::Posted).load(Ordering::SeqCst) != self.received
    }
}

impl Drop for SharedMemoryChannel {
    /// The node's end wipes a request that it hasn't answered, because the client may keep the memory. The
    /// client's end wipes nothing: in a forked child, the messages are the parent's.
    fn drop(&mut self) {
        if self.inbox == REQUESTS {
            self.memory.wipe_message(REQUESTS, self.unanswered_data());
        }
    }
}

impl Identify for SharedMemoryChannel {
    fn identity(&self) -> io::Result<Identity> {
        self.file().identity()
    }
}
