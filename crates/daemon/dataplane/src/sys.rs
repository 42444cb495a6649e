//! Calls to the kernel beside the rings: ioctl, ethtool, netlink, packet sockets. `unsafe` is allowed here and in
//! [`crate::ring`] alone.

pub(crate) mod available_memory;
pub mod carrier;
pub(crate) mod deferred_interrupts;
pub mod device;
pub(crate) mod ethtool;
pub mod ethtool_statistics;
pub(crate) mod heap;
pub mod interface_state;
mod ioctl;
pub(crate) mod name_lock;
pub(crate) mod namespace;
pub(crate) mod netlink;
pub(crate) mod nic_losses;
pub(crate) mod packet_socket;
pub(crate) mod sendmmsg;
pub(crate) mod socket_option;
pub(crate) mod traffic_control;
