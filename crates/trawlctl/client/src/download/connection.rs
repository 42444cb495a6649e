//! Sends a request to the gateway with a credential, on a route that works from this machine.

use std::sync::atomic::{AtomicBool, Ordering};

use axum::body::Bytes;
use http::HeaderMap;
use reqwest::Response;

use super::credentials::Credentials;
use super::endpoint::Routes;
use super::response::TransferError;
use super::route::Route;

/// Kept for the whole process, so that the pages do not wait for an unreachable URL at each search.
static PREFERS_SECOND_ROUTE: AtomicBool = AtomicBool::new(false);

/// What a request asks for.
#[derive(Clone, Default)]
pub struct Target {
    /// The segments after the namespace.
    pub path: Vec<String>,
    pub query: Option<String>,
    pub headers: HeaderMap,
    /// The JSON of a POST request. Without it, the request is a GET.
    pub body: Option<Bytes>,
}

pub struct Connection<'a> {
    pub routes: Routes,
    pub namespace: String,
    pub credentials: Credentials<'a>,
}

impl Connection<'_> {
    /// Tries the route that worked last, and then the other one. `note` gets the errors that are not returned.
    pub async fn send(
        &self,
        target: impl Fn(&Route) -> Target,
        mut note: impl FnMut(&str),
    ) -> Result<Response, TransferError> {
        let Routes { first, second, .. } = &self.routes;
        let Some(second) = second else {
            return self.send_on(first, &target).await?;
        };
        let prefers_second = PREFERS_SECOND_ROUTE.load(Ordering::Relaxed);
        let (preferred, other) = match prefers_second {
            true => (second, first),
            false => (first, second),
        };
        let error = match self.send_on(preferred, &target).await? {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        note(&format!("{}; trying {other}", error.failure()));
        match self.send_on(other, &target).await? {
            Ok(response) => {
                PREFERS_SECOND_ROUTE.store(!prefers_second, Ordering::Relaxed);
                Ok(response)
            }
            // A route that is refused for good must not end the retries on the other one.
            Err(TransferError::Final(refusal)) => {
                note(&refusal.to_string());
                Err(error)
            }
            Err(error) => Err(error),
        }
    }

    /// The outer error is that of the token, the inner one that of the route.
    async fn send_on(
        &self,
        route: &Route,
        target: &impl Fn(&Route) -> Target,
    ) -> Result<Result<Response, TransferError>, TransferError> {
        let token = match route {
            Route::Local(_) => None,
            _ => Some(self.credentials.token().await?),
        };
        let Target {
            path,
            query,
            headers,
            body,
        } = target(route);
        let mut segments = vec!["api", "v1", "namespaces", &self.namespace];
        segments.extend(path.iter().map(String::as_str));
        Ok(route
            .send(&segments, query.as_deref(), (headers, body), token.as_ref())
            .await)
    }
}
