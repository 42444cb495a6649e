//! HTTPS requests to the gateway and the store.

use std::time::Duration;

use axum::body::Bytes;
use http::HeaderMap;
use reqwest::{Certificate, Client, Proxy, Response, Url, redirect};

use crate::Failure;
use crate::connect::{Proxies, causes};

/// A read that takes longer interrupts the transfer.
pub const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Whom a request trusts, and how it leaves this machine.
#[derive(Clone)]
pub struct Https {
    /// `None`: those of this machine.
    pub authorities: Option<Vec<Certificate>>,
    /// Trusted beside them.
    pub more_authorities: Vec<Certificate>,
    pub proxies: Proxies,
}

impl Https {
    /// Sends a GET request, or with a `body` a POST, on a new connection, and follows no redirect. An error does not hold the URL.
    pub async fn send(&self, url: Url, headers: HeaderMap, body: Option<Bytes>) -> Result<Response, Failure> {
        let failed = |error| Failure::new(describe_error(error));
        let mut builder = Client::builder()
            .https_only(true)
            .redirect(redirect::Policy::none())
            .referer(false)
            .connect_timeout(Duration::from_secs(10))
            .read_timeout(READ_TIMEOUT)
            .tls_info(true)
            .user_agent(concat!("trawlctl/", env!("CARGO_PKG_VERSION")));
        let more = self.more_authorities.iter().cloned();
        builder = match &self.authorities {
            Some(authorities) => builder.tls_certs_only(more.chain(authorities.iter().cloned())),
            None => builder.tls_certs_merge(more),
        };
        // Otherwise reqwest looks at ALL_PROXY.
        if self.proxies.is_set() {
            let target = url
                .as_str()
                .parse()
                .map_err(|_| Failure::new("the URL is invalid"))?;
            builder = match self.proxies.for_url(&target)? {
                Some(proxy) => builder.proxy(Proxy::all(proxy).map_err(failed)?),
                None => builder.no_proxy(),
            };
        }
        let client = builder.build().map_err(failed)?;
        let request = match body {
            Some(body) => client.post(url).body(body),
            None => client.get(url),
        };
        request.headers(headers).send().await.map_err(failed)
    }
}

/// The error with its causes, without the URL: a presigned URL is a secret.
pub fn describe_error(error: reqwest::Error) -> String {
    causes(&error.without_url())
}
