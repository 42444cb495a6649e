//! Arguments of `trawlctl audit`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueHint};
use trawl_text::TypedTime;

use crate::cli::ReportFormat;

/// What to do with a ledger.
#[derive(Debug, Subcommand)]
pub enum AuditCommand {
    /// List the audit records in chronological order
    #[command(after_help = "\
The ledger is found by the configuration in the cluster. A bucket needs --credentials-dir. A file in
the operator's pod is read with kubectl exec. One machine has no ledger.

--user, --name and --action take lists, and may be repeated.

Examples:
  # Who downloaded what today?
  trawlctl audit list --action download --since today

  trawlctl audit list --user alice --action search --since 2026-03-01 --until 2026-03-07
  trawlctl audit list --name manual-x7k2p --credentials-dir auditor/ -o json
  trawlctl audit list --file ledger.jsonl --action capturejob.transition")]
    List(ListArgs),
    /// Verify that no audit record was changed, removed, inserted, reordered or left without an object lock
    #[command(after_help = "\
In a ledger file, each line contains the hash of the previous line, and this hash chain is
verified.

In a bucket, each event is stored twice, as a claim and as a record. Both objects must exist with
the same content, one version and no delete marker. Each record must have an object lock, and must
refer to the previous record of the same writer. Problems go to standard output, one per line:

  RECORD: PROBLEM

Read access is sufficient: s3:GetObject, s3:ListBucket, s3:ListBucketVersions, and
s3:GetObjectRetention to check the locks.

Exit codes: 0 the ledger is intact, 1 it is damaged or could not be read, 2 wrong usage.

Examples:
  trawlctl audit verify
  trawlctl audit verify --config trawl.yaml --credentials-dir auditor/
  trawlctl audit verify --file ledger.jsonl")]
    Verify(VerifyArgs),
}

/// Which ledger.
#[derive(Debug, Args)]
#[command(next_help_heading = "Ledger")]
pub struct LedgerArgs {
    /// Ledger file (ledger.jsonl), if the ledger is not in a bucket
    #[arg(long, value_name = "FILE", conflicts_with_all = ["config", "endpoint"], value_hint = ValueHint::FilePath)]
    pub file: Option<PathBuf>,
    /// The installation's trawl.yaml, whose audit.s3 section names the ledger's bucket
    #[arg(long, value_name = "FILE", conflicts_with = "endpoint", value_hint = ValueHint::FilePath)]
    pub config: Option<PathBuf>,
    /// URL of the S3 server with the ledger's bucket, instead of --config
    #[arg(long, value_name = "URL", requires = "bucket")]
    pub endpoint: Option<String>,
    /// With --endpoint: name of the ledger's bucket
    #[arg(long, value_name = "NAME", requires = "endpoint")]
    pub bucket: Option<String>,
    /// With --endpoint: region of the bucket
    #[arg(long, value_name = "NAME", default_value = "us-east-1")]
    pub region: String,
    /// With --endpoint: PEM file with the only CA certificates to trust for the S3 server. Default: the system's CAs
    #[arg(long, value_name = "FILE", requires = "endpoint", value_hint = ValueHint::FilePath)]
    pub ca: Option<PathBuf>,
    /// Directory with the files access-key-id and secret-access-key of an S3 user that may read the bucket
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub credentials_dir: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct ListArgs {
    #[command(flatten)]
    pub ledger: LedgerArgs,
    #[command(flatten)]
    pub filter: FilterArgs,
    /// Output format; json prints one record per line
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
}

#[derive(Debug, Args)]
pub struct VerifyArgs {
    #[command(flatten)]
    pub ledger: LedgerArgs,
    /// Output format
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
}

/// Which records.
#[derive(Debug, Args)]
#[command(next_help_heading = "Records")]
pub struct FilterArgs {
    /// Only records of this user. A prefix such as system:serviceaccount:NAMESPACE: and a mail domain may be left out
    #[arg(long, value_name = "USER")]
    pub user: Vec<String>,
    /// Only records about this capture, tap, policy or mirror, by its name or UID, or searches for the record with this
    /// ID. The first four or more digits of an ID or UID are enough
    #[arg(long, value_name = "NAME|ID")]
    pub name: Vec<String>,
    /// Only records of this action, such as download, search or networktap.update. artifact.download selects
    /// downloads, searches and hunts
    #[arg(long, value_name = "ACTION")]
    pub action: Vec<String>,
    /// Only records at or after this time, such as 7d, yesterday, 2026-03-01 or 2026-03-01T12:00:00Z
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub since: Option<TypedTime>,
    /// Only records up to this time. A date includes its whole day
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub until: Option<TypedTime>,
}
