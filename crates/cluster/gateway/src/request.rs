//! The path and the headers of a request, parsed into types that are always valid.

use http::{HeaderMap, header};
use trawl_config::names::{is_dns_label, is_dns_subdomain};
use trawl_ticket::AUTHORIZATION_HEADER;

use crate::error::{ApiError, ErrorCode};

/// An object of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Part {
    Capture,
    Manifest,
    Annex,
}

impl Part {
    pub const ALL: [Self; 3] = [Self::Capture, Self::Manifest, Self::Annex];

    /// The last segment of its path.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Capture => "download",
            Self::Manifest => "manifest",
            Self::Annex => "annex",
        }
    }
}

/// What a request needs a permission for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access<'a> {
    Download(&'a Target),
    /// What the download of an unverified file needs in addition.
    Unverified(&'a Target),
    Search {
        namespace: &'a str,
    },
    /// A hunt with rules. Its ticket and its rate limit are those of a search.
    Hunt {
        namespace: &'a str,
    },
}

/// Checks that `namespace` is the served one.
pub fn check_namespace(served: &str, namespace: &str) -> Result<(), ApiError> {
    let message = match namespace {
        _ if !is_dns_label(namespace) => {
            "namespace: not a Kubernetes namespace name (lower-case letters, digits, '-', at most 63)"
        }
        _ if namespace != served => {
            "namespace: not served by this gateway; use the namespace in which Trawl is installed"
        }
        _ => return Ok(()),
    };
    Err(ApiError::new(ErrorCode::BadRequest, message))
}

/// The artifact that a valid path names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    namespace: String,
    name: String,
    part: Part,
    accepts_partial: bool,
    wants_unverified: bool,
    wants_stream: bool,
}

impl Target {
    /// Checks both names, and that `namespace` is the served one.
    pub fn parse(served: &str, namespace: &str, name: &str, part: Part) -> Result<Self, ApiError> {
        check_namespace(served, namespace)?;
        if !is_dns_subdomain(name) {
            let message =
                "name: not a Kubernetes object name (lower-case letters, digits, '-', '.', at most 253)";
            return Err(ApiError::new(ErrorCode::BadRequest, message));
        }
        Ok(Self {
            namespace: namespace.into(),
            name: name.into(),
            part,
            accepts_partial: false,
            wants_unverified: false,
            wants_stream: false,
        })
    }

    /// Reads the query. `partial=true` asks for the verified part of a failed capture, `unverified=true` for a file that has
    /// failed its verification, and `stream=true` for the bytes in place of a link to the store. Other parameters are ignored.
    #[must_use]
    pub fn with_query(self, query: Option<&str>) -> Self {
        let has = |wanted| query.is_some_and(|query| query.split('&').any(|pair| pair == wanted));
        Self {
            accepts_partial: has("partial=true"),
            wants_unverified: has("unverified=true"),
            // The store's response would not mark the file as unverified.
            wants_stream: has("stream=true") || has("unverified=true"),
            ..self
        }
    }

    pub fn wants_stream(&self) -> bool {
        self.wants_stream
    }

    pub fn wants_unverified(&self) -> bool {
        self.wants_unverified
    }

    pub fn accepts_partial(&self) -> bool {
        self.accepts_partial
    }

    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn part(&self) -> Part {
        self.part
    }
}

/// Longest bearer token that is reviewed, in bytes.
const MAX_TOKEN_BYTES: usize = 16 * 1024;

/// A bearer token. It has no `Display`, and `Debug` does not show it.
pub struct BearerToken(String);

impl BearerToken {
    /// Reads the one `X-Trawl-Authorization: Bearer` header, or else the one `Authorization: Bearer` header.
    pub fn from_headers(headers: &HeaderMap) -> Result<Self, ApiError> {
        let no = || {
            ApiError::new(
                ErrorCode::Unauthenticated,
                "a bearer token is required: a download ticket, or a token for the audience trawl-artifact-gateway",
            )
        };
        let mut values = match headers.contains_key(AUTHORIZATION_HEADER) {
            true => headers.get_all(AUTHORIZATION_HEADER).iter(),
            false => headers.get_all(header::AUTHORIZATION).iter(),
        };
        let (Some(value), None) = (values.next(), values.next()) else {
            return Err(no());
        };
        let text = value.to_str().map_err(|_| no())?;
        let (scheme, token) = text.split_once(' ').ok_or_else(no)?;
        let token = token.trim();
        let printable = token.bytes().all(|b| b.is_ascii_graphic());
        if !scheme.eq_ignore_ascii_case("bearer")
            || token.is_empty()
            || token.len() > MAX_TOKEN_BYTES
            || !printable
        {
            return Err(no());
        }
        Ok(Self(token.into()))
    }

    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl std::fmt::Debug for BearerToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("BearerToken(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_need_valid_names_in_the_served_namespace() {
        let check = |ns: &str, name: &str| Target::parse("trawl-system", ns, name, Part::Capture).is_ok();
        assert!(check("trawl-system", "manual-abc12"));
        assert!(check("trawl-system", "a.b-c.9"));
        let long = "a".repeat(254);
        for name in [
            "", "..", "a/b", "A", "a..b", "-a", "a-", "a_b", "a\u{e9}", "%2e", &long,
        ] {
            assert!(!check("trawl-system", name), "{name:?}");
        }
        for namespace in ["", "kube-system", "trawl.system", "Trawl-system"] {
            assert!(!check(namespace, "a"), "{namespace:?}");
        }
    }

    #[test]
    fn a_token_needs_exactly_one_bearer_header() {
        let read = |values: &[&str]| {
            let mut headers = HeaderMap::new();
            for value in values {
                headers.append(header::AUTHORIZATION, value.parse().expect("header"));
            }
            BearerToken::from_headers(&headers)
                .map(|t| t.expose().to_owned())
                .ok()
        };
        assert_eq!(read(&["Bearer abc.def"]).as_deref(), Some("abc.def"));
        assert_eq!(read(&["bearer abc"]).as_deref(), Some("abc"));
        let long = format!("Bearer {}", "a".repeat(MAX_TOKEN_BYTES + 1));
        for values in [
            &[][..],
            &["Basic abc"],
            &["Bearer"],
            &["Bearer "],
            &["Bearer a b"],
            &["Bearer a", "Bearer b"],
            &[&long],
        ] {
            assert_eq!(read(values), None, "{values:?}");
        }
    }

    #[test]
    fn authorization_is_ignored_beside_the_header_of_trawl() {
        for (own, expected) in [("Bearer ticket", Some("ticket")), ("ticket", None)] {
            let mut headers = HeaderMap::new();
            headers.insert(header::AUTHORIZATION, "Bearer other".parse().expect("header"));
            headers.insert(AUTHORIZATION_HEADER, own.parse().expect("header"));
            let token = BearerToken::from_headers(&headers).ok();
            assert_eq!(token.as_ref().map(BearerToken::expose), expected);
        }
    }

    #[test]
    fn debug_output_hides_the_token() {
        let mut headers = HeaderMap::new();
        headers.insert(header::AUTHORIZATION, "Bearer hush".parse().expect("header"));
        let token = BearerToken::from_headers(&headers).expect("token");
        assert!(!format!("{token:?}").contains("hush"));
    }
}
