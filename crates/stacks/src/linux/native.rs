//! Walks a native stack with the unwinder of the C runtime, which Rust's panics use, too. Nothing here
//! allocates, because a crash can happen in the allocator.

use std::ffi::{CStr, c_int, c_void};
use std::io::Write;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::sync::OnceLock;

use super::MAX_FRAMES;

/// DWARF's number of the register with the frame pointer.
const FRAME_POINTER: c_int = if cfg!(target_arch = "aarch64") { 29 } else { 6 };
/// `_URC_NO_REASON` and `_URC_END_OF_STACK` of the Itanium C++ ABI.
const CONTINUE: c_int = 0;
const STOP: c_int = 5;

/// The path of the main program, which the dynamic linker doesn't name.
static PROGRAM: OnceLock<PathBuf> = OnceLock::new();

unsafe extern "C" {
    fn _Unwind_Backtrace(visit: extern "C" fn(*mut c_void, *mut c_void) -> c_int, data: *mut c_void)
    -> c_int;
    fn _Unwind_GetIPInfo(context: *mut c_void, is_exact: *mut c_int) -> usize;
    fn _Unwind_GetGR(context: *mut c_void, register: c_int) -> usize;
}

/// The code of a binary that is loaded.
struct Segment {
    addresses: Range<usize>,
    /// The difference between its addresses in memory and those in its file.
    bias: usize,
    /// The binary's path. It stays loaded as long as it has a frame on this stack.
    path: &'static [u8],
}

struct Walk<'a> {
    out: &'a mut dyn Write,
    frames: usize,
    /// The segment and the frame pointer of the outermost frame so far.
    outermost: Option<(Range<usize>, usize)>,
}

pub(crate) fn set_up() {
    PROGRAM.get_or_init(|| std::env::current_exe().unwrap_or_default());
}

/// Writes the frames of this thread, without those of Strongroom's library.
pub(crate) fn write_frames(out: &mut dyn Write) {
    let mut walk = Walk { out, frames: 0, outermost: None };
    // SAFETY: `visit` expects a `Walk`, which outlives the call.
    unsafe { _Unwind_Backtrace(visit, (&raw mut walk).cast()) };
    // Go has no unwind tables, and calls C on another stack. Its frame pointers lead to the goroutine's.
    let Some((code, mut pointer)) = walk.outermost.take().filter(|(_, pointer)| *pointer != 0) else {
        return;
    };
    for _ in walk.frames..MAX_FRAMES {
        let Some([next, address]) = read_frame(pointer).filter(|[_, address]| code.contains(address)) else {
            break;
        };
        walk.add(address - 1);
        pointer = next;
    }
}

extern "C" fn visit(context: *mut c_void, walk: *mut c_void) -> c_int {
    let mut is_exact = 0;
    // SAFETY: the unwinder passes the `Walk` of `write_frames`.
    let walk = unsafe { &mut *walk.cast::<Walk<'_>>() };
    // SAFETY: the unwinder passes its context.
    let address = unsafe { _Unwind_GetIPInfo(context, &raw mut is_exact) };
    // A return address can belong to the line after the call.
    let code = walk.add(address.wrapping_sub(usize::from(is_exact == 0)));
    // SAFETY: the context is valid, and the unwinder tracks this register since functions must preserve it.
    walk.outermost = code.map(|code| (code, unsafe { _Unwind_GetGR(context, FRAME_POINTER) }));
    if walk.frames < MAX_FRAMES { CONTINUE } else { STOP }
}

impl Walk<'_> {
    /// Writes a frame, and returns the addresses of its segment.
    fn add(&mut self, address: usize) -> Option<Range<usize>> {
        let Segment { addresses, bias, path } = segment(address)?;
        if !addresses.contains(&(visit as *const ()).addr()) {
            let path = if path.is_empty() { PROGRAM.get()?.as_os_str().as_bytes() } else { path };
            self.frames += 1;
            write!(self.out, "native\t{:x}\t", address.wrapping_sub(bias)).ok()?;
            self.out.write_all(path).and_then(|()| self.out.write_all(b"\n")).ok()?;
        }
        Some(addresses)
    }
}

fn segment(address: usize) -> Option<Segment> {
    type Search = (usize, Option<Segment>);

    extern "C" fn look(binary: *mut libc::dl_phdr_info, _: usize, search: *mut c_void) -> c_int {
        // SAFETY: the dynamic linker describes a binary with its headers and name, and passes the `Search`.
        let (bias, headers, path, (address, found)) = unsafe {
            let binary = &*binary;
            let headers = std::slice::from_raw_parts(binary.dlpi_phdr, binary.dlpi_phnum.into());
            let path = CStr::from_ptr(binary.dlpi_name).to_bytes();
            (binary.dlpi_addr as usize, headers, path, &mut *search.cast::<Search>())
        };
        let mut loaded = headers.iter().filter(|header| header.p_type == libc::PT_LOAD).map(|header| {
            let start = bias.wrapping_add(header.p_vaddr as usize);
            start..start.wrapping_add(header.p_memsz as usize)
        });
        *found =
            loaded.find(|range| range.contains(address)).map(|addresses| Segment { addresses, bias, path });
        found.is_some().into()
    }

    let mut search: Search = (address, None);
    // SAFETY: `look` expects a `Search`, which outlives the call.
    unsafe { libc::dl_iterate_phdr(Some(look), (&raw mut search).cast()) };
    search.1
}

/// Returns the previous frame pointer and the return address, if a pointer leads to readable memory.
fn read_frame(pointer: usize) -> Option<[usize; 2]> {
    let mut frame = [0_usize; 2];
    let iov_len = size_of_val(&frame);
    let to = libc::iovec { iov_base: frame.as_mut_ptr().cast(), iov_len };
    let from = libc::iovec { iov_base: pointer as *mut c_void, iov_len };
    // SAFETY: the kernel checks the source, and the target has room for its length.
    let read = unsafe { libc::process_vm_readv(libc::getpid(), &raw const to, 1, &raw const from, 1, 0) };
    (read == iov_len.cast_signed()).then_some(frame)
}
