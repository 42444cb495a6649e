//! Breaks the requests that create CaptureJobs, and counts requests.

use std::collections::VecDeque;
use std::sync::Arc;

use axum::http::{Method, Request};
use kube::Client;
use kube::client::Body;
use parking_lot::Mutex;

/// What happens to one request.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
    /// The connection breaks before the API server has the request.
    LoseRequest,
    /// The connection breaks after the API server has created the job.
    LoseAnswer,
    /// The API server never gets the request, and the connection stays open.
    StallRequest,
    /// The API server creates the job, and its answer never arrives.
    StallAnswer,
}

#[derive(Debug, Default)]
pub struct Creates {
    pub attempts: usize,
    /// One for each of the next attempts.
    pub faults: VecDeque<Fault>,
    /// Method and URI of the requests of all kinds.
    pub requests: Vec<String>,
}

/// The same client, whose attempts to create a CaptureJob pass through `creates`.
pub fn intercept(client: Client, creates: Arc<Mutex<Creates>>) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = tower::service_fn(move |request: Request<Body>| {
        creates
            .lock()
            .requests
            .push(format!("{} {}", request.method(), request.uri()));
        let mut fault = None;
        if request.method() == Method::POST && request.uri().path().ends_with("/capturejobs") {
            let mut creates = creates.lock();
            creates.attempts += 1;
            fault = creates.faults.pop_front();
        }
        let client = client.clone();
        async move {
            let Some(fault) = fault else {
                return Ok::<_, tower::BoxError>(client.send(request).await?);
            };
            if matches!(fault, Fault::LoseAnswer | Fault::StallAnswer) {
                client.send(request).await?;
            }
            match fault {
                Fault::LoseRequest | Fault::LoseAnswer => Err("connection reset".into()),
                Fault::StallRequest | Fault::StallAnswer => std::future::pending().await,
            }
        }
    });
    Client::new(service, namespace)
}
