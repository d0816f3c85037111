//! A daemon that a library starts from inside an application. It inherits nothing that the application or a
//! script would notice: no variable, no descriptor, no terminal, and it's nobody's child.

#![allow(unsafe_code)]

use std::ffi::{CStr, OsStr};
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

/// The longest line of [`report`], in bytes.
const MAX_REPORT: u64 = 8192;
/// The descriptors that are closed without `/proc`.
const USUAL_DESCRIPTORS: std::ops::Range<i32> = 0..1024;

/// Returns the file from which this code was loaded, without symbolic links.
pub fn library_path() -> Option<PathBuf> {
    let mut info = MaybeUninit::<libc::Dl_info>::uninit();
    // SAFETY: `dladdr` fills the structure if it succeeds, and the name lives as long as this library.
    let (name, base) = unsafe {
        if libc::dladdr(library_path as *const libc::c_void, info.as_mut_ptr()) == 0 {
            return None;
        }
        let info = info.assume_init();
        (CStr::from_ptr(std::ptr::NonNull::new(info.dli_fname.cast_mut())?.as_ptr()), info.dli_fbase.addr())
    };
    let path = path_from_bytes(name.to_bytes())?;

    // The application may have changed its working directory since it loaded the library.
    if path.is_relative()
        && let Some(mapped) = mapped_at(base)
    {
        return Some(mapped);
    }
    crate::files::canonical(path).ok()
}

fn mapped_at(address: usize) -> Option<PathBuf> {
    let maps = fs::read("/proc/self/maps").ok()?;
    let start = format!("{address:08x}-");
    let line = maps.split(|byte| *byte == b'\n').find(|line| line.starts_with(start.as_bytes()))?;
    path_from_bytes(&line[line.iter().position(|byte| *byte == b'/')?..]).map(Path::to_owned)
}

/// Runs a program that calls [`detach`], and returns the line of its [`report`], or else its standard error;
/// `None` if it has ended without either.
///
/// # Errors
///
/// Those of `posix_spawn(3)`, and `TimedOut`.
pub fn spawn(program: &Path, arguments: &[&OsStr], timeout: Duration) -> io::Result<Option<String>> {
    let (ours, theirs) = UnixStream::pair()?;
    ours.set_read_timeout(Some(timeout))?;
    // Tools such as Valgrind write to standard error in each program, so that isn't the report.
    let (errors, their_errors) = UnixStream::pair()?;
    errors.set_nonblocking(true)?;
    their_errors.set_nonblocking(true)?;

    // With these settings the standard library uses posix_spawn, which runs no fork handlers.
    let mut child = Command::new(program)
        .args(arguments)
        .env_clear()
        .stdin(Stdio::null())
        .stdout(OwnedFd::from(theirs))
        .stderr(OwnedFd::from(their_errors))
        .spawn()?;
    let mut line = Vec::new();
    let read = BufReader::new(ours.take(MAX_REPORT)).read_until(b'\n', &mut line);
    if read.is_err() && matches!(child.try_wait(), Ok(None)) {
        let _ = child.kill();
    }
    // This fails if the application ignores SIGCHLD, or waits for all its children.
    let _ = child.wait();
    if line.is_empty() {
        // The loader's complaint is there already, if it has one.
        let _ = errors.take(MAX_REPORT).read_to_end(&mut line);
    }

    let text = String::from_utf8_lossy(&line).trim_end().replace(char::is_control, " ");
    match read {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Err(io::ErrorKind::TimedOut.into()),
        read => read.map(|_| Some(text).filter(|text| !text.is_empty())),
    }
}

/// Continues in an orphan with a session of its own, and ends the calling process. Call it before the program
/// opens a file or starts a thread.
///
/// # Errors
///
/// Those of `fork(2)`.
pub fn detach() -> io::Result<()> {
    let open: Vec<i32> = match fs::read_dir("/proc/self/fd") {
        Ok(entries) => {
            entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
        }
        Err(_) => USUAL_DESCRIPTORS.collect(),
    };
    for descriptor in open.into_iter().filter(|descriptor| *descriptor > libc::STDERR_FILENO) {
        // SAFETY: Rust opens everything with FD_CLOEXEC. A descriptor without it was inherited, so no value
        // owns it.
        unsafe {
            if libc::fcntl(descriptor, libc::F_GETFD) == 0 {
                libc::close(descriptor);
            }
        }
    }
    let mut none = MaybeUninit::uninit();
    // SAFETY: `sigemptyset` initializes the set.
    unsafe {
        libc::sigemptyset(none.as_mut_ptr());
        libc::sigprocmask(libc::SIG_SETMASK, none.as_ptr(), std::ptr::null_mut());
    }
    // Under the application's `ulimit -f`, a write then fails as on a full disk.
    // SAFETY: ignoring a signal runs no code.
    unsafe { libc::signal(libc::SIGXFSZ, libc::SIG_IGN) };
    if fork()?.is_some() {
        std::process::exit(0);
    }
    crate::process::leave_terminal();
    Ok(())
}

/// Continues in a child. The calling process waits for it, calls `clean_up` even if the child was killed,
/// and ends. Call it before the program starts a thread.
///
/// # Errors
///
/// Those of `fork(2)`.
pub fn supervise(clean_up: impl FnOnce()) -> io::Result<()> {
    let Some(child) = fork()? else { return Ok(()) };
    close_output();
    // If SIGCHLD is ignored, this fails, but only when the child has ended.
    let _ = retry_on_intr(|| waitpid(Some(child), WaitOptions::empty()));
    clean_up();
    std::process::exit(0)
}

/// Sends a line to the caller of [`spawn`], and discards all later output.
pub fn report(line: &str) {
    // The application may have ended.
    let _ = writeln!(io::stdout(), "{}", line.replace(char::is_control, " "));
    close_output();
}

fn close_output() {
    let Ok(null) = File::options().write(true).open("/dev/null") else { return };
    for descriptor in [libc::STDOUT_FILENO, libc::STDERR_FILENO] {
        // SAFETY: both descriptors stay open.
        unsafe { libc::dup2(null.as_raw_fd(), descriptor) };
    }
}

/// Returns the child's ID in the parent, and `None` in the child.
fn fork() -> io::Result<Option<Pid>> {
    // SAFETY: the program has only this thread, so the child inherits no lock that is held.
    match unsafe { libc::fork() } {
        -1 => Err(io::Error::last_os_error()),
        child => Ok(Pid::from_raw(child)),
    }
}
