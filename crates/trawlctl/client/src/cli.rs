//! The arguments of the commands, and their `--help`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum, ValueHint};
use trawl_api::{ByteSize, GoDuration};

mod analyze;
mod backup;
mod capture;
mod connect;
mod hunt;
mod mirror;
mod mute;
mod search;
mod ui;

pub use analyze::*;
pub use backup::*;
pub use capture::*;
pub use connect::*;
pub use hunt::*;
pub use mirror::*;
pub use mute::*;
pub use search::*;
pub use ui::*;

/// Which cluster and namespace, by the conventions of kubectl; or the sensors of this machine.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Cluster")]
pub struct ClusterArgs {
    /// Kubeconfig file. Default: the files in $KUBECONFIG, or else ~/.kube/config
    #[arg(long, global = true, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub kubeconfig: Option<PathBuf>,
    /// Kubeconfig context to use instead of the current one
    #[arg(long, global = true, value_name = "NAME")]
    pub context: Option<String>,
    /// Namespace of Trawl. Default: the context's namespace, or else trawl-system
    #[arg(long, short, global = true, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Use the sensors of this machine instead of a cluster, or the one whose output directory is DIR. Default: the
    /// sensors of this machine, if there is no kubeconfig
    #[arg(long, global = true, value_name = "DIR", require_equals = true, value_hint = ValueHint::DirPath)]
    #[arg(conflicts_with_all = ["kubeconfig", "context"])]
    pub local: Option<Option<PathBuf>>,
}

#[derive(Debug, Subcommand)]
pub enum TapCommand {
    /// List taps
    List(ListArgs),
    /// Show the spec, status and conditions of a tap
    Describe(NameArgs),
    /// Hide the alerts of a Suricata rule for a time, for all hosts or for one host or network
    Mute(Box<MuteArgs>),
    /// End a mute, or remove an expired one from the tap
    #[command(after_help = "Example:\n  trawlctl tap unmute north-south 2019401 --network 10.0.0.5")]
    Unmute(MuteScopeArgs),
}

#[derive(Debug, Subcommand)]
pub enum PolicyCommand {
    /// List policies
    List(ListArgs),
    /// Show the trigger, limits, decision counts and conditions of a policy
    Describe(NameArgs),
    /// Allow a policy to start captures
    #[command(after_help = "Example:\n  trawlctl policy arm on-severe-alert")]
    Arm(PolicyArgs),
    /// Stop a policy from starting captures; running captures continue
    #[command(after_help = "Example:\n  trawlctl policy disarm on-severe-alert")]
    Disarm(PolicyArgs),
    /// Test an armed policy end to end: send it a test event, and wait for the verified capture
    #[command(after_help = "\
The test event refers to a flow that the tap currently sees, so the tap needs traffic. The event
does not count towards the policy's counters or limits. Its capture lasts one second and is
retained for 1h. You need the RBAC verb update on the policy.

Examples:
  trawlctl policy drill on-severe-alert
  trawlctl policy drill on-severe-alert --every 24h")]
    Drill(DrillArgs),
    /// Show which recorded events would start a capture, and why the others would not. Needs no cluster
    #[command(after_help = "\
Prints one line for each event and policy, with the line number of the event. All policies are
treated as armed and as belonging to the same tap. Thresholds and rate limits use the timestamps
of the events. The events may be compressed with gzip or zstd, be UTF-16, or have syslog prefixes.
The captures are only simulated, so their names differ from the names of real captures.

Examples:
  trawlctl policy test -f policy.yaml --events /var/log/suricata/eve.json
  hubble observe --type drop --since 1h -o jsonpb | trawlctl policy test -f policy.yaml --events -")]
    Test(DryRunArgs),
}

#[derive(Debug, Args)]
pub struct DrillArgs {
    /// Name of the policy
    pub name: String,
    /// Run the drill now, and repeat it at this interval (10m to 30d)
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub every: Option<GoDuration>,
    /// Cancel the scheduled drills, and do not run a drill now
    #[arg(long, conflicts_with = "every")]
    pub no_schedule: bool,
}

#[derive(Debug, Args)]
pub struct DryRunArgs {
    /// File with one or more CapturePolicies
    #[arg(short, long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub filename: PathBuf,
    /// File of events: Suricata's eve.json, a tap's observations, or the output of hubble observe -o jsonpb; - for
    /// standard input
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub events: PathBuf,
    /// Print only the events that would start a capture
    #[arg(long)]
    pub captures: bool,
    /// Output format; json prints one object per line
    #[arg(short, long, value_name = "FORMAT")]
    pub output: Option<ReportFormat>,
}

#[derive(Debug, Subcommand)]
pub enum KeysCommand {
    /// Generate an Ed25519 key pair: write the private key to a file, and print the public key
    #[command(after_help = "\
The capture pod signs the manifest of every capture with the private key. The operator and
trawlctl capture verify check the signature with the public key. The private key is written to
private-key.pem with mode 0600. An existing file is never overwritten.

Example:
  trawlctl keys generate --out deploy/overlays/s3")]
    Generate {
        /// Directory for private-key.pem
        #[arg(long, value_name = "DIR", default_value = ".", value_hint = ValueHint::DirPath)]
        out: PathBuf,
    },
}

