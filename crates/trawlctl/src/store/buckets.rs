//! Finds the buckets that the arguments name.

use std::path::Path;

use serde_json::Value;
use trawl_config::store::{S3Config, StoreBackend, StoreConfig};
use trawl_store::Store;

use super::args::BucketArgs;
use super::policy::Purpose;
use trawl_client::Failure;

/// The buckets of an installation, which may keep its captures or its ledger in a directory instead.
pub struct Buckets(Vec<(Purpose, S3Config)>);

impl Buckets {
    pub fn of(args: &BucketArgs) -> Result<Self, Failure> {
        let buckets = match (&args.values, &args.config, &args.endpoint) {
            (Some(path), ..) => of_file(path, "store.s3")?,
            (_, Some(path), _) => of_file(path, "store.backend.s3")?,
            (.., Some(endpoint)) => of_flags(endpoint, args)?,
            _ => {
                return Err(Failure::usage(
                    "which buckets? Use --values, --config or --endpoint",
                ));
            }
        };
        if let [(_, captures), (_, ledger)] = buckets.as_slice()
            && (&captures.endpoint, &captures.bucket) == (&ledger.endpoint, &ledger.bucket)
        {
            return Err(Failure::usage("captures and ledger need a bucket each"));
        }
        Ok(Self(buckets))
    }

    pub fn all(&self) -> impl Iterator<Item = (Purpose, &S3Config)> {
        self.0.iter().map(|(purpose, bucket)| (*purpose, bucket))
    }

    pub fn get(&self, purpose: Purpose) -> Result<&S3Config, Failure> {
        let found = self.all().find(|(of, _)| *of == purpose);
        let found = found.map(|(_, bucket)| bucket);
        found.ok_or_else(|| Failure::usage("the file does not name the bucket of this policy"))
    }
}

/// A client for `bucket` with the credential in the directory `credentials`.
pub fn open(bucket: &S3Config, credentials: &Path) -> Result<Store, Failure> {
    let config = StoreConfig {
        profile: "trawlctl".into(),
        backend: StoreBackend::S3(bucket.clone()),
    };
    Store::open(&config, credentials).map_err(|error| Failure::usage(error.to_string()))
}

/// Reads only the two sections, so that the rest of the file may be unfinished.
fn of_file(path: &Path, captures: &str) -> Result<Vec<(Purpose, S3Config)>, Failure> {
    let wrong = |problem: String| Failure::usage(format!("{}: {problem}", path.display()));
    let text = std::fs::read_to_string(path).map_err(|error| wrong(error.to_string()))?;
    // Only the first line, because the others quote the file, which may hold keys.
    let first_line = |text: String| text.lines().next().unwrap_or_default().to_owned();
    let file: Value = serde_saphyr::from_str(&text).map_err(|error| wrong(first_line(error.to_string())))?;
    let mut buckets = vec![];
    for (purpose, at) in [(Purpose::Captures, captures), (Purpose::Ledger, "audit.s3")] {
        let section = at.split('.').fold(&file, |value, name| &value[name]);
        if section.is_null() || section.as_object().is_some_and(serde_json::Map::is_empty) {
            continue;
        }
        let bucket: S3Config =
            serde_json::from_value(section.clone()).map_err(|error| wrong(format!("{at}: {error}")))?;
        if let Some(problem) = bucket.problems(at).first() {
            return Err(wrong(problem.to_string()));
        }
        buckets.push((purpose, bucket));
    }
    if buckets
        .first()
        .is_none_or(|(purpose, _)| *purpose != Purpose::Captures)
    {
        let failure = wrong(format!("it has no {captures}"));
        // The other kind of file has the same audit.s3, so the captures would be left out unnoticed.
        if buckets.is_empty() || file["store"]["backend"]["directory"].is_null() {
            return Err(failure.hint("--values reads Helm values, and --config reads trawl.yaml"));
        }
    }
    Ok(buckets)
}

fn of_flags(endpoint: &str, args: &BucketArgs) -> Result<Vec<(Purpose, S3Config)>, Failure> {
    let ca_pem = args.ca.as_ref().map(|path| {
        std::fs::read_to_string(path)
            .map_err(|error| Failure::usage(format!("--ca {}: {error}", path.display())))
    });
    let ca_pem = ca_pem.transpose()?;
    let bucket = |purpose, at, name: &String| {
        let bucket = S3Config {
            endpoint: endpoint.into(),
            bucket: name.clone(),
            region: args.region.clone(),
            path_style: true,
            allow_http: endpoint.starts_with("http://"),
            ca_pem: ca_pem.clone(),
            proxy: None,
        };
        match bucket.problems(at).first() {
            Some(problem) => Err(Failure::usage(problem.to_string())),
            None => Ok((purpose, bucket)),
        }
    };
    Ok(vec![
        bucket(Purpose::Captures, "captures", &args.captures_bucket)?,
        bucket(Purpose::Ledger, "ledger", &args.ledger_bucket)?,
    ])
}
