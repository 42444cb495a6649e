//! Arguments, `--help` and manual pages.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum, ValueHint};
use trawl_api::{ByteSize, GoDuration};

mod analyze;
mod capture;
mod connect;
mod mirror;
mod search;
mod ui;

pub use analyze::*;
pub use capture::*;
pub use connect::*;
pub use mirror::*;
pub use search::*;
pub use ui::*;

#[derive(Debug, Parser)]
#[command(
    name = "trawlctl",
    version,
    about = "Create packet captures, download them, and verify their content"
)]
#[command(after_help = "Exit codes: 0 done, 1 tried and failed, 2 wrong usage.

Examples:
  # Capture two minutes of one conversation on the node of the tap, and wait until it is done
  trawlctl capture create --tap north-south --duration 2m --wait \\
    --filter 'host 10.0.0.50 and tcp port 443'

  # Download and verify it
  trawlctl capture download manual-x7k2p -o evidence.pcapng

  # Show its content on one screen
  trawlctl capture view evidence.pcapng

  # List the alerts of the last day, and what else one host did
  trawlctl alerts
  trawlctl search --address 10.0.0.50

  # Look at everything in your browser
  trawlctl ui

  # Validate manifests without a cluster
  trawlctl lint deploy/samples

  # Explain what a filter keeps
  trawlctl filter explain 'host 10.0.0.50 and tcp port 443'")]
pub struct Cli {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    #[command(subcommand)]
    pub command: Command,
}

/// Which cluster and namespace; the conventions of kubectl.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Cluster")]
pub struct ClusterArgs {
    /// Kubeconfig file; otherwise the files of $KUBECONFIG, otherwise ~/.kube/config
    #[arg(long, global = true, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub kubeconfig: Option<PathBuf>,
    /// Context of the kubeconfig to use instead of the current one
    #[arg(long, global = true, value_name = "NAME")]
    pub context: Option<String>,
    /// Namespace; otherwise that of the context, otherwise trawl-system
    #[arg(long, short, global = true, value_name = "NAME")]
    pub namespace: Option<String>,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// List the alerts of all sensors, or follow them
    Alerts(Box<AlertsArgs>),
    /// Search the alerts, connections, DNS, HTTP, TLS and other records of all sensors
    Search(Box<SearchArgs>),
    /// Captures: create, list, describe, watch, download, verify, view, report, delete, legal-hold, adopt
    #[command(subcommand, visible_aliases = ["captures"])]
    Capture(CaptureCommand),
    /// Taps: where captures can be made
    #[command(subcommand, visible_aliases = ["taps"])]
    Tap(TapCommand),
    /// Policies: which events start captures
    #[command(subcommand, visible_aliases = ["policies"])]
    Policy(PolicyCommand),
    /// Mirrors: which switch ports are copied to a tap
    #[command(subcommand, visible_aliases = ["mirrors"])]
    Mirror(MirrorCommand),
    /// Fetch the kubeconfig of an embedded sensor over SSH, and make it the current context
    Connect(ConnectArgs),
    /// Show taps, captures, policies and health in your browser; or one capture file
    Ui(Box<UiArgs>),
    /// Check the installation: what is wrong, and what to do about it
    #[command(after_help = "\
One line for each check: ok, warn, fail, or skip where your permissions do not suffice; below it
what to do. Nothing is changed. As long as the API server answers there are always the same checks, so
that the output can be compared from day to day.

Exit codes: 0 nothing failed, 1 something failed, 2 wrong usage.

Examples:
  trawlctl doctor
  trawlctl doctor -o json | jq '.checks[] | select(.outcome == \"fail\")'")]
    Doctor(DoctorArgs),
    /// Check manifests as the cluster would, without a cluster
    #[command(after_help = "\
Reads YAML with any number of documents, JSON, and lists as kubectl get prints them. Documents
of other API groups are skipped. Problems go to standard output, one per line:

