//! The rings, the self-check of NICs and the feeds on a real kernel: network namespaces and veth. Needs root; `dev/test
//! kernel` runs it.

mod both;
mod feed;
mod feed_isolation;
mod feed_offload;
mod mirror;
mod nic;
mod nic_losses;
mod packet;
mod shunt;
mod support;
mod xdp;
