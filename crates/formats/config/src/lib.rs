//! Configuration of an installation, and the arguments that the operator passes to its pods.
#![forbid(unsafe_code)]

pub mod admission;
pub mod analyzers;
mod fields;
pub mod installation;
pub mod names;
pub mod notifications;
pub mod platform;
pub mod pods;
pub mod reference;
mod schema;
pub mod signing;
pub mod site;
pub mod store;
pub mod suricata_memory;
pub mod volumes;
