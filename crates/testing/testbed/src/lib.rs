//! Servers, clients and faults for tests: an installation on a cluster and its traffic, a gateway in front of an API
//! server, a RouterOS device, proxies that break or change what passes.
#![forbid(unsafe_code)]

pub mod analyst;
pub mod capture_files;
pub mod cluster;
pub mod command;
pub mod crds;
pub mod encapsulations;
pub mod gateway;
pub mod hubble;
pub mod incidents;
pub mod interpose;
pub mod node;
pub mod objects;
pub mod policy;
pub mod privileges;
pub mod recorder;
pub mod reports;
pub mod routeros;
pub mod scenario;
pub mod stored_job;
pub mod tap;
pub mod tcp_proxy;
pub mod traffic;
pub mod ui;
pub mod users;
