//! Calls a foreign module.
//!
//! The probe needs exact return codes, and calls that a safe binding rules out, so it uses the C types.
//! Nothing here calls `C_InitToken`, `C_InitPIN` or `C_SetPIN`, or logs in as the SO.

/// Calls a function of a [`Module`]. The pointers must be valid as PKCS#11 requires, which is why the macro
/// is private.
macro_rules! call {
    ($module:expr, $function:ident($($argument:expr),*)) => {
        match $module.functions.$function {
            Some(function) => $crate::watchdog::watch(stringify!($function), || {
                // SAFETY: each caller in this folder passes pointers to live memory of the stated length. A
                // module that breaks its side of the contract harms only the child process.
                $crate::ffi::checked(unsafe { function($($argument),*) })
            }),
            None => Err(strongroom_model::ReturnCode::FUNCTION_NOT_SUPPORTED),
        }
    };
}

mod functions;
mod memory;
mod numbers;
mod session;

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
pub(crate) type Rv<T> = Result<T, ReturnCode>;

/// The most slots or mechanisms that are read.
const MAX_LIST: CK_ULONG = 4096;

/// A loaded module. It's never unloaded, since it may have threads.
pub(crate) struct Module {
    /// Those of later versions than the module's are `None`.
    functions: CK_FUNCTION_LIST_3_2,
}

/// A slot with a token.
#[derive(Clone, Copy)]
pub(crate) struct Token<'m> {
    module: &'m Module,
    slot: CK_SLOT_ID,
}

impl Module {
    pub(crate) fn load(path: &OsStr) -> Result<Self, ProbeError> {
        // The loader says that such a file doesn't exist.
        if architecture(path)
            .zip(std::env::current_exe().ok().and_then(|own| architecture(own.as_os_str())))
            .is_some_and(|(its, own)| its != own)
        {
            return Err(ProbeError::Architecture);
        }
        // SAFETY: the user has asked to run this library's code.
        let library = unsafe { Library::new(path) }.map_err(|error| {
            ProbeError::Load(std::error::Error::source(&error).unwrap_or(&error).to_string())
        })?;
        // SAFETY: a library with these symbols has the standard's functions, whose lists begin with their
        // version.
        unsafe {
            let (list, size) = function_list(Box::leak(Box::new(library))).ok_or(ProbeError::NoModule)?;
            let mut functions: CK_FUNCTION_LIST_3_2 = std::mem::zeroed();
            ptr::copy_nonoverlapping(list, (&raw mut functions).cast(), size);
            Ok(Self { functions })
        }
    }

    pub(crate) fn initialize(&self, text: Option<&str>) -> Rv<()> {
        let Some(text) = text else { return call!(self, C_Initialize(null_mut())) };
        // NSS's structure has one more pointer, which the second element supplies.
        let mut arguments = [CK_C_INITIALIZE_ARGS::default(); 2];
        arguments[0].flags = CKF_OS_LOCKING_OK;
        arguments[0].pReserved = format!("{text}\0").leak().as_mut_ptr().cast();
        call!(self, C_Initialize(arguments.as_mut_ptr().cast()))
    }

    pub(crate) fn finalize(&self) {
        // The process ends anyway.
        let _ = call!(self, C_Finalize(null_mut()));
    }

    pub(crate) fn info(&self) -> Rv<CK_INFO> {
        filled(|info| call!(self, C_GetInfo(info)))
    }

    pub(crate) fn tokens(&self) -> Rv<Vec<Token<'_>>> {
        let slots = list(|slots, count| call!(self, C_GetSlotList(CK_TRUE, slots, count)))?;
        Ok(slots.into_iter().map(|slot| Token { module: self, slot }).collect())
    }

    pub(crate) fn has_login_user(&self) -> bool {
        // The braces copy the field, since the structure is packed on Windows.
        { self.functions.C_LoginUser }.is_some()
    }
}

