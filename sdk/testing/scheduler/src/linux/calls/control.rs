//! Carries a [`Request`] to the copy of this library that schedules, which may be a preloaded one. The request is
//! passed as an `ioctl` on an invalid file descriptor, which the kernel rejects if there is no scheduler.

use std::{ffi::c_long, ptr};

use super::blocking::syscall;
use crate::{control::Request, linux::turn};

/// The file descriptor and the operation of that `ioctl`.
pub(super) const MARK: (c_long, c_long) = (-1, 0x5152_5453);

/// Returns the response, or `None` if the calling thread is not scheduled.
pub(crate) fn send(request: Request) -> Option<u64> {
    // SAFETY: the request outlives the call.
    let response = unsafe { syscall(libc::SYS_ioctl, MARK.0, MARK.1, ptr::from_ref(&request) as c_long, 0, 0, 0) };
    u64::try_from(response).ok()
}

/// Executes a request, and returns the process that the calling thread had before.
pub(super) unsafe fn serve(request: *const Request) -> c_long {
    // SAFETY: `send` has passed a valid request.
    let request = unsafe { *request };
    let response = turn::with(|schedule| {
        let process = schedule.process();
        match request {
            Request::GetProcess => {}
            Request::SetProcess(process) => schedule.set_process(process),
            Request::Pause(process) => schedule.set_paused(process, true),
            Request::Resume(process) => schedule.set_paused(process, false),
            Request::SlowDown(process, wait_ns_max) => schedule.slow_down(process, wait_ns_max),
            Request::AddToTrace(value) => schedule.add_to_trace(value),
            Request::SetClockReadsFree(are_free) => schedule.are_clock_reads_free = are_free,
        }
        process
    });
    response.map_or(-1, u64::cast_signed)
}
