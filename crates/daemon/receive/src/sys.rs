//! Calls to the kernel beside the rings: ioctl, ethtool, netlink, packet sockets. `unsafe` is allowed here and in
//! [`crate::ring`] alone.

pub mod available_memory;
pub mod carrier;
pub(crate) mod deferred_interrupts;
pub mod device;
pub mod ethtool;
pub mod ethtool_statistics;
pub mod heap;
pub mod interface_state;
mod ioctl;
pub mod name_lock;
pub mod namespace;
pub mod netlink;
pub mod nic_losses;
pub(crate) mod packet_socket;
pub mod sendmmsg;
pub(crate) mod socket_option;
pub(crate) mod stacked_links;
pub mod traffic_control;
