//! Reads the audit ledger and the store, before a restore changes anything.

use std::fs::File;
use std::io::BufReader;

use futures::StreamExt as _;
use jiff::Timestamp;
use trawl_artifact::signature::TrustedKeys;
use trawl_config::installation::Installation;
use trawl_config::store::{DirectoryConfig, StoreBackend};

use super::history::History;
use super::plan::{StoreListing, StoredCapture};
use crate::audit::ledger::LedgerSource;
use crate::backup::snapshot::Snapshot;
use crate::capture::adopt::StoredCaptures;
use crate::cli::RestoreArgs;
use crate::connect::causes;
use crate::trust::CONFIG_KEY;
use crate::{Failure, output};

const PARALLEL_READS: usize = 8;

pub fn config(args: &RestoreArgs, live: &Snapshot) -> Result<Installation, Failure> {
    let config = match &args.config {
        Some(path) => Installation::load(path),
        None => Installation::from_yaml(
            live.config_map()?.fields["data"][CONFIG_KEY]
                .as_str()
                .unwrap_or_default(),
        ),
    };
    let config = config.map_err(|error| Failure::usage(causes(&error)))?;
    Ok(config.in_namespace(Some(live.namespace.clone())))
}

/// What the ledger says about each capture; nothing if the arguments name no ledger.
pub async fn history(args: &RestoreArgs, config: &Installation) -> Result<History, Failure> {
    let mut history = History::new(&config.namespace);
    let source = match (&args.ledger_file, &args.ledger_credentials_dir, &config.audit.s3) {
        (Some(path), ..) => LedgerSource::File(path.clone()),
        (None, Some(credentials), Some(s3)) => LedgerSource::in_bucket(s3.clone(), credentials)?,
        (None, Some(_), None) => {
            return Err(Failure::usage("the audit ledger is not in a bucket").hint("use --ledger-file"));
        }
        (None, None, _) => return Ok(history),
    };
    read_ledger(source, &mut history).await.map_err(|error| {
        Failure::new(format!(
            "the legal holds cannot be determined from the audit ledger: {error}"
        ))
        .hint("nothing was changed; to restore without the ledger, leave out its flag and use --hold-until")
    })?;
    if let Some(time) = history.times.last() {
        output::note(&format!(
            "The audit ledger ends at {time:.0}. A hold that was placed later cannot be restored."
        ));
    }
    Ok(history)
}

/// Verifies the ledger too, because a removed record could be the one of a hold.
async fn read_ledger(source: LedgerSource, history: &mut History) -> Result<(), Box<dyn std::error::Error>> {
    match source {
        LedgerSource::File(path) => {
            let file = File::open(&path).map_err(|error| format!("{}: {error}", path.display()))?;
            let report =
                trawl_audit::read_records(BufReader::new(file), &mut |record| history.add(&record.entry))?;
            if report.unfinished > 0 {
                let line = report.records + 1;
                return Err(format!("line {line} is truncated; copy the ledger again, and if the original ends there too, remove that line from the copy").into());
            }
        }
        LedgerSource::Bucket(bucket) => {
            let report = bucket.verify_and_read(Timestamp::now(), |record| history.add(&record.entry));
            let problems = report.await?.found;
            if problems > 0 {
                return Err(
                    format!("it has {problems} problems, which `trawlctl audit verify` lists").into(),
                );
            }
        }
    }
    Ok(())
}

/// The captures in the store; `None` if the arguments give no access to it.
pub async fn stored(
    args: &RestoreArgs,
    mut config: Installation,
    trusted: &[String],
) -> Result<Option<StoreListing>, Failure> {
    if let Some(directory) = &args.store_dir {
        let path = directory.canonicalize();
        let path =
            path.map_err(|error| Failure::usage(format!("--store-dir {}: {error}", directory.display())))?;
        config.store.backend = StoreBackend::Directory(DirectoryConfig {
            path: path.display().to_string(),
        });
    } else if args.credentials_dir.is_none() {
        output::warn([
            "the store is not searched for captures that are newer than the backup; that needs --credentials-dir or --store-dir",
        ]);
        return Ok(None);
    } else if !matches!(config.store.backend, StoreBackend::S3(_)) {
        return Err(Failure::usage("the captures are not in a bucket").hint("use --store-dir"));
    }
    let keys = TrustedKeys::parse(trusted).map_err(|error| Failure::new(error.to_string()))?;
    let namespace = config.namespace.clone();
    let store = StoredCaptures::open(config, args.credentials_dir.as_deref(), &namespace, keys)?;
    let uids = store.uids().await;
    let uids = uids.map_err(|error| Failure::new(format!("cannot list the store: {error}")))?;
    let read = async |uid: String| {
        let capture = store.job(&uid).await.and_then(|adoption| {
            let job = serde_json::to_value(adoption.job).and_then(serde_json::from_value);
            Ok(StoredCapture {
                job: job.map_err(|error| error.to_string())?,
                ended_at: adoption.ended_at,
            })
        });
        (uid, capture)
    };
    let captures = futures::stream::iter(uids).map(&read).buffered(PARALLEL_READS);
    Ok(Some(captures.collect().await))
}

#[cfg(test)]
mod tests {
    use trawl_fixtures::stored;

    use super::*;

    #[tokio::test]
    async fn ledger_that_ends_within_a_record_is_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = async |text: &str| {
            std::fs::write(&file, text).unwrap();
            read_ledger(LedgerSource::File(file.path().into()), &mut History::default()).await
        };
        for text in ["105d3af/ledger.jsonl", "b9d0b08/ledger.jsonl"].map(stored::text) {
            read(&text).await.unwrap();
            for missing in [1, 30] {
                let error = read(&text[..text.len() - missing]).await.unwrap_err();
                assert!(error.to_string().contains("is truncated"), "{error}");
            }
        }
    }
}
