//! Arguments of `trawlctl capture`.

use std::path::PathBuf;

use clap::builder::{ArgPredicate, PossibleValuesParser};
use clap::{ArgGroup, Args, Subcommand, ValueHint};
use jiff::Timestamp;
use trawl_api::{ByteSize, GoDuration, JobPhase};
use trawl_search::filter::Id;

use super::{
    AnalyzeArgs, ListArgs, NameArgs, ObjectFormat, ReportArgs, ReportFormat, duration, size, time_ago,
};

#[derive(Debug, Subcommand)]
pub enum CaptureCommand {
    /// Create a capture
    #[command(after_help = "Examples:
  # 30 seconds of everything, at most 50Mi, on the only node of the tap
  trawlctl capture create --tap north-south --duration 30s

  # The same, as a verified file on this machine
  trawlctl capture create --tap north-south --duration 30s --download x.pcapng

  # A named capture of DNS, first 256 bytes of each packet, kept for 7 days; follow it to its end
  trawlctl capture create dns-check --tap north-south --filter 'udp port 53' \\
    --snaplen 256 --retention 7d --wait

  # The last 10 minutes of one host, from the history of the node
  trawlctl capture create --tap north-south --from -10m --filter 'host 192.0.2.7'

  # The packets of an alert or a connection, by the id that trawlctl alerts or search prints
  trawlctl capture create --for 5f0c9a7e1b2d4c6e8a0b1c2d3e4f5a6b --download flow.pcapng

  # The name only, for a script
  job=$(trawlctl capture create --tap north-south -o name)")]
    Create(Box<CreateArgs>),
    /// List captures
    #[command(
        visible_alias = "ls",
        after_help = "Examples:
  trawlctl capture list
  trawlctl capture list --tap north-south --phase Failed -o wide
  trawlctl capture list -o name"
    )]
    List(CaptureListArgs),
    /// Show one capture in full: bounds, trigger, times, result, conditions
    #[command(visible_alias = "get")]
    Describe(NameArgs),
    /// Follow the phases of a capture until it ends; exit 0 when it is Completed, 1 otherwise
    #[command(after_help = "Example:
  trawlctl capture watch manual-x7k2p \\
    && trawlctl capture download manual-x7k2p -o x.pcapng")]
    Watch(WatchArgs),
    /// Download a capture with its manifest; the files appear only after signature and hash are verified
    #[command(
        after_help = "You download as the user of your kubeconfig, who needs get on capturejobs/download. The gateway
gets a single-use ticket from the API server, never your credential.

A token for the audience trawl-artifact-gateway can replace the ticket. It is never given as an
argument or in the environment, where other users of this machine could read it.

The manifest is written to FILE.manifest.json. It must be signed by a trusted key: one of
--manifest-key, otherwise one of the installation (ConfigMap trawl-config in the namespace).

An interrupted download leaves FILE.part and is resumed when the same command runs again.

Examples:
  trawlctl capture download manual-x7k2p -o x.pcapng

  # With a token
  kubectl -n trawl-system create token analyst --audience trawl-artifact-gateway \\
    | trawlctl capture download manual-x7k2p -o x.pcapng --token-stdin \\
        --gateway https://trawl.example.org --gateway-ca ca.crt"
    )]
    Download(Box<DownloadArgs>),
    /// Verify a capture file: hash it, read every block, count, and compare with manifest or status
    #[command(after_help = "Examples:
  # Is it a valid pcapng file?
  trawlctl capture verify x.pcapng

  # Does it match its manifest, and is the manifest signed by the installation?
  trawlctl capture verify x.pcapng --manifest x.pcapng.manifest.json

  # The same without a cluster
  trawlctl capture verify x.pcapng --manifest x.pcapng.manifest.json --manifest-key KEY

  # Does it match the status in the cluster?
  trawlctl capture verify x.pcapng --job manual-x7k2p")]
    Verify(VerifyArgs),
    /// Show a capture file on one screen: requester, reason, window, losses, timeline, largest flows
    #[command(after_help = "\
Reads the file once, in little memory, and needs no cluster. What the manifest knows is taken from
--manifest, otherwise from FILE.manifest.json where there is one; then the file is also compared
with it, and the exit code is 1 when they disagree.

A flow is a pair of endpoints with a protocol, in both directions; of tunnelled packets the outer
headers count. Sizes are those on the wire.

Examples:
  trawlctl capture view x.pcapng
  trawlctl capture view x.pcapng --flows 30
  trawlctl capture view -o json x.pcapng | jq '.flows[0]'")]
    View(ViewArgs),
    /// Run a local Suricata over a capture and list the alerts, to try new rules on old packets
    Analyze(Box<AnalyzeArgs>),
    /// Write one HTML file about a capture, for a ticket or a court
    Report(Box<ReportArgs>),
    /// Delete captures with their files, after a confirmation
    #[command(
        visible_alias = "rm",
        after_help = "\
The file and the manifest are deleted from the store before the object is removed from the
cluster. A running capture is stopped. Captures whose retention has ended are deleted
automatically.

