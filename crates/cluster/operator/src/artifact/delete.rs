//! Deletes stored captures, and records each deletion in the audit ledger. Nothing else deletes them.

use std::time::Duration;

use tokio::time::timeout;
use trawl_api::conditions::Reason;
use trawl_artifact::keys::all_keys;
use trawl_audit::{Decision, LedgerError};
use trawl_lifecycle::retention::Deletion;
use trawl_store::{Store, StoreError};

use crate::audit::record::{Act, CaptureRef};
use crate::context::Context;
use crate::error::Error;

/// Longest deletion of one capture. It is tried again later, because other deletions wait as well.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Records `why`, deletes capture and manifest of `stored_uid`, confirms that both are gone, and records the result.
///
/// The records name the hour of the attempt: repeated attempts add one pair of records an hour, not one every few
/// seconds.
///
/// # Errors
/// This replica is no longer the leader.
pub async fn delete(
    ctx: &Context,
    about: CaptureRef<'_>,
    stored_uid: &str,
    reason: Reason,
    why: &str,
) -> Result<Deletion, Error> {
    let hour = (ctx.now)().strftime("%Y-%m-%d %H:00 UTC").to_string();
    // The error of a ledger that is unavailable.
    let record = async |decision, reason, message: &str| {
        let message = format!("{message} (tried in the hour from {hour})");
        match ctx.record(about, Act::expire(decision, reason, message)).await {
            Ok(()) => Ok(None),
            Err(Error::Audit(error)) => Ok(Some(error.to_string())),
            Err(error) => Err(error),
        }
    };
    if let Some(error) = record(Decision::Allowed, reason, why).await? {
        return Ok(Deletion::NotRecorded(error));
    }
    ctx.fence.check()?;
    let deleted = timeout(
        TIMEOUT,
        delete_objects(&ctx.store, &ctx.config.namespace, stored_uid),
    )
    .await;
    let failure = match deleted {
        Ok(Ok(())) => {
            let confirmed = "the store holds neither capture nor manifest";
            let unrecorded = record(Decision::Succeeded, reason, confirmed).await?;
            return Ok(unrecorded.map_or(Deletion::Deleted, Deletion::DeletedNotRecorded));
        }
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("the deletion timed out after {} s", TIMEOUT.as_secs()),
    };
    let (capturejob, uid) = (about.name, about.uid);
    tracing::warn!(capturejob, uid, error = failure, "cannot delete a stored capture");
    if let Some(error) = record(Decision::Failed, Reason::RetentionFailed, &failure).await? {
        tracing::warn!(capturejob, uid, error, "cannot record a failed deletion");
    }
    Ok(Deletion::Failed(failure))
}

/// The same for a caller that cannot continue before the capture is deleted and the deletion is recorded.
///
/// # Errors
/// Why it is not deleted, or not recorded.
pub async fn delete_or_fail(
    ctx: &Context,
    about: CaptureRef<'_>,
    stored_uid: &str,
    reason: Reason,
    why: &str,
) -> Result<(), Error> {
    match delete(ctx, about, stored_uid, reason, why).await? {
        Deletion::Deleted => Ok(()),
        Deletion::NotRecorded(why) | Deletion::DeletedNotRecorded(why) => {
            Err(Error::Audit(LedgerError::Unavailable(why)))
        }
        Deletion::Failed(why) => Err(Error::NotDeleted(why)),
        Deletion::NotTried => Err(Error::NotDeleted("it was not tried".into())),
    }
}

/// Deletes capture, manifest and annex where they exist, and confirms that they are gone.
async fn delete_objects(store: &Store, namespace: &str, uid: &str) -> Result<(), StoreError> {
    for key in all_keys(namespace, uid) {
        // Even if HEAD finds nothing: a delete marker hides versions that are still stored.
        store.delete(&key).await?;
        if exists(store, &key).await? {
            let problem = "an object still exists after its deletion".into();
            return Err(StoreError::Unreachable { problem });
        }
    }
    Ok(())
}

/// Whether no object of the capture is stored.
///
/// # Errors
/// The store is unavailable.
pub async fn is_empty(store: &Store, namespace: &str, uid: &str) -> Result<bool, StoreError> {
    for key in all_keys(namespace, uid) {
        if exists(store, &key).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

async fn exists(store: &Store, key: &str) -> Result<bool, StoreError> {
    match store.head(key).await {
        Ok(_) => Ok(true),
        Err(StoreError::NotFound { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}
