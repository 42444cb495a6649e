//! `trawlctl store apply`: creates the buckets and sets their policies.

use trawl_config::store::S3Config;
use trawl_store::{BucketLock, Store, StoreError};

use super::args::{ApplyArgs, PlanArgs};
use super::buckets::{self, Buckets};
use super::policy::{self, Identity, Purpose};
use trawl_client::{Failure, output};

pub async fn run(args: &ApplyArgs) -> Result<(), Failure> {
    let (plan, buckets) = (&args.plan, Buckets::of(&args.plan.buckets)?);
    let mut stores = vec![];
    // Both buckets first, so that no policy is changed on a server that cannot be used.
    for (purpose, bucket) in buckets.all() {
        let store = buckets::open(bucket, &args.credentials_dir)?;
        create(&store, purpose, &bucket.bucket).await?;
        stores.push((store, purpose, bucket));
    }
    for (store, purpose, bucket) in stores {
        if plan.server.uses_bucket_policies() {
            set_policy(&store, purpose, bucket, plan).await?;
            continue;
        }
        for identity in Identity::of(purpose) {
            let (user, identity) = (plan.users.name(identity), identity.name());
            output::line(&format!(
                "to do: attach what 'trawlctl store policy {identity}' prints to {user}"
            ))?;
        }
    }
    Ok(())
}

async fn create(store: &Store, purpose: Purpose, name: &str) -> Result<(), Failure> {
    let failed = |error: StoreError| Failure::new(format!("{name}: {error}"));
    let is_new = store
        .create_bucket(purpose == Purpose::Ledger)
        .await
        .map_err(failed)?;
    output::line(&format!("{name}: {}", if is_new { "created" } else { "exists" }))?;
    let (problem, hint) = match (purpose, store.bucket_lock().await.map_err(failed)?) {
        (Purpose::Captures, BucketLock::DefaultRetention) => (
            "its default retention would keep captures longer than their own retention",
            "remove the default retention, or name another bucket",
        ),
        (Purpose::Ledger, BucketLock::Unsupported) => (
            "the server has no object lock, so records could be deleted",
            "docs/install/stores.md lists the servers that work",
        ),
        (Purpose::Ledger, BucketLock::Disabled) => (
            "the bucket has no object lock, so records could be deleted",
            "name a new bucket, or enable object lock if your server can do that afterwards",
        ),
        _ => return Ok(()),
    };
    Err(Failure::new(format!("{name}: {problem}")).hint(hint))
}

async fn set_policy(
    store: &Store,
    purpose: Purpose,
    bucket: &S3Config,
    plan: &PlanArgs,
) -> Result<(), Failure> {
    let name = &bucket.bucket;
    let failed = |problem: String| Failure::new(format!("{name}: {problem}"));
    let existing = store
        .bucket_policy()
        .await
        .map_err(|error| failed(error.to_string()))?;
    let ours = policy::of_bucket(purpose, bucket, plan.server, &plan.users)?;
    let merged = ours.merged_into(existing.as_deref()).map_err(failed)?;
    let users = Vec::from_iter(Identity::of(purpose).map(|identity| plan.users.name(identity))).join(", ");
    match store.set_bucket_policy(merged.to_string()).await {
        Ok(()) => output::line(&format!("{name}: policy set for {users}")),
        Err(error @ StoreError::Invalid { .. }) => {
            Err(failed(error.to_string())
                .hint(format!("check --server, and that these users exist: {users}")))
        }
        Err(error) => Err(failed(error.to_string())),
    }
}
