//! A pool of working memory for Argon2 password hashing, with at most one buffer for each CPU core.
//!
//! If each hash allocated its own buffer, the allocator would keep 19 MiB for every thread that has ever
//! checked a password, and concurrent logins could use unbounded memory.
//!
//! When all buffers are in use, a login waits for a free one. Waiting doesn't reduce throughput, because each
//! core is already computing a hash at that point.

use std::sync::{Condvar, Mutex, PoisonError};

use argon2::Block;

static POOL: Pool =
    Pool { state: Mutex::new(State { free: Vec::new(), allocated: 0 }), buffer_released: Condvar::new() };

struct Pool {
    state: Mutex<State>,
    buffer_released: Condvar,
}

struct State {
    free: Vec<Vec<Block>>,
    /// The total number of buffers, both free and in use.
    allocated: usize,
}

/// Runs `work` with a buffer of at least `count` blocks. Waits while all buffers are in use.
pub(super) fn with_blocks<T>(count: usize, work: impl FnOnce(&mut [Block]) -> T) -> T {
    let mut buffer = PooledBuffer(POOL.acquire());
    if buffer.0.len() < count {
        buffer.0.resize(count, Block::new());
    }
    work(&mut buffer.0)
}

/// A buffer that goes back to the pool when dropped.
struct PooledBuffer(Vec<Block>);

impl Drop for PooledBuffer {
    fn drop(&mut self) {
        POOL.release(std::mem::take(&mut self.0));
    }
}

impl Pool {
    /// Returns a free buffer, or a new empty buffer while the pool is below its limit. Otherwise blocks until
    /// another thread releases a buffer.
    fn acquire(&self) -> Vec<Block> {
        let max_buffers = strongroom_os::cores::available();
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);

        loop {
            if let Some(buffer) = state.free.pop() {
                return buffer;
            }
            if state.allocated < max_buffers {
                state.allocated += 1;
                return Vec::new();
            }
            state = self.buffer_released.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn release(&self, buffer: Vec<Block>) {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).free.push(buffer);
        self.buffer_released.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_threads_than_areas_all_get_their_turn() {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        std::thread::scope(|scope| {
            for _ in 0..cores * 4 {
                scope.spawn(|| with_blocks(8, |blocks| assert!(blocks.len() >= 8)));
            }
        });
        let state = POOL.state.lock().unwrap();
        assert!(state.allocated <= cores);
    }
}
