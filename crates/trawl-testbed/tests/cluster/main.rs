//! An installation on a real cluster: real API server, kubelet, containerd, kernel and store.
//!
//! `dev/test cluster` brings everything up, sets the environment and runs these one at a time.

mod analyzers;
mod bounds;
mod content;
mod disk_history;
mod happy;
mod isolation;
mod metrics;
mod network;
mod policies;
mod port_mirror;
mod privileges;
mod refusals;
mod support;
mod two_nodes;
