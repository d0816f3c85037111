//! The interfaces of PKCS#11 3.x: one for each supported version of the standard.

use std::ffi::CStr;

use cryptoki_sys::{CK_FLAGS, CK_INTERFACE, CK_RV, CK_ULONG, CK_UTF8CHAR, CK_VERSION};
use strongroom_model::{Function, Result, ReturnCode};

use super::function_lists::{FUNCTIONS, FUNCTIONS_3_0, FUNCTIONS_3_2};
use super::{Call, InPtr, OutList, OutPtr, standalone};
use crate::device;

/// The name of the standard's interface.
const NAME: &CStr = c"PKCS 11";

/// A [`CK_INTERFACE`] that threads can share, since it points to constants.
struct Interface(CK_INTERFACE);

// SAFETY: it points to constants only.
unsafe impl Sync for Interface {}

/// The newest version is the first, which an application gets if it asks for no version.
static INTERFACES: [Interface; 3] = [
    Interface::of((&raw const FUNCTIONS_3_2).cast()),
    Interface::of((&raw const FUNCTIONS_3_0).cast()),
    Interface::of((&raw const FUNCTIONS).cast()),
];

impl Interface {
    /// Creates an interface from a function list, which begins with its version.
    const fn of(list: *const CK_VERSION) -> Self {
        Self(CK_INTERFACE {
            pInterfaceName: NAME.as_ptr().cast::<CK_UTF8CHAR>().cast_mut(),
            pFunctionList: list.cast_mut().cast(),
            // `CKF_INTERFACE_FORK_SAFE` would promise a forked child its own copies of session objects and
            // operations. Those are on the nodes, where a fork doesn't copy them.
            flags: 0,
        })
    }

    fn version(&self) -> CK_VERSION {
        // SAFETY: it points to one of the lists above.
        unsafe { self.0.pFunctionList.cast::<CK_VERSION>().read() }
    }
}

/// PKCS#11 3.0, section 5.4.5.
///
/// # Safety
///
/// As for all entry points.
#[unsafe(no_mangle)]
#[allow(non_snake_case)]
pub(crate) unsafe extern "C" fn C_GetInterfaceList(list: *mut CK_INTERFACE, count: *mut CK_ULONG) -> CK_RV {
    // SAFETY: guaranteed by the caller.
    let list = unsafe { OutList::new(list, count) };
    standalone(&Call::without_arguments(Function::C_GetInterfaceList), || {
        list.fill(&offered().map(|interface| interface.0).collect::<Vec<_>>())
    })
}

/// PKCS#11 3.0, section 5.4.6.
///
/// # Safety
///
/// As for all entry points; `name` ends with a zero byte.
#[unsafe(no_mangle)]
#[allow(non_snake_case)]
pub(crate) unsafe extern "C" fn C_GetInterface(
    name: *mut CK_UTF8CHAR,
    version: *mut CK_VERSION,
    interface: *mut *mut CK_INTERFACE,
    flags: CK_FLAGS,
) -> CK_RV {
    // SAFETY: not null, so the caller guarantees a C string.
    let name = (!name.is_null()).then(|| unsafe { CStr::from_ptr(name.cast()) });
    // SAFETY: guaranteed by the caller.
    let (version, interface) = unsafe { (InPtr::new(version.cast_const()), OutPtr::new(interface)) };
    standalone(&Call::without_arguments(Function::C_GetInterface), || {
        get(name, version.get(), flags, &interface)
    })
}

/// Finds an interface. Returns `ARGUMENTS_BAD` if there is none; applications then ask for an older version,
/// or without flags.
fn get(
    name: Option<&CStr>,
    version: Option<CK_VERSION>,
    flags: CK_FLAGS,
    output: &OutPtr<*mut CK_INTERFACE>,
) -> Result<()> {
    output.check_not_null()?;
    let numbers = |version: CK_VERSION| (version.major, version.minor);
    let fits = |interface: &&Interface| {
        name.is_none_or(|name| name == NAME)
            && version.is_none_or(|version| numbers(version) == numbers(interface.version()))
            && flags & !interface.0.flags == 0
    };
    let interface = offered().find(fits).ok_or(ReturnCode::ARGUMENTS_BAD)?;

    output.put((&raw const interface.0).cast_mut())
}

/// Returns the interfaces: that of 2.40, and those that aren't newer than the devices.
fn offered() -> impl Iterator<Item = &'static Interface> {
    let newest = device::cryptoki_version();
    INTERFACES.iter().filter(move |interface| {
        let CK_VERSION { major, minor } = interface.version();
        major == 2 || (major, minor) <= newest
    })
}
