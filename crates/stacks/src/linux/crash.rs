//! Saves the stack of a process that a fatal signal ends. Only its parent could see that signal otherwise,
//! and scripts and servers don't pass it on.

use std::ffi::{c_int, c_void};
use std::fs::File;
use std::io::{Cursor, Write};
use std::os::fd::FromRawFd;
use std::os::unix::ffi::OsStrExt;
use std::sync::OnceLock;
use std::{mem, ptr};

use libc::{SA_ONSTACK, SA_SIGINFO, SIG_DFL, SIG_IGN, sigaction, siginfo_t};

use super::{FOLDER, java, native, python};
use crate::CRASH_PREFIX;

const SIGNALS: [c_int; 5] = [libc::SIGABRT, libc::SIGBUS, libc::SIGFPE, libc::SIGILL, libc::SIGSEGV];
/// How long a crashed interpreter may take to return its frames.
const PYTHON_SECONDS: u32 = 2;

/// The application's actions for [`SIGNALS`].
static PREVIOUS: OnceLock<[sigaction; 5]> = OnceLock::new();

type Handler = extern "C" fn(c_int, *mut siginfo_t, *mut c_void);

pub(crate) fn install_handlers() {
    // The JVM uses the other signals for its ordinary work, and aborts after a real crash.
    let count = if java::is_loaded() { 1 } else { SIGNALS.len() };
    let previous = PREVIOUS.get_or_init(|| SIGNALS.map(action_for));
    for (signal, mut action) in SIGNALS.into_iter().zip(*previous).take(count) {
        if action.sa_sigaction != SIG_IGN {
            action.sa_sigaction = handle as Handler as usize;
            action.sa_flags |= SA_SIGINFO | SA_ONSTACK;
            // SAFETY: the handler has the type that `SA_SIGINFO` demands, and its library stays loaded.
            unsafe { sigaction(signal, &raw const action, ptr::null_mut()) };
        }
    }
}

pub(super) fn action_for(signal: c_int) -> sigaction {
    // SAFETY: zeros are a valid action, and the call only overwrites it.
    unsafe {
        let mut action = mem::zeroed();
        sigaction(signal, ptr::null(), &raw mut action);
        action
    }
}

extern "C" fn handle(signal: c_int, info: *mut siginfo_t, context: *mut c_void) {
    let Some((all, at)) = PREVIOUS.get().zip(SIGNALS.iter().position(|known| *known == signal)) else {
        return;
    };
    let previous = &all[at];
    if previous.sa_sigaction == SIG_DFL {
        save(signal);
        // SAFETY: both are async-signal-safe. The signal then ends the process, as it would have.
        unsafe {
            libc::signal(signal, SIG_DFL);
            libc::raise(signal);
        }
        return;
    }
    // SAFETY: the application has installed this handler, and its flags tell its type.
    unsafe {
        match previous.sa_flags & SA_SIGINFO {
            0 => mem::transmute::<usize, extern "C" fn(c_int)>(previous.sa_sigaction)(signal),
            _ => mem::transmute::<usize, Handler>(previous.sa_sigaction)(signal, info, context),
        }
    }
    // A handler that gives up, as Rust's does, restores the default action and returns.
    if action_for(signal).sa_sigaction == SIG_DFL {
        save(signal);
    }
}

/// Writes the file without allocating. The signal comes first, since walking a damaged stack can crash.
fn save(signal: c_int) -> Option<()> {
    let mut path = [0_u8; 256];
    let mut rest = &mut path[..];
    rest.write_all(FOLDER.get()?.as_os_str().as_bytes()).ok()?;
    write!(rest, "/{CRASH_PREFIX}{}\0", std::process::id()).ok()?;
    // SAFETY: the path ends with NUL, and nothing else owns the new descriptor.
    let mut file = unsafe {
        let descriptor =
            libc::open(path.as_ptr().cast(), libc::O_WRONLY | libc::O_CREAT | libc::O_EXCL, 0o644);
        (descriptor >= 0).then(|| File::from_raw_fd(descriptor))?
    };
    writeln!(file, "{signal}").ok()?;
    native::write_frames(&mut file);

    if python::is_loaded() {
        file.write_all(&python_frames()?).ok()?;
    }
    Some(())
}

/// Returns the Python frames if the interpreter has crashed, whose native stack is the same for many
/// mistakes. That isn't async-signal-safe, so it comes last, and an alarm ends the process if it blocks.
fn python_frames() -> Option<Vec<u8>> {
    let mut innermost = Cursor::new([0_u8; 2048]);
    native::write_frames(&mut innermost);
    let length = innermost.position() as usize;
    let lines = str::from_utf8(&innermost.get_ref()[..length]).ok()?.lines();

    // SAFETY: both are async-signal-safe, and the process is about to end.
    unsafe {
        libc::signal(libc::SIGALRM, SIG_DFL);
        libc::alarm(PYTHON_SECONDS);
    }
    python::frames(lines.filter(|line| !line.contains("/libc.so")))
}