  FILE:DOCUMENT KIND/NAME: FIELD: MESSAGE

and warnings, about what is legal but surprising, to standard error. What only a cluster knows
is not checked: whether the tap exists, who the caller is, and what is stored already. No kubeconfig
is read: -n names the namespace of Trawl, otherwise trawl-system.

Exit codes: 0 everything is valid, 1 something would be refused or is no manifest, 2 wrong usage.

Examples:
  trawlctl lint policy.yaml
  trawlctl lint deploy/samples
  kustomize build overlays/site | trawlctl lint -
  trawlctl lint --retention-ceiling 14d -o json policy.yaml | jq '.documents[].problems'")]
    Lint(LintArgs),
    /// Filters: explain what one means, test it on packets. Needs no cluster
    #[command(subcommand, visible_aliases = ["filters"])]
    Filter(FilterCommand),
    /// The audit ledger: list its records, and verify its integrity. Needs no cluster
    #[command(subcommand)]
    Audit(crate::audit::args::AuditCommand),
    /// The S3 buckets: print, apply and check what they need. Needs no cluster
    #[command(subcommand)]
    Store(crate::store::args::StoreCommand),
    /// Keys: generate the key that signs manifests. Needs no cluster
    #[command(subcommand, visible_aliases = ["key"])]
    Keys(KeysCommand),
    /// Print a completion script for a shell
    #[command(after_help = "Example:\n  trawlctl completion bash > /etc/bash_completion.d/trawlctl")]
    Completion { shell: clap_complete::Shell },
    /// Print the manual page, or write all pages into a directory
    Man {
        /// Write one page per command here instead of printing the first
        #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
        directory: Option<PathBuf>,
    },
}

#[derive(Debug, Subcommand)]
pub enum TapCommand {
    /// List taps
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Show one in full: spec, status, conditions
    #[command(visible_alias = "get")]
    Describe(NameArgs),
}

#[derive(Debug, Subcommand)]
pub enum PolicyCommand {
    /// List policies
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Show one policy in full: trigger, bounds, decisions so far, conditions
    #[command(visible_alias = "get")]
    Describe(NameArgs),
    /// Allow a policy to start captures
    #[command(after_help = "Example:\n  trawlctl policy arm on-high-severity-alert")]
    Arm(PolicyArgs),
    /// Forbid a policy to start captures; running ones continue
    #[command(after_help = "Example:\n  trawlctl policy disarm on-high-severity-alert")]
    Disarm(PolicyArgs),
    /// Prove an armed policy: send a marked event through it, and wait for the verified capture
    #[command(after_help = "\
The event names a flow that is on the tap now, so the tap needs traffic. It counts in no counter
and against no limit; its capture takes a second and is kept for 1h. Needs update on the policy.

Examples:
  trawlctl policy drill on-high-severity-alert
  trawlctl policy drill on-high-severity-alert --every 24h")]
    Drill(DrillArgs),
    /// Show which recorded events would have led to which captures, and why the others not; needs no cluster
    #[command(after_help = "\
Prints one line for each event and policy, with the line number of the event. All policies count
as armed and as being on one tap; the clock is that of the events. The events may be compressed
with gzip or zstd, be UTF-16, or have syslog prefixes.

Examples:
  trawlctl policy test -f policy.yaml --events /var/log/suricata/eve.json
  hubble observe --type drop --since 1h -o jsonpb | trawlctl policy test -f policy.yaml --events -")]
    Test(DryRunArgs),
}

#[derive(Debug, Args)]
pub struct DrillArgs {
    /// Name of the policy
    pub name: String,
    /// Also repeat the drill at this interval, 10m to 30d
    #[arg(long, value_name = "DURATION", value_parser = GoDuration::parse)]
    pub every: Option<GoDuration>,
    /// End the repeated drills, and run none
    #[arg(long, conflicts_with = "every")]
    pub no_schedule: bool,
}

#[derive(Debug, Args)]
pub struct DryRunArgs {
    /// File with one or more CapturePolicies
    #[arg(short, long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub filename: PathBuf,
    /// Suricata's eve.json, a tap's observations, or the output of hubble observe -o jsonpb; - for standard input
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub events: PathBuf,
    /// Print only the events that lead to a capture
    #[arg(long)]
    pub captures: bool,
    /// Print one JSON object a line
    #[arg(short, long, value_name = "FORMAT")]
    pub output: Option<ReportFormat>,
}

#[derive(Debug, Subcommand)]
pub enum KeysCommand {
    /// Generate an Ed25519 key pair: the private key as a file, the public key for the configuration
    #[command(after_help = "\
The runner signs the manifest of every capture; the operator rejects any other signature, and
trawlctl capture verify checks it without a cluster. The private key is written as
private-key.pem with mode 0600, and never replaces a file.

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
    /// Show what a filter means: the text in full, what is added to it, its program, and what is surprising about it
    #[command(after_help = "\
A filter is written in the language of tcpdump, with numeric addresses and ports: names are never
looked up. Trawl shows each frame to the filter as if it had no VLAN tags and no IPv6 extension
headers, and lets later fragments pass a test of ports, because the plain filter would silently
miss all of these. A filter that speaks about one of them itself is left alone in that respect;
the explanation says so.

Examples:
  trawlctl filter explain 'host 10.0.0.50 and tcp port 443'

  # What is wrong with this one? It cannot see untagged traffic
  trawlctl filter explain '(vlan and host 10.0.0.50) or host 10.0.0.50'

