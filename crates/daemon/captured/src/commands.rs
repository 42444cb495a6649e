//! The commands that a user runs. They reach the daemon only through its socket, as any other client does.
//!
//! Without a daemon, `record`, `watch` and `selftest` open the interface themselves, through [`own_interface`].

pub(crate) mod attach;
pub(crate) mod check;
pub(crate) mod directories;
pub(crate) mod feed;
mod gaps;
pub(crate) mod generate;
pub(crate) mod history;
pub(crate) mod local_daemon;
mod own_interface;
pub(crate) mod record;
pub(crate) mod selftest;
pub(crate) mod status;
mod view;
pub(crate) mod watch;
