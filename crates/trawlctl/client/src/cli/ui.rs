//! Arguments of `trawlctl ui`, `trawlctl capture report` and `trawlctl capture handover`.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use trawl_search::filter::IdPrefix;

use super::{GatewayArgs, ImportArgs, TunnelPortArgs};
use crate::audit::args::LedgerArgs;

#[derive(Debug, Args)]
#[command(after_help = "\
Serves on 127.0.0.1 until Ctrl-C, and acts with the RBAC permissions of your kubeconfig. Do not
share the printed link, because it contains the session secret. The pages can make four changes:
they create a capture for an alert or another record, keep a temporary one, mute or unmute a rule,
and hunt with rules, whose hits become alerts.

Each visit to the Alerts or Records page, or to the page of a host or a record, is a search. It needs the same
permission as trawlctl search, and the audit ledger records it.

The packets of a capture are read only when you ask for them. Reading them counts as a download:
it needs the same permission as trawlctl capture download, and the audit ledger records it.

On one machine, the group trawl-analysts grants all of this, and there is no audit ledger.

To show the audit records of a capture, give --file, --config or --endpoint, as for trawlctl audit
list.

Examples:
  trawlctl ui

  # The alert whose ID a colleague has sent you
  trawlctl ui --open 5f0c1e7a9b3d4c68a2e1f07b6d9c8a34

  # With the ledger records of each capture
  trawlctl ui --config trawl.yaml --credentials-dir auditor/

  # The sensor of this machine. Over SSH, it prints the command that forwards the port
  trawlctl ui --local --port 8750

  # The alerts, records and transcripts of a file, without a cluster
  trawlctl ui evidence.pcapng")]
pub struct UiArgs {
    /// A capture, an EVE log of Suricata, a directory of either, or a handover to show instead of the sensors
    #[arg(id = "capture_file", value_name = "FILE", value_hint = ValueHint::AnyPath)]
    pub file: Option<PathBuf>,
    /// Begin at the page of the alert or other record with this ID, or this start of an ID
    #[arg(long, value_name = "ID")]
    pub open: Option<IdPrefix>,
    /// Print the link without opening it in $BROWSER or with xdg-open
    #[arg(long)]
    pub no_browser: bool,
    /// Port to listen on at 127.0.0.1. Default: a free port
    #[arg(long, value_name = "NUMBER")]
    pub port: Option<u16>,
    /// Manifest of FILE. Default: FILE.manifest.json, if it exists
    #[arg(long, value_name = "FILE", requires = "capture_file", value_hint = ValueHint::FilePath)]
    pub manifest: Option<PathBuf>,
    #[command(flatten, next_help_heading = "Files (docs/investigate/files.md)")]
    pub import: ImportArgs,
    #[command(flatten)]
    pub gateway: GatewayArgs,
    #[command(flatten)]
    pub ledger: LedgerArgs,
    #[command(flatten)]
    pub tunnel_ports: TunnelPortArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Writes one HTML file without scripts or external references. It contains the timeline, packet
loss, flows, chain of custody, hashes, the result of the signature check, and the manifest. A
capture in the cluster is downloaded to a temporary file for this purpose.

Exit codes: 0 report written, 1 no report written or the capture is damaged, 2 wrong usage.

To show the audit records of a capture, give --file, --config or --endpoint, as for trawlctl audit
list.

Examples:
  trawlctl capture report manual-x7k2p -o report.html

  # With its ledger records
  trawlctl capture report manual-x7k2p -o report.html --config trawl.yaml --credentials-dir auditor/

  # For a downloaded file, without a cluster
  trawlctl capture report evidence.pcapng -o report.html --manifest-key KEY")]
pub struct ReportArgs {
    /// Name of a capture, or a file. It is a file if it contains a slash or ends in .pcapng or .pcap, optionally
    /// followed by .gz or .zst
    #[arg(value_name = "NAME|FILE", value_hint = ValueHint::FilePath)]
    pub capture: String,
    /// HTML file to write; it must not exist
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub output: PathBuf,
    /// Manifest of FILE. Default: FILE.manifest.json, if it exists
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub manifest: Option<PathBuf>,
    #[command(flatten)]
    pub gateway: GatewayArgs,
    #[command(flatten)]
    pub ledger: LedgerArgs,
    #[command(flatten)]
    pub tunnel_ports: TunnelPortArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Creates a capture of each record's flow, with the context of an archived alert, and writes a tar
file. It has the captures, their manifests and public key, the timelines, the records, the rules
and a report. Only the captures and their manifests are signed. The recipient checks it with
trawlctl capture verify, which needs no cluster.

You need the permissions to search, to create a capture and to download it. To add the audit
records to the report, give the flags of the ledger, as for trawlctl audit list.

Examples:
  trawlctl capture handover 5f0c9a7e -o incident.tar

  # Two alerts and a stored capture, with a note and without the flows of one host
  trawlctl capture handover 5f0c9a7e 3b1f09aa manual-x7k2p --exclude 'host 198.51.100.9' \\
    --note notes.md -o incident.tar")]
pub struct HandoverArgs {
    /// Up to 16 IDs of alerts or other records, and names of captures. The start of an ID is enough
    #[arg(value_name = "ID|NAME", required = true)]
    pub items: Vec<String>,
    /// Leave these flows out of the packets, records and timelines: addresses, networks, a pasted flow, or a filter such
    /// as 'port 53'; may be repeated. The archive states the filter
    #[arg(long, value_name = "FLOWS")]
    pub exclude: Vec<String>,
    /// Text file of at most 64 KiB, which the README and the report begin with
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub note: Option<PathBuf>,
    /// File to write; it must not exist
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub output: PathBuf,
    #[command(flatten)]
    pub gateway: GatewayArgs,
    #[command(flatten)]
    pub ledger: LedgerArgs,
}
