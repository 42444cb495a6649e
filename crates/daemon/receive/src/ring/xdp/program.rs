//! The XDP program: counts and stamps each frame and redirects it to the AF_XDP socket of its queue (BPF links need
//! Linux 5.9).
//!
//! Assembled from instructions, so that no compiler is needed on the node. Attached by a BPF link, which ends with
//! its last descriptor: a killed daemon leaves no program behind. A frame whose queue has no socket is counted and passes
//! on to the network stack unchanged.
//!
//! The stamp is written before the frame by moving the head of the packet, for which every driver has room. XDP
//! metadata would be the proper place, but some drivers have none, and some kernels do not let a program use it.

use std::ffi::CStr;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd};
use std::sync::OnceLock;

use libxdp_sys as libbpf;
use xsk_rs::config::XdpFlags;

/// Bytes that the program inserts before the frame: the stamp, then the [`magic`].
pub(super) const STAMP_BYTES: usize = 16;

/// Marks a frame that begins with a stamp. Random, so that no sender can forge it.
pub(super) fn magic() -> u64 {
    static MAGIC: OnceLock<u64> = OnceLock::new();
    *MAGIC.get_or_init(|| RandomState::new().hash_one(()))
}

/// Where the program is attached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hook {
    /// In the driver, before the kernel allocates an `sk_buff`.
    Driver,
    /// After that, for drivers without XDP.
    Generic,
}

/// A BPF instruction (`struct bpf_insn`).
#[repr(C)]
#[derive(Clone, Copy)]
struct Insn {
    code: u8,
    registers: u8,
    offset: i16,
    immediate: i32,
}

const _: () = assert!(size_of::<Insn>() == size_of::<libbpf::bpf_insn>());

mod code {
    pub const MOV_IMM: u8 = 0xb7;
    pub const MOV_REG: u8 = 0xbf;
    pub const ADD_IMM: u8 = 0x07;
    pub const LOAD_U16: u8 = 0x69;
    pub const LOAD_U32: u8 = 0x61;
    pub const LOAD_U64: u8 = 0x79;
    pub const STORE_U32: u8 = 0x63;
    pub const STORE_U64: u8 = 0x7b;
    pub const LOAD_IMM64: u8 = 0x18;
    pub const JUMP_EQUAL_IMM: u8 = 0x15;
    pub const JUMP_NOT_EQUAL_IMM: u8 = 0x55;
    pub const JUMP_GREATER_REG: u8 = 0x2d;
    pub const CALL: u8 = 0x85;
    pub const EXIT: u8 = 0x95;
}

mod helper {
    pub const MAP_LOOKUP: i32 = 1;
    pub const KTIME_GET_NS: i32 = 5;
    pub const REDIRECT_MAP: i32 = 51;
    pub const XDP_ADJUST_HEAD: i32 = 44;
}

/// Offsets in `struct xdp_md`.
mod context {
    pub const DATA: i16 = 0;
    pub const DATA_END: i16 = 4;
    pub const RX_QUEUE_INDEX: i16 = 16;
}

const XDP_PASS: i32 = 2;
const XDP_REDIRECT: i32 = 4;
const PSEUDO_MAP_FD: u8 = 1;
/// The maximum of `CONFIG_NR_CPUS`.
const MAX_CPUS: usize = 8192;
const HAS_FRAGMENTS: u32 = 1 << 5;

/// Types of Ethernet frames with a VLAN tag, as the program reads them.
const VLAN_TYPES: [i32; 2] = [
    u16::from_ne_bytes([0x81, 0x00]) as i32,
    u16::from_ne_bytes([0x88, 0xa8]) as i32,
];

const fn insn(code: u8, to: u8, from: u8, offset: i16, immediate: i32) -> Insn {
    Insn {
        code,
        registers: to | (from << 4),
        offset,
        immediate,
    }
}

/// Loads the address of a map into a register: two instructions.
const fn load_map(to: u8, map: i32) -> [Insn; 2] {
    [
        insn(code::LOAD_IMM64, to, PSEUDO_MAP_FD, 0, map),
        insn(0, 0, 0, 0, 0),
    ]
}

/// Adds 1 to a field of the counts, whose address is in register 9.
const fn increment(field: usize) -> [Insn; 3] {
    let offset = (8 * field) as i16;
    [
        insn(code::LOAD_U64, 1, 9, offset, 0),
        insn(code::ADD_IMM, 1, 0, 0, 1),
        insn(code::STORE_U64, 9, 1, offset, 0),
    ]
}

