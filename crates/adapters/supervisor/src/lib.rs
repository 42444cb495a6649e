//! Process 1 of an analyzer's container: starts, stops and watches the analyzer for the sensor.
//!
//! The two containers share no process namespace, and only the analyzer's image has the programs that check content. The
//! supervisor decides nothing and knows no analyzer: it answers the sensor on a Unix socket in the log volume.
#![forbid(unsafe_code)]

mod client;
mod group;
pub mod install;
mod pipe;
mod process;
mod protocol;
mod server;
#[cfg(test)]
mod tests;

pub use client::{Client, ClientError, connect_untrusted};
pub use protocol::{
    Exit, Invocation, Output, Pipe, PipeEnd, ProcessState, ProcessStatus, STDOUT, receive, send,
};
pub use server::serve;
