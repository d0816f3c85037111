//! Crashes if the module can't be initialized.

unsafe extern "C" {
    fn C_Initialize(arguments: *const u8) -> u64;
}

fn main() {
    // SAFETY: the arguments are optional. The write isn't sound, on purpose.
    unsafe {
        let code = C_Initialize(std::ptr::null()); // The call.
        if code != 0 {
            *(code as *mut u8) = 0;
        }
    }
}
