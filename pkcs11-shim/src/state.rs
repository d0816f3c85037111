//! The module of this process ([`Module`]), which `C_Initialize` creates, and what happens to it in a fork.
//!
//! Every call reads it, and calls must not wait for each other. So there are several references to it, each with a
//! lock and a reference counter of its own. A thread always uses the same one.
//!
//! # Forks
//!
//! A forked child inherits the parent's sessions and logins: daemons such as NGINX initialise the module, fork, and
//! use it in the child. But a fork copies locks in their current state. If another thread holds one, it stays locked
//! in the child. So:
//!
//! 1. A thread that changes anything that a child inherits holds [`block_forks`] meanwhile, and does no I/O.
//! 2. Before a fork, [`before_fork`] waits for these threads and keeps new ones out. It does the same for the threads
//!    that change a client's login or nodes (`crates/client/src/fork_safe.rs`).
//! 3. After the fork, the parent lets them continue ([`after_in_parent`]).
//! 4. The child leaves the parent's locks as they are ([`after_in_child`]). It never locks, changes or frees the
//!    parent's [`ProcessState`].
//! 5. At its first call, the child notices that it's another process ([`ForkDetector`]). It creates a `ProcessState`
//!    of its own and copies slots, sessions and logins from the parent's ([`Module::for_forked_child`]).
//! 6. Each slot gets a new client with its own connections (`Client::fork_child`). The client exchanges the parent's
//!    ticket for its own with its first request.
//!
//! If a process forks without step 2, by `clone` or from a signal handler during a change, the child skips what it
//! finds locked. It may then have to log in again.

use std::cell::{Cell, UnsafeCell};
use std::mem::ManuallyDrop;
use std::ops::Deref;
use std::path::Path;
use std::sync::atomic::{AtomicPtr, AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Once, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;

use strongroom_client::{hold_output_files, release_output_files, trace_file};
use strongroom_model::{Error, Result, ReturnCode};
use strongroom_os::application::path_from_bytes;
use strongroom_os::fork::{self, ForkDetector};
use strongroom_os::unload;

use crate::abi::InitializeArguments;
use crate::module::Module;
use crate::sync::{lock, read, write};
use crate::{log, token_directory};

/// The number of references to the module.
const REFERENCES: usize = 16;
/// How often a fork tries to get the lock of [`block_forks`], with a [`FORK_PAUSE`] before each further attempt.
const FORK_ATTEMPTS: u32 = 5000;
const FORK_PAUSE: Duration = Duration::from_micros(20);
/// The pause of a thread while another one creates the process's state.
const CREATION_PAUSE: Duration = Duration::from_micros(20);

/// The state of one process. It's never freed, since an application may call the module until the process ends.
struct ProcessState {
    /// Notices that a forked child uses the parent's state.
    fork_detector: ForkDetector,
    references: [ModuleReference; REFERENCES],
    /// Held while a thread replaces the module.
    replacing: Mutex<()>,
    /// Held for reading while a thread changes anything that a child inherits, and for writing during a fork.
    changes: RwLock<()>,
}

/// A reference to the module with its own cache line. The `Arc` around [`Current`] has its own reference counter.
#[repr(align(128))]
struct ModuleReference(RwLock<Option<Arc<Current>>>);

/// The module, as one of the references returns it.
pub(crate) struct Current(Arc<Module>);

impl Deref for Current {
    type Target = Module;

    fn deref(&self) -> &Module {
        &self.0
    }
}

static PROCESS_STATE: AtomicPtr<ProcessState> = AtomicPtr::new(std::ptr::null_mut());

/// Returns the module for the duration of a call.
///
/// # Errors
///
/// `CRYPTOKI_NOT_INITIALIZED`.
pub(crate) fn module() -> Result<Arc<Current>> {
    process_state().module().ok_or_else(|| ReturnCode::CRYPTOKI_NOT_INITIALIZED.into())
}

/// Locks out forks. Hold the result while changing anything that a forked child inherits, but never during I/O.
pub(crate) fn block_forks() -> RwLockReadGuard<'static, ()> {
    read(&process_state().changes)
}

