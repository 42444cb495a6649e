//! Opens the ledger that the arguments name, or else the ledger of the cluster.

use std::fmt::Display;
use std::fs::File;
use std::path::{Path, PathBuf};

use trawl_audit::Bucket;
use trawl_config::installation::Installation;
use trawl_config::store::{S3Config, StoreBackend, StoreConfig};
use trawl_store::Store;

use super::args::LedgerArgs;
use super::installed;
use crate::Failure;
use crate::cli::ClusterArgs;

const CREDENTIALS: &str = "the directory must contain the files access-key-id and secret-access-key of the auditor, or of \
    another S3 user with s3:ListBucket and s3:GetObject";

/// The ledger of a command.
pub(super) struct Ledger {
    pub content: OpenLedger,
    /// Where the ledger is, for messages.
    pub place: String,
}

pub(super) enum OpenLedger {
    File(File),
    Bucket(Bucket),
}

impl Ledger {
    pub async fn open(cluster_args: &ClusterArgs, args: &LedgerArgs) -> Result<Self, Failure> {
        if let Some(path) = &args.file {
            let place = path.display().to_string();
            let file = File::open(path).map_err(|error| Failure::new(format!("{place}: {error}")))?;
            return Ok(Self {
                content: OpenLedger::File(file),
                place,
            });
        }
        if args.config.is_some() || args.endpoint.is_some() {
            return Self::in_bucket(bucket(args)?, args);
        }
        let (cluster, audit) = installed::configuration(cluster_args).await?;
        if let Some(s3) = audit.s3 {
            return Self::in_bucket(s3, args);
        }
        let copy = installed::copy_from_operator(cluster_args, &cluster, &audit.directory).await?;
        Ok(Self {
            content: OpenLedger::File(copy),
            place: format!(
                "the operator's ledger in {}/{}",
                cluster.context, cluster.namespace
            ),
        })
    }

    fn in_bucket(s3: S3Config, args: &LedgerArgs) -> Result<Self, Failure> {
        let place = describe(&s3);
        let credentials = credentials(&s3, args)?;
        Ok(Self {
            content: OpenLedger::Bucket(open_bucket(s3, credentials)?),
            place,
        })
    }

    pub fn unread(&self, error: &dyn Display) -> Failure {
        Failure::new(format!("{}: {error}", self.place))
    }
}

/// A ledger that the arguments name, and that can be read again.
pub enum LedgerSource {
    File(PathBuf),
    Bucket(Bucket),
}

impl LedgerSource {
    /// The ledger of `args`.
    pub fn of(args: &LedgerArgs) -> Result<Self, Failure> {
        if let Some(file) = &args.file {
            return Ok(Self::File(file.clone()));
        }
        let s3 = bucket(args)?;
        let credentials = credentials(&s3, args)?;
        Self::in_bucket(s3, credentials)
    }

    /// The ledger in a bucket.
    pub fn in_bucket(s3: S3Config, credentials: &Path) -> Result<Self, Failure> {
        open_bucket(s3, credentials).map(Self::Bucket)
    }
}

fn describe(s3: &S3Config) -> String {
    trawl_text::clean(&format!("the bucket {} at {}", s3.bucket, s3.endpoint), 512)
}

fn credentials<'a>(s3: &S3Config, args: &'a LedgerArgs) -> Result<&'a Path, Failure> {
    args.credentials_dir.as_deref().ok_or_else(|| {
        Failure::usage(format!(
            "the ledger is in {}, which needs --credentials-dir",
            describe(s3)
        ))
        .hint(CREDENTIALS)
    })
}

fn open_bucket(s3: S3Config, credentials: &Path) -> Result<Bucket, Failure> {
    let config = StoreConfig {
        profile: "audit".into(),
        backend: StoreBackend::S3(s3),
    };
    let store = Store::open(&config, credentials).map_err(|e| Failure::usage(e.to_string()))?;
    Ok(Bucket::new(store))
}

fn bucket(args: &LedgerArgs) -> Result<S3Config, Failure> {
    if let Some(path) = &args.config {
        let config = Installation::load(path).map_err(|e| Failure::usage(crate::connect::causes(&e)))?;
        return config.audit.s3.ok_or_else(|| {
            let hint = "its ledger is a file: see docs/operate/audit.md, and use --file";
            Failure::usage(format!("{}: it has no audit.s3", path.display())).hint(hint)
        });
    }
    let (Some(endpoint), Some(bucket)) = (&args.endpoint, &args.bucket) else {
        return Err(Failure::usage(
            "--credentials-dir needs --config, or --endpoint with --bucket",
        ));
    };
    let ca_pem = match &args.ca {
        None => None,
        Some(path) => {
            let read = std::fs::read_to_string(path);
            Some(read.map_err(|e| Failure::usage(format!("--ca {}: {e}", path.display())))?)
        }
    };
    Ok(S3Config {
        endpoint: endpoint.clone(),
        bucket: bucket.clone(),
        region: args.region.clone(),
        path_style: true,
        allow_http: endpoint.starts_with("http://"),
        ca_pem,
        proxy: None,
    })
}
