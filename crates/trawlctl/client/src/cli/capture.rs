//! Arguments of `trawlctl capture`.

mod follow;

use std::path::PathBuf;
use std::str::FromStr;

use clap::builder::{ArgPredicate, PossibleValuesParser};
use clap::{ArgGroup, Args, Subcommand, ValueEnum, ValueHint};
use jiff::Timestamp;
use trawl_api::{ByteSize, GoDuration, JobPhase};
use trawl_events::pod::Pod;
use trawl_search::filter::IdPrefix;
use trawl_text::TypedTime;

use super::{
    AnalyzeArgs, HandoverArgs, ListArgs, NameArgs, ObjectFormat, ReportArgs, ReportFormat, TunnelPortArgs,
    duration, size,
};
use crate::trust::KeyArgument;

pub use follow::{FlowSide, FollowArgs};

#[derive(Debug, Subcommand)]
pub enum CaptureCommand {
    /// Start a packet capture on a tap, or extract past packets from its archive or packet history
    #[command(after_help = "Examples:
  # Capture all packets for 30 seconds, up to 50Mi, on a tap with one node
  trawlctl capture create --tap north-south --duration 30s

  # The same, then download and verify the file
  trawlctl capture create --tap north-south --duration 30s --download x.pcapng

  # Capture the first 256 bytes of each DNS packet, retain the file for 7 days, and wait
  trawlctl capture create dns-check --tap north-south --filter 'udp port 53' \\
    --snaplen 256 --retention 7d --wait

  # The last 10 minutes of one host, from the node's packet history
  trawlctl capture create --tap north-south --from -10m --filter 'host 192.0.2.7'

  # The packets of an alert or a connection, by the id that trawlctl alerts or search prints
  trawlctl capture create --for 5f0c9a7e1b2d4c6e8a0b1c2d3e4f5a6b --download flow.pcapng

  # The DNS traffic of a pod, on the tap of its node
  trawlctl capture create --pod shop/orders-0 --filter 'port 53'

  # Print only the name, for a script
  job=$(trawlctl capture create --tap north-south -o name)")]
    Create(Box<CreateArgs>),
    /// List captures
    #[command(after_help = "Examples:
  trawlctl capture list
  trawlctl capture list --tap north-south --phase Failed -o wide
  trawlctl capture list -o name")]
    List(CaptureListArgs),
    /// Show the limits, trigger, times, result and conditions of a capture
    Describe(NameArgs),
    /// Print the phases of a capture until it ends; exits with 0 only if it is Completed
    #[command(after_help = "Example:
  trawlctl capture watch manual-x7k2p \\
    && trawlctl capture download manual-x7k2p -o x.pcapng")]
    Watch(WatchArgs),
    /// Download a capture (pcapng) and its manifest, and verify the signature and the SHA-256 hash
    #[command(
        after_help = "You download as the user of your kubeconfig, and need the RBAC verb get on capturejobs/download.
trawlctl obtains a single-use ticket from the API server and sends that to the gateway, so the
gateway never sees your credentials.

A bearer token for the audience trawl-artifact-gateway can replace the ticket. Pass it with
--token-stdin or --token-exec. No argument or environment variable takes a token, because other
users of this machine could read it there.

The manifest is written to FILE.manifest.json. It must be signed by a key from --manifest-key, or
else by one of the installation's keys (ConfigMap trawl-config). The files get their final names
only after verification.

An interrupted download leaves FILE.part. Run the same command again to resume it.

Examples:
  trawlctl capture download manual-x7k2p -o x.pcapng

  # With a token
  kubectl -n trawl-system create token analyst --audience trawl-artifact-gateway \\
    | trawlctl capture download manual-x7k2p -o x.pcapng --token-stdin \\
        --gateway https://trawl.example.org --gateway-ca ca.crt"
    )]
    Download(Box<DownloadArgs>),
    /// Write one archive on an incident: signed captures of its alerts, the rules, the records and a report
    Handover(Box<HandoverArgs>),
    /// Check that a trusted key signed a pcapng file, or each capture in a handover archive
    #[command(after_help = "\
Exits with 0 only if the file matches its manifest, and a trusted key signed that manifest. The
keys of this machine's trawl-standalone and of your kubeconfig's cluster are trusted. A key in the
archive or beside the file is not.

