//! The XDP program: counts and stamps each frame and redirects it to the AF_XDP socket of its queue (BPF links need
//! Linux 5.9), unless its flow is [shunted](super::shunt_code).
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
use std::sync::{Arc, OnceLock};

use libxdp_sys as libbpf;
use xsk_rs::config::XdpFlags;

use super::assembler::Register::{self, R0, R1, R2, R3, R6, R7, R8, R9};
use super::assembler::Size::{U32, U64};
use super::assembler::Test::{Equal, NotEqual};
use super::assembler::{Assembler, Helper, Insn};
use super::shunt_code::{self, Exits};
use super::shunt_key::VLAN_TYPES;
use super::shunt_table::ShuntTable;
use crate::ring::queue::ReceivedTotals;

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

/// Offsets in `struct xdp_md`.
pub(super) mod context {
    pub const DATA: i16 = 0;
    pub const DATA_END: i16 = 4;
    pub const RX_QUEUE_INDEX: i16 = 16;
}

/// The address of the `struct xdp_md`.
pub(super) const CONTEXT: Register = R6;
/// The monotonic time, which becomes the frame's stamp.
pub(super) const NOW: Register = R8;
/// The address of the queue's counts.
const COUNTS: Register = R9;

const XDP_DROP: i32 = 1;
const XDP_PASS: i32 = 2;
const XDP_REDIRECT: i32 = 4;
/// The maximum of `CONFIG_NR_CPUS`.
const MAX_CPUS: usize = 8192;
const HAS_FRAGMENTS: u32 = 1 << 5;

fn program(sockets: i32, counts: i32, shunt: Option<&ShuntTable>) -> Vec<Insn> {
    let mut code = Assembler::default();
    let [tagged, counted, pass] = code.labels();
    code.set(CONTEXT, R1);
    // Every queue of the device has its counts, so the lookup never fails.
    code.load(U32, R1, CONTEXT, context::RX_QUEUE_INDEX);
    code.look_up(counts, R1, pass);
    code.set(COUNTS, R0);
    count(&mut code, FRAMES);
    code.load(U32, R3, CONTEXT, context::DATA);
    code.load(U32, R2, CONTEXT, context::DATA_END);
    code.require_bytes(R3, 14, R2, counted);
    code.load_big_endian(R1, R3, 12);
    code.jump_if(R1, Equal, i32::from(VLAN_TYPES[0]), tagged);
    code.jump_if(R1, NotEqual, i32::from(VLAN_TYPES[1]), counted);
    code.place(tagged);
    count(&mut code, TAGGED);
    code.place(counted);
    code.call(Helper::KtimeGetNs);
    code.set(NOW, R0);
    if let Some(table) = shunt {
        let [overload, unwanted, kept] = code.labels();
        let exits = Exits {
            overload,
            unwanted,
            pass: kept,
        };
        shunt_code::add(&mut code, table, exits);
        code.place(overload);
        count(&mut code, SHUNTED);
        code.exit_with(XDP_DROP);
        code.place(unwanted);
        count(&mut code, CUT);
        code.add_to(COUNTS, (8 * CUT_BYTES) as i16, shunt_code::FRAME_BYTES);
        code.exit_with(XDP_DROP);
        code.place(kept);
    }
    stamp_and_redirect(&mut code, sockets);
    code.place(pass);
    code.exit_with(XDP_PASS);
    code.finish()
}

fn count(code: &mut Assembler, field: usize) {
    code.add_to(COUNTS, (8 * field) as i16, 1);
}

fn stamp_and_redirect(code: &mut Assembler, sockets: i32) {
    let ([stamped, missed], stamp, inserted) = (code.labels(), STAMP_BYTES as i16, R7);
    code.set(inserted, 0);
    code.set(R1, CONTEXT);
    code.set(R2, -i32::from(stamp));
    code.call(Helper::XdpAdjustHead);
    code.jump_if(R0, NotEqual, 0, stamped);
    code.set(inserted, i32::from(stamp));
    code.load(U32, R3, CONTEXT, context::DATA);
    code.load(U32, R2, CONTEXT, context::DATA_END);
    code.require_bytes(R3, stamp, R2, stamped);
    code.store(U64, R3, 0, NOW);
    code.set_u64(R1, magic());
    code.store(U64, R3, 8, R1);
    code.place(stamped);
    code.load(U32, R2, CONTEXT, context::RX_QUEUE_INDEX);
    code.set_map(R1, sockets);
    code.set(R3, XDP_PASS);
    code.call(Helper::RedirectMap);
    code.jump_if(R0, NotEqual, XDP_REDIRECT, missed);
    code.exit_with(XDP_REDIRECT);
    // No socket: count the frame, remove the stamp and pass it on.
    code.place(missed);
    count(code, MISSED);
    code.set(R8, R0);
    code.set(R1, CONTEXT);
    code.set(R2, inserted);
    code.call(Helper::XdpAdjustHead);
    code.exit_with(R8);
}

