//! Runs work on a thread with a large stack. The `ml-dsa` and `slh-dsa` crates keep whole keys and signatures
//! on the stack, which needs more space than the stacks of the calling threads have.

use std::thread;

use strongroom_model::{Error, Result, ReturnCode};

/// The size of the stack in bytes. The stack must hold several copies of a signature of up to about 50,000
/// bytes, and an expanded key of up to about 200,000 bytes.
const STACK_SIZE: usize = 4 * 1024 * 1024;

/// Runs `work` on a new thread, and waits for its result. The thread's stack is freed afterward, along with
/// all data on it. Starting the thread takes about 30 microseconds, which is negligible compared to the work.
///
/// # Errors
/// `HOST_MEMORY` if there is no memory for the thread.
pub(crate) fn with_large_stack<T: Send>(work: impl FnOnce() -> T + Send) -> Result<T> {
    thread::scope(|scope| {
        let thread = thread::Builder::new()
            .stack_size(STACK_SIZE)
            .spawn_scoped(scope, work)
            .map_err(|_| Error::new(ReturnCode::HOST_MEMORY, "there is no memory for a new thread"))?;

        // `join` fails only if `work` has panicked. The panic resumes here, as if `work` had run on this
        // thread.
        Ok(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}
