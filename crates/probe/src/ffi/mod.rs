//! Loads and calls another vendor's PKCS#11 module.
//!
//! The probe uses the C types directly, because it needs exact return codes, and makes invalid calls that a
//! safe binding would prevent. Nothing here calls `C_InitToken`, `C_InitPIN` or `C_SetPIN`, or logs in as the
//! security officer.

/// Calls a function of a [`Module`], and converts its return code to a [`CkResult`]. The watchdog observes
/// the call to detect a hang. A function that the module lacks counts as `CKR_FUNCTION_NOT_SUPPORTED`.
///
/// Every pointer argument must be valid as PKCS#11 requires. The macro is private to this directory so that
/// all its uses can be audited here.
macro_rules! call {
    ($module:expr, $function:ident($($argument:expr),*)) => {
        match $module.functions.$function {
            Some(function) => $crate::watchdog::watch(stringify!($function), || {
                // SAFETY: `function` comes from the function list of a module that is never unloaded. Every
                // use of this macro passes pointers that are null where PKCS#11 allows it, or refer to live
                // memory of the stated length. A module that violates PKCS#11 can corrupt only this child
                // process.
                $crate::ffi::to_result(unsafe { function($($argument),*) })
            }),
            None => Err(strongroom_model::ReturnCode::FUNCTION_NOT_SUPPORTED),
        }
    };
}

mod functions;
mod memory;
mod numbers;
mod session;

use std::env;
use std::ffi::{OsStr, c_void};
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::ptr::{self, null_mut};

use cryptoki_sys::*;
use libloading::Library;
use strongroom_model::{MechanismType, ReturnCode};

pub(crate) use self::functions::{FunctionCall, NEEDING_AN_OBJECT, NEEDING_AN_OPERATION, OPTIONAL};
pub(crate) use self::memory::Parameters;
use self::numbers::narrow;
pub(crate) use self::numbers::{widen, widen_value};
pub(crate) use self::session::{Creation, Input, Session};
use crate::ProbeError;

/// The result of a PKCS#11 function.
pub(crate) type CkResult<T> = Result<T, ReturnCode>;

/// The maximum number of slots or mechanisms that the probe reads, whatever count the module reports.
const MAX_LIST_LEN: CK_ULONG = 4096;

/// A loaded module. It's never unloaded, because threads that it has started may still be running its code.
pub(crate) struct Module {
    /// The module's functions. Those that are newer than the module's version of PKCS#11 are `None`.
    functions: CK_FUNCTION_LIST_3_2,
}

/// A slot that contains a token.
#[derive(Clone, Copy)]
pub(crate) struct Token<'m> {
    module: &'m Module,
    slot: CK_SLOT_ID,
}

/// The notification callback to pass to `C_OpenSession`.
#[derive(Clone, Copy)]
pub(crate) enum Callback {
    None,
    /// A callback that ignores all notifications.
    NoOp,
}

impl Module {
    /// Loads the library at `path`, and copies its newest function list.
    pub(crate) fn load(path: &OsStr) -> Result<Self, ProbeError> {
        // The architecture is checked first, because the loader would report a mismatch as a missing file.
        if is_for_other_architecture(path) {
            return Err(ProbeError::Architecture);
        }

        // SAFETY: loading runs the library's initializers. The user vouches for this code by naming it as the
        // module to probe, and it runs only in this child process.
        let library = unsafe { Library::new(path) }.map_err(|error| {
            let cause = std::error::Error::source(&error).unwrap_or(&error);
            ProbeError::Load(cause.to_string())
        })?;
        let library = Box::leak(Box::new(library));

        // SAFETY: the user named this library as a PKCS#11 module, so its symbols with PKCS#11's names are
        // the standard's functions.
        let (list, size) = unsafe { function_list(library) }.ok_or(ProbeError::NoModule)?;

        // SAFETY: the structure has only a version and optional function pointers, for which zero is valid.
        let mut functions: CK_FUNCTION_LIST_3_2 = unsafe { std::mem::zeroed() };
        // SAFETY: `function_list` returned a list of `size` bytes in the library, which stays loaded. The
        // list of each version is a prefix of `CK_FUNCTION_LIST_3_2`, so it fits into `functions`.
        unsafe { ptr::copy_nonoverlapping(list, (&raw mut functions).cast(), size) };
        Ok(Self { functions })
    }

