//! Deletes objects with all their versions.
//!
//! In a bucket with versioning a plain DELETE only adds a delete marker, and the bytes stay. So every version and marker of
//! the key is listed and deleted by its identifier, until a listing shows none.

use std::collections::HashSet;

use http::{Method, StatusCode};
use object_store::ObjectStoreExt;

use crate::listing::{self, Entry, List, Marker};
use crate::refusal::Refusal;
use crate::s3::S3;
use crate::{Key, StoreError, error};

/// Most pages of a listing.
const MAX_PAGES: usize = 64;
/// Attempts before a deletion fails because the object is created again and again.
const MAX_ROUNDS: usize = 5;

impl S3 {
    pub(crate) async fn delete(&self, key: &Key) -> Result<(), StoreError> {
        let mut marked = false;
        for _ in 0..MAX_ROUNDS {
            self.abort_uploads(key).await?;
            let Some(versions) = self.versions(key).await? else {
                return self.delete_current(key).await.map(drop);
            };
            if !versions.is_empty() {
                self.delete_versions(key, &versions).await?;
                continue;
            }
            let Err(error) = self.objects().head(&key.path()).await else {
                // A server without versioning may return an empty list.
                marked |= self.delete_current(key).await?;
                continue;
            };
            return match self.head_error(key, &error).await {
                // The server reported a delete marker but lists neither marker nor version: its listing is stale.
                StoreError::NotFound { .. } if marked => Err(StoreError::Unreachable {
                    problem: "the listing does not show the versions of the object".into(),
                }),
                StoreError::NotFound { .. } => Ok(()),
                error => Err(error),
            };
        }
        Err(StoreError::Unreachable {
            problem: "the object is created again while it is being deleted".into(),
        })
    }

    /// Deletes the object without a version. Returns whether the server only added a delete marker.
    async fn delete_current(&self, key: &Key) -> Result<bool, StoreError> {
        let response = self
            .request(Method::DELETE, Some(key), &[], &[], String::new())
            .await?;
        if response.status.is_success() {
            let marker = response.headers.get("x-amz-delete-marker");
            return Ok(marker.is_some_and(|value| value == "true"));
        }
        match self.refusal(&response) {
            refusal if refusal.is_not_found() => Ok(false),
            refusal => Err(refusal.error_needing(key.as_str(), Some("s3:DeleteObject"))),
        }
    }

    /// Deletes versions from the oldest on, then the delete markers: without its marker, a remaining version would become
    /// the current object again.
    async fn delete_versions(&self, key: &Key, versions: &[Entry]) -> Result<(), StoreError> {
        let (markers, objects): (Vec<_>, Vec<_>) = versions.iter().rev().partition(|v| v.is_marker);
        let mut remaining = vec![];
        let mut refusal = None;
        for group in [objects, markers] {
            for version in group {
                if refusal.is_some() && version.is_marker {
                    remaining.push(version.id.clone());
                } else if let Some(refused) = self.delete_version(key, &version.id).await? {
                    remaining.push(version.id.clone());
                    refusal = Some(refused);
                }
            }
        }
        let Some(refusal) = refusal else { return Ok(()) };
        // MinIO refuses to delete a locked version with 400 InvalidRequest, the other servers with 403.
        let problem = match refusal.is_denied() || refusal.has_code(&["InvalidRequest", "ObjectLocked"]) {
            true => format!(
                "an object lock or a legal hold keeps them, or the credential lacks s3:DeleteObjectVersion ({refusal})"
            ),
            false => format!("the server returned {refusal}"),
        };
        Err(StoreError::Remains {
            key: key.as_str().into(),
            versions: remaining,
            problem,
        })
    }

    /// Returns the refusal when the server keeps the version.
    async fn delete_version(&self, key: &Key, id: &str) -> Result<Option<Refusal>, StoreError> {
        let query = [("versionId", id)];
        let response = self
            .request(Method::DELETE, Some(key), &query, &[], String::new())
            .await?;
        let refusal = self.refusal(&response);
        if response.status.is_success() || refusal.is_not_found() {
            return Ok(None);
        }
        if refusal.is_transient() || refusal.is_expired() || refusal.has_code(&["NoSuchBucket"]) {
            return Err(refusal.error(key.as_str()));
        }
        Ok(Some(refusal))
    }

    /// Every version and marker of `key`, newest first; `None` when the server does not list versions.
    async fn versions(&self, key: &Key) -> Result<Option<Vec<Entry>>, StoreError> {
        self.entries(List::Versions, key).await
    }

    /// All entries for exactly `key`; `None` when the server does not support this list.
    pub(crate) async fn entries(&self, list: List, key: &Key) -> Result<Option<Vec<Entry>>, StoreError> {
        let mut found = vec![];
        let mut ids = HashSet::new();
        let mut from: Option<Marker> = None;
        for _ in 0..MAX_PAGES {
            let Some(page) = self.page(list, key, from.as_ref()).await? else {
                return Ok(None);
            };
            // Some servers repeat the last entry of a page on the next one.
            found.extend(page.entries.into_iter().filter(|v| ids.insert(v.id.clone())));
            match page.next {
                // Keys are in order, and `key` comes before all longer keys with this prefix.
                Some(next) if next.key.as_str() <= key.as_str() && Some(&next) != from.as_ref() => {
                    from = Some(next);
                }
                Some(next) if next.key.as_str() <= key.as_str() => {
                    return Err(invalid_listing(list, key, "does not end"));
                }
                _ => return Ok(Some(found)),
            }
        }
        if found.is_empty() {
            return Err(invalid_listing(list, key, "does not end"));
        }
        // The caller deletes these and lists again.
        Ok(Some(found))
    }

    async fn page(
        &self,
        list: List,
        key: &Key,
        from: Option<&Marker>,
    ) -> Result<Option<listing::Page>, StoreError> {
        let mut query = vec![(list.name(), ""), ("prefix", key.as_str())];
        if let Some(from) = from {
            query.push(("key-marker", &from.key));
            if !from.id.is_empty() {
                query.push((list.id_marker(), &from.id));
            }
        }
        let response = self
            .request(Method::GET, None, &query, &[], String::new())
            .await?;
        let status = response.status;
        match status {
            StatusCode::OK => {
                let text = std::str::from_utf8(&response.body)
                    .map_err(|_| invalid_listing(list, key, "is not UTF-8"))?;
                listing::parse(list, text, Some(key.as_str()))
                    .map_err(|problem| invalid_listing(list, key, problem))
            }
            _ => match self.refusal(&response) {
                refusal if refusal.is_unsupported() => Ok(None),
                refusal => Err(refusal.error_needing(key.as_str(), Some(list.permission()))),
            },
        }
    }
}

fn invalid_listing(list: List, key: &Key, problem: &str) -> StoreError {
    error::invalid_response(key.as_str(), &format!("list of its {}", list.name()), problem)
}

#[cfg(test)]
mod tests;