Examples:
  # A capture of your cluster or of this machine, beside x.pcapng.manifest.json
  trawlctl capture verify x.pcapng

  # Evidence from elsewhere, with the key that its sender gave you separately
  trawlctl capture verify trawl-5f0c9a7e.tar --manifest-key KEY

  # Does it also match the status in the cluster?
  trawlctl capture verify x.pcapng --job manual-x7k2p

  # Is it a valid pcapng file? This does not check who wrote it.
  trawlctl capture verify x.pcapng --no-signature-check")]
    Verify(VerifyArgs),
    /// Summarize a capture file: requester, trigger, time window, packet loss, timeline and largest flows
    #[command(after_help = "\
Needs no cluster. The requester, trigger and packet loss come from the manifest, if there is one.
The file is then also compared with the manifest, and the exit code is 1 if they differ. The
summary says whether a trusted key signed the manifest; trawlctl capture verify fails if none did.

A flow is the traffic of one protocol between two endpoints, in both directions. Tunnelled packets
count by their innermost IP header. Sizes are the lengths of the packets on the wire.

Examples:
  trawlctl capture view x.pcapng
  trawlctl capture view x.pcapng --flows 30
  trawlctl capture view -o json x.pcapng | jq '.flows[0]'")]
    View(ViewArgs),
    /// Print one flow of a capture as a transcript, in text or hex, or extract a file from it
    Follow(Box<FollowArgs>),
    /// Run a local Suricata over a capture and list the alerts, for example to test new rules
    Analyze(Box<AnalyzeArgs>),
    /// Write a self-contained HTML report on a capture, with its chain of custody
    Report(Box<ReportArgs>),
    /// Delete captures and their stored files, after a confirmation
    #[command(after_help = "\
The file and the manifest are deleted from the store, and then the CaptureJob is removed from the
cluster. A running capture is stopped. You do not need this command for expired captures, because
Trawl deletes their files automatically.

Examples:
  trawlctl capture delete manual-x7k2p
  trawlctl capture delete --yes --wait manual-x7k2p manual-b2m9d")]
    Delete(DeleteArgs),
    /// Place or lift a legal hold, which protects a capture from expiry and deletion
    #[command(after_help = "\
You need the Role trawl-legal-hold. The audit ledger records who placed the hold, why, and until
when. If the retention of the capture has ended, it is deleted as soon as the hold ends or is
lifted.

Examples:
  trawlctl capture legal-hold manual-x7k2p --reason 'case 17' --until 2030-01-01T00:00:00Z
  trawlctl capture legal-hold manual-x7k2p --lift")]
    LegalHold(LegalHoldArgs),
    /// Recreate missing CaptureJobs from the captures in the store, for disaster recovery
    #[command(after_help = "\
Reads the store directly, and creates a CaptureJob for each manifest that is signed by a key in
the configuration. No packets are captured; the operator verifies each stored file again.
Retention counts from the end of the capture, and captures whose retention has ended are skipped.

A manifest does not contain the retention, the legal hold or the policy. Prefer `trawlctl restore`,
which takes them from a backup and the audit ledger.

Examples:
  trawlctl capture adopt --config trawl.yaml --credentials-dir credentials/gateway

  # Print the CaptureJobs instead of creating them, including the expired ones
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
    /// Reason for the hold, such as a case number; at most 256 bytes
    #[arg(long, value_name = "TEXT", required_unless_present = "lift")]
    pub reason: Option<String>,
    /// When the hold ends, such as 2030-01-01T00:00:00Z, or 2030-01-01 for the end of that day in UTC
    #[arg(long, value_name = "TIME", value_parser = end_of_hold, required_unless_present = "lift")]
    pub until: Option<Timestamp>,
    /// Lift the hold now
    #[arg(long, conflicts_with_all = ["reason", "until"])]
    pub lift: bool,
}

