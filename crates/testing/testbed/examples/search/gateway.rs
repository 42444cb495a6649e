//! Asks a gateway as its users do: over TLS, with a token that the API server checks, and with a record in the ledger.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use reqwest::RequestBuilder;
use serde_json::Value;
use trawl_testbed::gateway::{Run, Site, TestEngine};

/// Stays below the burst that the gateway allows one user.
const REQUESTS_PER_USER: usize = 25;
/// Stays below the rate that it allows all users together.
const PAUSE: Duration = Duration::from_millis(20);

pub struct GatewayClient {
    site: Site,
    http: reqwest::Client,
    requests: usize,
    token: String,
}

impl GatewayClient {
    pub async fn of(engine: &TestEngine) -> Self {
        let site = Site::searching(Run::Library, Some(engine)).await;
        Self {
            http: site.http(),
            site,
            requests: 0,
            token: String::new(),
        }
    }

    /// `search` is the kind of a search with its parameters. Returns the answer and its time.
    pub async fn search(&mut self, search: &str) -> Result<(Value, Duration)> {
        self.send(self.http.get(self.url(&format!("search/{search}"))))
            .await
    }

    pub async fn hunt(&mut self, body: &Value) -> Result<(Value, Duration)> {
        let request = self.http.post(self.url("hunt/indicators"));
        self.send(
            request
                .header("content-type", "application/json")
                .body(body.to_string()),
        )
        .await
    }

    fn url(&self, path: &str) -> String {
        let Site {
            gateway, namespace, ..
        } = &self.site;
        format!("{}/api/v1/namespaces/{namespace}/{path}", gateway.url())
    }

    /// The answer is the last line of the response.
    async fn send(&mut self, request: RequestBuilder) -> Result<(Value, Duration)> {
        if self.requests.is_multiple_of(REQUESTS_PER_USER) {
            let name = format!("analyst-{}", self.requests);
            self.site.stranger(&name).await;
            self.site.may_search(&name).await;
            self.token = self.site.token(&name).await;
        }
        self.requests += 1;
        let request = request.bearer_auth(&self.token);
        tokio::time::sleep(PAUSE).await;
        let began = Instant::now();
        let response = request.timeout(Duration::from_secs(300)).send().await?;
        let (status, text) = (response.status(), response.text().await?);
        let elapsed = began.elapsed();
        ensure!(status.is_success(), "{status}: {text}");
        let last = text.lines().last().context("the response is empty")?;
        Ok((serde_json::from_str(last)?, elapsed))
    }

    pub async fn end(self) {
        self.site.end().await;
    }
}
