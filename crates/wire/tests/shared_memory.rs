//! Shared memory of a client and a node: messages, wake-ups, the end of a connection, and malicious ends.

use std::io::{self, Write};
use std::net::Shutdown;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use strongroom_wire::{CAPACITY, DATA_CAPACITY, Destination, SharedMemoryChannel, Stream, WakePolicy};
use vm_memory::{FileOffset, MmapRegion, VolatileMemory};

const LIMIT: Option<Duration> = Some(Duration::from_secs(10));
/// Longer than a reader sleeps on the futex.
const LONG: Duration = Duration::from_millis(20);

struct End {
    memory_channel: SharedMemoryChannel,
    socket: Stream,
    /// The memory, mapped by a process that had the descriptor before the client.
    memory: Arc<MmapRegion>,
}

impl End {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            if let Some(read) = self.try_read(buffer)? {
                return Ok(read);
            }
            self.wait(LIMIT)?;
        }
    }

    fn read_exact(&mut self, len: usize) -> Vec<u8> {
        let mut all = vec![0; len];
        let mut have = 0;
        while have < len {
            let read = self.read(&mut all[have..]).unwrap();
            assert!(read > 0, "the end, after {have} of {len} bytes");
            have += read;
        }
        all
    }

    fn try_read(&mut self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        self.memory_channel.try_read(|| Some(&self.socket), buffer)
    }

    fn wait(&mut self, limit: Option<Duration>) -> io::Result<()> {
        self.memory_channel.wait(|| Some(&self.socket), limit)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.memory_channel.write_all(|| Some(&self.socket), bytes)
    }
}

/// Creates a node's end and a client's.
fn ends() -> (End, End) {
    let (one, other) = UnixStream::pair().unwrap();
    let node = SharedMemoryChannel::create().unwrap();
    let memory = Arc::new(map(&node).unwrap());
    let client = SharedMemoryChannel::open(node.file().try_clone().unwrap()).unwrap();
    let node = End { memory_channel: node, socket: Stream::new(one), memory: Arc::clone(&memory) };
    (node, End { memory_channel: client, socket: Stream::new(other), memory })
}

fn map(memory_channel: &SharedMemoryChannel) -> io::Result<MmapRegion> {
    let file = memory_channel.file().try_clone()?;
    let len = file.metadata()?.len() as usize;
    MmapRegion::from_file(FileOffset::new(file, 0), len).map_err(io::Error::other)
}

/// Returns a control word of the buffer that the node reads, by its offset.
fn word(memory: &MmapRegion, at: usize) -> &AtomicU32 {
    memory.get_atomic_ref(at).unwrap()
}

const POSTED: usize = 0;
const LEN: usize = 4;
const WAKE_POLICY: usize = 12;
const DATA_LEN: usize = 16;
const READER: usize = 128;
const SLEEPS_ON_FUTEX: u32 = 1;
const SLEEPS_ON_SOCKET: u32 = 2;

/// Reports whether the memory has only zeros, except in the control words of both buffers.
fn is_wiped(memory: &MmapRegion) -> bool {
    let mut left = vec![0u8; memory.size()];
    memory.as_volatile_slice().copy_to(&mut left);
    for buffer in [0, 256 + CAPACITY] {
        left[buffer..buffer + 256].fill(0);
    }
    left == vec![0; memory.size()]
}

fn some(len: usize) -> Vec<u8> {
    (0..len).map(|at| (at % 251) as u8 + 1).collect()
}

#[test]
fn messages_of_all_lengths_pass_both_ways_and_are_wiped() {
    let (mut node, mut client) = ends();
    for len in [1, 2, 255, 256, 257, 5000, CAPACITY - 1, CAPACITY, CAPACITY + 1, 1 << 20] {
        let bytes = some(len);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                client.write(&bytes).unwrap();
                assert!(client.read_exact(len) == bytes, "{len}");
                assert!(client.memory_channel.was_taken());
            });
            assert!(node.read_exact(len) == bytes, "{len}");
            node.write(&bytes).unwrap();
        });
        assert!(is_wiped(&node.memory), "of {len}");
    }
    assert!(client.try_read(&mut [0; 9]).unwrap().is_none() && node.try_read(&mut [0; 9]).unwrap().is_none());
}

