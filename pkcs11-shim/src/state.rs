//! The global state: the [`Module`] that `C_Initialize` creates, and how a forked child inherits it.
//!
//! Every call needs the module, and calls must not wait for each other. Access to the module is therefore
//! sharded: each shard points to the same module, but has its own lock and reference counter. A thread always
//! uses the same shard.
//!
//! # Forks
//!
//! A forked child inherits the parent's sessions and logins, because servers such as NGINX initialize the
//! module, fork, and use the module in the child. But a fork copies locks in their current state, so a lock
//! that another thread holds stays locked in the child forever. The module avoids that as follows:
//!
//! 1. While a thread changes state that a child inherits, it holds [`block_forks`] and does no I/O.
//! 2. Before a fork, [`before_fork`] waits for those threads and keeps new ones out. It does the same for
//!    threads that change the login or the node list of a slot's client (`crates/client/src/fork_safe.rs`).
//! 3. After the fork, the parent releases the locks ([`after_fork_in_parent`]).
//! 4. The child leaves the parent's locks as they are ([`after_fork_in_child`]). It never locks, changes or
//!    frees the parent's [`ProcessState`].
//! 5. At its first call, the child detects that it is a new process ([`ForkDetector`]). It creates its own
//!    `ProcessState`, and copies the parent's slots, sessions and logins ([`Module::for_forked_child`]).
//! 6. Each slot gets a new client with its own connections (`Client::fork_child`). With its first request,
//!    the client exchanges the parent's *ticket*, the proof of the login, for a ticket of its own.
//!
//! A fork can bypass step 2: through `clone`, or from a signal handler that interrupts a change. The child
//! then skips the state that it finds locked, and may have to log in again.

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

/// The number of shards over which threads are spread.
const SHARD_COUNT: usize = 16;
/// How many times a fork tries to take the lock of [`block_forks`] before it proceeds without the lock.
const MAX_FORK_LOCK_ATTEMPTS: u32 = 5000;
/// The delay between two attempts of a fork to take the lock of [`block_forks`].
const FORK_LOCK_DELAY: Duration = Duration::from_micros(20);
/// How long a thread sleeps before it checks again whether another thread has created the process's state.
const CREATION_POLL_DELAY: Duration = Duration::from_micros(20);

/// The state of one process. It's never freed, since an application may call the module until it exits.
struct ProcessState {
    /// Detects that this state belongs to the parent of the current process.
    fork_detector: ForkDetector,
    shards: [Shard; SHARD_COUNT],
    /// Serializes `C_Initialize` and `C_Finalize` while they replace the module.
    replace_lock: Mutex<()>,
    /// Held for reading while a thread changes state that a child inherits, and for writing during a fork.
    fork_lock: RwLock<()>,
}

/// A separately locked pointer to the module, or `None` while the module isn't initialized. The alignment
/// keeps shards from sharing a cache line.
#[repr(align(128))]
struct Shard(RwLock<Option<Arc<ModuleHandle>>>);

/// A pointer to the module. Each [`Shard`] wraps its own handle in a separate `Arc`, so that threads don't
/// contend for the module's reference counter.
pub(crate) struct ModuleHandle(Arc<Module>);

impl Deref for ModuleHandle {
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
/// `CKR_CRYPTOKI_NOT_INITIALIZED` before `C_Initialize` and after `C_Finalize`.
pub(crate) fn module() -> Result<Arc<ModuleHandle>> {
    process_state().module().ok_or_else(|| ReturnCode::CRYPTOKI_NOT_INITIALIZED.into())
}

/// Delays forks until the returned guard is dropped.
///
/// Hold the guard while changing state that a forked child inherits, but never during I/O.
pub(crate) fn block_forks() -> RwLockReadGuard<'static, ()> {
    read(&process_state().fork_lock)
}

