//! Drops the frames of an interface once packet sockets have received them (Linux 6.6), so that the network stack gets
//! none of the frames of a mirror interface, as with AF_XDP.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use libxdp_sys as libbpf;

use crate::ring::xdp::owned;

/// Newer than the kernel headers of Debian 12.
const BPF_TCX_INGRESS: libbpf::bpf_attach_type = 46;
/// `return TCX_DROP;` as `struct bpf_insn`.
const PROGRAM: [u64; 2] = [0xb7 | 2 << 32, 0x95];

/// Drops all received frames of an interface for as long as the returned link is open.
pub fn drop_received(index: u32) -> io::Result<OwnedFd> {
    // SAFETY: strings are C strings, the program has the layout of bpf_insn and lives through the call, and no options
    // are a valid setting.
    let program = owned(unsafe {
        libbpf::bpf_prog_load(
            libbpf::bpf_prog_type_BPF_PROG_TYPE_SCHED_CLS,
            c"trawl_drop".as_ptr(),
            c"Apache-2.0".as_ptr(),
            PROGRAM.as_ptr().cast(),
            PROGRAM.len(),
            std::ptr::null_mut(),
        )
    })?;
    // SAFETY: only numbers are passed, and no options are a valid setting.
    owned(unsafe {
        libbpf::bpf_link_create(
            program.as_raw_fd(),
            index.cast_signed(),
            BPF_TCX_INGRESS,
            std::ptr::null(),
        )
    })
}
