//! Runs work that needs a larger stack than the daemon's threads have: post-quantum keys and signatures of Rust crates.

use std::thread;

use strongroom_model::{Error, Result, ReturnCode};

/// The size of the stack in bytes. The largest signature has 50,000, with several copies, and the largest expanded key 200,000.
const STACK: usize = 4 * 1024 * 1024;

/// Runs work on a new thread. Its stack is freed with all data on it. That takes some 30 us, which is little compared to the
/// work.
///
/// # Errors
/// `HOST_MEMORY` if there is no memory for the thread.
pub(crate) fn with_large_stack<T: Send>(work: impl FnOnce() -> T + Send) -> Result<T> {
    thread::scope(|scope| {
        let thread = thread::Builder::new()
            .stack_size(STACK)
            .spawn_scoped(scope, work)
            .map_err(|_| Error::new(ReturnCode::HOST_MEMORY, "there is no memory for a new thread"))?;
        // A panic continues in the calling thread.
        Ok(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}
