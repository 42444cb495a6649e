//! The records of one capture in the audit ledger.

use std::io::BufReader;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt;
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use trawl_api::{CaptureJob, adopted_uid};
use trawl_artifact::manifest::Manifest;
use trawl_audit::{Bucket, Record, time_of};

use super::cached::Cached;
use super::capture_row::created;
use trawl_client::Failure;
use trawl_client::audit::args::LedgerArgs;
use trawl_client::audit::ledger::LedgerSource;

/// Allowance for clocks that differ, and for records that are written after their claim.
const CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(5);
/// Longer than a job can wait for its start.
const MAX_PENDING_TIME: SignedDuration = SignedDuration::from_hours(1);
const MAX_RECORDS: usize = 1000;
pub const MAX_AGE: Duration = Duration::from_secs(5);

/// The ledger that the flags name, if they name one.
#[derive(Clone)]
pub struct Ledger(Option<Arc<LedgerSource>>);

/// Which records are those of a capture.
pub struct RecordFilter {
    namespace: String,
    name: String,
    /// Of the job, and of the one whose capture it has adopted.
    uids: Vec<String>,
    /// No record is older; `None` if that is not known.
    since: Option<Timestamp>,
}

#[derive(Clone, Debug)]
pub enum Records {
    /// The flags name no ledger.
    NotConfigured,
    /// Without a job or a manifest, nothing says which records belong to a file.
    NoManifest,
    Loading,
    Failed(Failure, Checkpoint),
    Read {
        records: Vec<Record>,
        at: Timestamp,
    },
}

/// Where reading a bucket resumes, and the records found until there.
#[derive(Clone, Debug, Default)]
pub struct Checkpoint {
    records: Vec<Record>,
    until: Option<Timestamp>,
}

impl RecordFilter {
    pub fn of_job(job: &CaptureJob) -> Self {
        let adopted = adopted_uid(&job.metadata);
        Self {
            namespace: job.namespace().unwrap_or_default(),
            name: job.name_any(),
            uids: job.uid().into_iter().chain(adopted.map(Into::into)).collect(),
            since: created(job)
                .checked_sub(CLOCK_SKEW)
                .ok()
                .filter(|_| adopted.is_none()),
        }
    }

    pub fn of_manifest(manifest: &Manifest) -> Self {
        Self {
            namespace: manifest.job.namespace.clone(),
            name: manifest.job.name.clone(),
            uids: vec![manifest.job.uid.clone()],
            since: manifest.started_at.checked_sub(MAX_PENDING_TIME).ok(),
        }
    }

    /// Matches by UID; records of denied downloads have none, and match by name and time.
    fn matches(&self, record: &Record) -> bool {
        let resource = &record.entry.resource;
        let is_named = resource.uid.is_empty()
            && resource.name == self.name
            && Some(record.entry.recorded_at) >= self.since;
        resource.kind == "CaptureJob"
            && resource.namespace == self.namespace
            && (self.uids.contains(&resource.uid) || is_named)
    }

    fn add(&self, records: &mut Vec<Record>, record: Record) {
        // One more than the limit shows that it was exceeded.
        if self.matches(&record)
            && records.len() <= MAX_RECORDS
            && records.iter().all(|known| known.ledger_key != record.ledger_key)
        {
            records.push(record);
        }
    }
}

impl Ledger {
    pub fn open(args: &LedgerArgs) -> Result<Self, Failure> {
        if let Some((path, Err(error))) = args.file.as_ref().map(|path| (path, path.metadata())) {
            return Err(Failure::usage(format!(
                "--file: cannot read the ledger {}: {error}",
                path.display()
            )));
        }
        let is_named = args.file.is_some()
            || args.config.is_some()
            || args.endpoint.is_some()
            || args.credentials_dir.is_some();
        Ok(Self(
            is_named
                .then(|| LedgerSource::of(args))
                .transpose()?
                .map(Arc::new),
        ))
    }

    /// The records in `cache`, which is refreshed from time to time.
    pub async fn cached(&self, filter: Option<RecordFilter>, cache: &Cached<Records>) -> Records {
        let records = cache.get(|previous| self.clone().read(filter, previous)).await;
        records.map_or(Records::Loading, Arc::unwrap_or_clone)
    }

    /// Reads the records of a capture; from a bucket, only those that `previous` has not reached.
    pub async fn read(self, filter: Option<RecordFilter>, previous: Option<Arc<Records>>) -> Records {
        let (source, filter) = match (self.0, filter) {
            (None, _) => return Records::NotConfigured,
            (_, None) => return Records::NoManifest,
            (Some(source), Some(filter)) => (source, filter),
        };
        let (at, mut checkpoint) = (Timestamp::now(), Checkpoint::default());
        let result = match &*source {
            LedgerSource::File(path) => {
                tokio::task::block_in_place(|| read_file(path, &filter, &mut checkpoint))
            }
            LedgerSource::Bucket(bucket) => {
                checkpoint = previous.as_deref().map(Records::checkpoint).unwrap_or_default();
                read_bucket(bucket, &filter, &mut checkpoint).await
            }
        };
        let failure = match result {
            Ok(()) if checkpoint.records.len() <= MAX_RECORDS => {
                return Records::Read {
                    records: checkpoint.records,
                    at,
                };
            }
            Ok(()) => Failure::new(format!("the capture has more than {MAX_RECORDS} ledger records"))
                .hint("see them with trawlctl audit list"),
            Err(error) => Failure::new(format!("the ledger cannot be read: {error}"))
                .hint("run trawlctl audit verify with the same flags"),
        };
        Records::Failed(failure, checkpoint)
    }
}

impl Records {
    fn checkpoint(&self) -> Checkpoint {
        match self {
            Self::Read { records, at } => Checkpoint {
                records: records.clone(),
                until: Some(*at),
            },
            Self::Failed(_, checkpoint) => checkpoint.clone(),
            Self::NotConfigured | Self::NoManifest | Self::Loading => Checkpoint::default(),
        }
    }
}

type ReadResult = Result<(), Box<dyn std::error::Error + Send + Sync>>;

fn read_file(path: &std::path::Path, filter: &RecordFilter, checkpoint: &mut Checkpoint) -> ReadResult {
    let file = BufReader::new(std::fs::File::open(path)?);
    trawl_audit::read_records(file, &mut |record| filter.add(&mut checkpoint.records, record))?;
    Ok(())
}

async fn read_bucket(bucket: &Bucket, filter: &RecordFilter, checkpoint: &mut Checkpoint) -> ReadResult {
    let resume_at = checkpoint
        .until
        .and_then(|until| until.checked_sub(CLOCK_SKEW).ok());
    let (started, mut newer) = (Timestamp::now(), bucket.records(resume_at.or(filter.since))?);
    while let Some(record) = newer.try_next().await? {
        // A writer whose clock is ahead must not move the checkpoint into the future.
        checkpoint.until = checkpoint
            .until
            .max(time_of(&record.ledger_key).min(Some(started)));
        filter.add(&mut checkpoint.records, record);
    }
    Ok(())
}
