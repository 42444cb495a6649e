//! One request to a receiver. Errors contain nothing of its URL, its token or the body of its response, which may echo both.

use std::collections::HashMap;
use std::error::Error;
use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use jiff::Timestamp;
use parking_lot::Mutex;
use reqwest::header::RETRY_AFTER;
use reqwest::{Certificate, Proxy, Url};
use serde_json::Value;
use trawl_config::notifications::{MessageFormat, NotificationReceiver, Notifications};

use crate::message::line;
use crate::{Message, Rejection, format};

const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_RETRY_AFTER: Duration = Duration::from_secs(600);
const ALERTS_PATH: &str = "/api/v2/alerts";

pub struct Client {
    pub(crate) config: Notifications,
    /// The name of the installation, unless the configuration has one.
    default_name: String,
    /// The namespace of a cluster's installation.
    pub namespace: Option<String>,
    /// Has a file for each secret that the configuration lacks. It is read for each request, so secrets can be rotated.
    secret_directory: Option<PathBuf>,
    /// By the name of the receiver, and whether its URL has TLS. One that got no response is not kept, so that the next
    /// attempt finds a newly installed CA.
    http_clients: Mutex<HashMap<(String, bool), reqwest::Client>>,
}

fn rejection(cause: impl AsRef<str>) -> Rejection {
    Rejection {
        cause: line(cause.as_ref()),
        ..Rejection::default()
    }
}

impl Client {
    pub fn new(config: Notifications, default_name: String, secret_directory: Option<PathBuf>) -> Self {
        Self {
            config,
            default_name,
            namespace: None,
            secret_directory,
            http_clients: Mutex::default(),
        }
    }

    /// Sends a test message to each receiver, and prints the results.
    ///
    /// # Errors
    /// There is no receiver, or one has not accepted the message.
    pub async fn test(&self) -> anyhow::Result<()> {
        let (receivers, now) = (&self.config.receivers, Timestamp::now());
        anyhow::ensure!(!receivers.is_empty(), "notifications.receivers is empty");
        let mut failed = 0;
        for receiver in receivers {
            let result = self
                .post(receiver, self.body(receiver, &Message::test(now), false, now))
                .await;
            failed += usize::from(result.is_err());
            let outcome = result.map_or_else(
                |rejection| format!("failed: {}", rejection.cause),
                |()| "delivered".into(),
            );
            let _ = writeln!(std::io::stdout(), "{}: {outcome}", receiver.name);
        }
        anyhow::ensure!(
            failed == 0,
            "{failed} of {} receivers did not get the message",
            receivers.len()
        );
        Ok(())
    }

    pub(crate) fn installation(&self) -> &str {
        self.config.installation.as_ref().unwrap_or(&self.default_name)
    }

    pub(crate) fn body(
        &self,
        receiver: &NotificationReceiver,
        message: &Message,
        is_delayed: bool,
        now: Timestamp,
    ) -> Value {
        match receiver.format {
            MessageFormat::Json => format::webhook(message, self.installation()),
            MessageFormat::Slack => format::slack(message, self.installation()),
            MessageFormat::Teams => format::teams(message, self.installation()),
            MessageFormat::Alertmanager => {
                let alerts = format::alerts(message, self.installation(), is_delayed, now);
                format::for_receiver(alerts, receiver, self.namespace.as_deref())
            }
        }
    }