fn program(sockets: i32, counts: i32) -> Vec<Insn> {
    let (stamp, magic) = (STAMP_BYTES as i32, magic());
    let (magic_low, magic_high) = (magic as u32, (magic >> 32) as u32);
    let [sockets, sockets_rest] = load_map(1, sockets);
    let [counts, counts_rest] = load_map(1, counts);
    let [frame, frame_add, frame_store] = increment(FRAMES);
    let [tagged, tagged_add, tagged_store] = increment(TAGGED);
    let [missed, missed_add, missed_store] = increment(MISSED);
    vec![
        insn(code::MOV_REG, 6, 1, 0, 0),
        // Count the frame. Every queue of the device has its counts, so the lookup never fails.
        insn(code::LOAD_U32, 1, 6, context::RX_QUEUE_INDEX, 0),
        insn(code::STORE_U32, 10, 1, -4, 0),
        insn(code::MOV_REG, 2, 10, 0, 0),
        insn(code::ADD_IMM, 2, 0, 0, -4),
        counts,
        counts_rest,
        insn(code::CALL, 0, 0, 0, helper::MAP_LOOKUP),
        insn(code::JUMP_NOT_EQUAL_IMM, 0, 0, 2, 0),
        insn(code::MOV_IMM, 0, 0, 0, XDP_PASS),
        insn(code::EXIT, 0, 0, 0, 0),
        insn(code::MOV_REG, 9, 0, 0, 0),
        frame,
        frame_add,
        frame_store,
        // Count its VLAN tag.
        insn(code::LOAD_U32, 1, 6, context::DATA, 0),
        insn(code::LOAD_U32, 2, 6, context::DATA_END, 0),
        insn(code::MOV_REG, 3, 1, 0, 0),
        insn(code::ADD_IMM, 3, 0, 0, 14),
        insn(code::JUMP_GREATER_REG, 3, 2, 6, 0),
        insn(code::LOAD_U16, 1, 1, 12, 0),
        insn(code::JUMP_EQUAL_IMM, 1, 0, 1, VLAN_TYPES[0]),
        insn(code::JUMP_NOT_EQUAL_IMM, 1, 0, 3, VLAN_TYPES[1]),
        tagged,
        tagged_add,
        tagged_store,
        // Stamp it. Register 8 holds the number of inserted bytes.
        insn(code::MOV_IMM, 8, 0, 0, 0),
        insn(code::MOV_REG, 1, 6, 0, 0),
        insn(code::MOV_IMM, 2, 0, 0, -stamp),
        insn(code::CALL, 0, 0, 0, helper::XDP_ADJUST_HEAD),
        insn(code::JUMP_NOT_EQUAL_IMM, 0, 0, 11, 0),
        insn(code::MOV_IMM, 8, 0, 0, stamp),
        insn(code::LOAD_U32, 7, 6, context::DATA, 0),
        insn(code::LOAD_U32, 2, 6, context::DATA_END, 0),
        insn(code::MOV_REG, 1, 7, 0, 0),
        insn(code::ADD_IMM, 1, 0, 0, stamp),
        insn(code::JUMP_GREATER_REG, 1, 2, 5, 0),
        insn(code::CALL, 0, 0, 0, helper::KTIME_GET_NS),
        insn(code::STORE_U64, 7, 0, 0, 0),
        insn(code::LOAD_IMM64, 1, 0, 0, magic_low.cast_signed()),
        insn(0, 0, 0, 0, magic_high.cast_signed()),
        insn(code::STORE_U64, 7, 1, 8, 0),
        // Redirect it.
        insn(code::LOAD_U32, 2, 6, context::RX_QUEUE_INDEX, 0),
        sockets,
        sockets_rest,
        insn(code::MOV_IMM, 3, 0, 0, XDP_PASS),
        insn(code::CALL, 0, 0, 0, helper::REDIRECT_MAP),
        insn(code::JUMP_EQUAL_IMM, 0, 0, 8, XDP_REDIRECT),
        // No socket: count the frame, remove the stamp and pass it on.
        missed,
        missed_add,
        missed_store,
        insn(code::MOV_REG, 7, 0, 0, 0),
        insn(code::MOV_REG, 1, 6, 0, 0),
        insn(code::MOV_REG, 2, 8, 0, 0),
        insn(code::CALL, 0, 0, 0, helper::XDP_ADJUST_HEAD),
        insn(code::MOV_REG, 0, 7, 0, 0),
        insn(code::EXIT, 0, 0, 0, 0),
    ]
}

/// Frames that the XDP program counted on one receive queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct FrameCounts {
    pub frames: u64,
    /// Frames that began with a VLAN tag.
    pub tagged: u64,
    /// Frames that no socket took.
    pub missed: u64,
}

// Fields of a value in the map of counts, each a u64.
const FRAMES: usize = 0;
const TAGGED: usize = 1;
const MISSED: usize = 2;
const FIELDS: usize = 3;

/// The counts of all receive queues since the program was loaded.
#[derive(Debug)]
pub(super) struct FrameCounters {
    map: OwnedFd,
    cpus: usize,
}

impl FrameCounters {
    /// The counts of a queue.
    pub fn of(&self, queue: u32) -> io::Result<FrameCounts> {
        let mut values = vec![[0u64; FIELDS]; self.cpus];
        // SAFETY: the key has 4 bytes and the map gives one value per possible CPU, for which there is room.
        let result = unsafe {
            libbpf::bpf_map_lookup_elem(
                self.map.as_raw_fd(),
                std::ptr::from_ref(&queue).cast(),
                values.as_mut_ptr().cast(),
            )
        };
        if result < 0 {
            return Err(io::Error::from_raw_os_error(-result));
        }
        let sum = |field: usize| values.iter().map(|value| value[field]).sum();
        Ok(FrameCounts {
            frames: sum(FRAMES),
            tagged: sum(TAGGED),
            missed: sum(MISSED),
        })
    }
}

