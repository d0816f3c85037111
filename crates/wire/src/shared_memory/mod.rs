//! A transport through memory that a client and a node on the same machine share. Most messages use the
//! shared memory instead of the socket.
//!
//! The memory has one buffer for each direction, so one side's *outbox* is the other side's *inbox*. A
//! *message* is whatever one side writes at once, so it can contain several requests or replies. The writer
//! copies the message into the buffer, increments [`Word::Posted`], and wakes the reader if necessary. The
//! reader copies the message out, wipes it, and frees the buffer.
//!
//! A message longer than [`CAPACITY`] goes through the socket, which has larger buffers, and the shared
//! memory carries only its length. A long payload at the end of a message can go through a third part of the
//! memory (`data_area.rs`).
//!
//! The handshake takes place on the socket, and closing the socket ends the connection. Otherwise both sides
//! avoid the socket, since the application may have closed the client's descriptor.
//!
//! A reader first sleeps on a futex for [`FUTEX_TIMEOUT`], because a futex has the cheapest wake-up. After
//! that it sleeps on the socket, where it notices if the peer is gone, and the writer wakes it by sending one
//! *wake byte*. The client can make both sides skip the futex ([`WakePolicy`]), which affects only speed.
//!
//! Neither side trusts what the peer writes. Each side keeps its own state in private memory, copies data
//! before using it, and waits no longer than it would for a socket. The shared memory is sealed against
//! shrinking, so accessing it can't fault.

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
use memory::{BufferOffset, Memory, REPLIES, REQUESTS, Word};
pub use memory::{CAPACITY, DATA_CAPACITY};
pub use wake_policy::WakePolicy;

use crate::Stream;

/// The flag in [`Word::Len`] for a message whose content goes through the socket.
const BY_SOCKET: u32 = 1 << 31;
/// The maximum duration of one sleep on a futex. It's short, because a thread on a futex doesn't notice that
/// the peer is gone.
const FUTEX_TIMEOUT: Duration = Duration::from_millis(5);

// The values of `Word::Reader`, from which the writer learns how to wake the reader.
const AWAKE: u32 = 0;
const SLEEPS_ON_FUTEX: u32 = 1;
const SLEEPS_ON_SOCKET: u32 = 2;

/// The result of checking the inbox for a new message.
enum Incoming {
    Message,
    Nothing,
    /// The peer has closed the connection.
    End,
}

/// The client's or the node's side of a shared memory connection.
///
/// Methods that may need the connection's socket take a `socket` function. The function returns `None` if the
/// application has closed or replaced the socket's descriptor.
#[derive(Debug)]
pub struct SharedMemoryChannel {
    memory: Memory,
    inbox: BufferOffset,
    outbox: BufferOffset,
    /// The number of received messages.
    received: u32,
    /// The number of sent messages.
    posted: u32,
    /// The part of the current message that is still unread in the inbox.
    unread: Range<usize>,
    /// The number of bytes of the current message that are still to be read from the socket.
    unread_on_socket: usize,
    data_area: DataArea,
    wake_policy: WakePolicy,
    /// The maximum time that a write waits for the peer to read the previous message.
    write_timeout: Option<Duration>,
    /// Whether the peer has closed the connection.
    closed: bool,
}

impl SharedMemoryChannel {
    /// Creates the shared memory and returns the node's side. The node then sends [`Self::file`] to the
    /// client.
    ///
    /// # Errors
    ///
    /// Returns the errors of `memfd_create(2)`, `ftruncate(2)` and `mmap(2)`.
    pub fn create() -> io::Result<Self> {
        Ok(Self::new(Memory::create()?, REQUESTS, REPLIES))
    }

    /// Maps the shared memory that a node has sent, and returns the client's side.
    ///
    /// # Errors
    ///
    /// Returns the errors of `mmap(2)`.
    pub fn open(file: File) -> io::Result<Self> {
        let memory = Memory::open(file)?;
        // The application might write to this descriptor by mistake. Seal the memory, so that such a write
        // fails instead of corrupting messages.
        seal(memory.file());
        Ok(Self::new(memory, REPLIES, REQUESTS))
    }

    fn new(memory: Memory, inbox: BufferOffset, outbox: BufferOffset) -> Self {
        Self {
            memory,
            inbox,
            outbox,
            received: 0,
            posted: 0,
            unread: 0..0,
            unread_on_socket: 0,
            data_area: DataArea::default(),
            wake_policy: WakePolicy::default(),
            write_timeout: None,
            closed: false,
        }
    }

