//! Walks a native stack with the C runtime's unwinder, which Rust's panics use, too.
//!
//! Walking a stack must not allocate, because it also happens after a crash, which may be inside the
//! allocator.

use std::ffi::{CStr, c_int, c_void};
use std::io::Write;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::sync::OnceLock;

use super::MAX_FRAMES;

/// The DWARF number of the frame pointer register: `x29` on AArch64, and `rbp` on x86-64.
const FRAME_POINTER_REGISTER: c_int = if cfg!(target_arch = "aarch64") { 29 } else { 6 };
/// `_URC_NO_REASON` of the Itanium C++ ABI, which makes the unwinder continue.
const CONTINUE: c_int = 0;
/// `_URC_END_OF_STACK` of the Itanium C++ ABI, which makes the unwinder stop.
const STOP: c_int = 5;

/// The path of the main executable, for which the dynamic linker reports an empty name.
static EXECUTABLE: OnceLock<PathBuf> = OnceLock::new();

unsafe extern "C" {
    fn _Unwind_Backtrace(visit: extern "C" fn(*mut c_void, *mut c_void) -> c_int, data: *mut c_void)
    -> c_int;
    fn _Unwind_GetIPInfo(context: *mut c_void, is_exact: *mut c_int) -> usize;
    fn _Unwind_GetGR(context: *mut c_void, register: c_int) -> usize;
}

/// A loaded segment of an executable or a shared library.
struct Segment {
    addresses: Range<usize>,
    /// The offset from an address in the file to the same address in memory.
    bias: usize,
    /// The binary's path, which the dynamic linker owns. The binary stays loaded while it has a frame on this
    /// thread's stack, so the path outlives the walk.
    path: &'static [u8],
}

/// The state of a stack walk.
struct Walk<'a> {
    out: &'a mut dyn Write,
    frame_count: usize,
    /// For the outermost frame so far, the address range of its segment, and its frame pointer.
    outermost: Option<(Range<usize>, usize)>,
}

/// The input and the output of [`visit_binary`].
struct SegmentSearch {
    address: usize,
    found: Option<Segment>,
}

/// Looks up the executable's path in advance, because the lookup allocates.
pub(crate) fn set_up() {
    EXECUTABLE.get_or_init(|| std::env::current_exe().unwrap_or_default());
}

/// Writes a line for each frame of the current thread, except the frames of Strongroom's own library.
pub(crate) fn write_frames(out: &mut dyn Write) {
    let mut walk = Walk { out, frame_count: 0, outermost: None };
    // SAFETY: `visit_frame` expects a pointer to a `Walk`, and `walk` outlives the call.
    unsafe { _Unwind_Backtrace(visit_frame, (&raw mut walk).cast()) };

    walk.follow_frame_pointers();
}