  # As tcpdump would read it
  trawlctl filter explain --literal 'port 53'")]
    Explain(ExplainArgs),
    /// Test a filter on the packets of a capture file, and explain why packets do not match
    #[command(after_help = "\
Reads pcapng and pcap files, also with gzip or zstd. Each line is one packet, numbered as in Wireshark:
whether it matches and what the filter saw; below a packet that does not match, each test of the
filter with + (holds) or - (does not hold). A summary ends the output. A packet is not tested if its
link type is not decoded, or if the filter reads an Ethernet header that it does not have.

Examples:
  trawlctl filter test 'host 10.0.0.50 and udp port 53' evidence.pcapng

  # The count only
  trawlctl filter test --limit 0 'tcp' evidence.pcapng

  # Numbers of the packets that do not match
  trawlctl filter test -o json 'tcp' evidence.pcapng | jq '.shown[] | select(.matched | not) | .number'")]
    Test(TestArgs),
}

#[derive(Debug, Args)]
pub struct LintArgs {
    /// Files, directories (their .yaml, .yml and .json files, not deeper), or - for standard input
    #[arg(required = true, value_name = "FILE", value_hint = ValueHint::AnyPath)]
    pub files: Vec<PathBuf>,
    /// Longest retention that the installation allows
    #[arg(long, value_name = "TIME", default_value = "30d", value_parser = duration)]
    pub retention_ceiling: GoDuration,
    /// What to print
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
}

/// How a filter is compiled.
#[derive(Clone, Copy, Debug, Args)]
pub struct FilterArgs {
    /// Read the filter exactly as tcpdump does: add nothing
    #[arg(long, conflicts_with = "tunnels")]
    pub literal: bool,
    /// Also look inside tunnels and other encapsulations, as captures for events always do
    #[arg(long)]
    pub tunnels: bool,
}

#[derive(Debug, Args)]
pub struct ExplainArgs {
    /// The filter, in quotes; empty for everything
    #[arg(value_name = "EXPRESSION")]
    pub expression: String,
    #[command(flatten)]
    pub filter: FilterArgs,
    /// What to print
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
}

#[derive(Debug, Args)]
pub struct TestArgs {
    /// The filter, in quotes; empty for everything
    #[arg(value_name = "EXPRESSION")]
    pub expression: String,
    /// Capture file (pcapng or pcap), or - for standard input
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub file: PathBuf,
    #[command(flatten)]
    pub filter: FilterArgs,
    /// Packets to show; all are counted
    #[arg(long, value_name = "NUMBER", default_value_t = 100)]
    pub limit: u64,
    /// What to print
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
}

#[derive(Debug, Args)]
pub struct ListArgs {
    /// What to print
    #[arg(long, short, value_enum)]
    pub output: Option<Format>,
}

#[derive(Debug, Args)]
pub struct NameArgs {
    /// Its name
    pub name: String,
    /// What to print; wide is its line of the wide list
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
    /// What to print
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
    GoDuration::parse(text).map_err(|error| error.to_string())
}

/// How long ago `-10m` or a time is, in whole seconds.
fn time_ago(text: &str) -> Result<GoDuration, String> {
    if let Some(ago) = text.strip_prefix('-') {
        return duration(ago);
    }
    let advice = "write how long ago, such as -10m, or a time with its zone, such as 2026-03-01T12:00:00Z";
    let time: jiff::Timestamp = text.parse().map_err(|_| advice)?;
    match time.duration_until(jiff::Timestamp::now()).as_secs_f64().ceil() {
        seconds @ 1.0.. => duration(&format!("{seconds}s")),
        _ => Err("must be in the past".into()),
    }
}

fn size(text: &str) -> Result<ByteSize, String> {
    ByteSize::parse(text).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn there_is_no_flag_that_takes_a_token() {
        let names = ["--token", "--bearer-token", "--token=x"];
        for name in names {
            let parsed = Cli::try_parse_from(["trawlctl", "capture", "download", "j", "-o", "f", name]);
            assert!(parsed.is_err(), "{name}");
        }
        assert!(
            Cli::command()
                .render_long_help()
                .to_string()
                .find("[env:")
                .is_none()
        );
    }

    #[test]
    fn bounds_that_are_no_bounds_are_wrong_usage() {
        for args in [
            ["--duration", "soon"],
            ["--max-size", "big"],
            ["--retention", "1d12h"],
            ["--snaplen", "all"],
        ] {
            let parsed = Cli::try_parse_from(
                ["trawlctl", "capture", "create", "--tap", "t"]
                    .into_iter()
                    .chain(args),
            );
            assert_eq!(parsed.expect_err("refused").exit_code(), 2, "{args:?}");
        }
    }
}
