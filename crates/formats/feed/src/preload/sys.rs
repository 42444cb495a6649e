//! The system calls of the library. Their constants and structures are the same on x86-64 and AArch64, except where noted.

use core::ffi::{CStr, c_char, c_int, c_void};
use core::ptr::{null, null_mut};

const CLOEXEC: c_int = 0o2_000_000;
const DONTWAIT: c_int = 0x40;
const EINTR: c_int = 4;
const EAGAIN: c_int = 11;

#[derive(Clone, Copy)]
#[cfg_attr(target_arch = "x86_64", repr(C, packed))]
#[cfg_attr(not(target_arch = "x86_64"), repr(C))]
struct EpollEvent {
    events: u32,
    tag: u64,
}

#[repr(C)]
struct UnixAddress {
    family: u16,
    path: [u8; 108],
}

#[repr(C)]
struct Message {
    name: [usize; 2],
    vector: *const [usize; 2],
    vector_length: usize,
    control: *mut Rights,
    control_length: usize,
    flags: c_int,
}

/// A control message with room for four descriptors.
#[derive(Default)]
#[repr(C)]
struct Rights {
    length: usize,
    level_and_type: [c_int; 2],
    descriptors: [c_int; 4],
}

unsafe extern "C" {
    safe fn __errno_location() -> *mut c_int;
    safe fn epoll_create1(flags: c_int) -> c_int;
    safe fn lseek(fd: c_int, offset: i64, whence: c_int) -> i64;
    safe fn socket(family: c_int, kind: c_int, protocol: c_int) -> c_int;
    safe fn timerfd_create(clock: c_int, flags: c_int) -> c_int;
    pub safe fn malloc(bytes: usize) -> *mut c_void;
    pub fn free(memory: *mut c_void);
    fn close(fd: c_int) -> c_int;
    fn connect(fd: c_int, address: *const UnixAddress, length: u32) -> c_int;
    fn creat(path: *const c_char, mode: u32) -> c_int;
    fn epoll_ctl(epoll: c_int, operation: c_int, fd: c_int, event: *const EpollEvent) -> c_int;
    fn epoll_wait(epoll: c_int, events: *mut EpollEvent, count: c_int, timeout_ms: c_int) -> c_int;
    fn getenv(name: *const c_char) -> *const c_char;
    fn mmap(
        at: *mut c_void,
        bytes: usize,
        access: c_int,
        flags: c_int,
        fd: c_int,
        offset: i64,
    ) -> *mut c_void;
    fn munmap(at: *mut c_void, bytes: usize) -> c_int;
    fn recvmsg(fd: c_int, message: *mut Message, flags: c_int) -> isize;
    fn send(fd: c_int, bytes: *const c_void, length: usize, flags: c_int) -> isize;
    fn timerfd_settime(fd: c_int, flags: c_int, new: *const [i64; 4], old: *mut [i64; 4]) -> c_int;
    fn write(fd: c_int, bytes: *const c_void, length: usize) -> isize;
}

pub fn variable(name: &CStr) -> Option<&'static CStr> {
    // SAFETY: the name ends with a zero, and so does the value.
    unsafe { getenv(name.as_ptr()).as_ref().map(|value| CStr::from_ptr(value)) }
}

pub fn write_file(path: &CStr, bytes: &[u8]) {
    // SAFETY: the path ends with a zero.
    if let Some(file) = Fd::new(unsafe { creat(path.as_ptr(), 0o644) }) {
        // SAFETY: the length is that of the slice.
        unsafe { write(file.0, bytes.as_ptr().cast(), bytes.len()) };
    }
}

/// An owned descriptor.
pub struct Fd(c_int);

/// What a socket had to read.
pub enum Received {
    Nothing,
    Closed,
    Bytes(usize, [Option<Fd>; 4]),
}

impl Fd {
    fn new(fd: c_int) -> Option<Self> {
        (fd >= 0).then(|| Self(fd))
    }

    pub fn raw(&self) -> c_int {
        self.0
    }

    pub fn epoll() -> Option<Self> {
        Self::new(epoll_create1(CLOEXEC))
    }

    pub fn timer() -> Option<Self> {
        const MONOTONIC: c_int = 1;
        Self::new(timerfd_create(MONOTONIC, CLOEXEC))
    }