    pub(crate) async fn post(&self, receiver: &NotificationReceiver, body: Value) -> Result<(), Rejection> {
        let url = self.url(receiver)?;
        let failed = |error| explain(error, &url);
        let has_tls = url.scheme() == "https";
        let cache_key = (receiver.name.clone(), has_tls);
        let cached = self.http_clients.lock().remove(&cache_key);
        let http = if let Some(http) = cached {
            http
        } else {
            // Loading the public CAs reads files.
            let settings = receiver.clone();
            let built = tokio::task::spawn_blocking(move || http_client(&settings, has_tls)).await;
            built
                .map_err(|_| rejection("the request was cancelled"))?
                .map_err(failed)?
        };
        let mut request = http.post(url.clone()).json(&body);
        if let Some(key) = &receiver.token_secret {
            if !url.username().is_empty() || url.password().is_some() {
                return Err(rejection(
                    "the URL has a user or password, and tokenSecret is set; remove one of them",
                ));
            }
            request = request.bearer_auth(self.secret(key)?);
        }
        let response = request.send().await.map_err(failed)?;
        self.http_clients.lock().insert(cache_key, http);
        let status = response.status();
        if status.is_success() {
            return Ok(());
        }
        let seconds = response
            .headers()
            .get(RETRY_AFTER)
            .and_then(|value| value.to_str().ok()?.parse().ok());
        let hint = if status.is_redirection() {
            "; redirects are not followed"
        } else {
            ""
        };
        Err(Rejection {
            cause: format!("HTTP {status}{hint}"),
            is_refusal: matches!(status.as_u16(), 400 | 413 | 422),
            retry_after: Duration::from_secs(seconds.unwrap_or(0)).min(MAX_RETRY_AFTER),
        })
    }

    fn url(&self, receiver: &NotificationReceiver) -> Result<Url, Rejection> {
        let text = match &receiver.url_secret {
            Some(key) => self.secret(key)?,
            None => receiver.url.clone().unwrap_or_default(),
        };
        let url = Url::parse(&text)
            .ok()
            .filter(|url| matches!(url.scheme(), "http" | "https"));
        let mut url = url.ok_or_else(|| rejection("the URL is not a valid HTTP or HTTPS URL"))?;
        if receiver.format == MessageFormat::Alertmanager {
            let prefix = url.path().trim_end_matches('/').trim_end_matches(ALERTS_PATH);
            url.set_path(&format!("{prefix}{ALERTS_PATH}"));
        }
        Ok(url)
    }

    fn secret(&self, key: &str) -> Result<String, Rejection> {
        let inline = self.config.secrets.get(key).map(|secret| secret.0.clone());
        let text = inline.or_else(|| std::fs::read_to_string(self.secret_directory.as_ref()?.join(key)).ok());
        match text.as_deref().map(str::trim) {
            None | Some("") => Err(rejection(format!("the secret {key} is missing or empty"))),
            Some(text) if text.contains(char::is_control) => {
                Err(rejection(format!("the secret {key} must be one line")))
            }
            Some(text) => Ok(text.into()),
        }
    }
}

fn http_client(receiver: &NotificationReceiver, has_tls: bool) -> reqwest::Result<reqwest::Client> {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let mut builder = reqwest::Client::builder()
        .user_agent(concat!("trawl/", env!("CARGO_PKG_VERSION")))
        .timeout(TIMEOUT)
        // Messages are rare, and an idle connection may be dead by the next one.
        .pool_max_idle_per_host(0)
        .redirect(reqwest::redirect::Policy::none())
        .no_proxy();
    if let Some(proxy) = &receiver.proxy {
        builder = builder.proxy(Proxy::all(proxy)?);
    }
    match &receiver.ca_pem {
        Some(pem) => builder.tls_certs_only(Certificate::from_pem_bundle(pem.as_bytes())?),
        None if has_tls => builder,
        None => builder.tls_certs_only([]),
    }
    .build()
}

fn explain(error: reqwest::Error, url: &Url) -> Rejection {
    if error.is_timeout() {
        return rejection(format!("timed out after {TIMEOUT:?}"));
    }
    let error = error.without_url();
    let causes = std::iter::successors(Some(&error as &dyn Error), |&error| error.source());
    let cause = causes.last().map(ToString::to_string).unwrap_or_default();
    let context = if error.is_builder() {
        "cannot use the CAs or the proxy: "
    } else {
        ""
    };
    // TLS errors quote the host, which is the secret part of some URLs.
    rejection(
        context.to_owned()
            + &cause.replace(
                &format!("\"{}\"", url.host_str().unwrap_or_default()),
                "of the URL",
            ),
    )
}
