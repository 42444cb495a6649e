//! What the command line and the web UI share: the connection to an installation, searches, captures, downloads and
//! checks, with their arguments.
#![forbid(unsafe_code)]

pub mod admission;
pub mod audit;
pub mod backup;
pub mod capture;
pub mod cli;
pub mod connect;
pub mod doctor;
pub mod download;
mod failure;
pub mod handover;
pub mod hunt;
pub mod lint;
pub mod login;
pub mod mirror;
mod new_file;
pub mod output;
pub mod policy;
pub mod progress;
pub mod resource;
pub mod restore;
pub mod roles;
pub mod search;
pub mod tap;
pub mod text_file;
pub mod trust;
pub mod verify;
pub mod view;
pub mod warnings;

pub use failure::Failure;
pub use trawl_coverage::Platform;
