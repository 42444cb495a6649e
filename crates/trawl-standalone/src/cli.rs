//! The command line.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use trawl_control::validation::{HISTORY_MS, MAX_HISTORY_BYTES};
use trawl_serve::logs::LogArgs;

/// Turns the alerts of a Suricata on this machine into captures that begin before them. Needs no cluster.
#[derive(Debug, clap::Parser)]
#[command(
    name = "trawl-standalone",
    version,
    after_help = "\
Each capture is NAME.pcapng with a signed NAME.pcapng.manifest.json, and is deleted after the
retention of its policy. Without a running trawl-captured it starts one, and then needs root.

Examples:
  trawl-standalone -f policy.yaml -i enp5s0 -o captures
  trawl-standalone -f policy.yaml -i enp5s0 -o captures --mirror -- suricata --pcap=trawl0 --runmode single
  trawlctl capture view captures/NAME.pcapng --manifest-key \"$(cat captures/public-key)\""
)]
pub struct Args {
    /// File with CapturePolicies of type SuricataAlert; their tapRef is ignored
    #[arg(short = 'f', long, value_name = "FILE")]
    pub policy: PathBuf,
    /// The interface that Suricata reads. It is shared, and set to promiscuous mode. Repeat it for each port of a
    /// network TAP: their packets are merged in time order
    #[arg(short, long = "interface", value_name = "INTERFACE", required = true)]
    pub interfaces: Vec<String>,
    /// The interface receives only mirrored traffic: read it exclusively, with AF_XDP. This takes every frame away from all other
    /// programs, so Suricata must run on a feed
    #[arg(long)]
    pub mirror: bool,
    /// Suricata's EVE log, with the eve.N.json of its threads. May have date fields or wildcards, such as
    /// 'eve-%Y%m%d.json' or 'eve-*.json'. It is only read; the first start begins at its end
    #[arg(long, value_name = "FILE", default_value = "/var/log/suricata/eve.json")]
    pub eve: PathBuf,
    /// Directory for the captures
    #[arg(short, long, value_name = "DIR")]
    pub output: PathBuf,
    /// Memory for the packets before an alert, such as 512Mi. Without it, the --history of trawl-captured applies, or else
    /// a share of the machine's memory [default: that of trawl-captured]
    #[arg(long, value_name = "SIZE", value_parser = history_bytes)]
    pub history: Option<u64>,
    /// Keeps packets in memory for this long, such as 30s, as far as --history allows
    #[arg(long, value_name = "TIME", value_parser = history_time)]
    pub history_time: Option<Duration>,
    /// Has no effect: filters always match packets inside tunnels, whose inner addresses alerts name
    #[arg(long)]
    pub filter_tunnels: bool,
    /// Also decode VXLAN, Geneve and TZSP on this UDP port; may be repeated. A trawl-captured that runs separately needs
    /// the same flag. An alert that names its tunnel needs none
    #[arg(
        long = "tunnel-port",
        env = "TRAWL_TUNNEL_PORTS",
        value_name = "PORT",
        value_delimiter = ','
    )]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    pub tunnel_ports: Vec<u16>,
    /// Writes a frame only once if the mirror sends it twice within 5 ms
    #[arg(long)]
    pub drop_duplicates: bool,
    /// Socket of a trawl-captured to wait for [default: /run/trawl/captured.sock if one listens there]
    #[arg(long, value_name = "PATH")]
    pub socket: Option<PathBuf>,
    #[command(flatten)]
    pub logs: LogArgs,
    #[command(flatten)]
    pub feed: FeedArgs,
}

/// Passed on to `trawl-captured feed`, which validates them.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Running Suricata on a feed")]
pub struct FeedArgs {
    /// How many threads of Suricata open trawl0 [default: 1]
    #[arg(long, value_name = "N", requires = "program")]
    pub threads: Option<u32>,
    /// Gives Suricata only packets that match this filter; captures get all
    #[arg(long, value_name = "EXPR", requires = "program")]
    pub feed_filter: Option<String>,
    /// Gives Suricata only so much payload of each flow, and its end, such as 1Mi; captures get all
    #[arg(long, value_name = "SIZE", requires = "program")]
    pub cut_off: Option<String>,
    /// Gives Suricata only the start and the end of each TLS, QUIC or SSH flow; captures get all
    #[arg(long, requires = "program")]
    pub cut_encrypted: bool,
    /// Runs Suricata as this user, who needs no privileges but must be able to write its logs
    #[arg(long, value_name = "USER", requires = "program")]
    pub user: Option<String>,
    /// Suricata with its arguments. It must capture on trawl0, and write the log of --eve
    #[arg(last = true, value_name = "PROGRAM")]
    pub program: Vec<OsString>,
}

fn history_bytes(text: &str) -> Result<u64, &'static str> {
    let bytes = trawl_api::ByteSize::parse(text).ok().map(|size| size.bytes());
    bytes
        .filter(|bytes| (1 << 20..=MAX_HISTORY_BYTES).contains(bytes))
        .ok_or("must be 1Mi to 4Gi, such as 512Mi")
}

fn history_time(text: &str) -> Result<Duration, &'static str> {
    let time = trawl_api::GoDuration::parse(text).ok();
    time.filter(|time| HISTORY_MS.contains(&time.as_millis()))
        .map(|time| time.get())
        .ok_or("must be 1s to 24h, such as 30s")
}