/// Frames that the XDP program counted on one receive queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct FrameCounts {
    pub frames: u64,
    /// Frames that began with a VLAN tag.
    pub tagged: u64,
    /// Frames that no socket took.
    pub missed: u64,
    pub shunted: u64,
    pub cut: ReceivedTotals,
}

// Fields of a value in the map of counts, each a u64.
const FRAMES: usize = 0;
const TAGGED: usize = 1;
const MISSED: usize = 2;
const SHUNTED: usize = 3;
const CUT: usize = 4;
const CUT_BYTES: usize = 5;
const FIELDS: usize = 6;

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
            shunted: sum(SHUNTED),
            cut: ReceivedTotals {
                frames: sum(CUT),
                bytes: sum(CUT_BYTES),
            },
        })
    }
}

/// A loaded XDP program with its map of sockets.
#[derive(Debug)]
pub(super) struct XdpProgram {
    program: OwnedFd,
    sockets: OwnedFd,
    counts: FrameCounters,
    /// Or why the program has no shunt.
    pub shunt: io::Result<Arc<ShuntTable>>,
}

impl XdpProgram {
    /// Loads the program for a device with `queues` receive queues, of which the first `served` get a socket. `fragments`:
    /// accepts frames in several buffers (Linux 6.6). If the kernel refuses the shunt, it gets the program without one.
    pub fn load(queues: u32, served: u32, fragments: bool) -> io::Result<Self> {
        let sockets = create_map(
            libbpf::bpf_map_type_BPF_MAP_TYPE_XSKMAP,
            c"trawl_sockets",
            4,
            queues,
            0,
        )?;
        let counts = create_map(
            libbpf::bpf_map_type_BPF_MAP_TYPE_PERCPU_ARRAY,
            c"trawl_counts",
            size_of::<[u64; FIELDS]>() as u32,
            queues,
            0,
        )?;
        let load = |shunt: Option<&ShuntTable>| {
            load_code(
                &program(sockets.as_raw_fd(), counts.as_raw_fd(), shunt),
                fragments,
            )
        };
        let with_shunt = ShuntTable::new(served).and_then(|table| Ok((load(Some(&table))?, table)));
        let (program, shunt) = match with_shunt {
            Ok((program, table)) => (program, Ok(Arc::new(table))),
            Err(refusal) => (load(None)?, Err(refusal)),
        };
        Ok(Self {
            program,
            sockets,
            counts: FrameCounters {
                map: counts,
                cpus: possible_cpus(),
            },
            shunt,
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

fn load_code(code: &[Insn], fragments: bool) -> io::Result<OwnedFd> {
    // SAFETY: all-zero bytes are valid options, which are plain data.
    let mut options: libbpf::bpf_prog_load_opts = unsafe { std::mem::zeroed() };
    options.sz = size_of::<libbpf::bpf_prog_load_opts>();
    options.prog_flags = if fragments { HAS_FRAGMENTS } else { 0 };
    // SAFETY: strings are C strings, `code` has the layout of bpf_insn, and it and the options, which say their
    // own size, live through the call.
    owned(unsafe {
        libbpf::bpf_prog_load(
            libbpf::bpf_prog_type_BPF_PROG_TYPE_XDP,
            c"trawl_redirect".as_ptr(),
            c"Apache-2.0".as_ptr(),
            code.as_ptr().cast(),
            code.len(),
            &raw mut options,
        )
    })
}

/// Creates a map with keys of 4 bytes.
pub(super) fn create_map(
    kind: libbpf::bpf_map_type,
    name: &CStr,
    value_bytes: u32,
    entries: u32,
    flags: u32,
) -> io::Result<OwnedFd> {
    // SAFETY: all-zero bytes are valid options, which are plain data.
    let mut options: libbpf::bpf_map_create_opts = unsafe { std::mem::zeroed() };
    (options.sz, options.map_flags) = (size_of::<libbpf::bpf_map_create_opts>(), flags);
    // SAFETY: the name is a C string, and the options say their own size and live through the call.
    owned(unsafe { libbpf::bpf_map_create(kind, name.as_ptr(), 4, value_bytes, entries, &raw const options) })
}

/// Converts a result of libbpf: a descriptor or a negative errno.
pub(in crate::ring) fn owned(result: i32) -> io::Result<OwnedFd> {
    if result < 0 {
        return Err(io::Error::from_raw_os_error(-result));
    }
    // SAFETY: libbpf returned a new descriptor, which nothing else owns.
    Ok(unsafe { OwnedFd::from_raw_fd(result) })
}
