//! Real system calls and `errno`.

use std::ffi::{c_int, c_long};

/// Makes a real system call.
///
/// # Safety
/// The arguments must be valid for the call.
pub(crate) unsafe fn syscall(number: c_long, [a, b, c, d, e, f]: [c_long; 6]) -> c_long {
    // SAFETY: passed on to the caller. On 64-bit Linux, variadic integer arguments are passed like fixed ones.
    unsafe {
        original!(syscall(c_long, c_long, c_long, c_long, c_long, c_long, c_long) -> c_long)(number, a, b, c, d, e, f)
    }
}

pub(crate) fn errno() -> c_int {
    // SAFETY: the location is valid for the lifetime of the thread.
    unsafe { *libc::__errno_location() }
}

pub(crate) fn set_errno(errno: c_int) {
    // SAFETY: the location is valid for the lifetime of the thread.
    unsafe { *libc::__errno_location() = errno }
}

/// Sets `errno`, and returns the result of a failed call.
pub(crate) fn failure(errno: c_int) -> c_int {
    set_errno(errno);
    -1
}
