//! Arguments of `trawlctl capture analyze`.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use trawl_api::Network;

use super::{GatewayArgs, ReportFormat};

#[derive(Debug, Args)]
#[command(after_help = "\
Needs Suricata 7 or newer on this machine, and runs it with the settings of a sensor. A capture of
the cluster is downloaded and verified first, and is not kept. A file needs no cluster.

The exit code is 0 when every rule ran over every packet, with or without alerts.

Examples:
  trawlctl capture analyze manual-x7k2p --rules new.rules
  trawlctl capture analyze x.pcap.gz --rules rules/ --home-net 192.0.2.0/24 -o json")]
pub struct AnalyzeArgs {
    /// Name of a capture, or a file (pcapng or pcap, also with gzip or zstd), or - for standard input
    #[arg(value_name = "NAME|FILE", value_hint = ValueHint::FilePath)]
    pub capture: PathBuf,
    /// File of rules, or a directory with *.rules; may be repeated. Otherwise the rules of this machine's Suricata
    #[arg(long, value_name = "FILE|DIR", value_hint = ValueHint::AnyPath)]
    pub rules: Vec<PathBuf>,
    /// HOME_NET of the rules; may be repeated. Otherwise that of the capture's tap, otherwise the private ranges
    #[arg(long, value_name = "CIDR", value_delimiter = ',', value_parser = network)]
    pub home_net: Vec<Network>,
    /// EXTERNAL_NET of the rules; may be repeated. Otherwise that of the capture's tap, otherwise all but HOME_NET
    #[arg(long, value_name = "CIDR", value_delimiter = ',', value_parser = network)]
    pub external_net: Vec<Network>,
    /// The Suricata to run
    #[arg(long, value_name = "PROGRAM", default_value = "suricata", value_hint = ValueHint::CommandName)]
    pub suricata: PathBuf,
    /// Settings of Suricata that replace those of a sensor, as a site.yaml does
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub config: Option<PathBuf>,
    /// Accept a Failed capture, and analyze the packets that it has stored
    #[arg(long)]
    pub partial: bool,
    /// What to print; json is one observation on each line
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
    #[command(flatten)]
    pub gateway: GatewayArgs,
}

fn network(text: &str) -> Result<Network, &'static str> {
    Network::parse(text.trim()).ok_or("expected an address or a CIDR block, such as 192.0.2.0/24")
}
