//! Opens the ledger that the arguments name.

use std::path::{Path, PathBuf};

use trawl_audit::Bucket;
use trawl_config::installation::Installation;
use trawl_config::store::{S3Config, StoreBackend, StoreConfig};
use trawl_store::Store;

use super::args::LedgerArgs;
use crate::Failure;

/// A ledger that can be read.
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
        let Some(credentials) = &args.credentials_dir else {
            let hint = "the directory must contain the files access-key-id and secret-access-key of an identity that may read the bucket";
            return Err(Failure::usage("a bucket needs --credentials-dir").hint(hint));
        };
        Self::in_bucket(s3, credentials)
    }

    /// The ledger in a bucket.
    pub fn in_bucket(s3: S3Config, credentials: &Path) -> Result<Self, Failure> {
        let config = StoreConfig {
            profile: "audit".into(),
            backend: StoreBackend::S3(s3),
        };
        let store = Store::open(&config, credentials).map_err(|e| Failure::usage(e.to_string()))?;
        Ok(Self::Bucket(Bucket::new(store)))
    }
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
            "which ledger? Use --file, --config, or --endpoint with --bucket",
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
