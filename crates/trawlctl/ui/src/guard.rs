//! Authenticates requests by the cookie of the session, and rejects those of other sites.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};

use http::{HeaderMap, Uri, header};
use subtle::ConstantTimeEq;

use trawl_client::Failure;

const COOKIE: &str = "trawl-session";

/// The secrets of one run.
pub struct Session {
    port: u16,
    /// First segment of every page's path. Browsers send a cookie to all ports of a host, but only below its path, which
    /// another local server cannot guess.
    base_path: String,
    /// Where a link leads, below the base path.
    first_page: String,
    secret: String,
    /// Whether the link of [`Self::browser_link`] is yet to be used.
    awaits_browser: AtomicBool,
    cookie: String,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Access {
    /// The request comes from a link of this session, and gets the cookie.
    LogIn,
    Allow,
    Refuse(&'static str),
}

impl Session {
    pub fn new(port: u16, first_page: Option<String>) -> Result<Self, Failure> {
        let random = || {
            let mut bytes = [0; 16];
            getrandom::fill(&mut bytes).map_err(|error| {
                Failure::new(format!("cannot generate the secrets of the session: {error}"))
            })?;
            Ok::<_, Failure>(hex::encode(bytes))
        };
        Ok(Self {
            port,
            base_path: format!("/{}/", &random()?[..16]),
            first_page: first_page.unwrap_or_default(),
            secret: random()?,
            awaits_browser: AtomicBool::new(false),
            cookie: random()?,
        })
    }

    pub fn link(&self) -> String {
        format!("http://127.0.0.1:{}/?secret={}", self.port, self.secret)
    }

    /// A link for the command line of a browser, which all users of this machine can read. It has no secret, and admits
    /// one connection of this user.
    pub fn browser_link(&self) -> String {
        self.awaits_browser.store(true, Ordering::SeqCst);
        format!("http://127.0.0.1:{}/", self.port)
    }

    /// Revokes the link when the browser did not start. The user may then forward the port with SSH, and every forwarded
    /// connection counts as that user's.
    pub fn revoke_browser_link(&self) {
        self.awaits_browser.store(false, Ordering::SeqCst);
    }

    /// Where a browser goes once it has the cookie.
    pub fn first_page(&self) -> String {
        format!("{}{}", self.base_path, self.first_page)
    }

    /// The path below which all pages are, with a slash at both ends.
    pub fn base_path(&self) -> &str {
        &self.base_path
    }

    /// The value of `Set-Cookie`.
    pub fn set_cookie(&self) -> String {
        format!(
            "{COOKIE}={}; Path={}; HttpOnly; SameSite=Strict",
            self.cookie, self.base_path
        )
    }

    pub fn check(&self, uri: &Uri, headers: &HeaderMap, peer: SocketAddr) -> Access {
        let values = |name| {
            Vec::from_iter(
                headers
                    .get_all(name)
                    .iter()
                    .map(|value| value.to_str().unwrap_or_default()),
            )
        };
        // With DNS rebinding, a request arrives here under the attacker's name.
        let host = match values(header::HOST.as_str())[..] {
            [host] if self.is_own_host(host) && uri.authority().is_none_or(|named| named == host) => host,
            _ => return Access::Refuse("the Host header names another server"),
        };
        let is_foreign = values(header::ORIGIN.as_str()).iter().any(|origin| origin.strip_prefix("http://") != Some(host))
            // Images, scripts and links of other sites send no Origin. Another port of this host is "same-site".
            || values("sec-fetch-site").iter().any(|site| !["same-origin", "none"].contains(site));
        if is_foreign {
            return Access::Refuse("the request comes from another site");
        }
        if let Some(secret) = uri.query().and_then(|query| query.strip_prefix("secret=")) {
            return match is_equal(secret, &self.secret) {
                true => Access::LogIn,
                false => Access::Refuse("the secret of the link is wrong, or belongs to an earlier run"),
            };
        }
        if uri.path() == "/" && self.admit_browser(peer) {
            return Access::LogIn;
        }
        let cookies = values(header::COOKIE.as_str());
        let mut cookies = cookies
            .iter()
            .flat_map(|line| line.split(';'))
            .filter_map(|pair| pair.trim().split_once('='));
        match cookies.any(|(name, value)| name == COOKIE && is_equal(value, &self.cookie)) {
            true => Access::Allow,
            false => Access::Refuse("this browser has no session with this server"),
        }
    }

    fn admit_browser(&self, peer: SocketAddr) -> bool {
        self.awaits_browser.load(Ordering::SeqCst)
            && crate::peer::is_own_user(peer, self.port)
            && self.awaits_browser.swap(false, Ordering::SeqCst)
    }

    fn is_own_host(&self, host: &str) -> bool {
        let (name, port) = host.split_once(':').unwrap_or((host, "80"));
        ["127.0.0.1", "localhost"].contains(&name) && port == self.port.to_string()
    }
}

fn is_equal(given: &str, secret: &str) -> bool {
    given.as_bytes().ct_eq(secret.as_bytes()).into()
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn no_request_passes_without_a_secret(
            query in "(secret=)?[a-f0-9=&%]{0,40}",
            cookie in "((trawl-session)?[=; ]{0,2}[!-~\u{80}-\u{ff}]{0,34}){0,3}",
        ) {
            let session = Session::new(8750, None).expect("session");
            let headers = HeaderMap::from_iter([
                (header::HOST, HeaderValue::from_static("127.0.0.1:8750")),
                (header::COOKIE, HeaderValue::from_bytes(cookie.as_bytes()).expect("header")),
            ]);
            let uri = format!("{}?{query}", session.base_path()).parse().expect("URI");
            prop_assert!(matches!(session.check(&uri, &headers, ([127, 0, 0, 1], 1).into()), Access::Refuse(_)));
        }
    }
}