    /// Calls `C_Initialize`, with `init_args` in `pReserved` if there are any.
    pub(crate) fn initialize(&self, init_args: Option<&str>) -> CkResult<()> {
        let Some(init_args) = init_args else { return call!(self, C_Initialize(null_mut())) };

        // NSS's version of the structure has one more pointer at its end. A second, zeroed array element
        // makes that pointer null.
        let mut arguments = [CK_C_INITIALIZE_ARGS::default(); 2];
        arguments[0].flags = CKF_OS_LOCKING_OK;
        arguments[0].pReserved = format!("{init_args}\0").leak().as_mut_ptr().cast();
        call!(self, C_Initialize(arguments.as_mut_ptr().cast()))
    }

    pub(crate) fn finalize(&self) {
        // An error doesn't matter, because the process is about to exit.
        let _ = call!(self, C_Finalize(null_mut()));
    }

    pub(crate) fn info(&self) -> CkResult<CK_INFO> {
        read_value(|info| call!(self, C_GetInfo(info)))
    }

    pub(crate) fn tokens(&self) -> CkResult<Vec<Token<'_>>> {
        let slots = read_list(|slots, count| call!(self, C_GetSlotList(CK_TRUE, slots, count)))?;
        Ok(slots.into_iter().map(|slot| Token { module: self, slot }).collect())
    }

    /// Returns whether the function list has an entry for `C_LoginUser`.
    pub(crate) fn has_login_user(&self) -> bool {
        // The field must be copied before it's borrowed, because the structure is packed on Windows.
        let function = self.functions.C_LoginUser;
        function.is_some()
    }
}

impl<'m> Token<'m> {
    pub(crate) fn module(self) -> &'m Module {
        self.module
    }

    pub(crate) fn info(self) -> CkResult<CK_TOKEN_INFO> {
        read_value(|info| call!(self.module, C_GetTokenInfo(self.slot, info)))
    }

    pub(crate) fn slot_info(self) -> CkResult<CK_SLOT_INFO> {
        read_value(|info| call!(self.module, C_GetSlotInfo(self.slot, info)))
    }

    pub(crate) fn mechanisms(self) -> CkResult<Vec<MechanismType>> {
        let numbers =
            read_list(|list, count| call!(self.module, C_GetMechanismList(self.slot, list, count)))?;
        Ok(numbers.into_iter().map(widen).map(MechanismType).collect())
    }

    pub(crate) fn mechanism_info(self, mechanism: MechanismType) -> CkResult<CK_MECHANISM_INFO> {
        read_value(|info| call!(self.module, C_GetMechanismInfo(self.slot, narrow(mechanism.0), info)))
    }

    /// Opens a read-write session.
    pub(crate) fn open(self) -> CkResult<Session<'m>> {
        self.open_with(CKF_SERIAL_SESSION | CKF_RW_SESSION, Callback::None)
    }

    pub(crate) fn open_read_only(self) -> CkResult<Session<'m>> {
        self.open_with(CKF_SERIAL_SESSION, Callback::None)
    }

    pub(crate) fn open_with(self, flags: CK_FLAGS, callback: Callback) -> CkResult<Session<'m>> {
        extern "C" fn ignore(_: CK_SESSION_HANDLE, _: CK_NOTIFICATION, _: *mut c_void) -> CK_RV {
            CKR_OK
        }

        // A dangling `application` is safe: the module only passes it back to `ignore`, which doesn't use it.
        let (notify, application): (CK_NOTIFY, *mut c_void) = match callback {
            Callback::None => (None, null_mut()),
            Callback::NoOp => (Some(ignore), ptr::dangling_mut()),
        };

        let handle = read_value(|handle| {
            call!(self.module, C_OpenSession(self.slot, flags, application, notify, handle))
        })?;
        Ok(Session { module: self.module, handle })
    }
}

