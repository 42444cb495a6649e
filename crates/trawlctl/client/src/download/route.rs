//! The ways to the gateway: to its URL, and through the service proxy of the API server. On one machine, the sensor
//! takes its place.
//!
//! The API server authenticates the request and removes the user's credential before it passes the request on. So the
//! token for the gateway travels in a header of its own.

use std::fmt;

use axum::body::Bytes;
use futures::stream::try_unfold;
use futures::{StreamExt, TryStream};
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode, header};
use http_body_util::BodyExt;
use kube::client::Body;
use reqwest::{Response, Url};
use tokio::time::timeout;
use tower::BoxError;
use trawl_text::clean;
use trawl_ticket::AUTHORIZATION_HEADER;

use super::https::{Https, READ_TIMEOUT};
use super::response::{self, REQUEST_ID, TransferError};
use super::ticket::ROLE_HINT;
use super::token::Token;
use crate::Failure;
use crate::connect::{NoRetry, causes};

/// Scheme, Service and port, as the Role `trawl-download-tickets` names them.
const SERVICE: &str = "https:trawl-gateway:https";

pub enum Route {
    Direct {
        url: Url,
        https: Https,
        /// Whether the user named the URL. Then whatever answers there is taken for the gateway.
        is_from_flag: bool,
    },
    ApiServer {
        client: kube::Client,
        namespace: String,
    },
    Local(kube::Client),
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Direct { url, .. } => url.fmt(f),
            Self::ApiServer { .. } => f.write_str("the API server"),
            Self::Local(_) => f.write_str("the sensor of this machine"),
        }
    }
}

impl Route {
    /// The response of the gateway to a GET request, or with a body to a POST, whatever its status. `Err` when the gateway was not reached.
    pub async fn send(
        &self,
        path: &[&str],
        query: Option<&str>,
        (mut headers, body): (HeaderMap, Option<Bytes>),
        token: Option<&Token>,
    ) -> Result<Response, TransferError> {
        if let Some(token) = token {
            let mut value = HeaderValue::try_from(format!("Bearer {}", token.expose()))
                .map_err(|_| Failure::new("the token cannot be sent in a header"))?;
            value.set_sensitive(true);
            match self {
                Self::Direct { .. } => headers.insert(header::AUTHORIZATION, value),
                Self::ApiServer { .. } | Self::Local(_) => headers.insert(AUTHORIZATION_HEADER, value),
            };
        }
        match self {
            Self::Direct {
                url,
                https,
                is_from_flag,
            } => {
                let problem = match https.send(join(url, path, query), headers, body).await {
                    Ok(response) if *is_from_flag || is_from_gateway(&response) => return Ok(response),
                    Ok(response) => format!("it answers {}, and is not a Trawl gateway", response.status()),
                    Err(failure) => failure.to_string(),
                };
                let settings = match is_from_flag {
                    true => "--gateway and --gateway-ca",
                    false => "url and ca.crt in the ConfigMap trawl-gateway",
                };
                let failure = Failure::new(format!("the gateway cannot be reached at {url}: {problem}"))
                    .hint(format!(
                        "check {settings}, and that this machine may connect to it"
                    ));
                Err(TransferError::Retryable { failure, wait: None })
            }
            Self::ApiServer { client, namespace } => {
                let proxy = ["api", "v1", "namespaces", namespace, "services", SERVICE, "proxy"];
                through_api_server(client, &[&proxy, path].concat(), query, headers, body).await
            }
            Self::Local(client) => {
                let response = send(client, path, query, headers, body).await?;
                if response.status().is_success() {
                    return Ok(response);
                }
                Err(Failure::new(status_message(response).await).into())
            }
        }
    }
}

/// The gateway names each request by 16 hex digits and a counter. Servers on the way to it may add a name of another form.
fn is_from_gateway(response: &Response) -> bool {
    response.headers().get_all(REQUEST_ID).iter().any(|id| {
        let parts = id.to_str().unwrap_or_default().split_once('-');
        parts
            .is_some_and(|(process, counter)| process.len() == 16 && u64::from_str_radix(counter, 16).is_ok())
    })
}

/// Appends `path` to `base`, each part escaped into one segment.
fn join(base: &Url, path: &[&str], query: Option<&str>) -> Url {
    let mut url = base.clone();
    if let Ok(mut segments) = url.path_segments_mut() {
        segments.pop_if_empty().extend(path);
    }
    url.set_query(query);
    url
}

