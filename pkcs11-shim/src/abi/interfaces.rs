//! `C_GetInterfaceList` and `C_GetInterface` of PKCS#11 3.x, with an interface for each supported version.
//!
//! Applications may call both functions before `C_Initialize`, so neither needs the initialized module. As
//! for all entry points, [`run_call`] catches panics, records the call and converts the result. The [`Call`]
//! that it receives here has no arguments, so recordings show none.

use std::ffi::CStr;

use cryptoki_sys::{CK_FLAGS, CK_INTERFACE, CK_RV, CK_ULONG, CK_UTF8CHAR, CK_VERSION};
use strongroom_model::{Function, ReturnCode};

use super::function_lists::{FUNCTIONS_2_40, FUNCTIONS_3_0, FUNCTIONS_3_2};
use super::{Call, InPtr, OutList, OutPtr, run_call};
use crate::device;

/// The name that PKCS#11 specifies for its standard interface.
const NAME: &CStr = c"PKCS 11";

/// A [`CK_INTERFACE`] that can be stored in a `static`.
struct Interface(CK_INTERFACE);

// SAFETY: The interface's pointers lead only to `NAME` and to a static function list, which never change.
unsafe impl Sync for Interface {}

/// The interfaces, newest first. An application that requests no particular version gets the first one.
static INTERFACES: [Interface; 3] = [
    Interface::new((&raw const FUNCTIONS_3_2).cast()),
    Interface::new((&raw const FUNCTIONS_3_0).cast()),
    Interface::new((&raw const FUNCTIONS_2_40).cast()),
];

impl Interface {
    /// Creates an interface from a pointer to a static function list, whose first field is its version.
    const fn new(list: *const CK_VERSION) -> Self {
        Self(CK_INTERFACE {
            pInterfaceName: NAME.as_ptr().cast::<CK_UTF8CHAR>().cast_mut(),
            pFunctionList: list.cast_mut().cast(),
            // `CKF_INTERFACE_FORK_SAFE` isn't set. It would promise a forked child its own copies of session
            // objects and operations, but those live on the cluster's nodes, where a fork doesn't copy them.
            flags: 0,
        })
    }

    /// Returns the major and minor version of the interface's function list.
    fn version(&self) -> (u8, u8) {
        // SAFETY: `Interface::new` is called only for `INTERFACES`, with pointers to static function lists.
        // The first field of a function list is a `CK_VERSION`.
        let version = unsafe { self.0.pFunctionList.cast::<CK_VERSION>().read() };
        (version.major, version.minor)
    }

    /// Returns whether the interface satisfies the arguments of `C_GetInterface`. `None` matches anything.
    fn matches(&self, name: Option<&CStr>, version: Option<CK_VERSION>, flags: CK_FLAGS) -> bool {
        let has_requested_flags = self.0.flags & flags == flags;
        name.is_none_or(|name| name == NAME)
            && version.is_none_or(|version| (version.major, version.minor) == self.version())
            && has_requested_flags
    }
}

/// Lists the module's interfaces (PKCS#11 3.0, section 5.4.5).
///
/// # Safety
///
/// `count` must be null, or be readable and writable. Unless `list` is null, it must be writable for `*count`
/// interfaces.
#[unsafe(no_mangle)]
#[allow(non_snake_case)]
pub(crate) unsafe extern "C" fn C_GetInterfaceList(list: *mut CK_INTERFACE, count: *mut CK_ULONG) -> CK_RV {
    // SAFETY: The application guarantees that `count` is null or valid, and that `list` is null or has
    // `*count` writable entries.
    let list = unsafe { OutList::new(list, count) };

    run_call(&Call::without_arguments(Function::C_GetInterfaceList), || {
        let interfaces: Vec<_> = offered_interfaces().map(|interface| interface.0).collect();
        list.fill(&interfaces)
    })
}

/// Returns the interface with the given name, version and flags (PKCS#11 3.0, section 5.4.6).
///
/// If no interface matches, the result is `CKR_ARGUMENTS_BAD`. Applications then retry with an older version,
/// or without flags.
///
/// # Safety
///
/// Each pointer may be null. Otherwise, `name` must be a zero-terminated string, `version` must be readable,
/// and `output` must be writable.
#[unsafe(no_mangle)]
#[allow(non_snake_case)]
pub(crate) unsafe extern "C" fn C_GetInterface(
    name: *mut CK_UTF8CHAR,
    version: *mut CK_VERSION,
    output: *mut *mut CK_INTERFACE,
    flags: CK_FLAGS,
) -> CK_RV {
    // SAFETY: The application guarantees that `name` is a zero-terminated string if it isn't null.
    let name = if name.is_null() { None } else { Some(unsafe { CStr::from_ptr(name.cast()) }) };
    // SAFETY: The application guarantees that `version` is null or readable.
    let version = unsafe { InPtr::new(version.cast_const()) };
    // SAFETY: The application guarantees that `output` is null or writable.
    let output = unsafe { OutPtr::new(output) };

    run_call(&Call::without_arguments(Function::C_GetInterface), || {
        let version = version.get();
        output.check_not_null()?;

        let interface = offered_interfaces()
            .find(|interface| interface.matches(name, version, flags))
            .ok_or(ReturnCode::ARGUMENTS_BAD)?;
        output.put((&raw const interface.0).cast_mut())
    })
}

/// Returns the interfaces that aren't newer than the PKCS#11 version that `C_GetInfo` reports, which is below
/// 3.2 if the module imitates an older device. The 2.40 interface is offered even for a device before 2.40.
fn offered_interfaces() -> impl Iterator<Item = &'static Interface> {
    let reported_version = device::cryptoki_version();
    INTERFACES.iter().filter(move |interface| {
        let (major, minor) = interface.version();
        major == 2 || (major, minor) <= reported_version
    })
}