#[test]
fn data_passes_both_ways_in_the_data_area_and_is_wiped() {
    let (mut node, mut client) = ends();
    assert_eq!(client.memory_channel.max_payload_len(), 0);
    node.memory_channel.allow_data(usize::MAX);
    assert_eq!(client.memory_channel.max_payload_len(), DATA_CAPACITY);
    let pass = |from: &mut End, to: &mut End, data: &[u8]| {
        assert_eq!(from.memory_channel.max_payload_len(), DATA_CAPACITY);
        from.memory_channel.write_with_data(|| Some(&from.socket), b"frame", data).unwrap();
        assert_eq!(to.read_exact(5), b"frame");
        assert!(*to.memory_channel.take_data(None).unwrap().unwrap() == *data);
        assert!(to.memory_channel.take_data(None).unwrap().is_none());
    };
    for (request, answer) in [(1, 8193), (8192, 8191), (DATA_CAPACITY, 100_000)] {
        assert_eq!(node.memory_channel.max_payload_len(), 0, "the area is the client's until it sends data");
        pass(&mut client, &mut node, &some(request));
        pass(&mut node, &mut client, &some(answer));
        assert!(is_wiped(&node.memory), "of {request} and {answer}");
    }
    pass(&mut client, &mut node, &some(9000));
    node.write(b"error").unwrap();
    assert_eq!(client.read_exact(5), b"error");
    assert!(is_wiped(&node.memory), "an answer without data wipes the request's");

    for (room, filled) in [(8999, 0), (9000, 9000), (9001, 9000)] {
        pass(&mut client, &mut node, &some(10_000));
        node.memory_channel.write_with_data(|| Some(&node.socket), b"frame", &some(9000)).unwrap();
        client.read_exact(5);
        let mut buffer = vec![0; room];
        let destination = Destination::new(buffer.as_mut_slice().into());
        let rest = client.memory_channel.take_data(Some(&destination)).unwrap().unwrap();
        assert_eq!(destination.filled(), filled);
        assert!([&buffer[..filled], &rest].concat() == some(9000) && is_wiped(&node.memory));
        assert!(buffer[filled..].iter().all(|byte| *byte == 0));
    }

    client.write(b"next").unwrap();
    assert_eq!(node.read_exact(4), b"next");
    assert!(node.memory_channel.take_data(None).unwrap().is_none());
}

#[test]
fn late_answer_is_wiped() {
    for answers_first in [true, false] {
        let (mut node, mut client) = ends();
        node.memory_channel.allow_data(DATA_CAPACITY);
        client.memory_channel.write_with_data(|| Some(&client.socket), b"frame", &some(9000)).unwrap();
        node.read_exact(5);
        node.memory_channel.take_data(None).unwrap();
        if !answers_first {
            client.memory_channel.abandon();
        }
        node.memory_channel.write_with_data(|| Some(&node.socket), b"plaintext", &some(8000)).unwrap();
        if answers_first {
            client.memory_channel.abandon();
        }
        assert!(is_wiped(&node.memory), "{answers_first}");
    }
}

#[test]
fn only_the_node_wipes_an_unread_request_on_drop() {
    let (mut node, mut client) = ends();
    node.memory_channel.allow_data(DATA_CAPACITY);
    client.memory_channel.write_with_data(|| Some(&client.socket), b"password", &some(9000)).unwrap();
    let memory = Arc::clone(&node.memory);
    drop(client);
    assert!(!is_wiped(&memory), "a forked child would destroy its parent's request");
    drop(node);
    assert!(is_wiped(&memory));
}

#[test]
fn more_data_than_the_node_allows_is_refused() {
    for (allowed, len) in
        [(0, 1), (10_000, 10_001), (usize::MAX, DATA_CAPACITY as u32 + 1), (usize::MAX, u32::MAX)]
    {
        let (mut node, client) = ends();
        node.memory_channel.allow_data(allowed);
        for (at, value) in [(LEN, 5), (DATA_LEN, len), (POSTED, 1)] {
            word(&client.memory, at).store(value, Ordering::Relaxed);
        }
        assert_eq!(node.read(&mut [0; 9]).unwrap_err().kind(), io::ErrorKind::InvalidData, "{len}");
        assert!(node.memory_channel.take_data(None).unwrap().is_none());
    }
}

/// A process may close a descriptor and go on writing to its number, which the memory has now.
#[test]
fn writing_to_the_descriptor_fails() {
    let (mut node, mut client) = ends();
    for end in [&node, &client] {
        let mut file = end.memory_channel.file().try_clone().unwrap();
        assert_eq!(file.write(b"a warning").unwrap_err().kind(), io::ErrorKind::PermissionDenied);
        assert!(map(&end.memory_channel).is_err());
    }
    client.write(&some(10)).unwrap();
    assert_eq!(node.read_exact(10), some(10));
}

#[test]
fn a_message_can_be_read_in_parts_and_frees_the_buffer_at_its_end() {
    let (mut node, mut client) = ends();
    client.memory_channel.set_write_timeout(Some(Duration::from_millis(30)));
    client.write(&some(10)).unwrap();
    assert!(!client.memory_channel.was_taken());
    let mut piece = [0; 4];
    assert_eq!(node.read(&mut piece).unwrap(), 4);
    assert_eq!(piece, [1, 2, 3, 4]);
    assert!(client.memory_channel.was_taken(), "the node has begun to read");
    assert_eq!(
        client.write(&[9]).unwrap_err().kind(),
        io::ErrorKind::WouldBlock,
        "the buffer still has the message"
    );
    assert_eq!(node.read_exact(6), [5, 6, 7, 8, 9, 10]);
    client.write(&[9]).unwrap();
    assert_eq!(node.read_exact(1), [9]);
}

