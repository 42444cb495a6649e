//! Creates a bucket and sets its policy, with the credential of an administrator.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::{Method, StatusCode};
use sha2::{Digest, Sha256};

use crate::s3::S3;
use crate::xml::Element;
use crate::{Store, StoreError, error};

/// The object lock of a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BucketLock {
    /// The server has no object lock.
    Unsupported,
    Disabled,
    /// Objects are locked on request.
    Enabled,
    /// Every new object is locked.
    DefaultRetention,
}

impl Store {
    /// Creates the bucket unless it exists, and returns whether it did. Object lock brings versioning with it.
    pub async fn create_bucket(&self, object_lock: bool) -> Result<bool, StoreError> {
        let s3 = self.bucket()?;
        let found = s3.request(Method::HEAD, None, &[], &[], String::new()).await?;
        if found.status.is_success() {
            return Ok(false);
        }
        let lock = [("x-amz-bucket-object-lock-enabled", "true")];
        let headers = if object_lock { &lock[..] } else { &[] };
        // AWS demands the name of every region but this one, which it refuses.
        let body = match s3.region.as_str() {
            "us-east-1" => String::new(),
            region => format!(
                "<CreateBucketConfiguration xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">\
                 <LocationConstraint>{region}</LocationConstraint></CreateBucketConfiguration>"
            ),
        };
        let response = s3.request(Method::PUT, None, &[], headers, body).await?;
        match s3.refusal(&response) {
            _ if response.status.is_success() => Ok(true),
            refusal if refusal.has_code(&["BucketAlreadyOwnedByYou"]) => Ok(false),
            refusal => Err(refusal.error_needing("bucket", Some("s3:CreateBucket"))),
        }
    }

    /// Reads the configuration of object lock.
    pub async fn bucket_lock(&self) -> Result<BucketLock, StoreError> {
        let s3 = self.bucket()?;
        let query = [("object-lock", "")];
        let response = s3.request(Method::GET, None, &query, &[], String::new()).await?;
        if response.status != StatusCode::OK {
            return match s3.refusal(&response) {
                refusal if refusal.is_unsupported() => Ok(BucketLock::Unsupported),
                refusal if refusal.is_about_lock() => Ok(BucketLock::Disabled),
                refusal => Err(refusal.error_needing("bucket", Some("s3:GetBucketObjectLockConfiguration"))),
            };
        }
        let invalid = |problem| error::invalid_response("bucket", "configuration of object lock", problem);
        let root = Element::parse(&response.body).map_err(invalid)?;
        let mut rules = root.children("Rule");
        let has_default = rules.any(|rule| rule.children("DefaultRetention").next().is_some());
        Ok(match root.value("ObjectLockEnabled") {
            Some("Enabled") if has_default => BucketLock::DefaultRetention,
            Some("Enabled") => BucketLock::Enabled,
            _ => BucketLock::Disabled,
        })
    }

    /// The policy of the bucket as JSON, if it has one.
    pub async fn bucket_policy(&self) -> Result<Option<Vec<u8>>, StoreError> {
        let (s3, query) = (self.bucket()?, [("policy", "")]);
        let response = s3.request(Method::GET, None, &query, &[], String::new()).await?;
        if response.status == StatusCode::OK {
            return Ok(Some(response.body));
        }
        match s3.refusal(&response) {
            refusal if refusal.has_code(&["NoSuchBucketPolicy"]) => Ok(None),
            refusal => Err(refusal.error_needing("policy", Some("s3:GetBucketPolicy"))),
        }
    }

    /// Replaces the policy of the bucket.
    pub async fn set_bucket_policy(&self, json: String) -> Result<(), StoreError> {
        let (s3, query) = (self.bucket()?, [("policy", "")]);
        let checksum = STANDARD.encode(Sha256::digest(&json));
        let headers = [
            ("x-amz-checksum-sha256", checksum.as_str()),
            ("x-amz-sdk-checksum-algorithm", "SHA256"),
        ];
        let response = s3.request(Method::PUT, None, &query, &headers, json).await?;
        if response.status.is_success() {
            return Ok(());
        }
        Err(s3
            .refusal(&response)
            .error_needing("policy", Some("s3:PutBucketPolicy")))
    }

    /// The client of an S3 store.
    pub(crate) fn bucket(&self) -> Result<&S3, StoreError> {
        self.s3().ok_or_else(|| StoreError::Invalid {
            what: "store".into(),
            problem: "a directory has neither object lock nor policies: use S3".into(),
        })
    }
}