impl<'m> Token<'m> {
    pub(crate) fn module(self) -> &'m Module {
        self.module
    }

    pub(crate) fn info(self) -> Rv<CK_TOKEN_INFO> {
        filled(|info| call!(self.module, C_GetTokenInfo(self.slot, info)))
    }

    pub(crate) fn slot_info(self) -> Rv<CK_SLOT_INFO> {
        filled(|info| call!(self.module, C_GetSlotInfo(self.slot, info)))
    }

    pub(crate) fn mechanisms(self) -> Rv<Vec<MechanismType>> {
        let all = list(|all, count| call!(self.module, C_GetMechanismList(self.slot, all, count)))?;
        Ok(all.into_iter().map(widen).map(MechanismType).collect())
    }

    pub(crate) fn mechanism_info(self, mechanism: MechanismType) -> Rv<CK_MECHANISM_INFO> {
        filled(|info| call!(self.module, C_GetMechanismInfo(self.slot, narrow(mechanism.0), info)))
    }

    /// Opens a read-write session.
    pub(crate) fn open(self) -> Rv<Session<'m>> {
        self.open_with(CKF_SERIAL_SESSION | CKF_RW_SESSION, false)
    }

    pub(crate) fn open_with(self, flags: CK_FLAGS, has_callback: bool) -> Rv<Session<'m>> {
        extern "C" fn go_on(_: CK_SESSION_HANDLE, _: CK_NOTIFICATION, _: *mut c_void) -> CK_RV {
            CKR_OK
        }
        let (argument, callback): (_, CK_NOTIFY) =
            if has_callback { (ptr::dangling_mut(), Some(go_on)) } else { (null_mut(), None) };
        let handle =
            filled(|handle| call!(self.module, C_OpenSession(self.slot, flags, argument, callback, handle)))?;
        Ok(Session { module: self.module, handle })
    }
}

/// Returns the newest function list of a library, and its size.
///
/// # Safety
///
/// The symbols with the names of PKCS#11 are its functions.
unsafe fn function_list(library: &Library) -> Option<(*const u8, usize)> {
    let mut interface = null_mut();
    let mut list = null_mut();
    // SAFETY: guaranteed by the caller. Both functions return pointers to static data.
    unsafe {
        if let Some(get) = library.get::<CK_C_GetInterface>("C_GetInterface").ok().and_then(|symbol| *symbol)
            && get(c"PKCS 11".as_ptr().cast_mut().cast(), null_mut(), &raw mut interface, 0) == CKR_OK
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
        let get = (*library.get::<CK_C_GetFunctionList>("C_GetFunctionList").ok()?)?;
        (get(&raw mut list) == CKR_OK && !list.is_null())
            .then(|| (list.cast_const().cast(), size_of::<CK_FUNCTION_LIST>()))
    }
}

/// Returns the word size, the byte order and the machine in the header of an ELF file, or the machine in that
/// of a PE file.
fn architecture(path: &OsStr) -> Option<[u8; 4]> {
    let mut file = File::open(path).ok()?;
    let mut header = [0; 64];
    file.read_exact(&mut header[..20]).ok()?;
    if !header.starts_with(b"MZ") {
        return header.starts_with(b"\x7fELF").then(|| [4, 5, 18, 19].map(|at| header[at]));
    }
    // The header of MS-DOS ends with the offset of the real one.
    file.read_exact(&mut header[20..]).ok()?;
    file.seek(SeekFrom::Start(u32::from_le_bytes(*header.last_chunk()?).into())).ok()?;
    file.read_exact(&mut header[..6]).ok()?;
    header.starts_with(b"PE\0\0").then_some([b'P', b'E', header[4], header[5]])
}

fn checked(code: CK_RV) -> Rv<()> {
    if code == CKR_OK { Ok(()) } else { Err(ReturnCode(widen(code))) }
}

/// Returns the value that a call writes.
fn filled<T: Default>(call: impl FnOnce(*mut T) -> Rv<()>) -> Rv<T> {
    let mut value = T::default();
    call(&raw mut value).map(|()| value)
}

/// Returns the elements that a call writes to a buffer of this capacity.
fn written<T: Default + Clone>(
    capacity: usize,
    call: impl FnOnce(*mut T, *mut CK_ULONG) -> Rv<()>,
) -> Rv<Vec<T>> {
    let mut buffer = vec![T::default(); capacity];
    let mut length = capacity as CK_ULONG;
    call(buffer.as_mut_ptr(), &raw mut length)?;
    buffer.truncate(length as usize);
    Ok(buffer)
}

/// Asks for the length of a list first, because some modules look for their tokens only then.
fn list(call: impl Fn(*mut CK_ULONG, *mut CK_ULONG) -> Rv<()>) -> Rv<Vec<CK_ULONG>> {
    let count = filled(|count| call(null_mut(), count))?;
    written(count.clamp(1, MAX_LIST) as usize, call)
}