#[test]
fn sleeping_readers_are_woken_and_no_wake_byte_remains() {
    let (mut node, mut client) = ends();
    // Around the time at which a reader changes from the futex to the socket.
    let pauses = [0, 1, 3000, 4800, 4900, 4950, 5000, 5050, 5100, 5200, 6000, 20_000];
    let rounds = 12;
    let begun = Instant::now();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for (round, pause) in (0..rounds).flat_map(|round| pauses.map(|pause| (round, pause))) {
                let bytes = some(1 + round * 7);
                assert_eq!(node.read_exact(bytes.len()), bytes);
                if round % 2 == 0 {
                    std::thread::sleep(Duration::from_micros(pause));
                }
                node.write(&bytes).unwrap();
            }
        });
        for (round, pause) in (0..rounds).flat_map(|round| pauses.map(|pause| (round, pause))) {
            std::thread::sleep(Duration::from_micros(pause));
            client.memory_channel.set_wake_policy(if round % 3 == 0 {
                WakePolicy::NearWaker
            } else {
                WakePolicy::Anywhere
            });
            let bytes = some(1 + round * 7);
            client.write(&bytes).unwrap();
            assert_eq!(client.read_exact(bytes.len()), bytes);
        }
    });
    assert!(begun.elapsed() < Duration::from_secs(8), "a reader was woken late: {:?}", begun.elapsed());
    assert!(
        !client.socket.is_closed_or_readable() && !node.socket.is_closed_or_readable(),
        "a wake byte remains"
    );
}

#[test]
fn client_sets_wake_policy_and_unknown_means_default() {
    let (mut node, mut client) = ends();
    for wake_policy in [WakePolicy::NearWaker, WakePolicy::Anywhere, WakePolicy::NearWaker] {
        client.memory_channel.set_wake_policy(wake_policy);
        client.write(b"request").unwrap();
        assert_eq!(node.read_exact(7), b"request");
        assert_eq!(node.memory_channel.wake_policy(), wake_policy);
        node.write(b"answer").unwrap();
        assert_eq!(client.read_exact(6), b"answer");
        assert_eq!(client.memory_channel.wake_policy(), wake_policy);
    }
    let memory = Arc::clone(&client.memory);
    client.write(b"x").unwrap();
    word(&memory, WAKE_POLICY).store(70_000, Ordering::Relaxed);
    assert_eq!(node.read_exact(1), b"x");
    assert_eq!(node.memory_channel.wake_policy(), WakePolicy::Anywhere);
}

#[test]
fn a_reader_near_its_waker_sleeps_on_the_socket_only() {
    let (mut node, mut client) = ends();
    client.memory_channel.set_wake_policy(WakePolicy::NearWaker);
    client.write(b"request").unwrap();
    assert_eq!(node.read_exact(7), b"request");
    let memory = Arc::clone(&client.memory);
    std::thread::scope(|scope| {
        scope.spawn(|| assert_eq!(node.read_exact(4), b"next"));
        let begun = Instant::now();
        while word(&memory, READER).load(Ordering::SeqCst) != SLEEPS_ON_SOCKET {
            assert_ne!(word(&memory, READER).load(Ordering::SeqCst), SLEEPS_ON_FUTEX);
            assert!(begun.elapsed() < Duration::from_secs(10));
        }
        client.write(b"next").unwrap();
    });
    assert!(
        !client.socket.is_closed_or_readable() && !node.socket.is_closed_or_readable(),
        "a wake byte remains"
    );
}

