//! The daemon, `trawl-captured serve`: everything that acts with privileges on the requests of other processes.
//!
//! [`serve`] accepts connections, and [`session`] reads the request of each. The other modules serve one kind of request,
//! with the attachments of the [`registry`].

mod archive;
mod capture;
pub(crate) mod disk_history;
mod exclusion_log;
mod feed;
pub(crate) mod flow_disk;
mod past;
mod registry;
mod reply;
mod reservation;
pub(crate) mod serve;
mod session;
