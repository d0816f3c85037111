//! Random numbers, which come from a node of the cluster. Short outputs are served from a prefetched
//! [`RandomBlock`], which saves requests.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use strongroom_client::Route;
use strongroom_model::{Blob, Result, limits};
use strongroom_wire::{Request, UnexpectedResponse};

use super::{Nodes, stream};
use crate::abi::{InBytes, OutBuffer};
use crate::session::Session;
use crate::sync::lock;

/// The size of a prefetched block in bytes. A request of this size can still be batched with other requests.
const BLOCK_LEN: usize = 4 * 1024;
/// The longest output that is served from a prefetched block, in bytes.
const MAX_SHORT_LEN: usize = BLOCK_LEN / 8;
/// How long a prefetched block stays usable. A call that is served from the block can't notice that a node
/// has failed. The lifetime is short, so that a call after a failure, or after `strongroom fault` has
/// returned, contacts a node.
const BLOCK_LIFETIME: Duration = Duration::from_millis(1);

/// Implements `C_SeedRandom`, which accepts the seed and ignores it.
///
/// Nodes take their random numbers from the operating system. Returning an error instead would make some
/// applications fall back to a weaker generator of their own.
pub(crate) fn seed_random(seed: InBytes<'_>) -> Result<()> {
    seed.bytes().map(drop)
}

/// Implements `C_GenerateRandom`.
pub(crate) fn generate_random(session: &Session, buffer: OutBuffer) -> Result<()> {
    fill_random(session, &session.random, &buffer)
}

fn fill_random(nodes: &dyn Nodes, block: &Mutex<RandomBlock>, buffer: &OutBuffer) -> Result<()> {
    let len = buffer.checked_len()?;
    if (1..=MAX_SHORT_LEN).contains(&len) {
        return fill_from_block(nodes, block, buffer, len);
    }

    for offset in (0..len).step_by(limits::MAX_RANDOM) {
        let part_len = (len - offset).min(limits::MAX_RANDOM);
        buffer.put_at(offset, &random_bytes(nodes, part_len)?)?;
    }
    Ok(())
}

/// Fills a short buffer of `len` bytes from the session's block. If the block has expired or has too few
/// bytes left, fetches a new block first.
fn fill_from_block(
    nodes: &dyn Nodes,
    block: &Mutex<RandomBlock>,
    buffer: &OutBuffer,
    len: usize,
) -> Result<()> {
    let Fill::NeedsFetch { fetch_len } = lock(block).try_fill(buffer, len, Instant::now())? else {
        return Ok(());
    };

    // The block isn't locked during the request, so other threads don't wait for the response.
    let mut new_block =
        RandomBlock { bytes: random_bytes(nodes, fetch_len)?, received_at: Some(Instant::now()) };
    new_block.move_to(buffer, len)?;
    *lock(block) = new_block;
    Ok(())
}

/// Requests `len` random bytes from a node. `len` must not exceed [`limits::MAX_RANDOM`].
pub(super) fn random_bytes(nodes: &dyn Nodes, len: usize) -> Result<Blob> {
    let bytes = stream::response_bytes(nodes.call(Route::Any, &Request::Random { len: len as u32 })?)?;
    if bytes.len() == len { Ok(bytes) } else { Err(UnexpectedResponse.into()) }
}

/// Random bytes that were prefetched from a node.
///
/// Each session has its own block, so threads with different sessions don't wait for each other. Each byte is
/// wiped as soon as the application has it. A forked child starts with empty blocks, so it never returns the
/// same bytes as its parent.
#[derive(Default)]
pub(crate) struct RandomBlock {
    bytes: Blob,
    /// When a node last sent random bytes for this session.
    received_at: Option<Instant>,
}

/// The outcome of [`RandomBlock::try_fill`].
#[derive(Debug, PartialEq, Eq)]
enum Fill {
    Done,
    /// The block can't fill the buffer. The caller must fetch a new block of `fetch_len` bytes.
    NeedsFetch {
        fetch_len: usize,
    },
}

