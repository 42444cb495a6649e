//! The library that a program preloads. It replaces libpcap's live capture for the interface `trawl0`, and passes every
//! other call on to the program's own libpcap. It uses `core` and a few functions of the program's C library.

mod channel;
pub mod functions;
mod handle;
mod libpcap;
mod sys;

use core::ffi::CStr;

/// Names the socket of the relay. Without it the library claims no interface.
pub const SOCKET_VARIABLE: &CStr = c"TRAWL_FEED_SOCKET";
/// Names a file that the library writes when it finds itself beside a shared libpcap.
pub const PROBE_VARIABLE: &CStr = c"TRAWL_FEED_PROBE";

#[cfg(preload)]
#[used]
#[unsafe(link_section = ".init_array")]
static AT_START: extern "C" fn() = answer_probe;

/// For programs that load libpcap only when they run.
#[cfg(preload)]
#[used]
#[unsafe(link_section = ".fini_array")]
static AT_EXIT: extern "C" fn() = answer_probe;

pub extern "C" fn answer_probe() {
    if let Some(path) = sys::variable(PROBE_VARIABLE)
        && libpcap::is_loaded()
    {
        sys::write_file(path, b"yes\n");
    }
}
