//! The arguments of `trawl-captured feed`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;
use trawl_control::validation::check_cut_off;
use trawl_dataplane::InterfaceName;

use super::{SharingArgs, SocketArgs};
use crate::cli::user::User;
use crate::quantity;

#[derive(Debug, Args)]
pub(crate) struct FeedArgs {
    /// Interface whose packets the program gets. Repeat it for each port of a network TAP: their packets are merged in time order.
    #[arg(long, short, value_name = "IF", required = true)]
    pub interface: Vec<InterfaceName>,
    /// Suricata's private log directory, for trawl-standalone.
    #[arg(long, value_name = "DIR", hide = true)]
    pub private_log: Option<PathBuf>,
    /// Leaves the packet and the transaction out of each alert in the private log, for trawl-standalone.
    #[arg(long, hide = true)]
    pub no_logged_payload: bool,
    #[command(flatten)]
    pub sharing: SharingArgs,
    /// How many threads or processes of the program open trawl0, 1 to 64. Each gets whole conversations.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=64))]
    pub threads: u32,
    /// Feed only packets that match; without it, all.
    #[arg(long, short, value_name = "EXPR")]
    pub filter: Option<String>,
    /// Feed only so much payload of each TCP or UDP flow, and its end: 1Ki to 1Gi.
    #[arg(long, value_name = "SIZE", value_parser = parse_cut_off)]
    pub cut_off: Option<u64>,
    /// Feed only the handshake, the first few kilobytes and the end of each TLS, QUIC or SSH flow.
    #[arg(long)]
    pub cut_encrypted: bool,
    /// Run the program as this user of /etc/passwd, or as UID:GID. Only root keeps its capabilities [default: the caller, or
    /// 65530:65530 for root]
    #[arg(long, value_name = "USER")]
    pub user: Option<User>,
    #[command(flatten)]
    pub daemon: SocketArgs,
    /// The program and its arguments. It must capture on the interface trawl0.
    #[arg(last = true, required = true, value_name = "PROGRAM")]
    pub program: Vec<OsString>,
}

fn parse_cut_off(text: &str) -> Result<u64, &'static str> {
    check_cut_off(quantity::parse_size(text).ok())
}
