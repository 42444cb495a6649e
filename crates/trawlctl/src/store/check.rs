//! `trawlctl store check`: makes the requests of each program with its credential.

use futures::TryStreamExt as _;
use jiff::Timestamp;
use trawl_store::{LOCK_PROBE_KEY, LockCheck, PROBE_KEY, Retention, Store, StoreError};

use super::args::CheckArgs;
use super::buckets::{self, Buckets};
use super::policy::Identity;
use trawl_client::{Failure, output};

/// No namespace can have this name, so nothing below it is a capture.
const SCRATCH: &str = "captures/_check";

/// The result of a check, with the reason.
enum Outcome {
    Ok,
    Warn(String),
    Fail(String),
}

/// What was tried, and its result.
type Checks = Vec<(&'static str, Outcome)>;

pub async fn run(args: &CheckArgs) -> Result<(), Failure> {
    let buckets = Buckets::of(&args.buckets)?;
    let (mut checked, mut failed) = (0, 0);
    for (purpose, bucket) in buckets.all() {
        for identity in Identity::of(purpose) {
            let name = identity.name();
            let directory = args.credentials_dir.join(name);
            if !directory.is_dir() {
                output::line(&format!("skip  {name}: there is no {}", directory.display()))?;
                continue;
            }
            checked += 1;
            for (what, outcome) in checks(identity, &buckets::open(bucket, &directory)?).await {
                failed += usize::from(matches!(outcome, Outcome::Fail(_)));
                output::line(&match outcome {
                    Outcome::Ok => format!("ok    {name} {what}"),
                    Outcome::Warn(why) => format!("warn  {name} {what}: {why}"),
                    Outcome::Fail(why) => format!("fail  {name} {what}: {why}"),
                })?;
            }
        }
    }
    match (checked, failed) {
        (0, _) => Err(Failure::usage("--credentials-dir has none of these directories")),
        (_, 0) => Ok(()),
        _ => Err(Failure::new(format!("{failed} of the checks failed"))
            .hint("docs/install/stores.md lists what each user needs")),
    }
}

async fn checks(identity: Identity, store: &Store) -> Checks {
    let create = async |key: &str| store.put_if_absent(key, "trawlctl store check\n".into()).await;
    match identity {
        Identity::Runner => {
            let creates = store.check_conditional_writes().await;
            if let Err(error) = creates {
                return vec![("creates objects once", Outcome::Fail(error.to_string()))];
            }
            let parts = match store.multipart_obstacle().await {
                Ok(Some(obstacle)) => {
                    Outcome::Warn(format!("{obstacle}; large captures are sent in one request"))
                }
                other => works(other),
            };
            vec![
                ("creates objects once", Outcome::Ok),
                ("uploads in parts", parts),
                ("cannot read", is_denied(store.head(PROBE_KEY).await)),
            ]
        }
        Identity::Operator => {
            let annex = format!("{SCRATCH}/{}/annex.json", Timestamp::now().as_nanosecond());
            vec![
                ("creates annexes", works(create(&annex).await)),
                ("reads", reads(store, &annex).await),
                ("lists", lists(store, SCRATCH, &annex).await),
                ("deletes all versions", works(store.delete(&annex).await)),
                ("cannot create captures", is_denied(create(PROBE_KEY).await)),
            ]
        }
        Identity::Gateway => {
            let absent = match store.head(&format!("{SCRATCH}/absent")).await {
                Err(StoreError::NotFound { .. }) => Outcome::Ok,
                other => works(other),
            };
            vec![
                ("reads", reads(store, PROBE_KEY).await),
                ("learns that an object is absent", absent),
                ("cannot create", is_denied(create(PROBE_KEY).await)),
            ]
        }
        Identity::Ledger => ledger_checks(store).await,
        Identity::Auditor => {
            let versions = async { store.list_versions("audit/v1")?.try_next().await };
            let locks = match store.retention(LOCK_PROBE_KEY).await {
                Ok(Retention::Compliance { .. }) => Outcome::Ok,
                Ok(_) => Outcome::Fail(format!("{LOCK_PROBE_KEY} is not locked")),
                Err(error @ StoreError::NotFound { .. }) => no_probe(&error),
                Err(error) => Outcome::Fail(error.to_string()),
            };
            vec![
                ("reads", reads(store, LOCK_PROBE_KEY).await),
                ("lists versions", works(versions.await)),
                ("reads locks", locks),
                ("cannot create", is_denied(create(LOCK_PROBE_KEY).await)),
            ]
        }
    }
}

async fn ledger_checks(store: &Store) -> Checks {
    let what = "creates locked objects once";
    let locks = match store.check_object_lock(Timestamp::now()).await {
        Ok(LockCheck::Passed) => Outcome::Ok,
        Ok(LockCheck::Incomplete(why)) => Outcome::Warn(why),
        Ok(LockCheck::Failed(why) | LockCheck::Denied(why)) => return vec![(what, Outcome::Fail(why))],
        Err(error) => return vec![(what, Outcome::Fail(error.to_string()))],
    };
    let first = async { store.list_after("audit/v1", "audit/v1/l")?.try_next().await };
    let listed = match first.await {
        Ok(None) => Outcome::Fail(format!("the listing lacks {LOCK_PROBE_KEY}")),
        other => works(other),
    };
    vec![
        (what, locks),
        ("reads", reads(store, LOCK_PROBE_KEY).await),
        ("lists", listed),
    ]
}

fn works<T>(result: Result<T, StoreError>) -> Outcome {
    result.map_or_else(|error| Outcome::Fail(error.to_string()), |_| Outcome::Ok)
}

fn is_denied<T>(result: Result<T, StoreError>) -> Outcome {
    match result {
        Err(StoreError::Denied { .. }) => Outcome::Ok,
        Ok(_) | Err(StoreError::AlreadyExists { .. } | StoreError::NotFound { .. }) => {
            Outcome::Warn("the request was allowed, so the user has more permissions than it needs".into())
        }
        Err(error) => Outcome::Warn(format!("not checked: {error}")),
    }
}

async fn reads(store: &Store, key: &str) -> Outcome {
    match async { store.get(key).await?.into_bytes(4096).await }.await {
        Err(error @ StoreError::NotFound { .. }) => no_probe(&error),
        other => works(other),
    }
}

async fn lists(store: &Store, prefix: &str, key: &str) -> Outcome {
    match store.list(prefix).await {
        Ok(objects) if objects.iter().all(|object| object.key != key) => {
            Outcome::Fail(format!("the listing lacks {key}"))
        }
        other => works(other),
    }
}

fn no_probe(error: &StoreError) -> Outcome {
    Outcome::Warn(format!(
        "not checked, because no credential has written the probe: {error}"
    ))
}