#[test]
fn waiting_ends_at_the_limit() {
    let (mut node, mut client) = ends();
    for limit in [Duration::ZERO, Duration::from_millis(2), LONG] {
        let begun = Instant::now();
        assert_eq!(client.wait(Some(limit)).unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert!(begun.elapsed() >= limit && begun.elapsed() < limit + Duration::from_secs(5));
    }
    node.write(b"x").unwrap();
    client.wait(None).unwrap();
    assert_eq!(client.read_exact(1), b"x");
}

#[test]
fn after_the_end_the_writer_knows_whether_its_last_message_was_read() {
    for taken in [false, true] {
        for pause in [Duration::ZERO, LONG] {
            let (mut node, mut client) = ends();
            client.write(b"request").unwrap();
            if taken {
                assert_eq!(node.read(&mut [0; 3]).unwrap(), 3);
            }
            std::thread::scope(|scope| {
                scope.spawn(move || {
                    std::thread::sleep(pause);
                    node.memory_channel.wake_peer_after_close();
                    drop(node);
                });
                let end = client.read(&mut [0; 9]);
                match taken {
                    true => assert_eq!(end.unwrap(), 0),
                    false => assert_eq!(end.unwrap_err().kind(), io::ErrorKind::ConnectionReset),
                }
            });
            assert!(client.write(b"another").is_err(), "the node has gone");
        }
    }
}

#[test]
fn messages_sent_before_the_end_are_read() {
    let (mut node, mut client) = ends();
    client.write(b"request").unwrap();
    assert_eq!(node.read_exact(7), b"request");
    node.write(b"answer").unwrap();
    drop(node);
    std::thread::sleep(LONG);
    assert_eq!(client.read_exact(6), b"answer");
    assert_eq!(client.read(&mut [0; 9]).unwrap(), 0);
}

#[test]
fn shutting_the_socket_down_ends_reading() {
    let (mut node, mut client) = ends();
    std::thread::scope(|scope| {
        let socket = node.socket.as_fd().try_clone_to_owned().unwrap();
        scope.spawn(move || {
            std::thread::sleep(LONG);
            UnixStream::from(socket).shutdown(Shutdown::Read).unwrap();
        });
        assert_eq!(node.read(&mut [0; 9]).unwrap(), 0);
    });
    drop(node);
    // The client may notice it when it writes or when it waits. In both cases the message wasn't read.
    if client.write(b"request").is_ok() {
        assert_eq!(client.read(&mut [0; 9]).unwrap_err().kind(), io::ErrorKind::ConnectionReset);
    }
    assert!(!client.memory_channel.was_taken());
}

#[test]
fn a_replaced_descriptor_ends_the_connection() {
    let (_node, mut client) = ends();
    let End { memory_channel, .. } = &mut client;
    memory_channel.wait(|| None, LIMIT).unwrap();
    assert_eq!(memory_channel.try_read(|| None, &mut [0; 9]).unwrap(), Some(0));
}

#[test]
fn malformed_messages_are_refused() {
    for (posted, len) in [(1, 0), (1, CAPACITY as u32 + 1), (1, 1 << 31), (2, 5), (u32::MAX, 5)] {
        let (mut node, client) = ends();
        let memory = Arc::clone(&client.memory);
        word(&memory, LEN).store(len, Ordering::Relaxed);
        word(&memory, POSTED).store(posted, Ordering::Relaxed);
        let error = node.read(&mut [0; 9]).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData, "{posted} {len}");
    }
}

#[test]
fn a_malicious_client_harms_only_its_own_connection() {
    // A message that is announced for the socket and doesn't come.
    let (mut node, client) = ends();
    let memory = Arc::clone(&client.memory);
    word(&memory, LEN).store(1 << 31 | 100, Ordering::Relaxed);
    word(&memory, POSTED).store(1, Ordering::Relaxed);
    assert!(node.try_read(&mut [0; 9]).unwrap().is_none());
    assert_eq!(node.wait(Some(LONG)).unwrap_err().kind(), io::ErrorKind::TimedOut);
    drop(client);
    assert_eq!(node.read(&mut [0; 9]).unwrap(), 0);

    // A wake byte that is announced and doesn't come.
    let (mut node, client) = ends();
    let memory = Arc::clone(&client.memory);
    std::thread::scope(|scope| {
        let waits = scope.spawn(|| node.wait(Some(Duration::from_millis(100))));
        while word(&memory, READER).load(Ordering::Relaxed) != SLEEPS_ON_SOCKET {
            std::thread::sleep(Duration::from_millis(1));
        }
        word(&memory, READER).store(7, Ordering::Relaxed);
        assert_eq!(waits.join().unwrap().unwrap_err().kind(), io::ErrorKind::TimedOut);
    });

    // Bytes on the socket that weren't announced.
    let (mut node, mut client) = ends();
    client.socket.write_all(b"hello").unwrap();
    node.wait(LIMIT).unwrap();
    assert_eq!(node.try_read(&mut [0; 9]).unwrap(), Some(0), "the connection ends");

    // A message that the client never reads, before and after it has gone.
    let (mut node, client) = ends();
    node.memory_channel.set_write_timeout(Some(LONG));
    node.write(b"one").unwrap();
    assert_eq!(node.write(b"two").unwrap_err().kind(), io::ErrorKind::WouldBlock);
    node.memory_channel.set_write_timeout(None);
    drop(client);
    assert_eq!(node.write(b"two").unwrap_err().kind(), io::ErrorKind::BrokenPipe);
}

#[test]
fn the_size_of_the_memory_cannot_change() {
    let (node, client) = ends();
    for end in [&node, &client] {
        assert!(end.memory_channel.file().set_len(0).is_err());
        assert!(end.memory_channel.file().set_len(1 << 30).is_err());
    }
}