/// A loaded XDP program with its map of sockets.
#[derive(Debug)]
pub(super) struct XdpProgram {
    program: OwnedFd,
    sockets: OwnedFd,
    counts: FrameCounters,
}

impl XdpProgram {
    /// Loads the program for a device with `queues` receive queues, whether in use or not. `fragments`: accepts frames in
    /// several buffers (Linux 6.6).
    pub fn load(queues: u32, fragments: bool) -> io::Result<Self> {
        let sockets = map(
            libbpf::bpf_map_type_BPF_MAP_TYPE_XSKMAP,
            c"trawl_sockets",
            4,
            queues,
        )?;
        let counts = map(
            libbpf::bpf_map_type_BPF_MAP_TYPE_PERCPU_ARRAY,
            c"trawl_counts",
            size_of::<[u64; FIELDS]>() as u32,
            queues,
        )?;
        let code = program(sockets.as_raw_fd(), counts.as_raw_fd());
        // SAFETY: all-zero bytes are valid options, which are plain data.
        let mut options: libbpf::bpf_prog_load_opts = unsafe { std::mem::zeroed() };
        options.sz = size_of::<libbpf::bpf_prog_load_opts>();
        options.prog_flags = if fragments { HAS_FRAGMENTS } else { 0 };
        // SAFETY: strings are C strings, `code` has the layout of bpf_insn, and it and the options, which say their
        // own size, live through the call.
        let program = unsafe {
            libbpf::bpf_prog_load(
                libbpf::bpf_prog_type_BPF_PROG_TYPE_XDP,
                c"trawl_redirect".as_ptr(),
                c"Apache-2.0".as_ptr(),
                code.as_ptr().cast(),
                code.len(),
                &raw mut options,
            )
        };
        Ok(Self {
            program: owned(program)?,
            sockets,
            counts: FrameCounters {
                map: counts,
                cpus: possible_cpus(),
            },
        })
    }

    /// Drops the program and keeps its counters. Sockets that are in the map stay there while the BPF link is open.
    pub fn into_counters(self) -> FrameCounters {
        self.counts
    }

    /// Attaches the program for as long as the returned link is open.
    pub fn attach(&self, index: u32, hook: Hook) -> io::Result<OwnedFd> {
        // SAFETY: all-zero bytes are valid options, which are plain data.
        let mut options: libbpf::bpf_link_create_opts = unsafe { std::mem::zeroed() };
        options.sz = size_of::<libbpf::bpf_link_create_opts>();
        options.flags = match hook {
            Hook::Driver => XdpFlags::XDP_FLAGS_DRV_MODE.bits(),
            Hook::Generic => XdpFlags::XDP_FLAGS_SKB_MODE.bits(),
        };
        // SAFETY: `options` says its own size and lives through the call.
        let link = unsafe {
            libbpf::bpf_link_create(
                self.program.as_raw_fd(),
                index.cast_signed(),
                libbpf::bpf_attach_type_BPF_XDP,
                &raw const options,
            )
        };
        owned(link)
    }

    /// Redirects the frames of `queue` to this socket.
    pub fn add_socket(&self, queue: u32, socket: BorrowedFd<'_>) -> io::Result<()> {
        let socket = socket.as_raw_fd();
        // SAFETY: key and value are 4 bytes each, as the map was made, and live through the call.
        let result = unsafe {
            libbpf::bpf_map_update_elem(
                self.sockets.as_raw_fd(),
                std::ptr::from_ref(&queue).cast(),
                std::ptr::from_ref(&socket).cast(),
                0,
            )
        };
        if result < 0 {
            Err(io::Error::from_raw_os_error(-result))
        } else {
            Ok(())
        }
    }
}

/// Number of possible CPUs: a per-CPU map returns a value for each.
fn possible_cpus() -> usize {
    let list = std::fs::read_to_string("/sys/devices/system/cpu/possible").unwrap_or_default();
    let last = list
        .trim()
        .rsplit(['-', ','])
        .next()
        .and_then(|n| n.parse::<usize>().ok());
    last.map_or(MAX_CPUS, |last| last + 1)
}

fn map(kind: libbpf::bpf_map_type, name: &CStr, value_bytes: u32, entries: u32) -> io::Result<OwnedFd> {
    // SAFETY: the name is a C string; no options are a valid setting.
    owned(unsafe { libbpf::bpf_map_create(kind, name.as_ptr(), 4, value_bytes, entries, std::ptr::null()) })
}

/// Converts a result of libbpf: a descriptor or a negative errno.
pub(in crate::ring) fn owned(result: i32) -> io::Result<OwnedFd> {
    if result < 0 {
        return Err(io::Error::from_raw_os_error(-result));
    }
    // SAFETY: libbpf returned a new descriptor, which nothing else owns.
    Ok(unsafe { OwnedFd::from_raw_fd(result) })
}
