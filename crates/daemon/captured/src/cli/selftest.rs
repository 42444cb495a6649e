//! Options of `trawl-captured selftest`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use trawl_dataplane::InterfaceName;

use super::{RingArgs, SocketArgs};
use crate::quantity;

#[derive(Debug, Args)]
pub(crate) struct SelftestArgs {
    /// Port that sends. It must have no address, not even an IPv6 link-local one.
    #[arg(long, value_name = "IF")]
    pub send: InterfaceName,
    /// Port that is tested, at the other end of the cable.
    #[arg(long, value_name = "IF")]
    pub receive: InterfaceName,
    /// How long each rate is tried, 10ms to 1m.
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = parse_duration)]
    pub duration: Duration,
    /// How much may be written while one rate is tried, 1Mi to 64Gi. The other steps write up to 130 MB at an MTU of 9216.
    #[arg(long, value_name = "SIZE", default_value = "2Gi", value_parser = parse_size)]
    pub max_size: u64,
    /// Directory for the capture file, which has no name and disappears at the end. Its disk limits the rates.
    #[arg(long, value_name = "DIR", default_value = "/var/tmp")]
    pub dir: PathBuf,
    /// Threads that send at full rate, 1 to 64. Without this option there is one for every four CPUs, and at most 8.
    #[arg(long, hide = true, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=64))]
    pub send_threads: Option<u32>,
    /// Print the report as JSON.
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub daemon: SocketArgs,
    #[command(flatten)]
    pub ring: RingArgs,
}

fn parse_duration(text: &str) -> Result<Duration, String> {
    let duration = trawl_text::parse_duration(text)?;
    let is_allowed = (Duration::from_millis(10)..=Duration::from_secs(60)).contains(&duration);
    is_allowed.then_some(duration).ok_or("use 10ms to 1m".into())
}

fn parse_size(text: &str) -> Result<u64, String> {
    let size = quantity::parse_size(text)?;
    let is_allowed = (1 << 20..=64 << 30).contains(&size);
    is_allowed.then_some(size).ok_or("use 1Mi to 64Gi".into())
}