#[derive(Debug, Args)]
pub struct AdoptArgs {
    /// Names of the captures to adopt. Default: all
    #[arg(value_name = "NAME")]
    pub names: Vec<String>,
    /// The installation's trawl.yaml, which names the store and the trusted public keys
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub config: PathBuf,
    /// Directory with the files access-key-id and secret-access-key of an S3 user that may read and list the bucket
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub credentials_dir: Option<PathBuf>,
    /// Print the CaptureJobs as YAML instead of creating them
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
    /// Name of the capture. Default: a generated name that begins with "manual-"
    pub name: Option<String>,
    /// Extract the flow of this alert or other record from the archive or the packet history; trawlctl alerts and search
    /// print the IDs, whose start is enough. Sets the tap, node, filter, start time, size and --tunnels, and a duration of 1s
    #[arg(long = "for", value_name = "ID", conflicts_with_all = ["filter", "from"])]
    pub record: Option<IdPrefix>,
    /// With --for: read the record from this log of a sensor instead of the search engine; - is standard input
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, requires = "record")]
    pub observations: Option<PathBuf>,
    /// With --for: where to get the packets. Default: the archive if it has the flow, and otherwise the history. With
    /// --force or a longer --duration, the default is the history
    #[arg(long, value_enum, requires = "record")]
    pub source: Option<PacketSource>,
    /// With --for: add the starts of the other flows of the alert's hosts, from ten minutes before it to ten minutes after
    /// it. The flow comes from the archive
    #[arg(long = "with-context", requires = "record", conflicts_with_all = ["source", "force"])]
    pub with_context: bool,
    /// With --for: capture from the packet history even if the flow is no longer in it
    #[arg(long, requires = "record")]
    pub force: bool,
    /// Capture the traffic of this running pod. Sets the tap, node and --tunnels, and narrows the filter to its
    /// addresses; you need the right to get the pod
    #[arg(long, value_name = "NAMESPACE/NAME", conflicts_with = "record")]
    pub pod: Option<Pod>,
    /// Tap to capture on (see trawlctl tap list); required without --for or --pod
    #[arg(long, value_name = "NAME", required_unless_present_any = ["record", "pod"])]
    pub tap: Option<String>,
    /// Node to capture on; required if the tap has more than one node
    #[arg(long, value_name = "NAME")]
    pub node: Option<String>,
    /// Capture filter in tcpdump syntax (BPF), with numeric addresses and ports. Default: all packets
    #[arg(long, value_name = "EXPRESSION")]
    pub filter: Option<String>,
    /// Match packets inside tunnels even if the installation has turned that off
    #[arg(long)]
    pub tunnels: bool,
    /// Test only the outermost packet of a tunnel or another encapsulation, not the packets inside
    #[arg(long, conflicts_with_all = ["tunnels", "record", "pod"])]
    pub no_tunnels: bool,
    /// Maximum duration of the capture, 1s to 1h
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = duration)]
    #[arg(default_value_if("record", ArgPredicate::IsPresent, "1s"))]
    pub duration: GoDuration,
    /// Maximum file size, 1Mi to 1Gi; the capture ends when it is reached
    #[arg(long, value_name = "SIZE", default_value = "50Mi", value_parser = size)]
    #[arg(default_value_if("record", ArgPredicate::IsPresent, None))]
    pub max_size: Option<ByteSize>,
    /// Bytes to keep of each packet: 64 to 262144, or 0 for whole packets
    #[arg(long, value_name = "BYTES", default_value_t = 0)]
    pub snaplen: i32,
    /// How long the file is retained before it is deleted, 1h to 30d. Default and maximum: the installation's
    /// retention.ceiling, which is 30d unless it was lowered
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub retention: Option<GoDuration>,
    /// Start the capture at a past time, such as 10m, 08:05 (UTC) or 2026-03-01T12:00:00Z, with what the node's histories and archive
    /// have; at most 30d before its end
    #[arg(long, value_name = "TIME", value_parser = TypedTime::from_str, allow_hyphen_values = true)]
    pub from: Option<TypedTime>,
    /// With --from: end the capture at this past time, instead of --duration after the request
    #[arg(long, value_name = "TIME", value_parser = TypedTime::from_str, allow_hyphen_values = true)]
    #[arg(requires = "from", conflicts_with_all = ["duration", "record"])]
    pub to: Option<TypedTime>,
    /// Wait until the capture ends, as trawlctl capture watch does
    #[arg(long)]
    pub wait: bool,
    /// Wait until the capture ends, then download it to this file and verify it; the file must not exist
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub download: Option<PathBuf>,
    /// Output format
    #[arg(long, short, value_enum)]
    pub output: Option<ObjectFormat>,
    #[command(flatten)]
    pub gateway: GatewayArgs,
}

/// Where the packets of a record come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PacketSource {
    Archive,
    History,
}