    /// Connects to a Unix socket and sends the first message. Never waits.
    pub fn connect(path: &[u8], greeting: &[u8]) -> Option<Self> {
        const UNIX: u16 = 1;
        const STREAM: c_int = 1;
        const NONBLOCK: c_int = 0o4000;
        const NOSIGNAL: c_int = 0x4000;
        let mut address = UnixAddress {
            family: UNIX,
            path: [0; 108],
        };
        address.path.get_mut(..path.len())?.copy_from_slice(path);
        let stream = Self::new(socket(UNIX.into(), STREAM | NONBLOCK | CLOEXEC, 0))?;
        // SAFETY: each length is that of its buffer.
        let is_sent = unsafe {
            connect(stream.0, &address, size_of::<UnixAddress>() as u32) == 0
                && send(stream.0, greeting.as_ptr().cast(), greeting.len(), NOSIGNAL)
                    == greeting.len() as isize
        };
        is_sent.then_some(stream)
    }

    /// Reads from a socket. Never waits.
    pub fn receive(&self, words: &mut [u32]) -> Received {
        const CMSG_CLOEXEC: c_int = 0x4000_0000;
        let mut rights = Rights::default();
        let vector = [words.as_mut_ptr().expose_provenance(), size_of_val(words)];
        let mut message = Message {
            name: [0; 2],
            vector: &vector,
            vector_length: 1,
            control: &mut rights,
            control_length: size_of::<Rights>(),
            flags: 0,
        };
        // SAFETY: the message points to buffers of the lengths that it states.
        let length = unsafe { recvmsg(self.0, &mut message, DONTWAIT | CMSG_CLOEXEC) };
        // SAFETY: the C library returns the address of this thread's errno.
        if length < 0 && matches!(unsafe { *__errno_location() }, EAGAIN | EINTR) {
            return Received::Nothing;
        }
        let count = rights
            .length
            .saturating_sub(core::mem::offset_of!(Rights, descriptors))
            / size_of::<c_int>();
        let descriptors = core::array::from_fn(|n| (n < count).then(|| Self(rights.descriptors[n])));
        match length {
            1.. => Received::Bytes(length as usize, descriptors),
            _ => Received::Closed,
        }
    }

    /// Makes a timer readable after less than a second, and unreadable until then. 0 stops it.
    pub fn set_timer(&self, nanoseconds: u32) {
        // SAFETY: the array is an `itimerspec`.
        unsafe { timerfd_settime(self.0, 0, &[0, 0, 0, nanoseconds.into()], null_mut()) };
    }

    /// Makes an epoll descriptor readable while `fd` is. The tag is one bit.
    pub fn watch(&self, fd: &Self, tag: u64) -> Option<()> {
        const ADD: c_int = 1;
        // SAFETY: the event is read during the call only.
        (unsafe { epoll_ctl(self.0, ADD, fd.0, &EpollEvent { events: 1, tag }) } == 0).then_some(())
    }

    /// Closing alone does not end a watch while another process has the same file open.
    pub fn unwatch_and_close(&self, fd: Option<Self>) {
        const DELETE: c_int = 2;
        if let Some(fd) = fd {
            // SAFETY: this operation takes no event.
            unsafe { epoll_ctl(self.0, DELETE, fd.0, null()) };
        }
    }

    /// Waits on an epoll descriptor. Returns the tags of the readable descriptors, joined by OR.
    pub fn ready(&self, timeout_ms: c_int) -> u64 {
        let mut events = [EpollEvent { events: 0, tag: 0 }; 4];
        // SAFETY: the count is that of the array.
        unsafe { epoll_wait(self.0, events.as_mut_ptr(), 4, timeout_ms) };
        events.iter().fold(0, |tags, event| tags | event.tag)
    }
}

impl Drop for Fd {
    fn drop(&mut self) {
        // SAFETY: this owns the descriptor.
        unsafe { close(self.0) };
    }
}

pub struct Mapping {
    pub start: *mut u8,
    bytes: usize,
}

impl Mapping {
    /// Maps a whole file, which must have this size.
    pub fn of(file: &Fd, bytes: usize, is_writable: bool) -> Option<Self> {
        const SEEK_END: c_int = 2;
        const SHARED: c_int = 1;
        const READ: c_int = 1;
        const WRITE: c_int = 2;
        if lseek(file.0, 0, SEEK_END) != bytes as i64 {
            return None;
        }
        let access = if is_writable { READ | WRITE } else { READ };
        // SAFETY: the kernel chooses the address, so no existing memory changes.
        let start = unsafe { mmap(null_mut(), bytes, access, SHARED, file.0, 0) }.cast::<u8>();
        (start.addr() != usize::MAX).then(|| Self { start, bytes })
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: the range is this mapping.
        unsafe { munmap(self.start.cast(), self.bytes) };
    }
}
