//! Object lock and lists of versions, for the audit ledger.

use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use http::{Method, StatusCode};
use jiff::Timestamp;

use crate::listing::{self, List, Marker};
use crate::xml::Element;
use crate::{Key, ObjectInfo, Store, StoreError, error, upload};

/// The object lock of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// The server has no object lock.
    Unsupported,
    None,
    /// A privileged credential can lift the lock.
    Governance,
    /// No credential can change or delete the object before this time.
    Compliance {
        until: Timestamp,
    },
}

/// A version of an object, or a delete marker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectVersion {
    pub key: String,
    pub version: String,
    pub is_delete_marker: bool,
}

impl Store {
    /// As [`Store::put_if_absent`], with an object lock (mode COMPLIANCE) until `until`: before that, no credential can
    /// change or delete the object. The lock is part of the request, because a default of the bucket need not be honoured.
    ///
    /// # Errors
    /// As [`Store::put_if_absent`]; `Invalid` for a bucket without object lock and for the directory store.
    pub async fn put_locked_if_absent(
        &self,
        key: &str,
        bytes: Bytes,
        until: Timestamp,
    ) -> Result<ObjectInfo, StoreError> {
        let s3 = self.bucket()?;
        let source = upload::Source::bytes(bytes)?.locked_until(until);
        s3.create(&Key::parse(key)?, &source).await
    }

    /// The lock of the newest version of an object. Needs `s3:GetObjectRetention`.
    pub async fn retention(&self, key: &str) -> Result<Retention, StoreError> {
        let (s3, parsed, query) = (self.bucket()?, Key::parse(key)?, [("retention", "")]);
        let response = s3
            .request(Method::GET, Some(&parsed), &query, &[], String::new())
            .await?;
        if response.status == StatusCode::OK {
            return parse_retention(&response.body)
                .map_err(|problem| error::invalid_response(key, "lock of it", problem));
        }
        match s3.refusal(&response) {
            refusal if refusal.is_unsupported() => Ok(Retention::Unsupported),
            refusal if refusal.is_about_lock() => Ok(Retention::None),
            refusal if refusal.is_not_found() => Err(StoreError::NotFound { key: key.into() }),
            refusal => Err(refusal.error_needing(key, Some("s3:GetObjectRetention"))),
        }
    }

    /// Every version and delete marker below the directory-like `prefix`, in the order of keys, read page by page.
    ///
    /// # Errors
    /// An invalid `prefix`. The stream ends with the first error of the store, `Invalid` when it does not list versions.
    pub fn list_versions(
        &self,
        prefix: &str,
    ) -> Result<BoxStream<'_, Result<ObjectVersion, StoreError>>, StoreError> {
        let prefix = Key::parse(prefix)?;
        let below = format!("{}/", prefix.as_str());
        let pages = futures::stream::try_unfold(Some(None::<Marker>), move |from| {
            let (prefix, below) = (prefix.clone(), below.clone());
            async move {
                let Some(from) = from else { return Ok(None) };
                let page = self.page_of_versions(&prefix, &below, from.as_ref()).await?;
                if page.next.is_some() && page.next == from {
                    return Err(invalid_listing(&prefix, "does not end"));
                }
                if page.entries.iter().any(|entry| !entry.key.starts_with(&below)) {
                    return Err(invalid_listing(&prefix, "has keys outside the prefix"));
                }
                let next = page.next.map(Some);
                let entries = page.entries.into_iter().map(|entry| {
                    Ok(ObjectVersion {
                        key: entry.key,
                        version: entry.id,
                        is_delete_marker: entry.is_marker,
                    })
                });
                Ok(Some((futures::stream::iter(entries), next)))
            }
        });
        Ok(pages.try_flatten().boxed())
    }

    async fn page_of_versions(
        &self,
        prefix: &Key,
        below: &str,
        from: Option<&Marker>,
    ) -> Result<listing::Page, StoreError> {
        let s3 = self.bucket()?;
        let mut query = vec![("versions", ""), ("prefix", below)];
        if let Some(from) = from {
            query.push(("key-marker", &from.key));
            if !from.id.is_empty() {
                query.push((List::Versions.id_marker(), &from.id));
            }
        }
        let response = s3.request(Method::GET, None, &query, &[], String::new()).await?;
        let status = response.status;
        match status {
            StatusCode::OK => {
                let text = std::str::from_utf8(&response.body)
                    .map_err(|_| invalid_listing(prefix, "is not UTF-8"))?;
                listing::parse(List::Versions, text, None)
                    .map_err(|problem| invalid_listing(prefix, problem))?
                    .ok_or_else(|| invalid_listing(prefix, "contains no versions"))
            }
            _ => match s3.refusal(&response) {
                refusal if refusal.is_unsupported() => Err(StoreError::Invalid {
                    what: prefix.as_str().into(),
                    problem: format!("the store has no versioning, and so no object lock ({refusal})"),
                }),
                refusal => Err(refusal.error_needing(prefix.as_str(), Some(List::Versions.permission()))),
            },
        }
    }
}

pub(crate) fn parse_retention(body: &[u8]) -> Result<Retention, &'static str> {
    let root = Element::parse(body)?;
    // versitygw uses the name of the type, not that of the element.
    if !["Retention", "ObjectLockRetention"].contains(&root.name.as_str()) {
        return Err("is another response");
    }
    match root.value("Mode") {
        Some("COMPLIANCE") => {
            let until = root.value("RetainUntilDate").and_then(|time| time.parse().ok());
            let until = until.ok_or("has no end")?;
            Ok(Retention::Compliance { until })
        }
        Some("GOVERNANCE") => Ok(Retention::Governance),
        _ => Ok(Retention::None),
    }
}

fn invalid_listing(prefix: &Key, problem: &str) -> StoreError {
    error::invalid_response(prefix.as_str(), "list of versions", problem)
}
