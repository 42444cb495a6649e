//! HTTPS clients for the gateway and the store.

use std::time::Duration;

use reqwest::{Certificate, Client, redirect};

use super::endpoint::Endpoint;
use crate::Failure;
use crate::connect::causes;

/// A read that takes longer interrupts the transfer.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// A client for HTTPS only, which trusts the endpoint's authorities and follows no redirect.
pub fn client(endpoint: &Endpoint) -> Result<Client, Failure> {
    client_trusting(endpoint.authorities.as_deref())
}

/// The same with these authorities, or those of this machine.
pub fn client_trusting(authorities: Option<&[Certificate]>) -> Result<Client, Failure> {
    let mut builder = Client::builder()
        .https_only(true)
        .redirect(redirect::Policy::none())
        .referer(false)
        .connect_timeout(Duration::from_secs(10))
        .read_timeout(READ_TIMEOUT)
        .tls_info(true)
        .user_agent(concat!("trawlctl/", env!("CARGO_PKG_VERSION")));
    if let Some(authorities) = authorities {
        builder = builder.tls_certs_only(authorities.iter().cloned());
    }
    builder.build().map_err(|error| {
        Failure::usage(format!(
            "--gateway-ca: the authorities cannot be used: {}",
            causes(&error.without_url())
        ))
    })
}

/// The error with its causes, without the URL: a presigned URL is a secret.
pub fn describe_error(error: reqwest::Error) -> String {
    causes(&error.without_url())
}
