//! Arguments of `trawlctl ui` and `trawlctl capture report`.

use std::path::PathBuf;

use clap::{Args, ValueHint};

use super::GatewayArgs;
use crate::audit::args::LedgerArgs;

#[derive(Debug, Args)]
#[command(after_help = "\
Serves on 127.0.0.1 until Ctrl-C, with your kubeconfig: what RBAC denies you is not shown. The
printed link contains the secret of this session. The only change that the pages can make is to
create a capture for an alert or another record, with the button on the page of that record.

Each view of the pages Alerts and Records, of a host or of a record is one search. It needs the
same permission as trawlctl search, and is recorded in the audit ledger.

The packets of a capture are read only when you ask for them. That is a download: it needs the
same permission as trawlctl capture download, and is recorded in the audit ledger.

--file, --config, --endpoint and --ca name the audit ledger, as for trawlctl audit list.

Examples:
  trawlctl ui

  # With the ledger records of each capture
  trawlctl ui --config trawl.yaml --credentials-dir auditor/

  # On another machine, behind: ssh -L 8750:127.0.0.1:8750 HOST
  trawlctl ui --no-browser --port 8750

  # One file, without a cluster
  trawlctl ui evidence.pcapng --manifest-key KEY")]
pub struct UiArgs {
    /// Capture file (pcapng or pcap) to show in place of a cluster; its signature is checked only with --manifest-key
    #[arg(id = "capture_file", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub file: Option<PathBuf>,
    /// Only print the link; otherwise $BROWSER or xdg-open opens it
    #[arg(long)]
    pub no_browser: bool,
    /// Port on 127.0.0.1; otherwise a free one
    #[arg(long, value_name = "NUMBER")]
    pub port: Option<u16>,
    /// Manifest of FILE; otherwise FILE.manifest.json where there is one
    #[arg(long, value_name = "FILE", requires = "capture_file", value_hint = ValueHint::FilePath)]
    pub manifest: Option<PathBuf>,
    #[command(flatten)]
    pub gateway: GatewayArgs,
    #[command(flatten)]
    pub ledger: LedgerArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Writes the page that trawlctl ui shows of a capture as one HTML file without scripts or external
references: timeline, losses, flows, chain of evidence, hashes, the result of the signature check,
and the manifest. A capture in the cluster is downloaded for that, and is not kept.

Exit codes: 0 written, 1 not written, or written about a damaged file, 2 wrong usage.

--file, --config, --endpoint and --ca name the audit ledger, as for trawlctl audit list.

Examples:
  trawlctl capture report manual-x7k2p -o report.html

  # With its ledger records
  trawlctl capture report manual-x7k2p -o report.html --config trawl.yaml --credentials-dir auditor/

  # Of a downloaded file, without a cluster
  trawlctl capture report evidence.pcapng -o report.html --manifest-key KEY")]
pub struct ReportArgs {
    /// Name of a capture, or a file: whatever contains a slash or ends in .pcapng or .pcap, also with .gz or .zst
    #[arg(value_name = "NAME|FILE", value_hint = ValueHint::FilePath)]
    pub capture: String,
    /// File to write; it must not exist
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub output: PathBuf,
    /// Manifest of FILE; otherwise FILE.manifest.json where there is one
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub manifest: Option<PathBuf>,
    #[command(flatten)]
    pub gateway: GatewayArgs,
    #[command(flatten)]
    pub ledger: LedgerArgs,
}