/// Returns the address of a library's newest function list, and the list's size in bytes.
///
/// # Safety
///
/// If the library exports `C_GetInterface` or `C_GetFunctionList`, they must be the functions of PKCS#11.
unsafe fn function_list(library: &Library) -> Option<(*const u8, usize)> {
    let mut interface = null_mut();
    // SAFETY: the caller guarantees that this symbol is PKCS#11's `C_GetInterface`. That function returns a
    // pointer to a static interface, whose function list starts with a `CK_VERSION`.
    unsafe {
        if let Ok(symbol) = library.get::<CK_C_GetInterface>("C_GetInterface")
            && let Some(get_interface) = *symbol
            && get_interface(c"PKCS 11".as_ptr().cast_mut().cast(), null_mut(), &raw mut interface, 0)
                == CKR_OK
            && let Some(interface) = interface.as_ref()
            && let Some(CK_VERSION { major: 3, minor }) =
                interface.pFunctionList.cast::<CK_VERSION>().as_ref()
        {
            let size = if *minor < 2 {
                size_of::<CK_FUNCTION_LIST_3_0>()
            } else {
                size_of::<CK_FUNCTION_LIST_3_2>()
            };
            return Some((interface.pFunctionList.cast(), size));
        }
    }

    // A module without a 3.x interface has only the function list of PKCS#11 2.x.
    let mut list = null_mut();
    // SAFETY: the caller guarantees that this symbol is PKCS#11's `C_GetFunctionList`, which only writes one
    // pointer to `list`.
    let code = unsafe {
        let get_function_list = (*library.get::<CK_C_GetFunctionList>("C_GetFunctionList").ok()?)?;
        get_function_list(&raw mut list)
    };
    if code != CKR_OK || list.is_null() {
        return None;
    }
    Some((list.cast_const().cast(), size_of::<CK_FUNCTION_LIST>()))
}

/// Returns whether a library is known to be built for a different architecture than this program.
fn is_for_other_architecture(library: &OsStr) -> bool {
    let Some(library_architecture) = read_architecture(library) else { return false };
    let Ok(program) = env::current_exe() else { return false };

    read_architecture(program.as_os_str()).is_some_and(|own| own != library_architecture)
}

/// Returns four bytes that identify the architecture of an ELF or PE file, or `None` for any other file.
fn read_architecture(path: &OsStr) -> Option<[u8; 4]> {
    let mut file = File::open(path).ok()?;
    let mut header = [0; 64];
    file.read_exact(&mut header[..20]).ok()?;

    // In an ELF header, byte 4 is the word size, byte 5 the byte order, and bytes 18 and 19 the machine type.
    if header.starts_with(b"\x7fELF") {
        return Some([header[4], header[5], header[18], header[19]]);
    }
    if !header.starts_with(b"MZ") {
        return None;
    }

    // A PE file starts with an MS-DOS header, whose last four bytes are the offset of the PE header.
    file.read_exact(&mut header[20..]).ok()?;
    let pe_offset = u32::from_le_bytes(*header.last_chunk()?);
    file.seek(SeekFrom::Start(pe_offset.into())).ok()?;

    // The PE header starts with a four-byte signature, followed by two bytes with the machine type.
    file.read_exact(&mut header[..6]).ok()?;
    if !header.starts_with(b"PE\0\0") {
        return None;
    }
    Some([b'P', b'E', header[4], header[5]])
}

fn to_result(code: CK_RV) -> CkResult<()> {
    if code == CKR_OK { Ok(()) } else { Err(ReturnCode(widen(code))) }
}

/// Passes an output pointer to `call`, and returns the value that it writes there.
fn read_value<T: Default>(call: impl FnOnce(*mut T) -> CkResult<()>) -> CkResult<T> {
    let mut value = T::default();
    call(&raw mut value)?;
    Ok(value)
}

/// Passes a buffer of `capacity` elements and a pointer to its length to `call`, and returns the elements
/// that it writes.
fn read_array<T: Default + Clone>(
    capacity: usize,
    call: impl FnOnce(*mut T, *mut CK_ULONG) -> CkResult<()>,
) -> CkResult<Vec<T>> {
    let mut buffer = vec![T::default(); capacity];
    let mut length = capacity as CK_ULONG;
    call(buffer.as_mut_ptr(), &raw mut length)?;

    buffer.truncate(length as usize);
    Ok(buffer)
}

/// Reads a list of slots or mechanisms. The length is queried first, because some modules scan for their
/// tokens only during that query.
fn read_list(call: impl Fn(*mut CK_ULONG, *mut CK_ULONG) -> CkResult<()>) -> CkResult<Vec<CK_ULONG>> {
    let count = read_value(|count| call(null_mut(), count))?;
    read_array(count.clamp(1, MAX_LIST_LEN) as usize, call)
}