/// Implements `C_Initialize` (PKCS#11 2.40, section 5.4).
///
/// The module creates no threads, and always uses the operating system's locks instead of the application's.
/// `notify` reports the call to the daemons before it takes effect. If `notify` fails, so does the call.
pub(crate) fn initialize(
    arguments: InitializeArguments,
    notify: impl FnOnce(&Module) -> Result<()>,
) -> Result<()> {
    check_mutex_functions(arguments.has_mutex_function)?;
    let config_path = config_path_argument(&arguments)?;

    install_process_hooks();
    let state = process_state();
    if let Some(module) = state.module() {
        // The standard requires a forked child to call `C_Initialize`. The first such call succeeds, and
        // keeps the sessions and logins that the child has inherited.
        if module.is_inherited() {
            notify(&module)?;
        }
        let was_inherited = module.clear_inherited();
        return if was_inherited { Ok(()) } else { Err(already_initialized()) };
    }

    {
        let _fork_guard = block_forks();
        log::set_up();
        trace_file::set_up();
    }

    // No lock is held while the module is created, because that reads files. If several threads race, the
    // first to take `replace_lock` below wins.
    let module = Module::new(config_path)?;
    // Open the log and the recording now, because a forked worker may lose the permission to open them.
    hold_output_files();
    notify(&module)?;

    let _replace_guard = lock(&state.replace_lock);
    if state.module().is_some() {
        return Err(already_initialized());
    }
    state.publish(Some(Arc::new(module)));
    Ok(())
}

/// Implements `C_Finalize`. Calls that are in progress in other threads finish normally. `has_reserved` is
/// true if the application has passed a non-null `pReserved`.
pub(crate) fn finalize(has_reserved: bool) -> Result<()> {
    let state = process_state();
    // This reference keeps the module from being dropped while `replace_lock` is held.
    let _module = module()?;
    if has_reserved {
        return Err(Error::new(ReturnCode::ARGUMENTS_BAD, "pReserved must be NULL"));
    }

    let _replace_guard = lock(&state.replace_lock);
    // Check again, because another thread may have finalized the module while this one waited for the lock.
    module()?;
    state.publish(None);
    Ok(())
}

/// Returns the path of the configuration file that the application passes in `pReserved`, as `config=/path`.
///
/// A Java program can't set environment variables, so it needs another way to choose a configuration. The
/// standard has no use for `pReserved`, and many clients let their users set it, as Java does with `nssArgs`.
fn config_path_argument(arguments: &InitializeArguments) -> Result<Option<Arc<Path>>> {
    if !arguments.has_reserved {
        return Ok(None);
    }

    match arguments.config_path.as_deref().and_then(path_from_bytes) {
        Some(path) if path.is_absolute() => Ok(Some(path.into())),
        _ => Err(Error::new(
            ReturnCode::ARGUMENTS_BAD,
            "pReserved must be NULL or `config=` with the absolute path of a configuration",
        )),
    }
}

fn check_mutex_functions(is_set: [bool; 4]) -> Result<()> {
    if is_set.contains(&true) && is_set.contains(&false) {
        return Err(Error::new(
            ReturnCode::ARGUMENTS_BAD,
            "the application must set all four mutex functions or none",
        ));
    }
    Ok(())
}

fn already_initialized() -> Error {
    ReturnCode::CRYPTOKI_ALREADY_INITIALIZED.into()
}

impl ProcessState {
    /// Allocates a state and leaks it.
    fn new(module: Option<Arc<Module>>) -> *mut Self {
        Box::into_raw(Box::new(Self {
            fork_detector: ForkDetector::new(),
            shards: std::array::from_fn(|_| Shard(RwLock::new(new_handle(module.as_ref())))),
            replace_lock: Mutex::new(()),
            fork_lock: RwLock::new(()),
        }))
    }

    fn module(&self) -> Option<Arc<ModuleHandle>> {
        read(&self.shards[shard_index()].0).clone()
    }

    /// Replaces the module in all shards.
    fn publish(&self, module: Option<Arc<Module>>) {
        let _fork_guard = read(&self.fork_lock);
        for shard in &self.shards {
            *write(&shard.0) = new_handle(module.as_ref());
        }
    }

    /// Returns the parent's module to a forked child.
    ///
    /// Reads the first shard that isn't locked. The `clone` system call doesn't run the fork handlers, so the
    /// child may have copied a shard in the locked state.
    fn inherited_module(&self) -> Option<Arc<Module>> {
        let shard = self.shards.iter().find_map(|shard| shard.0.try_read().ok())?;
        shard.as_ref().map(|handle| handle.0.clone())
    }
}

