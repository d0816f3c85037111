//! Creates shared memory for messages, and offers it to clients.

use std::io::{self, Read};
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use strongroom_model::limits;
use strongroom_wire::{DATA_CAPACITY, SharedMemoryChannel};

use crate::channel::Channel;

/// A data area is this much longer than a request's data, since a cipher may add a tag, an IV or padding.
const SPARE: usize = 4096;

/// Limits the shared memory of all connections together.
#[derive(Debug)]
pub(crate) struct SharedMemoryPool {
    channels: Arc<Quota>,
    data_areas: Arc<Quota>,
}

/// A shared memory channel that counts against the limits until it's dropped.
#[derive(Debug)]
pub(crate) struct PooledChannel {
    memory_channel: SharedMemoryChannel,
    _counted: Counted,
    data_area: Counted,
}

/// A limit, and how much of it is used.
#[derive(Debug)]
struct Quota {
    used: AtomicUsize,
    limit: usize,
}

/// The part of a quota that one channel uses.
#[derive(Debug)]
struct Counted {
    quota: Arc<Quota>,
    amount: usize,
}

impl Default for SharedMemoryPool {
    fn default() -> Self {
        Self::with_limits(limits::MAX_MAILBOXES, limits::MAX_DATA_AREAS)
    }
}

impl SharedMemoryPool {
    fn with_limits(channels: usize, data_areas: usize) -> Self {
        let quota = |limit| Arc::new(Quota { used: AtomicUsize::new(0), limit });
        Self { channels: quota(channels), data_areas: quota(data_areas) }
    }

    /// Creates a channel. Returns `None` if the limit is reached or the system has no memory; the connection
    /// then uses its socket.
    pub(crate) fn make(&self) -> Option<PooledChannel> {
        let mut counted = Counted::of(&self.channels);
        if !counted.grow_to(1) {
            return None;
        }
        let data_area = Counted::of(&self.data_areas);
        match SharedMemoryChannel::create() {
            Ok(memory_channel) => Some(PooledChannel { memory_channel, _counted: counted, data_area }),
            Err(error) => {
                tracing::debug!("can't create shared memory for a client: {error}");
                None
            }
        }
    }
}

impl PooledChannel {
    /// Lets the client send data of this length through the data area from now on, if the limit allows it.
    pub(crate) fn make_data_room(&mut self, len: usize) {
        let room = (len + SPARE).min(DATA_CAPACITY);
        if len <= room && self.data_area.grow_to(room) {
            self.memory_channel.allow_data(room);
        }
    }

    /// Sends the reply to the client's first message together with the client's end of the channel. Switches
    /// to the channel if the client accepts it.
    pub(crate) fn offer(
        self,
        channel: &Channel<'_>,
        welcome: &[u8],
        mut answer: impl Read,
    ) -> io::Result<()> {
        let sent = channel.stream().send_with(welcome, self.memory_channel.file())?;
        channel.write_all(&welcome[sent..])?;
        let mut takes = [0];
        answer.read_exact(&mut takes)?;
        if takes == [1] {
            channel.share(self);
        }
        Ok(())
    }
}

impl Deref for PooledChannel {
    type Target = SharedMemoryChannel;

    fn deref(&self) -> &SharedMemoryChannel {
        &self.memory_channel
    }
}

impl DerefMut for PooledChannel {
    fn deref_mut(&mut self) -> &mut SharedMemoryChannel {
        &mut self.memory_channel
    }
}

impl Counted {
    fn of(quota: &Arc<Quota>) -> Self {
        Self { quota: Arc::clone(quota), amount: 0 }
    }

    /// Raises the amount, if the limit allows it. Returns whether it has changed.
    fn grow_to(&mut self, amount: usize) -> bool {
        let Quota { used, limit } = &*self.quota;
        let add = |used| Some(used + amount - self.amount).filter(|used| used <= limit);
        let grows =
            amount > self.amount && used.try_update(Ordering::Relaxed, Ordering::Relaxed, add).is_ok();
        if grows {
            self.amount = amount;
        }
        grows
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.quota.used.fetch_sub(self.amount, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn channels_are_limited() {
        let memory_pool = SharedMemoryPool::with_limits(2, 0);
        let (one, two) = (memory_pool.make(), memory_pool.make());
        assert!(one.is_some() && two.is_some());
        assert!(memory_pool.make().is_none());
        assert!(memory_pool.make().is_none(), "a refused channel isn't counted");
        drop(one);
        assert!(memory_pool.make().is_some());
    }

    #[test]
    fn data_areas_grow_until_the_limit_and_end_with_their_channels() {
        let memory_pool = SharedMemoryPool::with_limits(2, 100_000 + SPARE);
        let connect = || {
            let node = memory_pool.make().unwrap();
            let client = SharedMemoryChannel::open(node.file().try_clone().unwrap()).unwrap();
            (node, client)
        };
        let ((mut one, first), (mut two, second)) = (connect(), connect());
        for (len, room) in [(50_000, 50_000), (10_000, 50_000), (100_001, 50_000), (100_000, 100_000)] {
            one.make_data_room(len);
            assert_eq!(first.data_room(), room + SPARE);
        }
        two.make_data_room(10_000);
        assert_eq!(second.data_room(), 0);
        drop(one);
        two.make_data_room(10_000);
        assert_eq!(second.data_room(), 10_000 + SPARE);
    }
}
