//! Starts a daemon from a library that runs inside an application.
//!
//! The daemon must be invisible to the application, and to a script that runs the application. So the daemon
//! inherits no environment variable, descriptor or terminal, and doesn't remain a child of the application.
//!
//! The library calls [`spawn`]. The daemon calls [`detach`], starts up, and then calls [`report`] with a
//! *status line*, which says whether the startup has succeeded. [`spawn`] returns that line.

#![allow(unsafe_code)]

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::io::retry_on_intr;
use rustix::process::{Pid, WaitOptions, waitpid};

use crate::application::path_from_bytes;
use crate::library::loaded_path_and_base;

/// The maximum length of a status line in bytes.
const MAX_STATUS_LINE_LEN: u64 = 8192;
/// The descriptors that [`detach`] examines if `/proc` isn't available to list the open ones.
const FALLBACK_DESCRIPTORS: std::ops::Range<i32> = 0..1024;

/// Returns the absolute path of the library that contains this code, with symbolic links resolved.
pub fn library_path() -> Option<PathBuf> {
    let (path, base) = loaded_path_and_base()?;

    // A relative path is unreliable, because the application may have changed its working directory since it
    // loaded the library. The kernel's list of mappings has the absolute path.
    if path.is_relative()
        && let Some(mapped) = file_mapped_at(base)
    {
        return Some(mapped);
    }
    crate::files::canonical(path).ok()
}

/// Returns the path of the file whose memory mapping starts at `address`.
fn file_mapped_at(address: usize) -> Option<PathBuf> {
    let maps = fs::read("/proc/self/maps").ok()?;
    let prefix = format!("{address:08x}-");
    let line = maps.split(|byte| *byte == b'\n').find(|line| line.starts_with(prefix.as_bytes()))?;

    // The path is the last field of the line, and no earlier field contains a slash.
    let path_start = line.iter().position(|byte| *byte == b'/')?;
    path_from_bytes(&line[path_start..]).map(Path::to_owned)
}

/// Runs a program that calls [`detach`], and returns the status line that the program passes to [`report`].
/// If the program exits without one, returns its standard error instead, or `None` if that is empty too.
///
/// # Errors
///
/// Returns the errors of `posix_spawn(3)`, and `TimedOut` if no status line arrives within `timeout`.
pub fn spawn(program: &Path, arguments: &[&OsStr], timeout: Duration) -> io::Result<Option<String>> {
    let (status_reader, status_writer) = UnixStream::pair()?;
    status_reader.set_read_timeout(Some(timeout))?;

    // Standard error gets a socket of its own. Tools such as Valgrind write to standard error in every
    // process, and on a shared socket their output would be mistaken for the status line.
    let (stderr_reader, stderr_writer) = UnixStream::pair()?;
    stderr_reader.set_nonblocking(true)?;
    stderr_writer.set_nonblocking(true)?;

    // With these settings the standard library uses `posix_spawn`, so the application's fork handlers don't
    // run.
    let mut child = Command::new(program)
        .args(arguments)
        .env_clear()
        .stdin(Stdio::null())
        .stdout(OwnedFd::from(status_writer))
        .stderr(OwnedFd::from(stderr_writer))
        .spawn()?;

    let mut line = Vec::new();
    let read_result = BufReader::new(status_reader.take(MAX_STATUS_LINE_LEN)).read_until(b'\n', &mut line);
    if read_result.is_err() && matches!(child.try_wait(), Ok(None)) {
        let _ = child.kill();
    }
    // Reap the child, which exits in `detach`. This fails harmlessly if the application ignores SIGCHLD, or
    // reaps all its children itself.
    let _ = child.wait();

    if line.is_empty() {
        // Without a status line, standard error may explain the failure. There is no need to wait: if the
        // dynamic loader couldn't start the program, its message has already arrived.
        let _ = stderr_reader.take(MAX_STATUS_LINE_LEN).read_to_end(&mut line);
    }

    let text = String::from_utf8_lossy(&line).trim_end().replace(char::is_control, " ");
    match read_result {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Err(io::ErrorKind::TimedOut.into()),
        Err(error) => Err(error),
        Ok(_) if text.is_empty() => Ok(None),
        Ok(_) => Ok(Some(text)),
    }
}

