//! The memory for hashing passwords: one area for each core, which is used again and again.
//!
//! With the allocator's memory, each thread that ever checked a password would keep 19 MiB, and many concurrent logins would need
//! unbounded memory. If all areas are used, a login waits for one. That costs no time, because all cores are busy then.

use std::sync::{Condvar, Mutex, PoisonError};

use argon2::Block;

static AREAS: Areas =
    Areas { state: Mutex::new(State { free: Vec::new(), made: 0 }), returned: Condvar::new() };

struct Areas {
    state: Mutex<State>,
    returned: Condvar,
}

struct State {
    free: Vec<Vec<Block>>,
    /// The number of areas, including those in use.
    made: usize,
}

/// Runs `work` with at least `blocks` blocks.
pub(super) fn lend<T>(blocks: usize, work: impl FnOnce(&mut [Block]) -> T) -> T {
    let mut area = Area(AREAS.take());
    if area.0.len() < blocks {
        area.0.resize(blocks, Block::new());
    }
    work(&mut area.0)
}

/// An area in use. It's returned when this is dropped.
struct Area(Vec<Block>);

impl Drop for Area {
    fn drop(&mut self) {
        AREAS.give_back(std::mem::take(&mut self.0));
    }
}

impl Areas {
    fn take(&self) -> Vec<Block> {
        let most = strongroom_os::cores::available();
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            if let Some(area) = state.free.pop() {
                return area;
            }
            if state.made < most {
                state.made += 1;
                return Vec::new();
            }
            state = self.returned.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn give_back(&self, area: Vec<Block>) {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).free.push(area);
        self.returned.notify_one();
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
                scope.spawn(|| lend(8, |blocks| assert!(blocks.len() >= 8)));
            }
        });
        let state = AREAS.state.lock().unwrap();
        assert!(state.made <= cores);
    }
}
