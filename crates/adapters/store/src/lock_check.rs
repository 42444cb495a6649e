//! Checks that a bucket locks objects and refuses to replace them, as a ledger needs.
//!
//! Some servers respond with 200 to headers that they ignore. So the check writes one locked object, tries to write it
//! again, and reads its lock back. The ledger's credential cannot delete, so every check uses the same object. Its lock
//! remains proof after it has ended, because no server lets a bucket lose object lock.

use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};

use crate::upload::Source;
use crate::{Key, Retention, Store, StoreError};

/// Key of the probe object. It lies beside the directories of claims and records, which are all that readers list.
pub const LOCK_PROBE_KEY: &str = "audit/v1/lock-probe";
const PROBE: &[u8] = b"Trawl asks here whether this store locks an object and refuses to replace it.\n";
/// Short, so that a bucket that was only tried can soon be deleted.
const PROBE_LOCK: SignedDuration = SignedDuration::from_hours(24);

/// Result of [`Store::check_object_lock`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockCheck {
    /// The store refused to replace the probe, and reports its lock.
    Passed,
    /// Nothing speaks against the store, but a part of the check was not possible. Says which.
    Incomplete(String),
    /// The credential may not write the probe, so nothing was checked.
    Denied(String),
    /// The store accepted the probe without protecting it. Says how.
    Failed(String),
}

impl Store {
    /// Checks that the store locks an object and refuses to replace it.
    ///
    /// # Errors
    /// The store is unavailable, does not have the bucket, or refuses every locked object.
    pub async fn check_object_lock(&self, now: Timestamp) -> Result<LockCheck, StoreError> {
        let (s3, key) = (self.bucket()?, Key::parse(LOCK_PROBE_KEY)?);
        let source = Source::bytes(Bytes::from_static(PROBE))?.locked_until(now + PROBE_LOCK);
        let mut created = 0;
        while created < 2 {
            match s3.create(&key, &source).await {
                Ok(_) => created += 1,
                Err(StoreError::AlreadyExists { .. }) => break,
                Err(denied @ StoreError::Denied { .. }) => {
                    return Ok(LockCheck::Denied(format!(
                        "neither the lock nor the refusal to replace was checked: {denied}"
                    )));
                }
                Err(error) => return Err(error),
            }
        }
        let mut lock = self.retention(LOCK_PROBE_KEY).await;
        if created == 0
            && matches!(
                lock,
                Ok(Retention::None | Retention::Governance) | Err(StoreError::NotFound { .. })
            )
        {
            // The probe may have been copied from another bucket without its lock.
            let response = s3.put(&key, &[], &source, false).await?;
            if !response.status.is_success() {
                return Err(s3.upload_error(&key, &source, &response));
            }
            lock = self.retention(LOCK_PROBE_KEY).await;
        }
        let mut faults = vec![];
        if created == 2 {
            faults.push("replaces existing objects despite If-None-Match: *");
        }
        match &lock {
            Ok(Retention::Unsupported) => faults.push("has no object lock"),
            Ok(Retention::None) => faults.push("accepts an object lock and does not keep it"),
            Ok(Retention::Governance) => faults.push("does not lock in mode COMPLIANCE"),
            Ok(Retention::Compliance { .. }) | Err(_) => {}
        }
        match lock {
            _ if !faults.is_empty() => Ok(LockCheck::Failed(format!("the store {}", faults.join(" and ")))),
            Ok(_) => Ok(LockCheck::Passed),
            Err(error @ (StoreError::Denied { .. } | StoreError::Invalid { .. })) => {
                Ok(LockCheck::Incomplete(format!(
                    "the store refuses to replace objects, but its lock was not read back: {error}"
                )))
            }
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_server::{Server, error};

    fn lock(mode: &str) -> (u16, String) {
        let until = "<RetainUntilDate>2020-01-01T00:00:00Z</RetainUntilDate>";
        (200, format!("<Retention><Mode>{mode}</Mode>{until}</Retention>"))
    }

    fn status(status: u16) -> (u16, String) {
        (status, String::new())
    }

    /// The result with these responses, all of which must be used.
    async fn check(responses: &[(u16, String)]) -> LockCheck {
        let script = responses.to_vec();
        let server = Server::start(move |_, n| script[n].clone()).await;
        let checked = server.store.check_object_lock(Timestamp::now()).await.unwrap();
        assert_eq!(server.requests("").len(), responses.len());
        checked
    }

    #[tokio::test]
    async fn probe_is_written_once_and_again_only_without_a_lock() {
        let (locked, unlocked) = (lock("COMPLIANCE"), (404, error("NoSuchObjectLockConfiguration")));
        for responses in [
            &[status(200), status(412), locked.clone()][..],
            &[status(412), locked.clone()],
            &[status(412), unlocked, status(200), locked.clone()],
        ] {
            assert_eq!(check(responses).await, LockCheck::Passed);
        }
    }

    #[tokio::test]
    async fn each_missing_protection_fails_with_its_reason() {
        for (second, retention, reason) in [
            (200, lock("COMPLIANCE"), "replaces existing objects"),
            (200, status(403), "replaces existing objects"),
            (412, status(501), "has no object lock"),
            (
                412,
                (404, error("NoSuchObjectLockConfiguration")),
                "does not keep it",
            ),
            (412, lock("GOVERNANCE"), "COMPLIANCE"),
        ] {
            let checked = check(&[status(200), status(second), retention]).await;
            assert!(
                matches!(&checked, LockCheck::Failed(why) if why.contains(reason)),
                "{checked:?}"
            );
        }
    }

    #[tokio::test]
    async fn missing_permission_neither_passes_nor_fails() {
        let checked = check(&[status(412), status(403)]).await;
        assert!(
            matches!(&checked, LockCheck::Incomplete(why) if why.contains("s3:GetObjectRetention")),
            "{checked:?}"
        );
        let checked = check(&[status(403)]).await;
        assert!(
            matches!(&checked, LockCheck::Denied(why) if why.contains(LOCK_PROBE_KEY)),
            "{checked:?}"
        );
    }
}
