//! Random numbers. They come from a node, for short ones several at a time ([`RandomBlock`]).

use std::sync::Mutex;
use std::time::{Duration, Instant};

use strongroom_client::Route;
use strongroom_model::{Blob, Result, limits};
use strongroom_wire::{Request, UnexpectedResponse};

use super::{Nodes, stream};
use crate::abi::{InBytes, OutBuffer};
use crate::session::Session;
use crate::sync::lock;

/// The bytes in a block. A node can still answer a request for so many in a batch.
const BLOCK: usize = 4 * 1024;
/// The most bytes that a call takes from a block.
const SHORT: usize = BLOCK / 8;
/// How long a block may be used. An application that calls after a node has failed, or after `strongroom fault` has
/// returned, must notice the failure.
const LIFETIME: Duration = Duration::from_millis(1);

/// `C_SeedRandom`: accepts the seed and ignores it, since nodes take random numbers from their operating system. An
/// error would make some applications use a weaker generator of their own.
pub(crate) fn seed_random(seed: InBytes<'_>) -> Result<()> {
    seed.bytes().map(|_| ())
}

/// `C_GenerateRandom`.
pub(crate) fn generate_random(session: &Session, room: OutBuffer) -> Result<()> {
    random(session, &session.random, &room)
}

fn random(nodes: &dyn Nodes, block: &Mutex<RandomBlock>, room: &OutBuffer) -> Result<()> {
    let len = room.len()?;
    if (1..=SHORT).contains(&len) {
        let Some(wanted) = lock(block).fill(room, len, Instant::now())? else { return Ok(()) };
        // Other threads don't wait for this request: the block isn't locked meanwhile.
        let mut received =
            RandomBlock { bytes: random_bytes(nodes, wanted)?, received: Some(Instant::now()) };
        received.give(room, len)?;
        *lock(block) = received;
        return Ok(());
    }
    let mut done = 0;
    while done < len {
        let part = (len - done).min(limits::MAX_RANDOM);
        room.put(done, &random_bytes(nodes, part)?)?;
        done += part;
    }
    Ok(())
}

/// Returns random bytes from a node, at most [`limits::MAX_RANDOM`].
pub(super) fn random_bytes(nodes: &dyn Nodes, len: usize) -> Result<Blob> {
    let bytes = stream::bytes(nodes.call(Route::Any, &Request::Random { len: len as u32 })?)?;
    if bytes.len() == len { Ok(bytes) } else { Err(UnexpectedResponse.into()) }
}

/// Random bytes that a node sent before the application asked for them.
///
/// Each session has its own, so threads with different sessions don't wait for each other. Each byte is wiped as soon
/// as the application has it. A forked child begins without a block, so it never returns the same bytes as its parent.
#[derive(Default)]
pub(crate) struct RandomBlock {
    bytes: Blob,
    /// When a node last sent random bytes for this session.
    received: Option<Instant>,
}

impl RandomBlock {
    /// Fills the application's buffer of `len` bytes. If the block has too few, returns how many to ask a node for: a
    /// whole block only if the application has just asked for some, and so will probably go on.
    fn fill(&mut self, room: &OutBuffer, len: usize, now: Instant) -> Result<Option<usize>> {
        if self.received.is_none_or(|received| now.saturating_duration_since(received) >= LIFETIME) {
            self.bytes.truncate(0);
            return Ok(Some(len));
        }
        if self.bytes.len() < len {
            return Ok(Some(BLOCK));
        }
        self.give(room, len).map(|()| None)
    }

