//! Decides what an error response of S3 means.
//!
//! The status alone misleads: AWS sends both `RequestTimeout`, which passes, and `ExpiredToken`, which a new credential
//! cures, as 400. So the code in the body decides first. Sources: "List of error codes" in the Amazon S3 API reference, and
//! the codes that AWS's SDKs retry.

use std::fmt;

use http::{HeaderMap, StatusCode};

use crate::xml::Element;
use crate::{StoreError, error};

/// Codes after which the same request may succeed.
const TRANSIENT: [&str; 14] = [
    "BandwidthLimitExceeded",
    "InternalError",
    "KMS.ThrottlingException",
    "OperationAborted",
    "PriorRequestNotComplete",
    "RequestLimitExceeded",
    "RequestThrottled",
    "RequestTimeout",
    "RequestTimeoutException",
    "ServiceUnavailable",
    "SlowDown",
    "Throttling",
    "ThrottlingException",
    "TooManyRequestsException",
];
/// Codes of a body that was damaged in transit, which is worth a retry too.
const DAMAGED: [&str; 4] = [
    "BadDigest",
    "IncompleteBody",
    "XAmzContentChecksumMismatch",
    "XAmzContentSHA256Mismatch",
];
/// Codes of a temporary credential that must be renewed.
const EXPIRED: [&str; 3] = ["ExpiredToken", "InvalidToken", "TokenRefreshRequired"];
/// Codes of a credential that the server does not know.
const UNKNOWN: [&str; 2] = ["InvalidAccessKeyId", "SignatureDoesNotMatch"];

/// An error response. Of the server's text it keeps only the code and the region, and only if they are plain words.
#[derive(Clone, Debug)]
pub(crate) struct Refusal {
    pub(crate) status: StatusCode,
    code: Option<String>,
    /// The region of the bucket, if the request was signed for another one.
    region: Option<String>,
}

impl Refusal {
    pub(crate) fn new(status: StatusCode, headers: &HeaderMap, body: &[u8], signed_for: &str) -> Self {
        let error = Element::parse(body).ok().filter(|root| root.name == "Error");
        let value = |name| error.as_ref()?.value(name);
        let region = headers.get("x-amz-bucket-region").and_then(|v| v.to_str().ok());
        let region = region.or_else(|| value("Region"));
        Self {
            status,
            code: value("Code").and_then(plain_word),
            region: region.and_then(plain_word).filter(|region| region != signed_for),
        }
    }

    pub(crate) fn has_code(&self, codes: &[&str]) -> bool {
        self.code.as_deref().is_some_and(|code| codes.contains(&code))
    }

    pub(crate) fn is_unsupported(&self) -> bool {
        self.status == StatusCode::NOT_IMPLEMENTED || self.has_code(&["NotImplemented"])
    }

    pub(crate) fn is_expired(&self) -> bool {
        self.has_code(&EXPIRED)
    }

    /// Whether the credential itself is refused, whatever its permissions.
    pub(crate) fn is_unauthenticated(&self) -> bool {
        self.is_expired() || self.has_code(&UNKNOWN) || self.status == StatusCode::UNAUTHORIZED
    }

    pub(crate) fn is_denied(&self) -> bool {
        self.is_expired() || matches!(self.status.as_u16(), 401 | 403) || self.has_code(&["AccessDenied"])
    }

    /// Whether the object or upload does not exist, in a bucket that does.
    pub(crate) fn is_not_found(&self) -> bool {
        self.status == StatusCode::NOT_FOUND && !self.has_code(&["NoSuchBucket"])
    }

    /// Whether a request about a lock failed because the bucket or the object has none. Most servers say only
    /// `InvalidRequest` for a bucket.
    pub(crate) fn is_about_lock(&self) -> bool {
        self.is_unsupported()
            || self.has_code(&[
                "InvalidBucketState",
                "InvalidRequest",
                "NoSuchObjectLockConfiguration",
                "ObjectLockConfigurationNotFoundError",
            ])
    }

    pub(crate) fn is_transient(&self) -> bool {
        // AWS responds with 307 while the name of a new bucket spreads, and with 200 to a completion that fails later.
        let by_status = matches!(self.status.as_u16(), 200 | 307 | 408 | 429 | 500..);
        let is_final = self.is_unsupported() || self.is_denied() || self.has_code(&["PreconditionFailed"]);
        self.has_code(&TRANSIENT) || self.has_code(&DAMAGED) || (by_status && !is_final)
    }

    /// The error of a request for `what`, in which 404 means that the bucket is missing.
    pub(crate) fn error(&self, what: &str) -> StoreError {
        self.error_needing(what, None)
    }

    /// As [`Refusal::error`]; when the request is denied, the error names the permission that it needs.
    pub(crate) fn error_needing(&self, what: &str, permission: Option<&str>) -> StoreError {
        let invalid = |problem: &str| StoreError::Invalid {
            what: what.into(),
            problem: format!("{problem} ({self})"),
        };
        let unreachable = |problem| StoreError::Unreachable { problem };
        match self.status.as_u16() {
            _ if self.has_code(&["NoSuchBucket"]) => error::no_such_bucket(),
            _ if self.has_code(&DAMAGED) => unreachable(format!("the upload arrived damaged ({self})")),
            _ if self.is_transient() => unreachable(format!("the server returned {self}")),
            _ if self.is_denied() => StoreError::Denied {
                what: match permission.filter(|_| !self.is_expired()) {
                    Some(permission) => format!("{what} (needs {permission}; {self})"),
                    None => format!("{what} ({self})"),
                },
            },
            _ if self.is_unsupported() => invalid("the store does not support this operation"),
            status if status == 412 || self.has_code(&["PreconditionFailed"]) => {
                StoreError::AlreadyExists { key: what.into() }
            }
            404 => error::no_such_bucket(),
            407 => invalid("the proxy demands a password"),
            416 => invalid("the range begins beyond the end of the object"),
            300..400 => invalid("the store redirects the request: check endpoint and region"),
            _ => invalid("the store refuses the request"),
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HTTP {}", self.status.as_u16())?;
        if let Some(code) = &self.code {
            write!(f, " {code}")?;
        }
        match &self.region {
            Some(region) => write!(f, "; the bucket is in the region {region}"),
            None => Ok(()),
        }
    }
}

impl std::error::Error for Refusal {}

fn plain_word(text: &str) -> Option<String> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-".contains(&byte);
    ((1..=64).contains(&text.len()) && text.bytes().all(is_plain)).then(|| text.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(status: u16, body: &str) -> Refusal {
        let status = StatusCode::from_u16(status).unwrap();
        Refusal::new(status, &HeaderMap::new(), body.as_bytes(), "here")
    }

    #[test]
    fn shows_only_plain_codes_and_other_regions() {
        for (inner, shown) in [
            ("<Code>A</Code><Region>here</Region>", "HTTP 400 A"),
            ("<Code>a b</Code><Region>\u{1b}[2J</Region>", "HTTP 400"),
            (
                "<Region>there</Region>",
                "HTTP 400; the bucket is in the region there",
            ),
        ] {
            assert_eq!(
                refusal(400, &format!("<Error>{inner}</Error>")).to_string(),
                shown
            );
        }
    }

    #[test]
    fn error_inside_a_200_is_decided_by_its_code() {
        let error = |code| refusal(200, &crate::test_server::error(code)).error("a");
        assert!(error("InternalError").is_retryable() && error("Unheard").is_retryable());
        assert!(matches!(
            error("PreconditionFailed"),
            StoreError::AlreadyExists { .. }
        ));
        assert!(matches!(error("ExpiredToken"), StoreError::Denied { .. }));
    }
}
