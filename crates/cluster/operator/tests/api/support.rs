//! The operator under test in a namespace of a real API server, with stand-ins for what a control plane without nodes
//! lacks: kubelet, sensor, reporter and runner.

pub mod crash_point;
pub mod hooks;
pub mod kubelet;
pub mod manifest;
pub mod operator;
pub mod prelude;
pub mod rounds;
pub mod server_certificate;
pub mod test_cluster;

pub use test_cluster::TestCluster;