#[derive(Debug, Args)]
pub struct DownloadArgs {
    /// Name of the capture
    pub name: String,
    /// File to write; it must not exist
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub output: PathBuf,
    /// File to write the manifest to; it must not exist. Default: FILE.manifest.json beside the capture file
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub manifest: Option<PathBuf>,
    /// Accept a Failed capture, and download the packets that were stored before it failed
    #[arg(long)]
    pub partial: bool,
    /// As an administrator, download a file that has failed its verification. Nothing is checked, and the exit code is 3
    #[arg(long, conflicts_with = "partial")]
    pub unverified: bool,
    #[command(flatten)]
    pub gateway: GatewayArgs,
}

/// How captures are downloaded from the gateway and verified.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Gateway")]
pub struct GatewayArgs {
    #[command(flatten)]
    pub route: RouteArgs,
    #[command(flatten)]
    pub trust: TrustArgs,
}

/// How the gateway is reached.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Gateway")]
pub struct RouteArgs {
    /// URL of the gateway. Default: the key "url" of the ConfigMap trawl-gateway, or else a connection through the API
    /// server
    #[arg(long = "gateway", value_name = "URL")]
    pub url: Option<String>,
    /// PEM file with the only CA certificates to trust for the gateway and the store. Default: the key "ca.crt" of the
    /// ConfigMap trawl-gateway, or else the system's CAs
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub gateway_ca: Option<PathBuf>,
    /// Read a bearer token for the gateway from standard input, instead of authenticating through the kubeconfig
    #[arg(long, conflicts_with = "token_exec")]
    pub token_stdin: bool,
    /// Shell command that prints a bearer token or an ExecCredential for the gateway, instead of authenticating through
    /// the kubeconfig
    #[arg(long, value_name = "COMMAND", value_hint = ValueHint::CommandString)]
    pub token_exec: Option<String>,
}

#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// Uncompressed pcapng file, or an archive of trawlctl capture handover
    #[arg(value_hint = ValueHint::FilePath)]
    pub file: PathBuf,
    /// Manifest of the capture. Default: FILE.manifest.json
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub manifest: Option<PathBuf>,
    /// Also compare the file with the status of this CaptureJob
    #[arg(long, value_name = "NAME")]
    pub job: Option<String>,
    #[command(flatten)]
    pub trust: TrustArgs,
    /// Output format
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
}

/// Which signatures of manifests are trusted.
#[derive(Clone, Debug, Default, Args)]
pub struct TrustArgs {
    /// Trust only this Ed25519 public key: in base64, or a file of such keys; may be repeated. Default: the keys of the
    /// cluster (ConfigMap trawl-config), and for a local file also those of this machine's sensors
    #[arg(long, value_name = "KEY", value_hint = ValueHint::FilePath)]
    pub manifest_key: Vec<KeyArgument>,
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
    /// A pcapng or pcap file (may be compressed with gzip or zstd), or - for standard input
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub file: PathBuf,
    /// Manifest of the capture. Default: FILE.manifest.json, if it exists
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub manifest: Option<PathBuf>,
    #[command(flatten)]
    pub trust: TrustArgs,
    /// Number of flows to list, largest first
    #[arg(long, value_name = "NUMBER", default_value_t = 10)]
    pub flows: usize,
    /// Output format
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
    #[command(flatten)]
    pub tunnel_ports: TunnelPortArgs,
}

#[derive(Debug, Args)]
pub struct DeleteArgs {
    /// Names of the captures
    #[arg(required = true, value_name = "NAME")]
    pub names: Vec<String>,
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub yes: bool,
    /// Wait until the captures and their files are deleted
    #[arg(long)]
    pub wait: bool,
    /// With --wait: maximum time to wait for each capture
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = duration, requires = "wait")]
    pub timeout: GoDuration,
}

/// A hold lasts through a named day. An age or a time of day names the past, which no hold can end in.
pub(super) fn end_of_hold(text: &str) -> Result<Timestamp, &'static str> {
    match text.parse() {
        Ok(time @ (TypedTime::At(_) | TypedTime::Day(_) | TypedTime::DaysAgo(0))) => {
            Ok(time.end(Timestamp::now()))
        }
        _ => Err(
            "write a date, such as 2030-01-01, 2030-01-01 08:05 (both in UTC) or 2030-01-01T09:05:00+01:00",
        ),
    }
}
