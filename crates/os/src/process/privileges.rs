//! Gives up the privileges of root, and takes them back.

use std::io;
use std::path::Path;

use super::system;

/// Makes root act as the owner of a folder. Returns false, and does nothing, for other users, for a folder
/// that is root's or doesn't exist, and on Windows.
///
/// On Linux this changes the calling thread and those that it starts, until [`become_root`]. Elsewhere it
/// changes the whole process for good. Programs that the thread runs never get root's privileges.
pub fn act_as_owner_of(folder: &Path) -> io::Result<bool> {
    system::act_as_owner_of(folder)
}

/// Makes the calling thread root again. Fails unless root has started this process, and on other systems
/// than Linux.
pub fn become_root() -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if !crate::is_portable() {
        return system::linux::become_root();
    }
    Err(io::ErrorKind::Unsupported.into())
}

/// Does something as root in another thread, while this one stays as it is. Gives the work back if
/// [`become_root`] fails.
pub fn as_root<T: Send, F: FnOnce() -> T + Send>(work: F) -> Result<T, F> {
    let as_root = move || if become_root().is_ok() { Ok(work()) } else { Err(work) };
    std::thread::scope(|scope| scope.spawn(as_root).join().expect("the work doesn't panic"))
}