/// Returns the state of this process, and creates it at the first call and after a fork.
fn process_state() -> &'static ProcessState {
    loop {
        let pointer = PROCESS_STATE.load(Ordering::Acquire);
        // SAFETY: `PROCESS_STATE` is null or comes from `ProcessState::new`, whose allocation is never freed.
        let state = unsafe { pointer.as_ref() };
        match state {
            Some(state) if !state.fork_detector.is_forked_child() => return state,
            _ => try_create_state(pointer, state),
        }
    }
}

/// Creates the first state of a process, or waits a moment if another thread is creating it.
///
/// `expected` is the value of [`PROCESS_STATE`] that the caller has seen. In a forked child, it points to
/// `parent`.
#[cold]
fn try_create_state(expected: *mut ProcessState, parent: Option<&'static ProcessState>) {
    /// The ID of the process in which a thread is creating the state, or 0. A forked child ignores its
    /// parent's ID, because the thread that stored the ID doesn't exist in the child.
    static CREATOR: AtomicU32 = AtomicU32::new(0);

    let pid = std::process::id();
    let creator = CREATOR.load(Ordering::Acquire);
    let is_creator =
        creator != pid && CREATOR.compare_exchange(creator, pid, Ordering::AcqRel, Ordering::Acquire).is_ok();
    if !is_creator {
        std::thread::sleep(CREATION_POLL_DELAY);
        return;
    }

    // Another thread may have finished creating the state since the caller looked. That state is kept.
    if PROCESS_STATE.load(Ordering::Acquire) == expected {
        let module = parent.and_then(inherit_module);
        PROCESS_STATE.store(ProcessState::new(module), Ordering::Release);
    }
    CREATOR.store(0, Ordering::Release);
}

/// Copies the parent's module for a forked child, unless `softhsm2.conf` sets `library.reset_on_fork`.
fn inherit_module(parent: &ProcessState) -> Option<Arc<Module>> {
    // Other threads of the parent may have been using the module during the fork, so the child must never
    // drop it.
    let parent_module = ManuallyDrop::new(parent.inherited_module()?);
    if token_directory::resets_on_fork(parent_module.slots()) {
        return None;
    }
    Some(Arc::new(Module::for_forked_child(&parent_module)))
}

/// Stores the locks that [`before_fork`] takes, until the handler after the fork releases or leaks them.
struct ForkLocks(UnsafeCell<Option<HeldLocks>>);

/// The write guard of `fork_lock`, and the module whose clients are locked.
type HeldLocks = (RwLockWriteGuard<'static, ()>, Option<Arc<ModuleHandle>>);

// SAFETY: Only the fork handlers access the cell, either while their thread holds `fork_lock` for writing, or
// in a new child, which has a single thread.
unsafe impl Sync for ForkLocks {}

static FORK_LOCKS: ForkLocks = ForkLocks(UnsafeCell::new(None));

thread_local! {
    /// Whether this thread has filled [`FORK_LOCKS`]. Another thread may fork at the same time without
    /// getting the locks.
    static HOLDS_FORK_LOCKS: Cell<bool> = const { Cell::new(false) };
    /// The number of this thread's forks in progress. A signal handler may fork during another fork.
    static FORK_DEPTH: Cell<u32> = const { Cell::new(0) };
}

/// Sets the unloading policy and registers the fork handlers, once per process.
fn install_process_hooks() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        set_unloading_policy();

        // SAFETY: The handlers can't outlive their code. Either `set_unloading_policy` keeps the library
        // loaded, or the library's destructor removes the handlers.
        let result =
            unsafe { fork::register_handlers(before_fork, after_fork_in_parent, after_fork_in_child) };
        if let Err(error) = result {
            log::write(log::Level::Warn, format_args!("can't register fork handlers: {error}"));
        }
    });
}

