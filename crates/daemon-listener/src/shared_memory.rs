//! Creates the shared memory through which local clients exchange messages with a node, and limits its total
//! size.
//!
//! Each connection gets a *channel* of a fixed size for its messages. Long payloads go through the channel's
//! *data area*, which starts empty and grows on demand.

use std::io::{self, Read};
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use strongroom_model::limits;
use strongroom_wire::{DATA_CAPACITY, SharedMemoryChannel};

use crate::channel::Channel;

/// The number of bytes by which a data area exceeds the request's payload. The reply uses the same area, and
/// a cipher may add a tag, an IV or padding.
const DATA_AREA_HEADROOM: usize = 4096;
/// The byte with which a client accepts the offer of shared memory.
const OFFER_ACCEPTED: u8 = 1;

/// The daemon-wide limits on shared memory.
#[derive(Debug)]
pub(crate) struct SharedMemoryPool {
    /// The limit on the number of channels.
    channels: Arc<Quota>,
    /// The limit on the total size of the channels' data areas, in bytes.
    data_areas: Arc<Quota>,
}

/// A shared memory channel that counts against the pool's limits until the channel is dropped.
#[derive(Debug)]
pub(crate) struct PooledChannel {
    memory_channel: SharedMemoryChannel,
    _channel_permit: Permit,
    data_area_permit: Permit,
}

/// A limit on a resource, and the amount that is currently in use.
#[derive(Debug)]
struct Quota {
    used: AtomicUsize,
    limit: usize,
}

/// The part of a quota that one channel holds. Dropping the permit returns that part to the quota.
#[derive(Debug)]
struct Permit {
    quota: Arc<Quota>,
    amount: usize,
}

impl Default for SharedMemoryPool {
    fn default() -> Self {
        Self::with_limits(limits::MAX_MAILBOXES, limits::MAX_DATA_AREAS)
    }
}

impl SharedMemoryPool {
    fn with_limits(max_channels: usize, max_data_bytes: usize) -> Self {
        Self { channels: Quota::new(max_channels), data_areas: Quota::new(max_data_bytes) }
    }

    /// Creates a channel. Returns `None` if the pool is exhausted or the system has no memory, in which case
    /// the connection keeps using its socket.
    pub(crate) fn create_channel(&self) -> Option<PooledChannel> {
        let mut channel_permit = Permit::empty(&self.channels);
        if !channel_permit.grow_to(1) {
            return None;
        }

        match SharedMemoryChannel::create() {
            Ok(memory_channel) => Some(PooledChannel {
                memory_channel,
                _channel_permit: channel_permit,
                data_area_permit: Permit::empty(&self.data_areas),
            }),
            Err(error) => {
                tracing::debug!("can't create shared memory for a client: {error}");
                None
            }
        }
    }
}

impl PooledChannel {
    /// Enlarges the data area to fit a payload of `len` bytes. Does nothing if the payload exceeds the
    /// maximum size of a data area, or if the pool's limit doesn't allow the new size.
    pub(crate) fn grow_data_area(&mut self, len: usize) {
        let capacity = (len + DATA_AREA_HEADROOM).min(DATA_CAPACITY);
        if len <= capacity && self.data_area_permit.grow_to(capacity) {
            self.memory_channel.allow_data(capacity);
        }
    }

    /// Sends the encoded `Welcome` to the client, together with the file descriptor of the shared memory.
    ///
    /// The client responds with a single byte. If it accepts, `channel` switches to the shared memory.
    pub(crate) fn offer(
        self,
        channel: &Channel<'_>,
        welcome: &[u8],
        mut reader: impl Read,
    ) -> io::Result<()> {
        let sent = channel.stream().send_with(welcome, self.memory_channel.file())?;
        // The descriptor travels with the first write, which may not have sent the whole message.
        channel.write_all(&welcome[sent..])?;

        let mut response = [0];
        reader.read_exact(&mut response)?;
        if response == [OFFER_ACCEPTED] {
            channel.switch_to_shared_memory(self);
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

impl Quota {
    fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self { used: AtomicUsize::new(0), limit })
    }
}

impl Permit {
    fn empty(quota: &Arc<Quota>) -> Self {
        Self { quota: Arc::clone(quota), amount: 0 }
    }

    /// Raises the permit to `amount`, if the quota allows that. Returns whether the permit has grown.
    fn grow_to(&mut self, amount: usize) -> bool {
        if amount <= self.amount {
            return false;
        }

        let additional = amount - self.amount;
        let update = self.quota.used.try_update(Ordering::Relaxed, Ordering::Relaxed, |used| {
            let total = used + additional;
            if total <= self.quota.limit { Some(total) } else { None }
        });
        if update.is_err() {
            return false;
        }

        self.amount = amount;
        true
    }
}

impl Drop for Permit {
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
        let (one, two) = (memory_pool.create_channel(), memory_pool.create_channel());
        assert!(one.is_some() && two.is_some());
        assert!(memory_pool.create_channel().is_none());
        assert!(memory_pool.create_channel().is_none(), "a refused channel isn't counted");
        drop(one);
        assert!(memory_pool.create_channel().is_some());
    }

    #[test]
    fn data_areas_grow_until_the_limit_and_end_with_their_channels() {
        let memory_pool = SharedMemoryPool::with_limits(2, 100_000 + DATA_AREA_HEADROOM);
        let connect = || {
            let node = memory_pool.create_channel().unwrap();
            let client = SharedMemoryChannel::open(node.file().try_clone().unwrap()).unwrap();
            (node, client)
        };
        let ((mut one, first), (mut two, second)) = (connect(), connect());
        for (len, room) in [(50_000, 50_000), (10_000, 50_000), (100_001, 50_000), (100_000, 100_000)] {
            one.grow_data_area(len);
            assert_eq!(first.max_payload_len(), room + DATA_AREA_HEADROOM);
        }
        two.grow_data_area(10_000);
        assert_eq!(second.max_payload_len(), 0);
        drop(one);
        two.grow_data_area(10_000);
        assert_eq!(second.max_payload_len(), 10_000 + DATA_AREA_HEADROOM);
    }
}