/// Forks, and returns only in the child, which is an orphan with a session of its own. The calling process
/// exits. Call this before the program opens a file or starts a thread.
///
/// # Errors
///
/// Returns the errors of `fork(2)`.
pub fn detach() -> io::Result<()> {
    close_inherited_descriptors();
    unblock_all_signals();

    // With SIGXFSZ ignored, a write beyond the application's `ulimit -f` fails as on a full disk, instead of
    // killing the daemon.
    // SAFETY: `SIG_IGN` installs no handler, so no code runs in a signal context.
    unsafe { libc::signal(libc::SIGXFSZ, libc::SIG_IGN) };

    if fork()?.is_some() {
        std::process::exit(0);
    }
    crate::process::leave_terminal();
    Ok(())
}

/// Closes the descriptors that this process has inherited, except for the standard streams.
fn close_inherited_descriptors() {
    let descriptors: Vec<i32> = match fs::read_dir("/proc/self/fd") {
        Ok(entries) => {
            entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
        }
        Err(_) => FALLBACK_DESCRIPTORS.collect(),
    };

    for descriptor in descriptors.into_iter().filter(|descriptor| *descriptor > libc::STDERR_FILENO) {
        // SAFETY: Rust opens every descriptor with `FD_CLOEXEC`. A descriptor without that flag was
        // inherited, so no Rust value owns it.
        unsafe {
            if libc::fcntl(descriptor, libc::F_GETFD) == 0 {
                libc::close(descriptor);
            }
        }
    }
}

/// Clears the signal mask, which this process has inherited from the application's thread.
fn unblock_all_signals() {
    let mut empty_set = MaybeUninit::uninit();
    // SAFETY: `sigemptyset` initializes `empty_set` before `sigprocmask` reads it, and the pointer for the
    // previous mask may be null.
    unsafe {
        libc::sigemptyset(empty_set.as_mut_ptr());
        libc::sigprocmask(libc::SIG_SETMASK, empty_set.as_ptr(), std::ptr::null_mut());
    }
}

/// Forks, and returns only in the child. The calling process waits for the child, calls `clean_up` even if
/// the child was killed, and exits. Call this before the program starts a thread.
///
/// # Errors
///
/// Returns the errors of `fork(2)`.
pub fn supervise(clean_up: impl FnOnce()) -> io::Result<()> {
    let Some(child) = fork()? else { return Ok(()) };

    discard_output();
    // The result is ignored. `waitpid` fails if SIGCHLD is ignored, but even then it first waits for the
    // child to exit.
    let _ = retry_on_intr(|| waitpid(Some(child), WaitOptions::empty()));

    clean_up();
    std::process::exit(0)
}

/// Sends the status line to the caller of [`spawn`], and discards all later output of this process.
pub fn report(line: &str) {
    // The write fails if the application has already exited, in which case the line isn't needed.
    let _ = writeln!(io::stdout(), "{}", line.replace(char::is_control, " "));
    discard_output();
}

/// Redirects standard output and standard error to `/dev/null`.
fn discard_output() {
    let Ok(null) = File::options().write(true).open("/dev/null") else { return };
    for descriptor in [libc::STDOUT_FILENO, libc::STDERR_FILENO] {
        // SAFETY: `null` is open, and `dup2` replaces the standard stream atomically, so the stream's
        // descriptor stays valid for the standard library.
        unsafe { libc::dup2(null.as_raw_fd(), descriptor) };
    }
}

/// Forks this process. Returns the child's ID in the parent, and `None` in the child.
fn fork() -> io::Result<Option<Pid>> {
    // SAFETY: `detach` and `supervise` require that the program has only one thread, so the child inherits no
    // lock that another thread holds.
    match unsafe { libc::fork() } {
        -1 => Err(io::Error::last_os_error()),
        child => Ok(Pid::from_raw(child)),
    }
}
