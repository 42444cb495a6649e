//! Arguments of `trawlctl store`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum, ValueHint};

use super::policy::{Identity, Server};

/// What to do with the buckets.
#[derive(Debug, Subcommand)]
pub enum StoreCommand {
    /// Print the buckets and access policies that an installation needs, without contacting the server
    #[command(after_help = "Examples:
  trawlctl store plan --values values.yaml --server minio
  trawlctl store plan --config trawl.yaml --server versitygw --user runner=AKIAEXAMPLE")]
    Plan(PlanArgs),
    /// Print one S3 access policy as JSON, without contacting the server
    #[command(after_help = "Examples:
  trawlctl store policy runner --values values.yaml > runner.json
  trawlctl store policy ledger-bucket --values values.yaml --server seaweedfs")]
    Policy(PolicyArgs),
    /// Create the buckets; on SeaweedFS and versitygw, also set their bucket policies
    #[command(after_help = "\
The command is safe to repeat. It deletes nothing, and keeps other statements in a bucket's
policy. It creates no users, because the S3 API cannot do that. On AWS and MinIO, attach the
output of trawlctl store policy to each user.

Example:
  trawlctl store apply --values values.yaml --server versitygw --credentials-dir admin/")]
    Apply(ApplyArgs),
    /// Test the permissions of each S3 credential, and whether the server protects objects from changes
    #[command(after_help = "\
Prints one line for each check: ok, warn, fail, or skip if the credential is missing. Leaves one
small test object in each bucket. The test object in the ledger's bucket is locked for a day.

Exit codes: 0 no check failed, 1 a check failed, 2 wrong usage.

Example:
  trawlctl store check --values values.yaml --credentials-dir credentials/")]
    Check(CheckArgs),
}

/// Which buckets.
#[derive(Debug, Args)]
#[command(next_help_heading = "Buckets")]
pub struct BucketArgs {
    /// Helm values file, whose store.s3 and audit.s3 sections name the buckets
    #[arg(long, value_name = "FILE", conflicts_with_all = ["config", "endpoint"], value_hint = ValueHint::FilePath)]
    pub values: Option<PathBuf>,
    /// The installation's trawl.yaml, whose store.backend.s3 and audit.s3 sections name the buckets
    #[arg(long, value_name = "FILE", conflicts_with = "endpoint", value_hint = ValueHint::FilePath)]
    pub config: Option<PathBuf>,
    /// URL of the S3 server with both buckets, instead of --values or --config
    #[arg(long, value_name = "URL")]
    pub endpoint: Option<String>,
    /// With --endpoint: name of the bucket for captures
    #[arg(long, value_name = "NAME", default_value = "trawl-captures", conflicts_with_all = ["config", "values"])]
    pub captures_bucket: String,
    /// With --endpoint: name of the bucket for the audit ledger
    #[arg(long, value_name = "NAME", default_value = "trawl-ledger", conflicts_with_all = ["config", "values"])]
    pub ledger_bucket: String,
    /// With --endpoint: region of the buckets
    #[arg(long, value_name = "NAME", default_value = "us-east-1", conflicts_with_all = ["config", "values"])]
    pub region: String,
    /// With --endpoint: PEM file with the only CA certificates to trust for the S3 server. Default: the system's CAs
    #[arg(long, value_name = "FILE", conflicts_with_all = ["config", "values"], value_hint = ValueHint::FilePath)]
    pub ca: Option<PathBuf>,
}

/// What the server calls the five identities.
#[derive(Debug, Default, Args)]
pub struct Users {
    /// S3 user for one of the identities runner, operator, gateway, ledger and auditor: an access key on versitygw, an
    /// ARN on AWS; may be repeated. Default: trawl-IDENTITY
    #[arg(long, value_name = "IDENTITY=NAME", value_parser = user)]
    pub user: Vec<(Identity, String)>,
}

impl Users {
    pub fn name(&self, identity: Identity) -> String {
        let given = self.user.iter().rfind(|(of, _)| *of == identity);
        given.map_or_else(|| format!("trawl-{}", identity.name()), |(_, name)| name.clone())
    }
}

#[derive(Debug, Args)]
pub struct PlanArgs {
    /// Type of S3 server
    #[arg(long, value_enum)]
    pub server: Server,
    #[command(flatten)]
    pub users: Users,
    #[command(flatten)]
    pub buckets: BucketArgs,
}

/// The policy of an identity, or of a bucket.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum PolicyName {
    Runner,
    Operator,
    Gateway,
    Ledger,
    Auditor,
    CapturesBucket,
    LedgerBucket,
}

#[derive(Debug, Args)]
pub struct PolicyArgs {
    /// Identity or bucket whose policy to print
    #[arg(value_enum)]
    pub name: PolicyName,
    /// Type of S3 server
    #[arg(long, value_enum, default_value = "aws")]
    pub server: Server,
    #[command(flatten)]
    pub users: Users,
    #[command(flatten)]
    pub buckets: BucketArgs,
}

#[derive(Debug, Args)]
pub struct ApplyArgs {
    /// Directory with the files access-key-id and secret-access-key of an S3 administrator
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub credentials_dir: PathBuf,
    #[command(flatten)]
    pub plan: PlanArgs,
}

#[derive(Debug, Args)]
pub struct CheckArgs {
    /// Directory with the subdirectories runner, operator, gateway, ledger and auditor, each with the files
    /// access-key-id and secret-access-key
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub credentials_dir: PathBuf,
    #[command(flatten)]
    pub buckets: BucketArgs,
}

fn user(text: &str) -> Result<(Identity, String), String> {
    let (identity, name) = text.split_once('=').unwrap_or((text, ""));
    let identity = Identity::ALL.into_iter().find(|known| known.name() == identity);
    let identity = identity.ok_or("the identity must be runner, operator, gateway, ledger or auditor")?;
    // A wildcard would open the bucket to every user.
    if name.is_empty() || name.contains(['*', '?']) {
        return Err("must be IDENTITY=NAME, with the name of one user".into());
    }
    Ok((identity, name.into()))
}