async fn send(
    client: &kube::Client,
    path: &[&str],
    query: Option<&str>,
    headers: HeaderMap,
    body: Option<Bytes>,
) -> Result<Response, TransferError> {
    // The client adds the address of the API server.
    const ORIGIN: &str = "https://kubernetes";
    let url = join(&Url::parse(ORIGIN).expect("a URL"), path, query);
    let request = Request::builder().method(if body.is_some() { Method::POST } else { Method::GET });
    let request = request.uri(&url.as_str()[ORIGIN.len()..]).extension(NoRetry);
    let mut request = request
        .body(body.map_or_else(Body::empty, Body::from))
        .map_err(|error| Failure::new(format!("cannot make a request: {error}")))?;
    *request.headers_mut() = headers;
    let response = match timeout(READ_TIMEOUT, client.send(request)).await {
        Ok(Ok(response)) => response,
        Ok(Err(error)) => return Err(not_reached(None, &causes(&error), None)),
        Err(_) => return Err(not_reached(None, "timed out", None)),
    };
    Ok(Response::from(
        response.map(|body| reqwest::Body::wrap_stream(with_read_timeout(body))),
    ))
}

async fn through_api_server(
    client: &kube::Client,
    path: &[&str],
    query: Option<&str>,
    headers: HeaderMap,
    body: Option<Bytes>,
) -> Result<Response, TransferError> {
    let response = send(client, path, query, headers, body).await?;
    if is_from_gateway(&response) {
        return Ok(response);
    }
    let (status, wait) = (response.status(), response::retry_after(&response));
    Err(not_reached(Some(status), &status_message(response).await, wait))
}

/// The message in a `Status` of Kubernetes.
async fn status_message(response: Response) -> String {
    let status = response.status();
    let body = response::error_body(response).await.unwrap_or_default();
    let body: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
    body["message"]
        .as_str()
        .map_or_else(|| status.to_string(), |text| clean(text, 512))
}

fn not_reached(
    status: Option<StatusCode>,
    problem: &str,
    wait: Option<std::time::Duration>,
) -> TransferError {
    let failure = Failure::new(format!(
        "the gateway cannot be reached through the API server: {problem}"
    ));
    let hint = match status.map(|status| status.as_u16()) {
        Some(401) => "the API server did not accept your credentials; check the kubeconfig",
        Some(403) => {
            let hint = format!("{ROLE_HINT}; until then give --gateway URL and --gateway-ca FILE");
            return failure.missing_role().hint(hint).into();
        }
        Some(404) => "check that Trawl is installed in this namespace, or choose another with -n NAME",
        _ => {
            // Kubernetes 1.37 says "no endpoints" also of a missing Service, which most users may not look up.
            let hint = if problem.starts_with("no endpoints") {
                "check that Trawl is installed in this namespace (-n NAME), and that its gateway is ready"
            } else {
                "check that the gateway is ready, and that the API server may connect to port 8443 of its pods; \
                 or give --gateway URL and --gateway-ca FILE"
            };
            return TransferError::Retryable {
                failure: failure.hint(hint),
                wait,
            };
        }
    };
    failure.hint(hint).into()
}

/// The client of the API server has no such timeout, because a watch may be silent.
fn with_read_timeout(body: Body) -> impl TryStream<Ok = Bytes, Error = BoxError> {
    try_unfold(body.into_data_stream(), async |mut chunks| {
        let chunk = timeout(READ_TIMEOUT, chunks.next()).await?.transpose()?;
        Ok(chunk.map(|chunk| (chunk, chunks)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_id_of_an_ingress_does_not_pass_for_the_gateway() {
        for (id, expected) in [
            ("0123456789abcdef-0000002a", true),
            ("0123456789abcdef0123456789abcdef", false),
            ("01234567-89ab-cdef-0123-456789abcdef", false),
        ] {
            let response = http::Response::builder().header(REQUEST_ID, id).body("");
            assert_eq!(
                is_from_gateway(&response.expect("response").into()),
                expected,
                "{id}"
            );
        }
    }

    #[test]
    fn names_are_escaped_into_one_path_segment_each() {
        let base = Url::parse("https://g/trawl/").expect("base");
        let url = join(&base, &["capturejobs", "a/../b?c", "download"], None);
        assert_eq!(
            url.as_str(),
            "https://g/trawl/capturejobs/a%2F..%2Fb%3Fc/download"
        );
    }

    #[test]
    fn only_a_denial_is_a_missing_role() {
        for code in [401, 403, 404, 503] {
            let error = not_reached(StatusCode::from_u16(code).ok(), "any words", None);
            assert_eq!(error.failure().is_missing_role(), code == 403);
        }
    }
}
