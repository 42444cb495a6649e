//! The hashes and URLs that reports on threats name.

use std::fmt;
use std::str::FromStr;

use super::{Name, ValueError, Word};
use crate::row::without_port;

/// The MD5, SHA-1 or SHA-256 hash of a file, in lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileHash(String);

impl FromStr for FileHash {
    type Err = ValueError;

    fn from_str(text: &str) -> Result<Self, ValueError> {
        let is_hash = matches!(text.len(), 32 | 40 | 64) && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_hash
            .then(|| Self(text.to_ascii_lowercase()))
            .ok_or(ValueError::Hash)
    }
}

impl fmt::Display for FileHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A host, the start of a path, or both. Records have no query, so that is dropped, and so is the port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Url {
    pub host: Option<Name>,
    pub path: Option<Word>,
    /// HTTPS hides its paths, so every TLS connection to the host matches too.
    pub is_https: bool,
}

impl FromStr for Url {
    type Err = ValueError;

    fn from_str(text: &str) -> Result<Self, ValueError> {
        let (scheme, rest) = text
            .split_once("://")
            .filter(|(scheme, _)| !scheme.contains(['/', '?']))
            .unwrap_or(("", text));
        let rest = rest.split(['?', '#', ';']).next().unwrap_or_default();
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let host = authority.rsplit('@').next().unwrap_or_default();
        let host = without_port(host.trim_end_matches('.'));
        // A search takes the start of a path.
        let path = trawl_text::clean(path, 256);
        if rest.is_empty() {
            return Err(ValueError::Url);
        }
        Ok(Self {
            host: (!authority.is_empty())
                .then(|| host.parse())
                .transpose()
                .or(Err(ValueError::Url))?,
            path: (!path.is_empty())
                .then(|| path.parse())
                .transpose()
                .or(Err(ValueError::Url))?,
            is_https: !authority.is_empty() && scheme.eq_ignore_ascii_case("https"),
        })
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_https { "https" } else { "http" };
        self.host
            .iter()
            .try_for_each(|host| write!(f, "{scheme}://{host}"))?;
        self.path.iter().try_for_each(|path| path.fmt(f))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_keeps_what_records_have_of_it() {
        for (typed, kept) in [
            (
                "HTTPS://user:pw@Evil.Example.:8443/Stage/2.bin?id=1#top",
                "https://evil.example/Stage/2.bin",
            ),
            ("evil.example", "http://evil.example"),
            ("/go/http://a", "/go/http://a"),
        ] {
            let url: Url = typed.parse().unwrap();
            assert_eq!(url.to_string(), kept);
            assert_eq!(kept.parse(), Ok(url));
        }
        for typed in ["", "http://", "?a=1", "http://:80/a"] {
            assert_eq!(typed.parse::<Url>(), Err(ValueError::Url), "{typed}");
        }
    }

    #[test]
    fn a_hash_is_whole_and_in_any_case() {
        assert_eq!(
            "AB".repeat(20).parse::<FileHash>().unwrap().to_string(),
            "ab".repeat(20)
        );
        assert_eq!("ab".repeat(31).parse::<FileHash>(), Err(ValueError::Hash));
        assert_eq!("\"".repeat(32).parse::<FileHash>(), Err(ValueError::Hash));
    }
}