    /// Moves the last `len` bytes to the application's buffer.
    fn give(&mut self, room: &OutBuffer, len: usize) -> Result<()> {
        let left = self.bytes.len() - len;
        room.put(0, &self.bytes[left..])?;
        self.bytes.truncate(left);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use strongroom_client::NodeResponse;
    use strongroom_model::{Attributes, Handle, NodeId, ObjectInfo, ReturnCode};
    use strongroom_wire::{Destination, Response};

    use super::*;

    fn room(buffer: &mut [u8]) -> OutBuffer {
        // SAFETY: the tests use it only while the buffer exists.
        unsafe { OutBuffer::new(buffer.as_mut_ptr(), crate::abi::ulong(buffer.len())) }
    }

    fn block(begun: Instant) -> RandomBlock {
        let bytes: Vec<u8> = (0..BLOCK).map(|at| (at / 32) as u8 + 1).collect();
        RandomBlock { bytes: Blob::from(bytes), received: Some(begun) }
    }

    #[test]
    fn no_byte_is_given_twice_and_given_ones_are_wiped() {
        let begun = Instant::now();
        let mut block = block(begun);
        let mut seen = HashSet::new();
        for call in 1..=BLOCK / 32 {
            let mut buffer = [0; 32];
            assert_eq!(block.fill(&room(&mut buffer), 32, begun).unwrap(), None);
            assert!(buffer[0] != 0 && seen.insert(buffer), "call {call}");
            assert_eq!(block.bytes.len(), BLOCK - 32 * call);
        }
        assert_eq!(block.fill(&room(&mut [0; 32]), 32, begun).unwrap(), Some(BLOCK));
    }

    #[test]
    fn a_block_is_thrown_away_after_its_lifetime() {
        let begun = Instant::now();
        let mut block = block(begun);
        let mut buffer = [0; 32];
        let just_before = begun + LIFETIME - Duration::from_nanos(1);
        assert_eq!(block.fill(&room(&mut buffer), 32, just_before).unwrap(), None);
        assert_eq!(block.fill(&room(&mut buffer), 32, begun + LIFETIME).unwrap(), Some(32));
        assert!(block.bytes.is_empty());
    }

    /// A cluster whose nodes can fail.
    #[derive(Default)]
    struct Fallible {
        asked: Mutex<Vec<u32>>,
        fails: AtomicBool,
    }

    impl Nodes for Fallible {
        fn key(&self, _: Handle) -> Result<Arc<ObjectInfo>> {
            unreachable!("random numbers need no key")
        }

        fn fetch_key(&self, handle: Handle) -> Result<Arc<ObjectInfo>> {
            self.key(handle)
        }

        fn is_authenticated_for(&self, _: Handle) -> bool {
            unreachable!("random numbers need no login")
        }

        fn create_objects(&self, _: &[&Attributes], _: &[Handle], _: &Request) -> Result<Response> {
            unreachable!("random numbers are no objects")
        }

        fn send(
            &self,
            _: Route,
            request: &Request,
            _: &[u8],
            _: Option<&Destination<'_>>,
        ) -> Result<NodeResponse> {
            let Request::Random { len } = request else { panic!("{request:?}") };
            lock(&self.asked).push(*len);
            if self.fails.load(Ordering::Relaxed) {
                return Err(ReturnCode::DEVICE_ERROR.into());
            }
            let response = Response::Bytes(strongroom_crypto::random::blob(*len as usize));
            Ok(NodeResponse { node: NodeId(0), response })
        }
    }

    #[test]
    fn single_calls_ask_a_node_for_their_own_bytes_and_see_its_failure() {
        let (nodes, block) = (Fallible::default(), Mutex::default());
        for len in [32, SHORT, SHORT + 1, 100_000] {
            let mut buffer = vec![0; len];
            random(&nodes, &block, &room(&mut buffer)).unwrap();
            assert_ne!(buffer[len - 16..], [0; 16]);
            std::thread::sleep(LIFETIME);
        }
        assert_eq!(*lock(&nodes.asked), [32, SHORT as u32, SHORT as u32 + 1, 100_000]);
        nodes.fails.store(true, Ordering::Relaxed);
        let refused = random(&nodes, &block, &room(&mut [0; 32])).unwrap_err();
        assert_eq!(refused.code, ReturnCode::DEVICE_ERROR);
        assert_eq!(random(&nodes, &block, &room(&mut [])), Ok(()));
    }
}