impl RandomBlock {
    /// Fills the application's buffer of `len` bytes from the block, if possible.
    ///
    /// A whole block is worth fetching only if the previous fetch was recent, which suggests that more calls
    /// will follow. Otherwise, the caller should fetch just `len` bytes.
    fn try_fill(&mut self, buffer: &OutBuffer, len: usize, now: Instant) -> Result<Fill> {
        let is_expired = self
            .received_at
            .is_none_or(|received_at| now.saturating_duration_since(received_at) >= BLOCK_LIFETIME);
        if is_expired {
            self.bytes.truncate(0);
            return Ok(Fill::NeedsFetch { fetch_len: len });
        }
        if self.bytes.len() < len {
            return Ok(Fill::NeedsFetch { fetch_len: BLOCK_LEN });
        }

        self.move_to(buffer, len)?;
        Ok(Fill::Done)
    }

    /// Copies the block's last `len` bytes to the application's buffer, and wipes them from the block.
    fn move_to(&mut self, buffer: &OutBuffer, len: usize) -> Result<()> {
        let remaining = self.bytes.len() - len;
        buffer.put_at(0, &self.bytes[remaining..])?;
        self.bytes.truncate(remaining);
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
        // SAFETY: The pointer and the length are those of `buffer`, which the tests keep alive while they use
        // the result.
        unsafe { OutBuffer::new(buffer.as_mut_ptr(), crate::abi::ulong(buffer.len())) }
    }

    fn block(begun: Instant) -> RandomBlock {
        let bytes: Vec<u8> = (0..BLOCK_LEN).map(|at| (at / 32) as u8 + 1).collect();
        RandomBlock { bytes: Blob::from(bytes), received_at: Some(begun) }
    }

    #[test]
    fn no_byte_is_given_twice_and_given_ones_are_wiped() {
        let begun = Instant::now();
        let mut block = block(begun);
        let mut seen = HashSet::new();
        for call in 1..=BLOCK_LEN / 32 {
            let mut buffer = [0; 32];
            assert_eq!(block.try_fill(&room(&mut buffer), 32, begun).unwrap(), Fill::Done);
            assert!(buffer[0] != 0 && seen.insert(buffer), "call {call}");
            assert_eq!(block.bytes.len(), BLOCK_LEN - 32 * call);
        }
        assert_eq!(
            block.try_fill(&room(&mut [0; 32]), 32, begun).unwrap(),
            Fill::NeedsFetch { fetch_len: BLOCK_LEN }
        );
    }

    #[test]
    fn a_block_is_thrown_away_after_its_lifetime() {
        let begun = Instant::now();
        let mut block = block(begun);
        let mut buffer = [0; 32];
        let just_before = begun + BLOCK_LIFETIME - Duration::from_nanos(1);
        assert_eq!(block.try_fill(&room(&mut buffer), 32, just_before).unwrap(), Fill::Done);
        assert_eq!(
            block.try_fill(&room(&mut buffer), 32, begun + BLOCK_LIFETIME).unwrap(),
            Fill::NeedsFetch { fetch_len: 32 }
        );
        assert!(block.bytes.is_empty());
    }

    /// A cluster whose nodes can fail.
    #[derive(Default)]
    struct Fallible {
        asked: Mutex<Vec<u32>>,
        fails: AtomicBool,
    }

    impl Nodes for Fallible {
        fn key_info(&self, _: Handle) -> Result<Arc<ObjectInfo>> {
            unreachable!("random numbers need no key")
        }

        fn fetch_key_info(&self, handle: Handle) -> Result<Arc<ObjectInfo>> {
            self.key_info(handle)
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
        for len in [32, MAX_SHORT_LEN, MAX_SHORT_LEN + 1, 100_000] {
            let mut buffer = vec![0; len];
            fill_random(&nodes, &block, &room(&mut buffer)).unwrap();
            assert_ne!(buffer[len - 16..], [0; 16]);
            std::thread::sleep(BLOCK_LIFETIME);
        }
        assert_eq!(*lock(&nodes.asked), [32, MAX_SHORT_LEN as u32, MAX_SHORT_LEN as u32 + 1, 100_000]);
        nodes.fails.store(true, Ordering::Relaxed);
        let refused = fill_random(&nodes, &block, &room(&mut [0; 32])).unwrap_err();
        assert_eq!(refused.code, ReturnCode::DEVICE_ERROR);
        assert_eq!(fill_random(&nodes, &block, &room(&mut [])), Ok(()));
    }
}
