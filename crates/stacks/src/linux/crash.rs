//! Saves the stack of a process that is killed by a fatal signal.
//!
//! Without this record, only the parent process would learn of the crash, and scripts and servers don't pass
//! that information on to `strongroom explore`.
//!
//! The code runs in a signal handler, so it must not allocate. [`python_frames`] is the one exception.
//! Walking the stack takes the dynamic linker's lock (`dl_iterate_phdr`), so it isn't strictly
//! async-signal-safe.

use std::ffi::{c_int, c_void};
use std::fs::File;
use std::io::{Cursor, Write};
use std::os::fd::FromRawFd;
use std::os::unix::ffi::OsStrExt;
use std::sync::OnceLock;
use std::{mem, ptr};

use libc::{SA_ONSTACK, SA_SIGINFO, SIG_DFL, SIG_IGN, sigaction, siginfo_t};

use super::{DIRECTORY, java, native, python};
use crate::CRASH_PREFIX;

const FATAL_SIGNALS: [c_int; 5] = [libc::SIGABRT, libc::SIGBUS, libc::SIGFPE, libc::SIGILL, libc::SIGSEGV];
/// How long a crashed Python interpreter may take to return its frames.
const PYTHON_TIMEOUT_SECONDS: u32 = 2;

/// The application's original action for each of the [`FATAL_SIGNALS`].
static PREVIOUS_ACTIONS: OnceLock<[sigaction; 5]> = OnceLock::new();

/// The type of a signal handler that is installed with `SA_SIGINFO`.
type InfoHandler = extern "C" fn(c_int, *mut siginfo_t, *mut c_void);
/// The type of a signal handler that is installed without `SA_SIGINFO`.
type PlainHandler = extern "C" fn(c_int);

/// Installs a handler for each fatal signal that the application doesn't ignore.
pub(crate) fn install_handlers() {
    let has_jvm = java::is_loaded();
    let previous_actions = PREVIOUS_ACTIONS.get_or_init(|| FATAL_SIGNALS.map(current_action));

    for (signal, mut action) in FATAL_SIGNALS.into_iter().zip(*previous_actions) {
        // In a JVM, handle only `SIGABRT`. The JVM uses the other signals in normal operation, and raises
        // `SIGABRT` after a real crash.
        if action.sa_sigaction == SIG_IGN || (has_jvm && signal != libc::SIGABRT) {
            continue;
        }

        action.sa_sigaction = handle_signal as InfoHandler as usize;
        action.sa_flags |= SA_SIGINFO | SA_ONSTACK;
        // SAFETY: The handler has the signature that `SA_SIGINFO` requires, and stays valid because the
        // caller of `set_up` keeps this library loaded.
        unsafe { sigaction(signal, &raw const action, ptr::null_mut()) };
    }
}

/// Returns the action that is currently installed for a signal.
pub(super) fn current_action(signal: c_int) -> sigaction {
    // SAFETY: All zeros are a valid `sigaction`. With a null new action, the call only writes to `action`.
    unsafe {
        let mut action = mem::zeroed();
        sigaction(signal, ptr::null(), &raw mut action);
        action
    }
}

/// Saves the stack if the signal is going to kill the process, and otherwise behaves like the previous
/// action.
extern "C" fn handle_signal(signal: c_int, info: *mut siginfo_t, context: *mut c_void) {
    let Some(previous_actions) = PREVIOUS_ACTIONS.get() else { return };
    let Some(index) = FATAL_SIGNALS.iter().position(|fatal| *fatal == signal) else { return };
    let previous = &previous_actions[index];

    if previous.sa_sigaction == SIG_DFL {
        save_crash(signal);
        // SAFETY: `signal` and `raise` are async-signal-safe. With the default action restored, the signal
        // kills the process just as it would have without this handler.
        unsafe {
            libc::signal(signal, SIG_DFL);
            libc::raise(signal);
        }
        return;
    }

    // SAFETY: The previous action is a function that the application installed: `SIG_DFL` was handled above,
    // and `install_handlers` skips `SIG_IGN`. Its `SA_SIGINFO` flag determines which signature the function
    // has.
    unsafe {
        if previous.sa_flags & SA_SIGINFO == 0 {
            mem::transmute::<usize, PlainHandler>(previous.sa_sigaction)(signal);
        } else {
            mem::transmute::<usize, InfoHandler>(previous.sa_sigaction)(signal, info, context);
        }
    }

    // A handler that can't deal with the signal, such as Rust's, restores the default action and returns. The
    // process then dies when it repeats the faulting instruction, so save the stack now.
    if current_action(signal).sa_sigaction == SIG_DFL {
        save_crash(signal);
    }
}

/// Writes the crash file. The signal's number is written first, because walking a corrupt stack can crash
/// again.
fn save_crash(signal: c_int) -> Option<()> {
    let mut file = create_crash_file()?;
    writeln!(file, "{signal}").ok()?;
    native::write_frames(&mut file);

    if python::is_loaded() {
        file.write_all(&python_frames()?).ok()?;
    }
    Some(())
}

/// Creates the crash file of this process. The path is built on the stack, to avoid an allocation.
fn create_crash_file() -> Option<File> {
    let mut path = [0_u8; 256];
    let mut unwritten = &mut path[..];
    unwritten.write_all(DIRECTORY.get()?.as_os_str().as_bytes()).ok()?;
    write!(unwritten, "/{CRASH_PREFIX}{}\0", std::process::id()).ok()?;

    // SAFETY: `path` is NUL-terminated, because the function returns early if the `\0` above doesn't fit.
    let descriptor =
        unsafe { libc::open(path.as_ptr().cast(), libc::O_WRONLY | libc::O_CREAT | libc::O_EXCL, 0o644) };
    if descriptor < 0 {
        return None;
    }

    // SAFETY: `open` has just returned this descriptor, so it's valid and nothing else owns it.
    Some(unsafe { File::from_raw_fd(descriptor) })
}

/// Returns the Python frames if the interpreter itself has crashed. Its native stack looks the same for many
/// different mistakes, so only the Python frames distinguish them.
///
/// Reading the frames isn't async-signal-safe. It therefore happens last, and an alarm kills the process if
/// the interpreter blocks.
fn python_frames() -> Option<Vec<u8>> {
    // `python::frames` only needs the innermost native frames, so a full buffer may cut off the others.
    let mut buffer = Cursor::new([0_u8; 2048]);
    native::write_frames(&mut buffer);
    let length = buffer.position() as usize;
    let innermost_frames = str::from_utf8(&buffer.get_ref()[..length]).ok()?.lines();

    // SAFETY: `signal` and `alarm` are async-signal-safe. Replacing the application's alarm is harmless,
    // because the process is about to die.
    unsafe {
        libc::signal(libc::SIGALRM, SIG_DFL);
        libc::alarm(PYTHON_TIMEOUT_SECONDS);
    }

    // Skip the C library's frames, such as the signal trampoline, so that the first frame is the one that
    // crashed.
    python::frames(innermost_frames.filter(|line| !line.contains("/libc.so")))
}