    /// Returns the file that backs the shared memory.
    pub fn file(&self) -> &File {
        self.memory.file()
    }

    /// Sets how long a write waits for the peer to read the previous message before it fails with
    /// `WouldBlock`. With `None`, a write waits indefinitely.
    pub fn set_write_timeout(&mut self, timeout: Option<Duration>) {
        self.write_timeout = timeout;
    }

    /// Sets how both sides sleep, starting with the next message. Only the client calls this.
    pub fn set_wake_policy(&mut self, wake_policy: WakePolicy) {
        self.wake_policy = wake_policy;
    }

    /// Returns the current wake policy. The node adopts the policy of each message that it receives.
    pub fn wake_policy(&self) -> WakePolicy {
        self.wake_policy
    }

    /// Reads without blocking. Returns `None` if no data is available, and `Some(0)` at the end of the
    /// connection.
    ///
    /// # Errors
    ///
    /// Returns `ConnectionReset` if the peer has closed the connection without reading the last message,
    /// `InvalidData` for a malformed message, and the errors of `recv(2)`.
    pub fn try_read<'s>(
        &mut self,
        socket: impl Fn() -> Option<&'s Stream>,
        buffer: &mut [u8],
    ) -> io::Result<Option<usize>> {
        if self.unread_on_socket == 0 && self.unread.is_empty() {
            match self.start_next_message()? {
                Incoming::Message => {}
                Incoming::Nothing => return Ok(None),
                Incoming::End => return Ok(Some(0)),
            }
        }

        if self.unread_on_socket > 0 {
            return Ok(self.read_from_socket(socket(), buffer));
        }

        let len = buffer.len().min(self.unread.len());
        let part = self.unread.start..self.unread.start + len;
        self.memory.take(self.inbox, part, &mut buffer[..len])?;
        self.unread.start += len;

        if self.unread.is_empty() {
            self.free_inbox();
        }
        Ok(Some(len))
    }

    /// Reads part of a message that was too long for the shared memory, without blocking.
    fn read_from_socket(&mut self, socket: Option<&Stream>, buffer: &mut [u8]) -> Option<usize> {
        let len = buffer.len().min(self.unread_on_socket);
        // Without its socket, the connection has ended.
        let Some(socket) = socket else { return Some(0) };

        // Report any error as a plain end of the connection. `ConnectionReset` would claim that the peer
        // never read our last message, but the peer is in the middle of replying to it.
        let read = socket.try_read(&mut buffer[..len]).unwrap_or(Some(0))?;
        self.unread_on_socket -= read;
        Some(read)
    }

    /// Checks the inbox for a new message. If there is one, validates its control words and marks it as
    /// taken.
    fn start_next_message(&mut self) -> io::Result<Incoming> {
        // Report a reset if the peer never read this side's last message, so that the caller can safely retry
        // it.
        if self.closed {
            return if self.was_taken() {
                Ok(Incoming::End)
            } else {
                Err(io::ErrorKind::ConnectionReset.into())
            };
        }
        if !self.has_message() {
            return Ok(Incoming::Nothing);
        }

        let [posted, len_and_flag, data_len, wake_policy] =
            [Word::Posted, Word::Len, Word::DataLen, Word::WakePolicy]
                .map(|word| self.memory.word(self.inbox, word).load(Ordering::Acquire));
        self.received = self.received.wrapping_add(1);
        self.wake_policy = WakePolicy::from_word(wake_policy);

        let is_on_socket = len_and_flag & BY_SOCKET != 0;
        let len = (len_and_flag & !BY_SOCKET) as usize;
        let fits = (is_on_socket || len <= CAPACITY) && self.try_accept_payload(data_len as usize);
        if posted != self.received || len == 0 || !fits {
            let message = "the message in the shared memory is malformed";
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }

        self.memory.word(self.inbox, Word::Taken).store(self.received, Ordering::Release);
        if is_on_socket {
            self.unread_on_socket = len;
            self.free_inbox();
        } else {
            self.unread = 0..len;
        }
        Ok(Incoming::Message)
    }

    /// Waits until there is data to read, the peer has closed the connection, or `timeout` has passed.
    ///
    /// # Errors
    ///
    /// Returns `TimedOut`, and the errors of `poll(2)`.
    pub fn wait<'s>(
        &mut self,
        socket: impl Fn() -> Option<&'s Stream>,
        timeout: Option<Duration>,
    ) -> io::Result<()> {
        if self.unread_on_socket > 0 {
            return wait_readable(socket(), timeout);
        }
        if self.closed || !self.unread.is_empty() || self.has_message() {
            return Ok(());
        }

        // Sleep briefly on the futex first. `WakePolicy::NearWaker` skips this and sleeps only on the socket.
        let reader_state = self.memory.word(self.inbox, Word::Reader);
        let mut slept = Duration::ZERO;
        if self.wake_policy != WakePolicy::NearWaker {
            slept = timeout.map_or(FUTEX_TIMEOUT, |timeout| timeout.min(FUTEX_TIMEOUT));
            reader_state.store(SLEEPS_ON_FUTEX, Ordering::SeqCst);
            sleep_on(self.memory.word(self.inbox, Word::Posted), self.received, slept);
            if self.has_message() {
                reader_state.store(AWAKE, Ordering::Relaxed);
                return Ok(());
            }
        }

        // Sleep on the socket for the remaining time, so that a closed connection ends the wait.
        reader_state.store(SLEEPS_ON_SOCKET, Ordering::SeqCst);
        let remaining = timeout.map(|timeout| timeout.saturating_sub(slept));
        let wait_result = if self.has_message() { Ok(()) } else { wait_readable(socket(), remaining) };

        // A writer that wakes this side sets `reader_state` to `AWAKE`, and sends one byte through the
        // socket. Consume that byte, because it would otherwise be mistaken for data or for a closed
        // connection.
        let was_woken_by_writer = reader_state
            .compare_exchange(SLEEPS_ON_SOCKET, AWAKE, Ordering::SeqCst, Ordering::SeqCst)
            .is_err();
        if was_woken_by_writer {
            return self.read_wake_byte(socket(), timeout);
        }

        // If the socket is readable without a wake byte or a message, the peer has closed the connection.
        wait_result?;
        self.closed = !self.has_message();
        Ok(())
    }

    /// Consumes the byte that the writer sends to wake this side. The byte may not have arrived yet.
    fn read_wake_byte(&mut self, socket: Option<&Stream>, timeout: Option<Duration>) -> io::Result<()> {
        let Some(socket) = socket else {
            self.closed = true;
            return Ok(());
        };

        loop {
            match socket.try_read(&mut [0]) {
                Ok(Some(1)) => return Ok(()),
                Ok(None) => socket.wait_readable(timeout)?,
                // The connection closed before the writer could send the byte. The writer then treats its
                // message as not sent, so this side must not process the message.
                Ok(_) | Err(_) => {
                    self.closed = true;
                    return Ok(());
                }
            }
        }
    }

    /// Stops reading permanently, after a timeout. Wipes any unread message, and makes the peer wipe the
    /// messages that it writes later.
    pub fn abandon(&self) {
        self.memory.word(self.inbox, Word::Abandoned).store(1, Ordering::SeqCst);
        if self.has_message() || !self.unread.is_empty() {
            self.memory.wipe_message(self.inbox, self.usable_data_len());
        }
    }

    /// Marks the inbox as free for the next message, and wakes a writer that is waiting for it.
    fn free_inbox(&self) {
        self.memory.word(self.inbox, Word::Freed).store(self.received, Ordering::SeqCst);
        if self.memory.word(self.inbox, Word::WriterWaiting).load(Ordering::SeqCst) != 0 {
            wake(self.memory.word(self.inbox, Word::Freed));
        }
    }

    fn has_message(&self) -> bool {
        self.memory.word(self.inbox, Word::Posted).load(Ordering::SeqCst) != self.received
    }

    /// Returns whether this is the node's side of the channel.
    fn is_node(&self) -> bool {
        self.inbox == REQUESTS
    }
}

impl Drop for SharedMemoryChannel {
    /// The node's side wipes any request that has no reply yet, because the client may keep the memory
    /// mapped. The client's side wipes nothing, because in a forked child the messages belong to the parent.
    fn drop(&mut self) {
        if self.is_node() {
            self.memory.wipe_message(REQUESTS, self.wipeable_data_len());
        }
    }
}

impl Identify for SharedMemoryChannel {
    fn identity(&self) -> io::Result<Identity> {
        self.file().identity()
    }
}

/// Waits until the socket is readable. Returns immediately if the application has taken over the descriptor,
/// which callers then treat as a closed connection.
fn wait_readable(socket: Option<&Stream>, timeout: Option<Duration>) -> io::Result<()> {
    match socket {
        Some(socket) => socket.wait_readable(timeout),
        None => Ok(()),
    }
}
