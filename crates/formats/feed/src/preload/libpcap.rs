//! The types of libpcap, and the way to its own functions. The library does not link it, because its soname differs
//! between distributions, and because child processes inherit the preload.

use core::ffi::{CStr, c_char, c_int, c_void};
use core::sync::atomic::{AtomicPtr, Ordering};

pub const ERROR: c_int = -1;
pub const ERROR_BREAK: c_int = -2;
pub const ERROR_BUFFER_BYTES: usize = 256;

/// `pcap_t`.
pub type Pcap = *mut c_void;
/// `pcap_handler`.
pub type Callback = unsafe extern "C" fn(*mut u8, *const PacketHeader, *const u8);

/// `struct pcap_pkthdr`.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub struct PacketHeader {
    pub seconds: i64,
    pub microseconds: i64,
    pub stored: u32,
    pub wire_length: u32,
}

/// `struct bpf_program`.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct Program {
    pub length: u32,
    pub instructions: *mut [u32; 2],
}

unsafe extern "C" {
    fn dlopen(name: *const c_char, flags: c_int) -> *mut c_void;
    fn dlsym(library: *mut c_void, name: *const c_char) -> *mut c_void;
}

/// A function of libpcap, which is looked up at its first use.
pub struct Original {
    name: &'static CStr,
    address: AtomicPtr<c_void>,
}

impl Original {
    pub const fn new(name: &'static CStr) -> Self {
        Self {
            name,
            address: AtomicPtr::new(core::ptr::null_mut()),
        }
    }

    /// Null when the program has no such function.
    pub fn address(&self) -> *mut c_void {
        let mut address = self.address.load(Ordering::Relaxed);
        if address.is_null() {
            address = find(self.name);
            self.address.store(address, Ordering::Relaxed);
        }
        address
    }
}

/// The function of libpcap with this name and type, if the program has it.
macro_rules! original {
    ($name:ident($($type:ty),*) -> $result:ty) => {{
        static ORIGINAL: $crate::preload::libpcap::Original = $crate::preload::libpcap::Original::new(
            match core::ffi::CStr::from_bytes_with_nul(concat!(stringify!($name), "\0").as_bytes()) {
                Ok(name) => name,
                Err(_) => unreachable!(),
            },
        );
        // SAFETY: the type is that of libpcap's header, and null becomes `None`.
        unsafe {
            core::mem::transmute::<*mut core::ffi::c_void, Option<unsafe extern "C" fn($($type),*) -> $result>>(
                ORIGINAL.address(),
            )
        }
    }};
}
pub(super) use original;

pub fn is_loaded() -> bool {
    !find(c"pcap_open_dead").is_null()
}

fn find(name: &CStr) -> *mut c_void {
    const NEXT: *mut c_void = core::ptr::without_provenance_mut(usize::MAX);
    const IF_LOADED: c_int = 1 | 4;
    // A plug-in, such as the DAQ of Snort, loads libpcap outside the global scope.
    let loaded = [c"libpcap.so.1", c"libpcap.so.0.8"]
        .into_iter()
        // SAFETY: the name ends with a zero, and nothing new is loaded.
        .map(|soname| unsafe { dlopen(soname.as_ptr(), IF_LOADED) })
        .filter(|library| !library.is_null());
    core::iter::once(NEXT)
        .chain(loaded)
        // SAFETY: the name ends with a zero, and the library is loaded.
        .map(|library| unsafe { dlsym(library, name.as_ptr()) })
        .find(|address| !address.is_null())
        .unwrap_or_default()
}