Examples:
  trawlctl capture delete manual-x7k2p
  trawlctl capture delete --yes --wait manual-x7k2p manual-b2m9d"
    )]
    Delete(DeleteArgs),
    /// Keep a capture beyond its retention, and protect it from deletion
    #[command(after_help = "\
Needs the Role trawl-legal-hold. Who placed a hold, why and until when is recorded in the audit
ledger. A capture whose retention is over is deleted as soon as its hold ends or is lifted.

Examples:
  trawlctl capture legal-hold manual-x7k2p --reason 'case 17' --until 2030-01-01T00:00:00Z
  trawlctl capture legal-hold manual-x7k2p --lift")]
    LegalHold(LegalHoldArgs),
    /// Create CaptureJobs for stored captures that have none, after a disaster
    #[command(after_help = "\
Reads the store itself, and creates a CaptureJob for each manifest that is signed with a key of the
configuration. Nothing is captured: the operator verifies each file again. Retention counts from the
end of the capture. Captures whose retention is over are left out.

Restore saved CaptureJobs first: only they know the retention, the legal hold and the policy.

Examples:
  trawlctl capture adopt --config trawl.yaml --credentials-dir credentials/gateway

  # Print the objects in place of creating them, also those that would be left out
  trawlctl capture adopt --config trawl.yaml --credentials-dir credentials/gateway --print")]
    Adopt(AdoptArgs),
}

#[derive(Debug, Args)]
pub struct CaptureListArgs {
    /// Only captures of this tap
    #[arg(long, value_name = "NAME")]
    pub tap: Option<String>,
    /// Only captures on this node
    #[arg(long, value_name = "NAME")]
    pub node: Option<String>,
    /// Only captures in this phase
    #[arg(long, value_parser = PossibleValuesParser::new(JobPhase::ALL.iter().map(|phase| phase.as_str())))]
    pub phase: Option<String>,
    #[command(flatten)]
    pub list: ListArgs,
}

impl CaptureListArgs {
    /// The filters, for the API server.
    pub fn field_selector(&self) -> String {
        let fields = [
            ("spec.tapRef.name", &self.tap),
            ("spec.targetNode", &self.node),
            ("status.phase", &self.phase),
        ];
        let terms = fields
            .iter()
            .filter_map(|(field, value)| Some(format!("{field}={}", value.as_ref()?)));
        Vec::from_iter(terms).join(",")
    }
}

#[derive(Debug, Args)]
pub struct LegalHoldArgs {
    /// Name of the capture
    pub name: String,
    /// Why it is held, such as the number of a case; at most 256 bytes
    #[arg(long, value_name = "TEXT", required_unless_present = "lift")]
    pub reason: Option<String>,
    /// When the hold ends, such as 2030-01-01T00:00:00Z
    #[arg(long, value_name = "TIME", required_unless_present = "lift")]
    pub until: Option<Timestamp>,
    /// End the hold now
    #[arg(long, conflicts_with_all = ["reason", "until"])]
    pub lift: bool,
}

#[derive(Debug, Args)]
pub struct AdoptArgs {
    /// Names of the captures; otherwise all
    #[arg(value_name = "NAME")]
    pub names: Vec<String>,
    /// Configuration file of the installation, which names the store and the trusted keys
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub config: PathBuf,
    /// Directory with access-key-id and secret-access-key of an identity that may read and list the bucket
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub credentials_dir: Option<PathBuf>,
    /// Print the CaptureJobs as YAML, and create none
    #[arg(long)]
    pub print: bool,
}

#[derive(Debug, Args)]
#[command(mut_args(|flag| match flag.get_help_heading() {
    Some("Gateway") => flag.requires("gateway_use"),
    _ => flag,
}))]
#[command(group(ArgGroup::new("gateway_use").args(["download", "record"]).multiple(true)))]
pub struct CreateArgs {
    /// Name of the capture; otherwise one is generated that begins with "manual-"
    pub name: Option<String>,
    /// Cut the flow of this observation from the packet history (see trawlctl search); sets tap, node, filter, start,
    /// size and --tunnels, and a duration of 1s
    #[arg(long = "for", value_name = "ID", conflicts_with_all = ["filter", "pre_trigger", "from"])]
    pub record: Option<Id>,
    /// With --for: capture although the history no longer has the flow
    #[arg(long, requires = "record")]
    pub force: bool,
    /// Tap to capture on (see trawlctl tap list); needed without --for
    #[arg(long, value_name = "NAME", required_unless_present = "record")]
    pub tap: Option<String>,
    /// Node to capture on; needed when the tap has more than one
    #[arg(long, value_name = "NAME")]
    pub node: Option<String>,
    /// Packets to keep, as a tcpdump filter with numeric addresses; otherwise all
    #[arg(long, value_name = "EXPRESSION")]
    pub filter: Option<String>,
    /// Let the filter also look inside tunnels, as captures for events do
    #[arg(long)]
    pub tunnels: bool,
    /// Longest time to capture, 1s to 1h
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = duration)]
    #[arg(default_value_if("record", ArgPredicate::IsPresent, "1s"))]
    pub duration: GoDuration,
    /// Largest file, 1Mi to 1Gi
    #[arg(long, value_name = "SIZE", default_value = "50Mi", value_parser = size)]
    #[arg(default_value_if("record", ArgPredicate::IsPresent, None))]
    pub max_size: Option<ByteSize>,
    /// Bytes to keep of each packet, 0 for all, otherwise 64 to 262144
    #[arg(long, value_name = "BYTES", default_value_t = 0)]
    pub snaplen: i32,
    /// How long to keep the file, 1h to 30d; otherwise 30d
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub retention: Option<GoDuration>,
    /// Begin this long before now, as far as the node's packet history reaches; at most 24h
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub pre_trigger: Option<GoDuration>,
    /// Begin at this time: relative, such as -10m, or absolute, such as 2026-03-01T12:00:00Z; sets --pre-trigger
    #[arg(long, value_name = "TIME", value_parser = time_ago, allow_hyphen_values = true, conflicts_with = "pre_trigger")]
    pub from: Option<GoDuration>,
    /// Follow the capture to its end, as trawlctl capture watch does
    #[arg(long)]
    pub wait: bool,
    /// Follow the capture to its end, then download and verify it; the file must not exist
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub download: Option<PathBuf>,
    /// What to print
    #[arg(long, short, value_enum)]
    pub output: Option<ObjectFormat>,
    #[command(flatten)]
    pub gateway: GatewayArgs,
}

