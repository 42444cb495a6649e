//! Sends numbered packets, and verifies that a capture file contains all of them.
//!
//! Its two commands are `trawl-traffic send` and `trawl-traffic verify`; `trawl-captured selftest`, tests and measurements
//! use it as a library.
//! `unsafe` is allowed only in [`sender`].
#![deny(unsafe_code)]

pub mod capture_file;
mod cli;
pub mod conversation;
mod datagram;
pub mod frame;
pub mod mix;
pub mod numbered;
pub mod pace;
pub mod recorded;
mod replay;
#[allow(unsafe_code, reason = "rings are memory that the kernel shares")]
pub mod sender;
pub mod test_support;
pub mod verify;

use std::process::ExitCode;

pub use cli::Cli;

/// Runs the program.
///
/// # Errors
/// What made the command fail, as a message for the terminal.
pub fn run(cli: Cli) -> anyhow::Result<ExitCode> {
    match cli.command {
        cli::Command::Send(args) => cli::send::run(&args),
        cli::Command::Verify(args) => cli::verify::run(&args),
    }
}
