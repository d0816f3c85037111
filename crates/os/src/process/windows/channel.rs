//! The channel between a parent and a child on Windows. It has one pipe for each direction, and the child
//! reads the values of the two handles from its standard input.
//!
//! Standard input itself can't serve as one of the pipes. While a thread blocks reading from a handle, all
//! other calls on that handle block too. Loading a DLL would then hang, because the DLL's C runtime inspects
//! standard input.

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
    /// The data that a background thread has read from the pipe. The thread is needed because a pipe has no
    /// read timeout, whereas a `Receiver` does.
    chunks: Receiver<Vec<u8>>,
    /// The rest of the last chunk.
    unread: VecDeque<u8>,
    timeout: Duration,
}

#[derive(Debug)]
pub(in crate::process) struct ParentChannel {
    reader: PipeReader,
    /// The mutex prevents the writes of different threads from being interleaved.
    writer: Mutex<PipeWriter>,
}

impl ChildChannel {
    pub(in crate::process) fn spawn(mut command: Command, timeout: Duration) -> io::Result<(Child, Self)> {
        let (child_reader, writer) = io::pipe()?;
        let (reader, child_writer) = io::pipe()?;
        let mut child = command.creation_flags(DETACHED).stdin(Stdio::piped()).spawn()?;

        // If this function fails from here on, `stdin` is closed, which makes the child exit.
        let mut stdin = child.stdin.take().expect("the input is a pipe");
        for handle in [OwnedHandle::from(child_reader), child_writer.into()] {
            stdin.write_all(&duplicate_into(&handle, &child)?.to_ne_bytes())?;
        }

        let chunks = read_in_background(reader)?;
        Ok((child, Self { writer: Some(writer), chunks, unread: VecDeque::new(), timeout }))
    }

    pub(in crate::process) fn close_writing(&mut self) {
        self.writer = None;
    }

    pub(in crate::process) fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.unread.is_empty() {
            match self.chunks.recv_timeout(self.timeout) {
                Ok(chunk) => self.unread = chunk.into(),
                Err(RecvTimeoutError::Timeout) => return Err(ErrorKind::WouldBlock.into()),
                // The pipe is closed. Reading from the empty `unread` below reports the end of the stream.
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
        let reader = receive_handle()?;
        let writer = receive_handle()?;
        Ok(Self { reader: reader.into(), writer: Mutex::new(writer.into()) })
    }

    pub(in crate::process) fn read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        (&self.reader).read(buffer)
    }

    pub(in crate::process) fn write(&self, bytes: &[u8]) -> io::Result<usize> {
        let mut writer = self.writer.lock().map_err(|_| ErrorKind::BrokenPipe)?;
        writer.write_all(bytes).map(|()| bytes.len())
    }
}

/// Starts a thread that reads from a pipe until the pipe is closed or the returned receiver is dropped.
fn read_in_background(mut pipe: PipeReader) -> io::Result<Receiver<Vec<u8>>> {
    let (sender, chunks) = mpsc::channel();
    thread::Builder::new().spawn(move || {
        let mut buffer = [0; 4096];
        while let Ok(len @ 1..) = pipe.read(&mut buffer) {
            if sender.send(buffer[..len].to_vec()).is_err() {
                break;
            }
        }
    })?;
    Ok(chunks)
}

/// Duplicates a handle into a child process, and returns the value that the duplicate has in the child.
fn duplicate_into(handle: &OwnedHandle, child: &Child) -> io::Result<usize> {
    let source = handle.as_raw_handle();
    let target = child.as_raw_handle();
    let mut copy = null_mut();

    // SAFETY: `handle` and `child` keep their handles open, and `copy` is valid for a write. The duplicate
    // belongs to the child, so this process uses it only as a number.
    check(unsafe {
        DuplicateHandle(GetCurrentProcess(), source, target, &raw mut copy, 0, 0, DUPLICATE_SAME_ACCESS)
    })?;
    Ok(copy.addr())
}

/// Reads the value of a pipe handle from standard input, and takes ownership of the handle.
fn receive_handle() -> io::Result<OwnedHandle> {
    let mut value = [0; size_of::<usize>()];
    io::stdin().read_exact(&mut value)?;
    let handle = ptr::without_provenance_mut(usize::from_ne_bytes(value));

    // SAFETY: `GetFileType` validates the handle itself, so any value is allowed.
    if unsafe { GetFileType(handle) } != FILE_TYPE_PIPE {
        return Err(ErrorKind::InvalidData.into());
    }
    // SAFETY: the parent has duplicated the handle into this process and sends its value only once, so the
    // handle has no other owner.
    Ok(unsafe { OwnedHandle::from_raw_handle(handle) })
}
