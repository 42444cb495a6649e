//! Gets the files of one capture, on a way that works from this machine.
//!
//! The way that worked is kept for the further requests. The manifest is fetched first, so a link that cannot be followed
//! is found out before the ledger records a download of the capture.

use std::sync::atomic::{AtomicBool, Ordering};

use http::{HeaderMap, HeaderValue, StatusCode, header};
use reqwest::{Response, Url};

use super::CaptureRef;
use super::connection::{Connection, Target};
use super::credentials::Credentials;
use super::endpoint::Routes;
use super::response::{self, GatewayResponse, TransferError};
use super::route::Route;
use crate::Failure;
use crate::progress::Progress;

/// The response of the gateway or the store that has the bytes, and what the gateway says about them.
pub struct Artifact {
    pub response: Response,
    pub sha256: Option<String>,
    pub has_annex: bool,
}

pub struct Gateway<'a> {
    connection: Connection<'a>,
    name: String,
    /// The parameter that asks for the file of a Failed capture.
    of_failed: Option<&'static str>,
    progress: &'a Progress,
    link_has_failed: AtomicBool,
}

impl<'a> Gateway<'a> {
    pub fn new(
        routes: Routes,
        capture: &CaptureRef<'_>,
        credentials: Credentials<'a>,
        progress: &'a Progress,
    ) -> Self {
        Self {
            connection: Connection {
                routes,
                namespace: capture.namespace.into(),
                credentials,
            },
            name: capture.name.into(),
            of_failed: capture.partial.then_some("partial=true"),
            progress,
            link_has_failed: AtomicBool::new(false),
        }
    }

    /// Asks for files that have failed their verification.
    pub fn unverified(self) -> Self {
        Self {
            of_failed: Some("unverified=true"),
            ..self
        }
    }

    /// Asks for the file `leaf` from the byte `from` on, and follows a link to the store. The token goes to the gateway alone.
    pub async fn get(&self, leaf: &str, from: u64) -> Result<Artifact, TransferError> {
        loop {
            let response = self.ask(leaf, from).await?;
            let has_annex = response.headers().contains_key("x-trawl-annex");
            let (response, sha256) = match response::read(response).await? {
                GatewayResponse::Body { response, sha256 } => (Ok(response), sha256),
                GatewayResponse::Redirect { url, sha256 } => (self.follow(url, from).await, sha256),
            };
            match response {
                Ok(response) => {
                    return Ok(Artifact {
                        response,
                        sha256,
                        has_annex,
                    });
                }
                // A gateway that answers with a link again would make this loop endless.
                Err(error) if self.link_has_failed.swap(true, Ordering::Relaxed) => return Err(error),
                Err(error) => {
                    let failure = error.failure();
                    self.progress
                        .note(&format!("{failure}; downloading through the gateway instead"));
                }
            }
        }
    }

    async fn follow(&self, link: Result<Url, Failure>, from: u64) -> Result<Response, TransferError> {
        let response = self.connection.routes.store.send(link?, range(from), None).await;
        let response = response
            .map_err(|failure| TransferError::retryable(format!("the store cannot be reached: {failure}")))?;
        // A bucket policy may allow requests from the network of the cluster only.
        if response.status() == StatusCode::FORBIDDEN {
            let failure = Failure::new(format!("the store answered {}", response.status()));
            return Err(failure
                .hint("try again; if the error persists, tell the administrator")
                .into());
        }
        Ok(response)
    }

    async fn ask(&self, leaf: &str, from: u64) -> Result<Response, TransferError> {
        let target = |route: &Route| {
            // Where the gateway is not exposed, the store seldom is.
            let stream =
                matches!(route, Route::ApiServer { .. }) || self.link_has_failed.load(Ordering::Relaxed);
            let query = Vec::from_iter(self.of_failed.into_iter().chain(stream.then_some("stream=true")));
            Target {
                path: ["capturejobs", &self.name, leaf].map(String::from).into(),
                query: (!query.is_empty()).then(|| query.join("&")),
                headers: range(from),
                body: None,
            }
        };
        self.connection
            .send(target, |text| self.progress.note(text))
            .await
    }
}

fn range(from: u64) -> HeaderMap {
    let value = HeaderValue::try_from(format!("bytes={from}-")).ok();
    HeaderMap::from_iter(value.filter(|_| from > 0).map(|value| (header::RANGE, value)))
}
