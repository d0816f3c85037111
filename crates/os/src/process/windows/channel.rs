//! The connection to a child: a pipe for each direction, whose handles the child learns from its standard
//! input.
//!
//! Standard input itself can't be one of them. While a thread waits to read from a handle, all other calls
//! for it wait, and a library's C runtime looks at standard input when it's loaded.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, PipeReader, PipeWriter, Read, Write};
use std::os::windows::io::{AsRawHandle, FromRawHandle, OwnedHandle};
use std::os::windows::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::ptr::{self, null_mut};
use std::sync::Mutex;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use windows_sys::Win32::Foundation::{DUPLICATE_SAME_ACCESS, DuplicateHandle};
use windows_sys::Win32::Storage::FileSystem::{FILE_TYPE_PIPE, GetFileType};
use windows_sys::Win32::System::Threading::GetCurrentProcess;

use super::children::DETACHED;
use crate::windows::check;

#[derive(Debug)]
pub(in crate::process) struct ChildChannel {
    writer: Option<PipeWriter>,
    /// What a thread has read, since a pipe has no timeout.
    parts: Receiver<Vec<u8>>,
    unread: VecDeque<u8>,
    timeout: Duration,
}

#[derive(Debug)]
pub(in crate::process) struct ParentChannel {
    reader: PipeReader,
    /// The lock keeps the writes of different threads apart.
    writer: Mutex<PipeWriter>,
}

impl ChildChannel {
    pub(in crate::process) fn spawn(mut command: Command, timeout: Duration) -> io::Result<(Child, Self)> {
        let (childs_reader, writer) = io::pipe()?;
        let (mut reader, childs_writer) = io::pipe()?;
        let mut child = command.creation_flags(DETACHED).stdin(Stdio::piped()).spawn()?;
        // After an error the child ends, because its input does.
        let mut input = child.stdin.take().expect("the input is a pipe");
        for end in [OwnedHandle::from(childs_reader), childs_writer.into()] {
            input.write_all(&give(&end, &child)?.to_ne_bytes())?;
        }
        let (sender, parts) = mpsc::channel();
        thread::Builder::new().spawn(move || {
            let mut buffer = [0; 4096];
            while let Ok(len @ 1..) = reader.read(&mut buffer)
                && sender.send(buffer[..len].to_vec()).is_ok()
            {}
        })?;
        Ok((child, Self { writer: Some(writer), parts, unread: VecDeque::new(), timeout }))
    }

    pub(in crate::process) fn close_writing(&mut self) {
        self.writer = None;
    }

    pub(in crate::process) fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.unread.is_empty() {
            match self.parts.recv_timeout(self.timeout) {
                Ok(part) => self.unread = part.into(),
                Err(RecvTimeoutError::Timeout) => return Err(ErrorKind::WouldBlock.into()),
                Err(RecvTimeoutError::Disconnected) => {}
            }
        }
        self.unread.read(buffer)
    }

    pub(in crate::process) fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.writer.as_mut().ok_or(ErrorKind::BrokenPipe)?.write(bytes)
    }
}

impl ParentChannel {
    pub(in crate::process) fn open() -> io::Result<Self> {
        Ok(Self { reader: receive()?.into(), writer: Mutex::new(receive()?.into()) })
    }

    pub(in crate::process) fn read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        (&self.reader).read(buffer)
    }

    pub(in crate::process) fn write(&self, bytes: &[u8]) -> io::Result<usize> {
        let mut writer = self.writer.lock().map_err(|_| ErrorKind::BrokenPipe)?;
        writer.write_all(bytes).map(|()| bytes.len())
    }
}

/// Copies a handle into a child, and returns its value there.
fn give(handle: &OwnedHandle, child: &Child) -> io::Result<usize> {
    let source = handle.as_raw_handle();
    let target = child.as_raw_handle();
    let mut copy = null_mut();
    // SAFETY: both handles are open. The copy is only a number in this process.
    check(unsafe {
        DuplicateHandle(GetCurrentProcess(), source, target, &raw mut copy, 0, 0, DUPLICATE_SAME_ACCESS)
    })?;
    Ok(copy.addr())
}

/// Takes the handle whose value is next in standard input.
fn receive() -> io::Result<OwnedHandle> {
    let mut value = [0; size_of::<usize>()];
    io::stdin().read_exact(&mut value)?;
    let handle = ptr::without_provenance_mut(usize::from_ne_bytes(value));
    // SAFETY: the first call takes any value. The parent has created the handle for this process, and names
    // it once.
    unsafe {
        if GetFileType(handle) != FILE_TYPE_PIPE {
            return Err(ErrorKind::InvalidData.into());
        }
        Ok(OwnedHandle::from_raw_handle(handle))
    }
}