/// `C_Initialize` (PKCS#11 2.40, section 5.4). The module creates no threads, and always uses the operating system's
/// locks instead of the application's. `announce` gets the module before the call takes effect, and its error ends the call.
pub(crate) fn initialize(
    arguments: InitializeArguments,
    announce: impl FnOnce(&Module) -> Result<()>,
) -> Result<()> {
    check_mutex_functions(arguments.mutex_functions)?;
    let config = named_config(&arguments)?;

    register_fork_handlers();
    let state = process_state();
    if let Some(module) = state.module() {
        // The standard wants a forked child to call C_Initialize. The first such call succeeds and keeps what the
        // child inherited.
        if module.is_inherited() {
            announce(&module)?;
        }
        return if module.take_inherited() { Ok(()) } else { Err(already()) };
    }
    {
        let _fork_guard = block_forks();
        log::set_up();
        trace_file::set_up();
    }
    // This reads files, so it needs to be outside of the lock. If several threads do it, the first one wins.
    let module = Module::new(config)?;
    hold_output_files();
    announce(&module)?;
    let _replacing = lock(&state.replacing);
    if state.module().is_some() {
        return Err(already());
    }
    state.publish(Some(Arc::new(module)));
    Ok(())
}

/// `C_Finalize`. Calls in other threads finish normally.
pub(crate) fn finalize(reserved: bool) -> Result<()> {
    let state = process_state();
    // Dropped last, after the lock is released.
    let _module = module()?;
    if reserved {
        return Err(Error::new(ReturnCode::ARGUMENTS_BAD, "pReserved must be NULL"));
    }
    let _replacing = lock(&state.replacing);
    module()?;
    state.publish(None);
    Ok(())
}

/// Returns the path of the configuration that the application names in `pReserved`: `config=/path`. The standard has no use for that
/// member, and many clients let their users set it, such as Java by `nssArgs`. A Java program can't set environment variables.
fn named_config(arguments: &InitializeArguments) -> Result<Option<Arc<Path>>> {
    if !arguments.has_reserved {
        return Ok(None);
    }

    match arguments.config.as_deref().and_then(path_from_bytes) {
        Some(path) if path.is_absolute() => Ok(Some(path.into())),
        _ => Err(Error::new(
            ReturnCode::ARGUMENTS_BAD,
            "pReserved must be NULL or `config=` with the absolute path of a configuration",
        )),
    }
}

fn check_mutex_functions(callbacks: [bool; 4]) -> Result<()> {
    if callbacks.contains(&true) && callbacks.contains(&false) {
        return Err(Error::new(
            ReturnCode::ARGUMENTS_BAD,
            "the application must set all four mutex functions or none",
        ));
    }
    Ok(())
}

fn already() -> Error {
    ReturnCode::CRYPTOKI_ALREADY_INITIALIZED.into()
}

impl ProcessState {
    /// Creates a state that is never freed.
    fn new(module: Option<Arc<Module>>) -> *mut Self {
        let reference = |_| ModuleReference(RwLock::new(current(module.as_ref())));
        Box::into_raw(Box::new(Self {
            fork_detector: ForkDetector::new(),
            references: std::array::from_fn(reference),
            replacing: Mutex::new(()),
            changes: RwLock::new(()),
        }))
    }

    fn module(&self) -> Option<Arc<Current>> {
        read(&self.references[own_reference()].0).clone()
    }

    /// Replaces the module in all references.
    fn publish(&self, module: Option<Arc<Module>>) {
        let _fork_guard = read(&self.changes);
        for reference in &self.references {
            *write(&reference.0) = current(module.as_ref());
        }
    }

    /// Returns the parent's module, in a forked child. Uses the first reference that isn't locked: without the fork
    /// handlers (after `clone`), one may stay locked.
    fn inherited(&self) -> Option<Arc<Module>> {
        self.references
            .iter()
            .find_map(|reference| reference.0.try_read().ok())
            .and_then(|module| module.as_ref().map(|current| current.0.clone()))
    }
}

/// Returns the state of this process.
fn process_state() -> &'static ProcessState {
    loop {
        let current = PROCESS_STATE.load(Ordering::Acquire);
        // SAFETY: a state is never freed.
        let state = unsafe { current.as_ref() };
        match state {
            Some(state) if !state.fork_detector.is_forked_child() => return state,
            _ => replace(current, state),
        }
    }
}

