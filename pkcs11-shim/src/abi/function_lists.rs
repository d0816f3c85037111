//! The tables of function pointers for PKCS#11 2.40, 3.0 and 3.2. Each table is a prefix of the next.

use std::mem::{align_of, size_of};

use cryptoki_sys::{CK_FUNCTION_LIST, CK_FUNCTION_LIST_3_0, CK_FUNCTION_LIST_3_2, CK_VERSION};

use super::cryptography::*;
use super::functions::*;
use super::interfaces::{C_GetInterface, C_GetInterfaceList};
use super::messages::*;
use super::version_3::*;

/// The functions of PKCS#11 2.40.
pub(super) static FUNCTIONS_2_40: CK_FUNCTION_LIST =
    CK_FUNCTION_LIST { version: CK_VERSION { major: 2, minor: 40 }, ..prefix(&ALL) };

/// The functions of PKCS#11 3.0.
pub(super) static FUNCTIONS_3_0: CK_FUNCTION_LIST_3_0 =
    CK_FUNCTION_LIST_3_0 { version: CK_VERSION { major: 3, minor: 0 }, ..prefix(&ALL) };

/// The functions of PKCS#11 3.2.
pub(super) static FUNCTIONS_3_2: CK_FUNCTION_LIST_3_2 = ALL;

/// Copies the start of the 3.2 function list as `T`, which must be the function list of an older version.
const fn prefix<T: Copy>(list: &CK_FUNCTION_LIST_3_2) -> T {
    assert!(size_of::<T>() <= size_of::<CK_FUNCTION_LIST_3_2>());
    assert!(align_of::<T>() == align_of::<CK_FUNCTION_LIST_3_2>());

    // SAFETY: The function lists are C structures, and each starts with all fields of the previous version.
    // The assertions show that a `T` fits into `list` and is aligned there.
    unsafe { (&raw const *list).cast::<T>().read() }
}

/// Defines `ALL`, the complete function list. `strongroom_model::functions!` invokes this macro with a row
/// for each PKCS#11 function, of which only the name is needed here.
macro_rules! all_functions {
    ($($name:ident: $row:expr;)*) => {
        const ALL: CK_FUNCTION_LIST_3_2 = CK_FUNCTION_LIST_3_2 {
            version: CK_VERSION { major: 3, minor: 2 },
            $($name: Some($name),)*
        };
    };
}

strongroom_model::functions!(all_functions);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn older_lists_have_the_same_functions() {
        let numbers = |version: CK_VERSION| (version.major, version.minor);
        let CK_FUNCTION_LIST { version, C_Initialize: first, C_WaitForSlotEvent: last, .. } = FUNCTIONS_2_40;
        assert_eq!(numbers(version), (2, 40));
        assert!(first.unwrap() as usize == C_Initialize as *const () as usize);
        assert!(last.unwrap() as usize == C_WaitForSlotEvent as *const () as usize);
        let CK_FUNCTION_LIST_3_0 { version, C_Login: middle, C_MessageVerifyFinal: last, .. } = FUNCTIONS_3_0;
        assert_eq!(numbers(version), (3, 0));
        assert!(middle.unwrap() as usize == C_Login as *const () as usize);
        assert!(last.unwrap() as usize == C_MessageVerifyFinal as *const () as usize);
        assert_eq!(numbers(FUNCTIONS_3_2.version), (3, 2));
    }
}