/// Prevents the library from being unloaded, except in SoftHSM mode. Programs reset SoftHSM by unloading it,
/// so in that mode the module instead finalizes itself when it's unloaded.
fn set_unloading_policy() {
    if !token_directory::is_enabled() {
        unload::prevent();
        return;
    }

    unload::register_handler(|| {
        // Finalizing fails if the application has already done it, and no caller could receive an error.
        let has_reserved = false;
        let _ = std::panic::catch_unwind(|| finalize(has_reserved));
        release_output_files();
    });
}

extern "C" fn before_fork() {
    // A signal handler may fork while this thread is already forking. Only the outer fork takes the locks.
    let is_nested = FORK_DEPTH.replace(FORK_DEPTH.get() + 1) > 0;
    if is_nested {
        return;
    }

    let state = process_state();
    let Some(guard) = try_lock_for_fork(state) else { return };
    let module = state.module();
    if let Some(module) = &module {
        module.before_fork();
    }

    // SAFETY: `guard` is the write guard of `fork_lock`, so no other thread accesses `FORK_LOCKS`.
    unsafe { *FORK_LOCKS.0.get() = Some((guard, module)) };
    HOLDS_FORK_LOCKS.set(true);
}

/// Takes `fork_lock` for writing once no thread holds [`block_forks`]. Returns `None` after
/// [`MAX_FORK_LOCK_ATTEMPTS`].
///
/// Threads hold that guard only briefly. But a signal handler may fork in a thread that holds the guard, and
/// waiting without a limit would deadlock that thread.
fn try_lock_for_fork(state: &'static ProcessState) -> Option<RwLockWriteGuard<'static, ()>> {
    for attempt in 0..MAX_FORK_LOCK_ATTEMPTS {
        if attempt > 0 {
            std::thread::sleep(FORK_LOCK_DELAY);
        }
        if let Ok(guard) = state.fork_lock.try_write() {
            return Some(guard);
        }
    }
    None
}

/// Records that a fork has finished. Returns whether the fork was nested in another fork of this thread.
fn leave_fork() -> bool {
    let depth = FORK_DEPTH.get().saturating_sub(1);
    FORK_DEPTH.set(depth);
    depth > 0
}

extern "C" fn after_fork_in_parent() {
    let was_nested = leave_fork();
    if was_nested || !HOLDS_FORK_LOCKS.replace(false) {
        return;
    }

    // SAFETY: `HOLDS_FORK_LOCKS` was set, so this thread holds `fork_lock` for writing, and no other thread
    // accesses `FORK_LOCKS`.
    if let Some((guard, module)) = unsafe { (*FORK_LOCKS.0.get()).take() } {
        if let Some(module) = &module {
            module.after_fork_in_parent();
        }
        drop(guard);
        drop(module);
    }
}

extern "C" fn after_fork_in_child() {
    leave_fork();
    HOLDS_FORK_LOCKS.set(false);

    // The stored guard is leaked, because dropping it would unlock the parent's `fork_lock`. The child must
    // leave that lock as it is, whichever of the parent's threads took it.
    // SAFETY: A new child has a single thread, so nothing else accesses `FORK_LOCKS`.
    std::mem::forget(unsafe { (*FORK_LOCKS.0.get()).take() });

    // SAFETY: `PROCESS_STATE` is null or comes from `ProcessState::new`, whose allocation is never freed.
    if let Some(state) = unsafe { PROCESS_STATE.load(Ordering::Acquire).as_ref() } {
        state.fork_detector.record_fork();
    }
}

fn new_handle(module: Option<&Arc<Module>>) -> Option<Arc<ModuleHandle>> {
    module.map(|module| Arc::new(ModuleHandle(module.clone())))
}

/// Returns the index of the [`Shard`] that this thread uses. Indexes are assigned to threads round robin.
fn shard_index() -> usize {
    const UNASSIGNED: usize = usize::MAX;
    static NEXT_INDEX: AtomicUsize = AtomicUsize::new(0);
    // A `Cell<usize>` has no destructor, so it stays accessible while the thread or the process exits.
    thread_local!(static INDEX: Cell<usize> = const { Cell::new(UNASSIGNED) });

    INDEX.with(|index| {
        if index.get() == UNASSIGNED {
            index.set(NEXT_INDEX.fetch_add(1, Ordering::Relaxed) % SHARD_COUNT);
        }
        index.get()
    })
}
