//! Replaces Internet sockets with Unix domain sockets that are private to the process.
//!
//! The kernel's TCP has timers in real time, and its ports are shared with other tests. A Unix domain socket delivers
//! within the call that sends. Its abstract name encodes the Internet address that it replaces, so no table of sockets
//! is needed.

use std::{
    ffi::{c_int, c_void},
    mem,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    os::unix::fs::MetadataExt,
    ptr, slice,
    sync::{
        OnceLock,
        atomic::{AtomicU16, Ordering},
    },
};

use libc::{sockaddr, sockaddr_in, sockaddr_in6, sockaddr_un, socklen_t};

use super::kernel;
use crate::linux::turn;

const EPHEMERAL_PORT_FIRST: u16 = 32_768;
const EPHEMERAL_PORT_COUNT: u16 = 32_768;

/// The start of all names. It has the real process id, and the PID namespace in case containers share a network. Its
/// length is fixed, so that it does not shift the addresses of later allocations.
fn prefix() -> &'static str {
    static PREFIX: OnceLock<String> = OnceLock::new();
    PREFIX.get_or_init(|| {
        // SAFETY: the call has no arguments.
        let pid = unsafe { kernel::syscall(libc::SYS_getpid, [0; 6]) };
        let namespace = std::fs::metadata("/proc/self/ns/pid").map_or(0, |namespace| namespace.ino());
        format!("\0scheduler/{namespace:016x}/{pid:08x}/")
    })
}

/// Decodes an Internet address that a scheduled thread has passed.
unsafe fn decode(address: *const sockaddr) -> Option<SocketAddr> {
    // SAFETY: the family says which structure the caller has passed.
    unsafe {
        match c_int::from((*address).sa_family) {
            _ if !turn::is_scheduled() => None,
            libc::AF_INET => {
                let address = address.cast::<sockaddr_in>().read_unaligned();
                Some((address.sin_addr.s_addr.to_ne_bytes(), u16::from_be(address.sin_port)).into())
            }
            libc::AF_INET6 => {
                let address = address.cast::<sockaddr_in6>().read_unaligned();
                Some((address.sin6_addr.s6_addr, u16::from_be(address.sin6_port)).into())
            }
            _ => None,
        }
    }
}

/// Makes the system call `bind` or `connect` with the name that stands for an address.
fn call_with_name(number: i64, fd: c_int, address: SocketAddr) -> c_int {
    let name =
        [&(libc::AF_UNIX as libc::sa_family_t).to_ne_bytes(), format!("{}{address}", prefix()).as_bytes()].concat();
    // SAFETY: the bytes are a `sockaddr_un` of this length.
    unsafe { kernel::syscall(number, [fd.into(), name.as_ptr() as i64, name.len() as i64, 0, 0, 0]) as c_int }
}

/// Makes a system call that returns a socket's name, and gives the caller the address that the name stands for.
unsafe fn call_for_name(number: i64, fd: c_int, to: *mut sockaddr, size: *mut socklen_t, flags: c_int) -> c_int {
    // SAFETY: all-zero socket addresses are valid, and at most `*size` bytes are written to `to`.
    unsafe {
        let mut name = [0_u8; size_of::<libc::sockaddr_storage>()];
        let mut name_size = size_of::<libc::sockaddr_storage>() as socklen_t;
        let arguments = [fd.into(), name.as_mut_ptr() as i64, (&raw mut name_size) as i64, flags.into(), 0, 0];
        let result = kernel::syscall(number, arguments) as c_int;
        if result < 0 || to.is_null() {
            return result;
        }
        let name = &name[..name.len().min(name_size as usize)];
        let text = name.get(mem::offset_of!(sockaddr_un, sun_path)..).and_then(|path| str::from_utf8(path).ok());
        let address = text.and_then(|text| text.strip_prefix("\0scheduler/")?.rsplit('/').next()?.parse().ok());
        let mut v4: sockaddr_in = mem::zeroed();
        let mut v6: sockaddr_in6 = mem::zeroed();
        let bytes = match address {
            Some(SocketAddr::V4(address)) => {
                v4.sin_family = libc::AF_INET as _;
                v4.sin_port = address.port().to_be();
                v4.sin_addr.s_addr = u32::from_ne_bytes(address.ip().octets());
                slice::from_raw_parts((&raw const v4).cast(), size_of_val(&v4))
            }
            Some(SocketAddr::V6(address)) => {
                v6.sin6_family = libc::AF_INET6 as _;
                v6.sin6_port = address.port().to_be();
                v6.sin6_addr.s6_addr = address.ip().octets();
                slice::from_raw_parts((&raw const v6).cast(), size_of_val(&v6))
            }
            None => name,
        };
        ptr::copy_nonoverlapping(bytes.as_ptr(), to.cast(), bytes.len().min(*size as usize));
        *size = bytes.len() as socklen_t;
        result
    }
}

