//! The functions of libpcap that the library replaces.

use core::ffi::{CStr, c_char, c_int};
use core::ptr::{null, null_mut};

use super::handle::Handle;
use super::libpcap::{Callback, ERROR, ERROR_BUFFER_BYTES, PacketHeader, Pcap, Program, original};
use super::{SOCKET_VARIABLE, sys};
use crate::format::INTERFACE;

const WARNING_TSTAMP_TYPE_NOTSUP: c_int = 3;
const ERROR_TSTAMP_PRECISION_NOTSUP: c_int = -12;

/// The socket of the relay, when the device is the feed.
unsafe fn claimed(device: *const c_char) -> Option<&'static CStr> {
    // SAFETY: a device is null or a C string.
    let is_feed = !device.is_null() && unsafe { CStr::from_ptr(device) }.to_bytes() == INTERFACE.as_bytes();
    sys::variable(SOCKET_VARIABLE).filter(|_| is_feed)
}

unsafe fn fail(problem: &CStr, error: *mut c_char) -> Pcap {
    if !error.is_null() && problem.count_bytes() < ERROR_BUFFER_BYTES {
        // SAFETY: an error buffer has that many bytes.
        unsafe { error.copy_from_nonoverlapping(problem.as_ptr(), problem.count_bytes() + 1) };
    }
    null_mut()
}

#[cfg_attr(preload, unsafe(no_mangle))]
pub unsafe extern "C" fn pcap_create(device: *const c_char, error: *mut c_char) -> Pcap {
    let create = original!(pcap_create(*const c_char, *mut c_char) -> Pcap);
    // SAFETY: the arguments are passed on as they came.
    unsafe {
        match (claimed(device), create) {
            (Some(socket), _) => Handle::create(socket).unwrap_or_else(|problem| fail(problem, error)),
            (None, Some(create)) => create(device, error),
            (None, None) => fail(c"the program has no shared libpcap", error),
        }
    }
}

#[cfg_attr(preload, unsafe(no_mangle))]
pub unsafe extern "C" fn pcap_open_live(
    device: *const c_char,
    snaplen: c_int,
    promiscuous: c_int,
    timeout_ms: c_int,
    error: *mut c_char,
) -> Pcap {
    let open = original!(pcap_open_live(*const c_char, c_int, c_int, c_int, *mut c_char) -> Pcap);
    // SAFETY: the arguments are passed on as they came, and the handle is new.
    unsafe {
        if let (None, Some(open)) = (claimed(device), open) {
            return open(device, snaplen, promiscuous, timeout_ms, error);
        }
        let pcap = pcap_create(device, error);
        if let Some(handle) = Handle::of(pcap) {
            handle.set_snaplen(snaplen);
            handle.set_timeout(timeout_ms);
            handle.activate();
        }
        pcap
    }
}

#[cfg_attr(preload, unsafe(no_mangle))]
pub unsafe extern "C" fn pcap_close(pcap: Pcap) {
    let close = original!(pcap_close(Pcap) -> ());
    // SAFETY: the program no longer uses the handle.
    unsafe {
        Handle::close(pcap);
        if let Some(close) = close {
            close(pcap);
        }
    }
}

/// Declares functions whose first argument is a `pcap_t`: what they return without libpcap, and what they do for a feed.
macro_rules! replace {
    ($($name:ident($($argument:ident: $type:ty),*) -> $result:ty, else $missing:expr, |$handle:pat_param| $body:expr;)*) => {$(
        #[cfg_attr(preload, unsafe(no_mangle))]
        pub unsafe extern "C" fn $name(pcap: Pcap, $($argument: $type),*) -> $result {
            let of_libpcap = || original!($name(Pcap $(, $type)*) -> $result);
            // SAFETY: the handle is open, and the pointers are as the function's manual page demands.
            unsafe {
                match Handle::of(pcap) {
                    Some($handle) => $body,
                    None => of_libpcap().map_or($missing, |function| function(pcap $(, $argument)*)),
                }
            }
        }
    )*};
}

replace! {
    pcap_activate() -> c_int, else ERROR, |handle| { handle.activate(); 0 };
    pcap_set_snaplen(bytes: c_int) -> c_int, else ERROR, |handle| { handle.set_snaplen(bytes); 0 };
    pcap_snapshot() -> c_int, else ERROR, |handle| handle.snaplen.get();
    pcap_set_timeout(milliseconds: c_int) -> c_int, else ERROR, |handle| { handle.set_timeout(milliseconds); 0 };
    pcap_setfilter(program: *const Program) -> c_int, else ERROR, |handle| handle.set_filter(*program);
    pcap_setnonblock(is_on: c_int, error: *mut c_char) -> c_int, else ERROR, |handle| {
        handle.is_nonblocking.set(is_on != 0);
        0
    };
    pcap_getnonblock(error: *mut c_char) -> c_int, else ERROR, |handle| handle.is_nonblocking.get().into();
    pcap_get_selectable_fd() -> c_int, else ERROR, |handle| handle.poller.descriptor();
    pcap_fileno() -> c_int, else ERROR, |handle| handle.poller.descriptor();
    pcap_stats(statistics: *mut [u32; 3]) -> c_int, else ERROR, |handle| { *statistics = handle.statistics(); 0 };
    pcap_breakloop() -> (), else (), |handle| handle.break_loop();

    // The capture daemon has decided these.
    pcap_set_promisc(is_on: c_int) -> c_int, else ERROR, |_| 0;
    pcap_set_buffer_size(bytes: c_int) -> c_int, else ERROR, |_| 0;
    pcap_set_immediate_mode(is_on: c_int) -> c_int, else ERROR, |_| 0;
    pcap_can_set_rfmon() -> c_int, else ERROR, |_| 0;
    pcap_set_rfmon(is_on: c_int) -> c_int, else ERROR, |_| 0;
    pcap_setdirection(direction: c_int) -> c_int, else ERROR, |_| 0;
    pcap_set_tstamp_type(source: c_int) -> c_int, else ERROR, |_| WARNING_TSTAMP_TYPE_NOTSUP;
    pcap_set_tstamp_precision(precision: c_int) -> c_int, else ERROR, |_| {
        if precision == 0 { 0 } else { ERROR_TSTAMP_PRECISION_NOTSUP }
    };

    pcap_dispatch(limit: c_int, callback: Callback, user: *mut u8) -> c_int, else ERROR, |handle| {
        handle.dispatch(limit, callback, user)
    };
    pcap_loop(limit: c_int, callback: Callback, user: *mut u8) -> c_int, else ERROR, |handle| {
        let mut left = limit;
        loop {
            match handle.dispatch(left, callback, user) {
                failure @ ..0 => break failure,
                0 if handle.is_nonblocking.get() => drop(handle.poller.wait(handle.timeout_ms.get())),
                count if limit > 0 && count == left => break 0,
                count if limit > 0 => left -= count,
                _ => {}
            }
        }
    };
    pcap_next_ex(header: *mut *mut PacketHeader, data: *mut *const u8) -> c_int, else ERROR, |handle| {
        *header = handle.header.as_ptr();
        handle.read(1, |found, bytes| {
            handle.header.set(*found);
            *data = bytes;
        })
    };
    pcap_next(header: *mut PacketHeader) -> *const u8, else null(), |handle| {
        let mut data = null();
        handle.read(1, |found, bytes| (*header, data) = (*found, bytes));
        data
    };
}