/// The unwinder's callback, which is called for each frame from the innermost to the outermost.
extern "C" fn visit_frame(context: *mut c_void, walk: *mut c_void) -> c_int {
    // SAFETY: `write_frames` passed a pointer to its `Walk`, and doesn't use the `Walk` during the unwinding.
    let walk = unsafe { &mut *walk.cast::<Walk<'_>>() };

    let mut is_exact = 0;
    // SAFETY: The unwinder passes a context that is valid during this callback, and `is_exact` is a local.
    let address = unsafe { _Unwind_GetIPInfo(context, &raw mut is_exact) };
    // A return address points after the call, which can be on the next source line. So use the byte before
    // it, which belongs to the call instruction.
    let address = if is_exact == 0 { address.wrapping_sub(1) } else { address };

    walk.outermost = walk.write_frame(address).map(|segment| {
        // SAFETY: The context is valid during this callback. The unwinder tracks the frame pointer, because
        // that register is callee-saved.
        let frame_pointer = unsafe { _Unwind_GetGR(context, FRAME_POINTER_REGISTER) };
        (segment, frame_pointer)
    });

    if walk.frame_count < MAX_FRAMES { CONTINUE } else { STOP }
}

impl Walk<'_> {
    /// Writes the frame at an address, unless it's in Strongroom's library. Returns the address range of the
    /// frame's segment, or `None` if the address is in no binary or the frame can't be written.
    fn write_frame(&mut self, address: usize) -> Option<Range<usize>> {
        let Segment { addresses, bias, path } = find_segment(address)?;
        let is_own_library = addresses.contains(&(visit_frame as *const ()).addr());
        if is_own_library {
            return Some(addresses);
        }

        let path = if path.is_empty() { EXECUTABLE.get()?.as_os_str().as_bytes() } else { path };
        self.frame_count += 1;
        write!(self.out, "native\t{:x}\t", address.wrapping_sub(bias)).ok()?;
        self.out.write_all(path).ok()?;
        self.out.write_all(b"\n").ok()?;
        Some(addresses)
    }

    /// Continues the walk from where the unwinder stopped, by following frame pointers. Stops at the first
    /// frame in a different segment.
    ///
    /// Go needs this: it has no unwind tables and calls C on a separate stack, but its frame pointers lead
    /// back to the goroutine's stack.
    fn follow_frame_pointers(&mut self) {
        let Some((segment, mut frame_pointer)) = self.outermost.take() else { return };
        if frame_pointer == 0 {
            return;
        }

        for _ in self.frame_count..MAX_FRAMES {
            let Some([caller_frame_pointer, return_address]) = read_frame_record(frame_pointer) else {
                return;
            };
            if !segment.contains(&return_address) {
                return;
            }
            self.write_frame(return_address - 1);
            frame_pointer = caller_frame_pointer;
        }
    }
}

/// Returns the loaded segment that contains an address.
fn find_segment(address: usize) -> Option<Segment> {
    let mut search = SegmentSearch { address, found: None };
    // SAFETY: `visit_binary` expects a pointer to a `SegmentSearch`, and `search` outlives the call.
    unsafe { libc::dl_iterate_phdr(Some(visit_binary), (&raw mut search).cast()) };
    search.found
}

/// The callback for `dl_iterate_phdr`. Returns 1, which ends the iteration, if the binary contains the
/// address.
extern "C" fn visit_binary(binary: *mut libc::dl_phdr_info, _: usize, search: *mut c_void) -> c_int {
    // SAFETY: `find_segment` passed a pointer to its `SegmentSearch`, and doesn't use it during the
    // iteration.
    let search = unsafe { &mut *search.cast::<SegmentSearch>() };
    // SAFETY: The dynamic linker passes a description that is valid during this callback.
    let binary = unsafe { &*binary };
    // SAFETY: The dynamic linker guarantees that `dlpi_phdr` points to `dlpi_phnum` program headers.
    let headers = unsafe { std::slice::from_raw_parts(binary.dlpi_phdr, binary.dlpi_phnum.into()) };
    // SAFETY: The dynamic linker guarantees that `dlpi_name` is a NUL-terminated string while the binary is
    // loaded.
    let path = unsafe { CStr::from_ptr(binary.dlpi_name) }.to_bytes();

    let bias = binary.dlpi_addr as usize;
    for header in headers.iter().filter(|header| header.p_type == libc::PT_LOAD) {
        let start = bias.wrapping_add(header.p_vaddr as usize);
        let addresses = start..start.wrapping_add(header.p_memsz as usize);
        if addresses.contains(&search.address) {
            search.found = Some(Segment { addresses, bias, path });
            return 1;
        }
    }
    0
}

/// Reads the caller's frame pointer and the return address at a frame pointer. The register may hold any
/// value, so the memory is read through the kernel, which returns an error for an invalid address instead of
/// crashing.
fn read_frame_record(frame_pointer: usize) -> Option<[usize; 2]> {
    let mut record = [0_usize; 2];
    let iov_len = size_of_val(&record);
    let destination = libc::iovec { iov_base: record.as_mut_ptr().cast(), iov_len };
    let source = libc::iovec { iov_base: frame_pointer as *mut c_void, iov_len };

    // SAFETY: The kernel validates `source`, and `destination` refers to `record`, which has `iov_len` bytes.
    let read =
        unsafe { libc::process_vm_readv(libc::getpid(), &raw const destination, 1, &raw const source, 1, 0) };
    (read == iov_len.cast_signed()).then_some(record)
}
