//! Arguments of `trawlctl backup` and `trawlctl restore`.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use jiff::Timestamp;

use super::capture::end_of_hold;

#[derive(Debug, Args)]
#[command(after_help = "\
Saves the taps, policies, port mirrors and CaptureJobs, the ConfigMaps and Secrets that Trawl refers
to, the signing key, and your roles and bindings. The stored captures and the audit ledger are not
copied. The file contains Secrets and is not encrypted, so only its owner may read it.

Exit codes: 0 the backup is complete, 1 it is incomplete or was not written, 2 wrong usage.

Example:
  trawlctl backup trawl-backup.json")]
pub struct BackupArgs {
    /// File to create. An existing file is never replaced
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub file: PathBuf,
}

#[derive(Debug, Default, Args)]
#[command(after_help = "\
Install Trawl first, in a namespace of the same name. The command creates the missing objects, and
waits until the operator has verified each capture. It deletes nothing, and you can repeat it.

The audit ledger supplies the legal holds that were placed or lifted after the backup. A capture
whose hold is unknown is not restored, and stays in the store.

Exit codes: 0 success, 1 something was not restored, 2 wrong usage.

Examples:
  trawlctl restore trawl-backup.json --credentials-dir gateway/ --ledger-credentials-dir auditor/
  trawlctl restore trawl-backup.json --store-dir captures/ --ledger-file ledger.jsonl")]
pub struct RestoreArgs {
    /// Files from `trawlctl backup` or `kubectl get trawl -o yaml`. The newest copy of each object counts
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
    #[arg(required_unless_present_any = ["credentials_dir", "store_dir", "ledger_credentials_dir", "ledger_file"])]
    pub files: Vec<PathBuf>,
    /// Directory with the files access-key-id and secret-access-key of an S3 user that may read and list the captures
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub credentials_dir: Option<PathBuf>,
    /// The store's directory or a copy of it, if the captures are not in a bucket
    #[arg(long, value_name = "DIR", conflicts_with = "credentials_dir", value_hint = ValueHint::DirPath)]
    pub store_dir: Option<PathBuf>,
    /// Directory with the files access-key-id and secret-access-key of an S3 user that may read the audit ledger
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub ledger_credentials_dir: Option<PathBuf>,
    /// The newest copy of ledger.jsonl, if the audit ledger is not in a bucket
    #[arg(long, value_name = "FILE", conflicts_with = "ledger_credentials_dir", value_hint = ValueHint::FilePath)]
    pub ledger_file: Option<PathBuf>,
    /// A trawl.yaml that names the buckets as this machine reaches them. Default: the installation's
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub config: Option<PathBuf>,
    /// Also restore the captures whose hold is unknown or whose retention is over, and hold them until this time
    #[arg(long, value_name = "TIME", value_parser = end_of_hold)]
    pub hold_until: Option<Timestamp>,
    /// Succeed even if an existing object differs from the backup. Such an object is never overwritten
    #[arg(long)]
    pub keep_existing: bool,
    /// Print what would be restored, and change nothing
    #[arg(long)]
    pub dry_run: bool,
}