#[derive(Debug, Args)]
#[command(mut_arg("gateway_ca", |flag| flag.visible_alias("ca")))]
pub struct DownloadArgs {
    /// Name of the capture
    pub name: String,
    /// File to write; it must not exist
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub output: PathBuf,
    /// File for the manifest, which must not exist; otherwise FILE.manifest.json beside the output
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub manifest: Option<PathBuf>,
    /// Accept a Failed capture, and download the packets that it has stored
    #[arg(long)]
    pub partial: bool,
    #[command(flatten)]
    pub gateway: GatewayArgs,
}

/// How the gateway is reached.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Gateway")]
pub struct GatewayArgs {
    /// URL of the gateway; otherwise the key "url" of the ConfigMap trawl-gateway in the namespace, otherwise the
    /// way through the API server
    #[arg(long = "gateway", value_name = "URL")]
    pub url: Option<String>,
    /// PEM bundle, the only authorities trusted for gateway and store; otherwise the key "ca.crt" of the
    /// ConfigMap trawl-gateway, otherwise the authorities of this machine
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub gateway_ca: Option<PathBuf>,
    /// Read a token for the gateway from standard input, in place of a ticket
    #[arg(long, conflicts_with = "token_exec")]
    pub token_stdin: bool,
    /// Shell command that prints a token for the gateway (or an ExecCredential), in place of a ticket
    #[arg(long, value_name = "COMMAND", value_hint = ValueHint::CommandString)]
    pub token_exec: Option<String>,
    #[command(flatten)]
    pub trust: TrustArgs,
}

#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// Capture file
    #[arg(value_hint = ValueHint::FilePath)]
    pub file: PathBuf,
    /// Manifest to compare with
    #[arg(long, value_name = "FILE", conflicts_with = "job", value_hint = ValueHint::FilePath)]
    pub manifest: Option<PathBuf>,
    /// Capture in the cluster whose status to compare with
    #[arg(long, value_name = "NAME")]
    pub job: Option<String>,
    #[command(flatten)]
    pub trust: TrustArgs,
    /// What to print
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
}

/// Which signatures of manifests are trusted.
#[derive(Clone, Debug, Default, Args)]
pub struct TrustArgs {
    /// Public key that the manifest must be signed with, 32 bytes in base64; may be repeated. Otherwise those
    /// of the installation: signing.publicKeys in the ConfigMap trawl-config
    #[arg(long, value_name = "KEY")]
    pub manifest_key: Vec<String>,
    /// Do not verify the signature of the manifest
    #[arg(long, conflicts_with = "manifest_key")]
    pub no_signature_check: bool,
}

#[derive(Debug, Args)]
pub struct WatchArgs {
    /// Name of the capture
    pub name: String,
}

#[derive(Debug, Args)]
pub struct ViewArgs {
    /// Capture file (pcapng or pcap, also with gzip or zstd), or - for standard input
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub file: PathBuf,
    /// Manifest of the capture; otherwise FILE.manifest.json where there is one
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub manifest: Option<PathBuf>,
    /// Public key that the manifest must be signed with, 32 bytes in base64; may be repeated
    #[arg(long, value_name = "KEY")]
    pub manifest_key: Vec<String>,
    /// Largest flows to show
    #[arg(long, value_name = "NUMBER", default_value_t = 10)]
    pub flows: usize,
    /// What to print
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
}

#[derive(Debug, Args)]
pub struct DeleteArgs {
    /// Names of the captures
    #[arg(required = true, value_name = "NAME")]
    pub names: Vec<String>,
    /// Delete without a confirmation
    #[arg(long, short)]
    pub yes: bool,
    /// Wait until they are deleted with their files
    #[arg(long)]
    pub wait: bool,
    /// Longest time to wait for each
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = duration, requires = "wait")]
    pub timeout: GoDuration,
}
