//! Arguments of `trawlctl store`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum, ValueHint};

use super::policy::{Identity, Server};

/// What to do with the buckets.
#[derive(Debug, Subcommand)]
pub enum StoreCommand {
    /// Print the buckets and policies that an installation needs. Sends no request
    #[command(after_help = "Examples:
  trawlctl store plan --values values.yaml --server minio
  trawlctl store plan --config trawl.yaml --server versitygw --user runner=AKIAEXAMPLE")]
    Plan(PlanArgs),
    /// Print one policy as JSON. Sends no request
    #[command(after_help = "Examples:
  trawlctl store policy runner --values values.yaml > runner.json
  trawlctl store policy ledger-bucket --values values.yaml --server seaweedfs")]
    Policy(PolicyArgs),
    /// Create the buckets, and set their policies where the server uses those
    #[command(after_help = "\
Can be repeated. Deletes nothing, and keeps the statements of a bucket's policy that are not Trawl's. Creates no users,
because S3 has no request for that. On AWS and MinIO, attach what `trawlctl store policy` prints to each user.

Example:
  trawlctl store apply --values values.yaml --server versitygw --credentials-dir admin/")]
    Apply(ApplyArgs),
    /// Try what each credential must be able to do, and whether the store protects objects
    #[command(after_help = "\
One line for each check: ok, warn, fail, or skip for a credential that is absent. Leaves one small object in each
bucket; the object in the ledger's bucket is locked for a day.

Exit codes: 0 nothing failed, 1 something failed, 2 wrong usage.

Example:
  trawlctl store check --values values.yaml --credentials-dir credentials/")]
    Check(CheckArgs),
}

/// Which buckets.
#[derive(Debug, Args)]
#[command(next_help_heading = "Buckets")]
pub struct BucketArgs {
    /// Helm values, whose store.s3 and audit.s3 name the buckets
    #[arg(long, value_name = "FILE", conflicts_with_all = ["config", "endpoint"], value_hint = ValueHint::FilePath)]
    pub values: Option<PathBuf>,
    /// trawl.yaml, whose store.backend.s3 and audit.s3 name the buckets
    #[arg(long, value_name = "FILE", conflicts_with = "endpoint", value_hint = ValueHint::FilePath)]
    pub config: Option<PathBuf>,
    /// S3 server of both buckets
    #[arg(long, value_name = "URL")]
    pub endpoint: Option<String>,
    /// The bucket of captures at that server
    #[arg(long, value_name = "NAME", default_value = "trawl-captures", conflicts_with_all = ["config", "values"])]
    pub captures_bucket: String,
    /// The bucket of the ledger at that server
    #[arg(long, value_name = "NAME", default_value = "trawl-ledger", conflicts_with_all = ["config", "values"])]
    pub ledger_bucket: String,
    /// Their region
    #[arg(long, value_name = "NAME", default_value = "us-east-1", conflicts_with_all = ["config", "values"])]
    pub region: String,
    /// PEM bundle, the only authorities trusted for that server; otherwise those of this machine
    #[arg(long, value_name = "FILE", conflicts_with_all = ["config", "values"], value_hint = ValueHint::FilePath)]
    pub ca: Option<PathBuf>,
}

/// What the server calls the five identities.
#[derive(Debug, Default, Args)]
pub struct Users {
    /// The user of an identity, if it is not trawl-IDENTITY: its access key on versitygw, its ARN on AWS. Can be repeated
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
    /// The kind of S3 server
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
    /// Whose policy
    #[arg(value_enum)]
    pub name: PolicyName,
    /// The kind of S3 server
    #[arg(long, value_enum, default_value = "aws")]
    pub server: Server,
    #[command(flatten)]
    pub users: Users,
    #[command(flatten)]
    pub buckets: BucketArgs,
}

#[derive(Debug, Args)]
pub struct ApplyArgs {
    /// Directory with the files access-key-id and secret-access-key of an administrator
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub credentials_dir: PathBuf,
    #[command(flatten)]
    pub plan: PlanArgs,
}

#[derive(Debug, Args)]
pub struct CheckArgs {
    /// Directory with runner/, operator/, gateway/, ledger/ and auditor/, each with the files of its Secret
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
