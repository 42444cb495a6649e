//! The tree of commands, from which `--help` and the manual pages are made.

use std::path::PathBuf;

use clap::{Parser, Subcommand, ValueHint};
use trawl_client::cli::{
    AlertsArgs, BackupArgs, CaptureCommand, ClusterArgs, ConnectArgs, DoctorArgs, FilterCommand, HuntArgs,
    KeysCommand, LintArgs, MirrorCommand, PolicyCommand, RestoreArgs, SearchArgs, TapCommand, TimelineArgs,
    UiArgs,
};

#[derive(Debug, Parser)]
#[command(
    name = "trawlctl",
    version,
    about = "Search the alerts of Trawl sensors, and create, download and verify packet captures"
)]
#[command(after_help = "Exit codes: 0 success, 1 failure, 2 wrong usage.

Examples:
  # Capture two minutes of one host's HTTPS traffic, and wait until the capture ends
  trawlctl capture create --tap north-south --duration 2m --wait \\
    --filter 'host 10.0.0.50 and tcp port 443'

  # Download the capture as a pcapng file, and verify it
  trawlctl capture download manual-x7k2p -o evidence.pcapng

  # Summarize the file on one screen
  trawlctl capture view evidence.pcapng

  # List the alerts of the last day, and then all records of one host
  trawlctl alerts
  trawlctl search --address 10.0.0.50

  # Open the web interface in your browser
  trawlctl ui

  # Validate Kubernetes manifests without a cluster
  trawlctl lint deploy/samples

  # Explain which packets a capture filter matches
  trawlctl filter explain 'host 10.0.0.50 and tcp port 443'")]
pub struct Cli {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// List or follow the IDS alerts of all sensors
    Alerts(Box<AlertsArgs>),
    /// Search the alerts, connections, DNS, HTTP, TLS and other records of all sensors
    Search(Box<SearchArgs>),
    /// Show what the host of an alert did in the minutes around it
    Timeline(Box<TimelineArgs>),
    /// Look back: search the past for the indicators of a report, or with new rules
    #[command(mut_arg("rules", HuntArgs::describe_rules))]
    Hunt(Box<HuntArgs>),
    /// Create, download, verify and manage packet captures (CaptureJobs)
    #[command(subcommand)]
    Capture(CaptureCommand),
    /// Show the NetworkTaps, which define the interfaces that Trawl monitors, and mute their rules
    #[command(subcommand)]
    Tap(TapCommand),
    /// Show, arm and test the CapturePolicies, which start captures on alerts and dropped flows
    #[command(subcommand)]
    Policy(PolicyCommand),
    /// Show and check the PortMirrors, which configure port mirroring (SPAN) on switches
    #[command(subcommand)]
    Mirror(MirrorCommand),
    /// Fetch the kubeconfig of an embedded appliance over SSH, and make it the current context
    Connect(ConnectArgs),
    /// Open a local web interface for the cluster, or for one capture file
    Ui(Box<UiArgs>),
    /// Check the installation, and print a remedy for each problem
    #[command(after_help = "\
Prints one line for each check: ok, warn, fail, or skip. A check is skipped if you lack the
permission for it. A remedy follows each problem. The command changes nothing. As long as the API
server answers, the same checks are listed in every run, so you can compare the output over time.

Exit codes: 0 no check failed, 1 a check failed, 2 wrong usage.

Examples:
  trawlctl doctor
  trawlctl doctor -o json | jq '.checks[] | select(.outcome == \"fail\")'")]
    Doctor(DoctorArgs),
    /// Save Trawl's resources with their rules, Secrets, keys and role bindings to a file
    Backup(BackupArgs),
    /// Restore a backup, with the captures and legal holds that are newer than it
    Restore(Box<RestoreArgs>),
    /// Validate Kubernetes manifests of Trawl's resources. Needs no cluster
    #[command(after_help = "\
Reads multi-document YAML, JSON, and the lists that kubectl get prints. Documents of other API
groups are skipped. Problems go to standard output, one per line:

