//! Arguments of `trawlctl audit`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueHint};
use jiff::Timestamp;

use crate::cli::ReportFormat;

/// What to do with a ledger.
#[derive(Debug, Subcommand)]
pub enum AuditCommand {
    /// List records in the order of their times
    #[command(after_help = "Examples:
  trawlctl audit list --config trawl.yaml --credentials-dir auditor/
  trawlctl audit list --file ledger.jsonl --action capturejob.transition

  # Who downloaded what today?
  trawlctl audit list --config trawl.yaml --credentials-dir auditor/ --since 2026-01-01T00:00:00Z \\
    --action artifact.download -o json |
    jq -r 'select(.resource.kind == \"CaptureJob\") | [.actor.username, .resource.name] | @tsv'")]
    List(ListArgs),
    /// Verify a whole ledger: is a record changed, removed, inserted, moved or not locked?
    #[command(after_help = "\
In a bucket, every claim must have its record and every record its claim, with the same content; each must have one
version and no delete marker; each record must have an object lock, and names the one that its writer wrote before it.
In a file, each line names the line before it. Problems go to standard output, one per line:

  RECORD: PROBLEM

Needs only to read: in a bucket s3:GetObject, s3:ListBucket, s3:ListBucketVersions, and s3:GetObjectRetention for
the locks.

Exit codes: 0 the ledger is whole, 1 it is not or could not be read, 2 wrong usage.

Examples:
  trawlctl audit verify --config trawl.yaml --credentials-dir auditor/
  trawlctl audit verify --file ledger.jsonl")]
    Verify(VerifyArgs),
}

/// Which ledger.
#[derive(Debug, Args)]
#[command(next_help_heading = "Ledger")]
pub struct LedgerArgs {
    /// File of a local ledger (ledger.jsonl)
    #[arg(long, value_name = "FILE", conflicts_with_all = ["config", "endpoint"], value_hint = ValueHint::FilePath)]
    pub file: Option<PathBuf>,
    /// Configuration file of the installation, whose section audit.s3 says where the bucket is
    #[arg(long, value_name = "FILE", conflicts_with = "endpoint", value_hint = ValueHint::FilePath)]
    pub config: Option<PathBuf>,
    /// S3 server of the bucket
    #[arg(long, value_name = "URL", requires = "bucket")]
    pub endpoint: Option<String>,
    /// The bucket
    #[arg(long, value_name = "NAME", requires = "endpoint")]
    pub bucket: Option<String>,
    /// Region of the bucket
    #[arg(long, value_name = "NAME", default_value = "us-east-1")]
    pub region: String,
    /// PEM bundle, the only authorities trusted for the S3 server; otherwise those of this machine
    #[arg(long, value_name = "FILE", requires = "endpoint", value_hint = ValueHint::FilePath)]
    pub ca: Option<PathBuf>,
    /// Directory with the files access-key-id and secret-access-key of an identity that may read the bucket
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub credentials_dir: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct ListArgs {
    #[command(flatten)]
    pub ledger: LedgerArgs,
    /// Only records of this time or later
    #[arg(long, value_name = "TIME")]
    pub since: Option<Timestamp>,
    /// Only this action, such as artifact.download
    #[arg(long, value_name = "ACTION", value_parser = action)]
    pub action: Option<trawl_audit::Action>,
    /// What to print: one JSON document a line
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
}

#[derive(Debug, Args)]
pub struct VerifyArgs {
    #[command(flatten)]
    pub ledger: LedgerArgs,
    /// What to print
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
}

fn action(text: &str) -> Result<trawl_audit::Action, String> {
    serde_json::from_value(text.into()).map_err(|_| "no action of the ledger; see docs/audit.md".to_owned())
}
