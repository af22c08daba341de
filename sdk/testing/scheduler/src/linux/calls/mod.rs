//! The replacements of libc functions. In a thread that is not scheduled, each one calls the original.
//!
//! All have the safety requirements of the functions that they replace.

/// Evaluates to the original libc function with this name and signature.
macro_rules! original {
    ($name:ident($($parameter:ty),*) -> $result:ty) => {{
        use std::sync::atomic::{AtomicPtr, Ordering};
        // Not a `OnceLock`, which would block in a replaced function.
        static FOUND: AtomicPtr<std::ffi::c_void> = AtomicPtr::new(std::ptr::null_mut());
        if FOUND.load(Ordering::Relaxed).is_null() {
            let name = concat!(stringify!($name), "\0");
            FOUND.store(libc::dlsym(libc::RTLD_NEXT, name.as_ptr().cast()), Ordering::Relaxed);
        }
        std::mem::transmute::<*mut std::ffi::c_void, unsafe extern "C" fn($($parameter),*) -> $result>(FOUND.load(Ordering::Relaxed))
    }};
}

mod blocking;
pub(crate) mod control;
mod environment;
pub(crate) mod kernel;
mod sockets;
mod threads;