  FILE:DOCUMENT KIND/NAME: FIELD: MESSAGE

Warnings about settings that are valid but probably unintended go to standard error.

Checks that need a cluster are left out: whether the tap exists, who the caller is, and which
objects exist already. No kubeconfig is read, so the namespace of Trawl is -n, or else
trawl-system.

Exit codes: 0 all valid, 1 a document would be rejected or is not a manifest, 2 wrong usage.

Examples:
  trawlctl lint policy.yaml
  trawlctl lint deploy/samples
  kustomize build overlays/site | trawlctl lint -
  trawlctl lint --retention-ceiling 14d -o json policy.yaml | jq '.documents[].problems'")]
    Lint(LintArgs),
    /// Explain a capture filter (BPF), or test it on a pcap file. Needs no cluster
    #[command(subcommand)]
    Filter(FilterCommand),
    /// List the records of the audit ledger, or verify its integrity
    #[command(subcommand)]
    Audit(trawl_client::audit::args::AuditCommand),
    /// Plan, create and check the S3 buckets and their access policies. Needs no cluster
    #[command(subcommand)]
    Store(crate::store::args::StoreCommand),
    /// Generate the key that signs capture manifests. Needs no cluster
    #[command(subcommand)]
    Keys(KeysCommand),
    /// Print a completion script for a shell
    #[command(after_help = "Example:\n  trawlctl completion bash > /etc/bash_completion.d/trawlctl")]
    Completion {
        /// Shell to print the script for
        shell: clap_complete::Shell,
    },
    /// Print the manual page
    Man {
        /// Write one page per command into this directory, instead of printing the main page
        #[arg(long, hide = true, value_name = "DIR", value_hint = ValueHint::DirPath)]
        directory: Option<PathBuf>,
    },
}

impl Command {
    /// The name of a command that one machine does not have, and what to do there instead.
    pub fn needs_cluster(&self) -> Option<(&'static str, &'static str)> {
        const EDIT_POLICY: &str =
            "set spec.armed in the policy file, such as /etc/trawl/policy.yaml, and restart the sensor";
        const COPY: &str =
            "one machine has its settings in /etc/trawl, and its data and keys in /var/lib/trawl; copy those";
        const MIRROR: &str = "configure the mirror (SPAN) on the switch; trawlctl doctor reports what is wrong with its traffic";
        Some(match self {
            Self::Capture(CaptureCommand::Create(args)) if args.pod.is_some() => (
                "capture create --pod",
                "select the traffic with --tap and --filter",
            ),
            Self::Capture(CaptureCommand::LegalHold(_)) => (
                "capture legal-hold",
                "to keep a capture beyond its retention, download it",
            ),
            Self::Capture(CaptureCommand::Adopt(_)) => (
                "capture adopt",
                "one machine lists every capture whose job is in its output directory",
            ),
            Self::Policy(PolicyCommand::Arm(_)) => ("policy arm", EDIT_POLICY),
            Self::Policy(PolicyCommand::Disarm(_)) => ("policy disarm", EDIT_POLICY),
            Self::Policy(PolicyCommand::Drill(_)) => (
                "policy drill",
                "sudo trawl-standalone setup proves that a test alert is captured",
            ),
            Self::Mirror(MirrorCommand::Check { .. }) => return None,
            Self::Mirror(_) => ("mirror", MIRROR),
            Self::Backup(_) => ("backup", COPY),
            Self::Restore(_) => ("restore", COPY),
            _ => return None,
        })
    }
}

#[cfg(test)]
mod search_tests;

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
    fn hold_until_a_past_time_is_refused_with_an_example() {
        let line = "trawlctl capture legal-hold j --reason r --until 30d";
        let error = Cli::try_parse_from(line.split(' ')).expect_err("refused");
        assert!(error.to_string().contains("such as 2030-01-01"));
    }

    #[test]
    fn bounds_that_are_no_bounds_are_wrong_usage() {
        for args in [
            ["--duration", "soon"],
            ["--max-size", "big"],
            ["--retention", "1w"],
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
