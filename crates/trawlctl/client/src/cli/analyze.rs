//! Arguments of `trawlctl capture analyze`.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use ipnet::IpNet;
use trawl_text::parse_network;

use super::{GatewayArgs, ReportFormat, TunnelPortArgs};

#[derive(Debug, Args)]
#[command(after_help = "\
Needs Suricata 7 or newer on this machine, and runs it with the same settings as a sensor. A
capture in the cluster is first downloaded to a temporary file and verified. A local file needs no
cluster.

The exit code is 0 if every rule ran over every packet, whether or not there were alerts.

Examples:
  trawlctl capture analyze manual-x7k2p --rules new.rules
  trawlctl capture analyze x.pcap.gz --rules rules/ --home-net 192.0.2.0/24 -o json")]
pub struct AnalyzeArgs {
    /// Name of a capture, a pcapng or pcap file (may be compressed with gzip or zstd), or - for standard input
    #[arg(value_name = "NAME|FILE", value_hint = ValueHint::FilePath)]
    pub capture: PathBuf,
    #[command(flatten)]
    pub suricata: SuricataArgs,
    /// Suricata YAML file that overrides the sensor's settings, like a site.yaml
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub config: Option<PathBuf>,
    /// Accept a Failed capture, and analyze the packets that were stored before it failed
    #[arg(long)]
    pub partial: bool,
    /// Output format; json prints one observation per line
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
    #[command(flatten)]
    pub gateway: GatewayArgs,
    #[command(flatten)]
    pub tunnel_ports: TunnelPortArgs,
}

/// Which Suricata analyzes a capture, and with which rules.
#[derive(Clone, Debug, Args)]
pub struct SuricataArgs {
    /// Rule file, or directory with *.rules files; may be repeated. Default: the rules of this machine's sensor,
    /// or else those of its Suricata
    #[arg(long, value_name = "FILE|DIR", value_hint = ValueHint::AnyPath)]
    pub rules: Vec<PathBuf>,
    /// HOME_NET for the rules; may be repeated. Default: the home networks of the tap of a capture in the cluster, or
    /// else those of this machine if its rules run, or else a sensor's default
    #[arg(long, value_name = "CIDR", value_delimiter = ',', value_parser = network)]
    pub home_net: Vec<IpNet>,
    /// EXTERNAL_NET for the rules; may be repeated. Default: the external networks of that tap, or else everything
    /// outside HOME_NET
    #[arg(long, value_name = "CIDR", value_delimiter = ',', value_parser = network)]
    pub external_net: Vec<IpNet>,
    /// Name or path of the Suricata program. Default: suricata
    #[arg(long = "suricata", value_name = "PROGRAM", value_hint = ValueHint::CommandName)]
    pub program: Option<PathBuf>,
}

/// How the captures that are searched become records.
#[derive(Clone, Debug, Args)]
pub struct ImportArgs {
    #[command(flatten)]
    pub suricata: SuricataArgs,
    /// Suricata YAML file that overrides the sensor's settings, like a site.yaml
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub suricata_config: Option<PathBuf>,
}

impl ImportArgs {
    /// Whether any of the flags is given.
    pub fn is_given(&self) -> bool {
        let SuricataArgs {
            rules,
            home_net,
            external_net,
            program,
        } = &self.suricata;
        !(rules.is_empty() && home_net.is_empty() && external_net.is_empty())
            || program.is_some()
            || self.suricata_config.is_some()
    }
}

fn network(text: &str) -> Result<IpNet, &'static str> {
    parse_network(&trawl_text::refang(text))
        .ok_or("expected an address or a CIDR block, such as 192.0.2.0/24")
}
