//! Lists objects. Callers take an empty listing for proof that nothing is there, so a doubtful response is an error.
//!
//! object_store reads any XML document as an empty listing, and a truncated one without a token as complete. So
//! `ListObjectsV2` is requested and parsed here.

use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use http::{Method, StatusCode};
use jiff::Timestamp;

use crate::s3::S3;
use crate::xml::Element;
use crate::{Backend, Key, ObjectInfo, Store, StoreError, error};

/// An object in an ordered listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedObject {
    pub key: String,
    /// Bytes.
    pub size: u64,
    /// Time of the upload, by the clock of the server.
    pub last_modified: Timestamp,
}

/// One page of a listing.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Page {
    pub objects: Vec<ListedObject>,
    /// The continuation token; `None` on the last page.
    pub next: Option<String>,
}

impl Store {
    /// All objects below the directory-like `prefix` (`captures/ns/uid`), in no particular order.
    pub async fn list(&self, prefix: &str) -> Result<Vec<ObjectInfo>, StoreError> {
        let prefix = Key::parse(prefix.trim_end_matches('/'))?;
        self.listing(prefix, "").map_ok(info).try_collect().await
    }

    /// At most `limit` objects below `prefix` in the order of their keys, from the key `from` on, which is included.
    pub async fn list_from(
        &self,
        prefix: &str,
        from: &str,
        limit: usize,
    ) -> Result<Vec<ObjectInfo>, StoreError> {
        let (prefix, from) = (Key::parse(prefix.trim_end_matches('/'))?, Key::parse(from)?);
        let listed = self.listing(prefix, from.before());
        let listed = listed.try_filter(|object| std::future::ready(object.key.as_str() >= from.as_str()));
        let mut listed: Vec<_> = listed.take(limit).map_ok(info).try_collect().await?;
        listed.sort_by(|a, b| a.key.cmp(&b.key));
        Ok(listed)
    }

    /// All objects below the directory-like `prefix` whose keys come after `start`, in the order of keys. The listing is read
    /// page by page. `start` need not exist.
    ///
    /// # Errors
    /// Invalid keys. The stream ends with the first error of the store.
    pub fn list_after(
        &self,
        prefix: &str,
        start: &str,
    ) -> Result<BoxStream<'static, Result<ListedObject, StoreError>>, StoreError> {
        Ok(self.listing(Key::parse(prefix)?, Key::parse(start)?.as_str()))
    }

    fn listing(&self, prefix: Key, after: &str) -> BoxStream<'static, Result<ListedObject, StoreError>> {
        let (store, after) = (self.clone(), after.to_owned());
        let pages = futures::stream::try_unfold(Some(None::<String>), move |token| {
            let (store, prefix, after) = (store.clone(), prefix.clone(), after.clone());
            async move {
                let Some(token) = token else { return Ok(None) };
                let Page { mut objects, next } = match &*store.backend {
                    Backend::S3(s3) => s3.page_of_objects(&prefix, &after, token.as_deref()).await?,
                    Backend::Directory(directory) => Page {
                        objects: directory.list(&prefix, &after).await?,
                        next: None,
                    },
                };
                objects.retain(|object| object.key > after);
                let objects = futures::stream::iter(objects).map(Ok::<_, StoreError>);
                Ok::<_, StoreError>(Some((objects, next.map(Some))))
            }
        });
        pages.try_flatten().boxed()
    }
}

impl S3 {
    async fn page_of_objects(
        &self,
        prefix: &Key,
        after: &str,
        token: Option<&str>,
    ) -> Result<Page, StoreError> {
        let below = format!("{}/", prefix.as_str());
        let mut query = vec![("list-type", "2"), ("prefix", &below)];
        match token {
            Some(token) => query.push(("continuation-token", token)),
            // SeaweedFS lists nothing, or another directory, after a marker that comes before the prefix.
            None if after > below.as_str() => query.push(("start-after", after)),
            None => {}
        }
        let response = self
            .request(Method::GET, None, &query, &[], String::new())
            .await?;
        if response.status != StatusCode::OK {
            let refusal = self.refusal(&response);
            return Err(refusal.error_needing(prefix.as_str(), Some("s3:ListBucket")));
        }
        let invalid = |problem| error::invalid_response(prefix.as_str(), "list of objects", problem);
        let page = parse(&response.body, &below).map_err(invalid)?;
        if page.next.is_some() && page.next.as_deref() == token {
            return Err(invalid("does not end"));
        }
        Ok(page)
    }
}

pub(crate) fn parse(body: &[u8], below: &str) -> Result<Page, &'static str> {
    let root = Element::parse(body)?;
    if root.name != "ListBucketResult" {
        return Err("is another response");
    }
    let mut objects = vec![];
    for entry in root.children("Contents") {
        let key = entry.value("Key").ok_or("has an entry without a key")?;
        if !key.starts_with(below) {
            return Err("has keys outside the prefix");
        }
        // Consoles store a folder as an empty object.
        if key.ends_with('/') {
            continue;
        }
        let size = entry.value("Size").and_then(|size| size.parse().ok());
        let time = entry.value("LastModified").and_then(|time| time.parse().ok());
        objects.push(ListedObject {
            key: key.into(),
            size: size.ok_or("has an entry without a size")?,
            last_modified: time.ok_or("has an entry without a time")?,
        });
    }
    let next = root
        .value("NextContinuationToken")
        .filter(|token| !token.is_empty());
    match root.value("IsTruncated").map(str::trim) {
        Some("true") if next.is_none() => Err("continues without a token"),
        Some("false") => Ok(Page { objects, next: None }),
        _ => Ok(Page {
            objects,
            next: next.map(Into::into),
        }),
    }
}

fn info(object: ListedObject) -> ObjectInfo {
    ObjectInfo {
        key: object.key,
        size: object.size,
        etag: None,
        version_id: None,
    }
}