#[derive(Debug, Subcommand)]
pub enum FilterCommand {
    /// Show how Trawl interprets a filter: its full form, Trawl's additions, warnings and the BPF program
    #[command(after_help = "\
Filters use the syntax of tcpdump (man pcap-filter). Addresses and ports must be numeric, because
names are never resolved.

A plain tcpdump filter silently misses packets with VLAN tags or IPv6 extension headers, and IP
fragments after the first. Trawl therefore matches each frame as if it had no tags and no
extension headers, and lets later fragments pass port tests. If a filter itself tests one of
these, Trawl leaves out that addition, and the explanation says so.

Examples:
  trawlctl filter explain 'host 10.0.0.50 and tcp port 443'

  # A filter with a common mistake: it misses untagged traffic
  trawlctl filter explain '(vlan and host 10.0.0.50) or host 10.0.0.50'

  # Without Trawl's additions, as tcpdump interprets it
  trawlctl filter explain --literal 'port 53'")]
    Explain(ExplainArgs),
    /// Test a filter on the packets of a capture file, and explain why packets do not match
    #[command(after_help = "\
Reads pcapng and pcap files, which may be compressed with gzip or zstd. Prints one line per
packet, numbered as in Wireshark, with the result and the headers that the filter saw. Below a
packet that does not match, each test of the filter is marked + (true) or - (false). A summary
follows.

A packet is not tested if its link type is unsupported, or if the filter reads an Ethernet header
and the packet has none.

Examples:
  trawlctl filter test 'host 10.0.0.50 and udp port 53' evidence.pcapng

  # Print only the summary
  trawlctl filter test --limit 0 'tcp' evidence.pcapng

  # Numbers of the packets that do not match
  trawlctl filter test -o json 'tcp' evidence.pcapng | jq '.shown[] | select(.matched | not) | .number'")]
    Test(TestArgs),
}

#[derive(Debug, Args)]
pub struct LintArgs {
    /// Files, directories, or - for standard input. In a directory, the .yaml, .yml and .json files are read, but no
    /// subdirectories
    #[arg(required = true, value_name = "FILE", value_hint = ValueHint::AnyPath)]
    pub files: Vec<PathBuf>,
    /// Longest retention that the installation allows (retention.ceiling in its configuration)
    #[arg(long, value_name = "TIME", default_value = "30d", value_parser = duration)]
    pub retention_ceiling: GoDuration,
    /// Output format
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
}

#[derive(Clone, Debug, Args)]
pub struct TunnelPortArgs {
    /// Also decode VXLAN, Geneve and TZSP on this UDP port; may be repeated
    #[arg(
        long = "tunnel-port",
        env = "TRAWL_TUNNEL_PORTS",
        value_name = "PORT",
        value_delimiter = ','
    )]
    #[arg(value_parser = clap::value_parser!(u16).range(1..), help_heading = "Tunnels")]
    tunnel_ports: Vec<u16>,
}

impl TunnelPortArgs {
    /// Makes this process decode the ports.
    pub fn configure(&self) {
        trawl_filter::decode::configure_ports(&self.tunnel_ports);
    }
}

/// How a filter is compiled.
#[derive(Clone, Copy, Debug, Args)]
pub struct FilterArgs {
    /// Interpret the filter exactly as tcpdump does, without Trawl's additions
    #[arg(long, conflicts_with = "tunnels")]
    pub literal: bool,
    /// Test only the outermost packet of a tunnel or another encapsulation, not the packets inside
    #[arg(long)]
    pub no_tunnels: bool,
    /// The default
    #[arg(long, hide = true, conflicts_with = "no_tunnels")]
    pub tunnels: bool,
}

#[derive(Debug, Args)]
pub struct ExplainArgs {
    /// Filter in tcpdump syntax, in quotes; an empty filter matches every packet
    #[arg(value_name = "EXPRESSION")]
    pub expression: String,
    #[command(flatten)]
    pub filter: FilterArgs,
    /// Output format
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
}

#[derive(Debug, Args)]
pub struct TestArgs {
    /// Filter in tcpdump syntax, in quotes; an empty filter matches every packet
    #[arg(value_name = "EXPRESSION")]
    pub expression: String,
    /// Capture file (pcapng or pcap), or - for standard input
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub file: PathBuf,
    #[command(flatten)]
    pub filter: FilterArgs,
    /// Maximum number of packets to list; the summary counts all packets
    #[arg(long, value_name = "NUMBER", default_value_t = 100)]
    pub limit: u64,
    /// Output format
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
    #[command(flatten)]
    pub tunnel_ports: TunnelPortArgs,
}

#[derive(Debug, Args)]
pub struct ListArgs {
    /// Output format
    #[arg(long, short, value_enum)]
    pub output: Option<Format>,
}

#[derive(Debug, Args)]
pub struct NameArgs {
    /// Name of the resource
    pub name: String,
    /// Output format; wide prints the resource's row of the wide list
    #[arg(long, short, value_enum)]
    pub output: Option<Format>,
}

#[derive(Debug, Args)]
pub struct PolicyArgs {
    /// Name of the policy
    pub name: String,
}

#[derive(Debug, Args)]
pub struct DoctorArgs {
    /// Output format
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ObjectFormat {
    Name,
    Yaml,
    Json,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    Wide,
    Name,
    Yaml,
    Json,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ReportFormat {
    Json,
}

fn duration(text: &str) -> Result<GoDuration, String> {
    GoDuration::from_input(text).map_err(|error| error.to_string())
}

fn size(text: &str) -> Result<ByteSize, String> {
    ByteSize::parse(text).map_err(|error| error.to_string())
}