fn bind_to(fd: c_int, address: SocketAddr) -> c_int {
    static USED_COUNT: AtomicU16 = AtomicU16::new(0);
    if !address.ip().is_loopback() && !address.ip().is_unspecified() {
        return kernel::failure(libc::EADDRNOTAVAIL);
    }
    if address.port() != 0 {
        return call_with_name(libc::SYS_bind, fd, address);
    }
    for _ in 0..EPHEMERAL_PORT_COUNT {
        let port = EPHEMERAL_PORT_FIRST + USED_COUNT.fetch_add(1, Ordering::Relaxed) % EPHEMERAL_PORT_COUNT;
        let result = call_with_name(libc::SYS_bind, fd, SocketAddr::new(address.ip(), port));
        if result == 0 || kernel::errno() != libc::EADDRINUSE {
            return result;
        }
    }
    -1
}

#[unsafe(no_mangle)]
extern "C" fn socket(family: c_int, kind: c_int, protocol: c_int) -> c_int {
    let is_replaced = turn::is_scheduled() && matches!(family, libc::AF_INET | libc::AF_INET6);
    let (family, protocol) = if is_replaced { (libc::AF_UNIX, 0) } else { (family, protocol) };
    // SAFETY: the call has no preconditions.
    unsafe { original!(socket(c_int, c_int, c_int) -> c_int)(family, kind, protocol) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn bind(fd: c_int, address: *const sockaddr, size: socklen_t) -> c_int {
    // SAFETY: the caller's arguments are passed on.
    unsafe {
        match decode(address) {
            Some(address) => bind_to(fd, address),
            None => original!(bind(c_int, *const sockaddr, socklen_t) -> c_int)(fd, address, size),
        }
    }
}

/// With a full backlog TCP would retry, while a Unix domain socket fails to connect. So the backlog is as long as
/// possible.
#[unsafe(no_mangle)]
extern "C" fn listen(fd: c_int, backlog: c_int) -> c_int {
    let backlog = if turn::is_scheduled() { c_int::MAX } else { backlog };
    // SAFETY: the call has no preconditions.
    unsafe { original!(listen(c_int, c_int) -> c_int)(fd, backlog) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn connect(fd: c_int, address: *const sockaddr, size: socklen_t) -> c_int {
    // SAFETY: the caller's arguments are passed on.
    let Some(to) = (unsafe { decode(address) }) else {
        // SAFETY: as above.
        return unsafe { original!(connect(c_int, *const sockaddr, socklen_t) -> c_int)(fd, address, size) };
    };
    let (loopback, any): (IpAddr, IpAddr) = match to {
        SocketAddr::V4(_) => (Ipv4Addr::LOCALHOST.into(), Ipv4Addr::UNSPECIFIED.into()),
        SocketAddr::V6(_) => (Ipv6Addr::LOCALHOST.into(), Ipv6Addr::UNSPECIFIED.into()),
    };
    // This fails without harm if the caller has bound the socket.
    bind_to(fd, SocketAddr::new(loopback, 0));
    match call_with_name(libc::SYS_connect, fd, to) {
        -1 if kernel::errno() == libc::ECONNREFUSED && to.ip().is_loopback() => {
            call_with_name(libc::SYS_connect, fd, SocketAddr::new(any, to.port()))
        }
        result => result,
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn accept4(fd: c_int, address: *mut sockaddr, size: *mut socklen_t, flags: c_int) -> c_int {
    // SAFETY: the caller's arguments are passed on.
    unsafe {
        if !turn::is_scheduled() {
            return original!(accept4(c_int, *mut sockaddr, *mut socklen_t, c_int) -> c_int)(fd, address, size, flags);
        }
        call_for_name(libc::SYS_accept4, fd, address, size, flags)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getsockname(fd: c_int, address: *mut sockaddr, size: *mut socklen_t) -> c_int {
    // SAFETY: the caller's arguments are passed on.
    unsafe {
        if !turn::is_scheduled() {
            return original!(getsockname(c_int, *mut sockaddr, *mut socklen_t) -> c_int)(fd, address, size);
        }
        call_for_name(libc::SYS_getsockname, fd, address, size, 0)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getpeername(fd: c_int, address: *mut sockaddr, size: *mut socklen_t) -> c_int {
    // SAFETY: the caller's arguments are passed on.
    unsafe {
        if !turn::is_scheduled() {
            return original!(getpeername(c_int, *mut sockaddr, *mut socklen_t) -> c_int)(fd, address, size);
        }
        call_for_name(libc::SYS_getpeername, fd, address, size, 0)
    }
}

/// Options of TCP and IP are accepted and ignored.
#[unsafe(no_mangle)]
unsafe extern "C" fn setsockopt(fd: c_int, level: c_int, name: c_int, value: *const c_void, size: socklen_t) -> c_int {
    if turn::is_scheduled() && level != libc::SOL_SOCKET {
        return 0;
    }
    // SAFETY: the caller's arguments are passed on.
    unsafe {
        original!(setsockopt(c_int, c_int, c_int, *const c_void, socklen_t) -> c_int)(fd, level, name, value, size)
    }
}