/// Creates the first state of a process. A forked child copies the parent's module into it, unless SoftHSM's
/// configuration has `library.reset_on_fork`.
#[cold]
fn replace(current: *mut ProcessState, old: Option<&'static ProcessState>) {
    /// The process that is creating a state, or 0. A value from the parent process doesn't count, since its thread
    /// doesn't exist in the child.
    static CREATING: AtomicU32 = AtomicU32::new(0);
    let pid = std::process::id();
    let others = CREATING.load(Ordering::Acquire);
    if others == pid || CREATING.compare_exchange(others, pid, Ordering::AcqRel, Ordering::Acquire).is_err() {
        std::thread::sleep(CREATION_PAUSE);
        return;
    }

    if PROCESS_STATE.load(Ordering::Acquire) == current {
        let module = old.and_then(ProcessState::inherited).and_then(|parents| {
            // Other threads of the parent may have been using its module, so the child mustn't drop that.
            let parents = ManuallyDrop::new(parents);
            if token_directory::resets_on_fork(parents.slots()) {
                return None;
            }
            Some(Arc::new(Module::for_forked_child(&parents)))
        });
        PROCESS_STATE.store(ProcessState::new(module), Ordering::Release);
    }
    CREATING.store(0, Ordering::Release);
}

/// The locks that a thread holds while it forks.
struct ForkGuard(UnsafeCell<Option<Held>>);

type Held = (RwLockWriteGuard<'static, ()>, Option<Arc<Current>>);

// SAFETY: only the thread that holds the write lock of `changes` uses it.
unsafe impl Sync for ForkGuard {}

static FORK_GUARD: ForkGuard = ForkGuard(UnsafeCell::new(None));

thread_local! {
    /// Whether this thread filled [`FORK_GUARD`]. Another thread may fork at the same time without getting the lock.
    static HAS_GUARD: Cell<bool> = const { Cell::new(false) };
    /// The number of this thread's forks in progress. A signal handler may fork during another fork.
    static FORKS: Cell<u32> = const { Cell::new(0) };
}

/// Registers the fork handlers, once. From then on, the module stays loaded, except in SoftHSM's place:
/// programs reset that library by unloading it.
fn register_fork_handlers() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        if token_directory::is_enabled() {
            unload::register_handler(|| {
                let _ = std::panic::catch_unwind(|| finalize(false));
                release_output_files();
            });
        } else {
            unload::prevent();
        }

        // SAFETY: the module stays loaded, or its destructor removes the handlers.
        if let Err(error) = unsafe { fork::register_handlers(before_fork, after_in_parent, after_in_child) } {
            log::write(log::Level::Warn, format_args!("can't register fork handlers: {error}"));
        }
    });
}

extern "C" fn before_fork() {
    if FORKS.replace(FORKS.get() + 1) > 0 {
        return;
    }
    let state = process_state();
    // Changes are short. But a signal handler may fork in a thread that is changing something. It would wait for
    // itself, so the fork goes on after some attempts.
    let Some(guard) = (0..FORK_ATTEMPTS).find_map(|attempt| {
        if attempt > 0 {
            std::thread::sleep(FORK_PAUSE);
        }
        state.changes.try_write().ok()
    }) else {
        return;
    };
    let module = state.module();
    if let Some(module) = &module {
        module.before_fork();
    }
    // SAFETY: this thread has the write lock.
    unsafe { *FORK_GUARD.0.get() = Some((guard, module)) };
    HAS_GUARD.set(true);
}

/// Counts the end of a fork. Returns whether it happened during another fork.
fn end_nested_fork() -> bool {
    let others = FORKS.get().saturating_sub(1);
    FORKS.set(others);
    others > 0
}

extern "C" fn after_in_parent() {
    if end_nested_fork() || !HAS_GUARD.replace(false) {
        return;
    }
    // SAFETY: this thread has the write lock.
    if let Some((guard, module)) = unsafe { (*FORK_GUARD.0.get()).take() } {
        if let Some(module) = &module {
            module.after_fork();
        }
        drop(guard);
        drop(module);
    }
}

extern "C" fn after_in_child() {
    end_nested_fork();
    HAS_GUARD.set(false);
    // The parent's lock stays as it is, whichever thread holds it.
    // SAFETY: this is the only thread.
    std::mem::forget(unsafe { (*FORK_GUARD.0.get()).take() });
    // SAFETY: a state is never freed.
    if let Some(state) = unsafe { PROCESS_STATE.load(Ordering::Acquire).as_ref() } {
        state.fork_detector.note_fork();
    }
}

fn current(module: Option<&Arc<Module>>) -> Option<Arc<Current>> {
    module.map(|module| Arc::new(Current(module.clone())))
}

/// Returns the index of this thread's reference.
fn own_reference() -> usize {
    // It has no destructor, so it works until the thread and the process end.
    thread_local!(static REFERENCE: Cell<usize> = const { Cell::new(usize::MAX) });
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    REFERENCE.with(|reference| {
        if reference.get() == usize::MAX {
            reference.set(NEXT.fetch_add(1, Ordering::Relaxed) % REFERENCES);
        }
        reference.get()
    })
}
