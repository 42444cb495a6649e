//! Shared by all tests: a host with a daemon, a client, capture files and numbered frames.

mod capture_file;
mod cgroup;
mod client;
mod frame;
mod host;
mod link_monitor;
mod manifest;
mod mount;
mod recording;
mod traffic;
mod user;

pub use capture_file::{Packet, check_file, is_finished, packets_of};
pub use cgroup::Cgroup;
pub use client::{
    Running, attach, both_sources, capture, feed, mirror, node, refusal, start, status_of, tap, wait_for,
    wait_for_frames,
};
pub use frame::{frame, frame_of_flow, number_of};
pub use host::{
    Daemon, PROGRAM, TestHost, detach_program, has_packet_ring, program_of, receive_thread_sleeps,
    receive_thread_status, status_bytes, xdp_programs,
};
pub use link_monitor::LinkMonitor;
pub use manifest::{shipped, shipped_cpu, shipped_mebibytes};
pub use mount::Mount;
pub use recording::Recording;
pub use traffic::{Load, Random, Traffic, length_of};
pub use trawl_fixtures::encapsulations::tagged;
pub use trawl_fixtures::wait::{self, Wait, blocking};
pub use trawl_traffic::test_support::{FAR, NEAR, run};
pub use user::{as_user, host_for_users};
