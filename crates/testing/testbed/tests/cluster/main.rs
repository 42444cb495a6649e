//! An installation on a real cluster: real API server, kubelet, containerd, kernel and store.
//!
//! `dev/test cluster` brings everything up, sets the environment and runs these three at a time. A new test that
//! shares something with others needs a group in `.config/nextest.toml`.

mod analyzers;
mod archive;
mod bounds;
mod content;
mod coverage;
mod disk_history;
mod evidence;
mod feeds;
mod happy;
mod hunts;
mod intrusion;
mod isolation;
mod metrics;
mod network;
mod noise;
mod passive_taps;
mod policies;
mod policy_alerts;
mod port_mirror;
mod privileges;
mod refusals;
mod search;
mod site;
mod support;
mod tickets;
mod two_nodes;
mod verdicts;
