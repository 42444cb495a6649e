//! Arguments of `trawlctl capture follow`.

use std::path::PathBuf;

use clap::{Args, ValueEnum, ValueHint};

use crate::cli::{FileArgs, GatewayArgs};

#[derive(Debug, Args)]
#[command(after_help = "\
A stored capture is first downloaded to a temporary file and verified. A local file needs no
sensor. For the ID of an alert or another record, the command finds a capture of its flow, or
creates a temporary one.

Lines of the client begin with >, lines of the server with <, and notes with #. A ? marks
bytes that are no part of the stream. For an archived alert, lines with = are its transaction as
Suricata decoded it, a ! marks the request that matched, and ^ points at the content of the rule.

With --raw or --body, the exit code is 1 if bytes are missing or in conflict, or the file lacks their start or end.

Examples:
  trawlctl capture follow 5f0c9a7e1b2d4c6e8a0b1c2d3e4f5a6b
  trawlctl capture follow 5f0c9a7e1b2d4c6e8a0b1c2d3e4f5a6b --file colleague.pcap
  trawlctl capture follow manual-x7k2p
  trawlctl capture follow x.pcapng --flow 192.0.2.7:51234 --hex
  trawlctl capture follow x.pcapng --body 1 > download.bin")]
pub struct FollowArgs {
    /// ID of a record or its start, name of a capture, a pcapng or pcap file (may be compressed with gzip or zstd), or - for standard
    /// input
    #[arg(value_name = "ID|NAME|FILE", value_hint = ValueHint::FilePath)]
    pub capture: PathBuf,
    /// Flow to follow, such as 'tcp 192.0.2.7:51234 198.51.100.1:80', or a part that only one flow has, such as a
    /// port. Default: the flow of the capture's trigger, or else its only flow
    #[arg(long, value_name = "FLOW")]
    pub flow: Option<String>,
    /// Leave out frames with other VLAN tags; may be repeated for stacked tags
    #[arg(long, value_name = "ID", value_delimiter = ',', value_parser = clap::value_parser!(u16).range(1..4096))]
    pub vlan: Vec<u16>,
    /// Which TCP connection to follow if several used the same ports, from 1. Default: the trigger's, or else the first
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..))]
    pub connection: Option<u64>,
    /// Print a hex dump instead of text
    #[arg(long, group = "form")]
    pub hex: bool,
    /// Write only the bytes that one side sent, unchanged, to a file or pipe
    #[arg(long, value_name = "SIDE", value_enum, group = "form")]
    pub raw: Option<FlowSide>,
    /// Write only the HTTP body with this number in the transcript, decoded, to a file or pipe
    #[arg(long, value_name = "NUMBER", group = "form", value_parser = clap::value_parser!(u64).range(1..))]
    pub body: Option<u64>,
    /// Leave HTTP bodies chunked and compressed
    #[arg(long, conflicts_with = "body")]
    pub as_sent: bool,
    /// Accept a Failed capture, and read the packets that were stored before it failed
    #[arg(long)]
    pub partial: bool,
    #[command(flatten)]
    pub file: FileArgs,
    #[command(flatten)]
    pub gateway: GatewayArgs,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum FlowSide {
    Client,
    Server,
}
