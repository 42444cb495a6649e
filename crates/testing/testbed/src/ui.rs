//! A running `trawlctl ui`, and a client that has opened its link.

use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use reqwest::{Client, Method, RequestBuilder, Response, Url, header, redirect};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Child;

/// Longer than a silent connection takes to be noticed.
const SHOWN_WITHIN: Duration = Duration::from_secs(90);

pub struct TestUi {
    pub child: Child,
    /// As printed, with the secret.
    pub link: Url,
    /// Of the first page.
    pub base_url: Url,
    /// The header `Set-Cookie`.
    pub set_cookie: String,
    client: Client,
}

/// The server-sent events of one page.
pub struct LivePage {
    response: Response,
    buffer: Vec<u8>,
}

impl TestUi {
    /// Runs `command`, which is `trawlctl ui` with its flags, until this is dropped.
    pub async fn start(command: Command) -> Result<Self> {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let mut child = tokio::process::Command::from(command)
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let mut lines = BufReader::new(child.stdout.take().context("no output")?).lines();
        let link: Url = lines.next_line().await?.context("no link")?.parse()?;
        let client = Client::builder()
            .no_proxy()
            .tls_certs_only([])
            .redirect(redirect::Policy::none())
            .build()?;
        let response = client.get(link.clone()).send().await?;
        let value =
            |name| Ok::<_, anyhow::Error>(response.headers().get(name).context("no login")?.to_str()?);
        let (base_url, set_cookie) = (
            link.join(value(header::LOCATION)?)?,
            value(header::SET_COOKIE)?.into(),
        );
        Ok(Self {
            child,
            link,
            base_url,
            set_cookie,
            client,
        })
    }

    /// The value of the header `Cookie`.
    pub fn cookie(&self) -> &str {
        self.set_cookie.split(';').next().unwrap_or_default()
    }

    pub fn request(&self, method: Method, page: &str) -> RequestBuilder {
        self.client
            .request(method, format!("{}{page}", self.base_url))
            .header(header::COOKIE, self.cookie())
    }

    pub async fn page(&self, page: &str) -> Result<String> {
        Ok(self.request(Method::GET, page).send().await?.text().await?)
    }

    pub async fn live(&self, page: &str) -> Result<LivePage> {
        let response = self
            .request(Method::GET, page)
            .header(header::ACCEPT, "text/event-stream")
            .send()
            .await?;
        Ok(LivePage {
            response: response.error_for_status()?,
            buffer: Vec::new(),
        })
    }

    /// Resident memory without the program's file, in KiB.
    pub fn memory(&self) -> Result<u64> {
        let status = std::fs::read_to_string(format!(
            "/proc/{}/status",
            self.child.id().context("it has ended")?
        ))?;
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix("RssAnon:"))
            .context("no RssAnon")?;
        Ok(line.trim().trim_end_matches(" kB").parse()?)
    }
}

impl LivePage {
    /// The next content.
    pub async fn next(&mut self) -> Result<String> {
        loop {
            if let Some(end) = self.buffer.windows(2).position(|pair| pair == b"\n\n") {
                let event = String::from_utf8(self.buffer.drain(..end + 2).collect())?;
                if event.starts_with("data:") {
                    return Ok(event);
                }
                continue;
            }
            self.buffer
                .extend(self.response.chunk().await?.context("the events have ended")?);
        }
    }

    /// Waits for a content with all of `present` and none of `absent`.
    pub async fn until(&mut self, present: &[&str], absent: &[&str]) -> Result<String> {
        let is_wanted = |text: &str| {
            present.iter().all(|words| text.contains(words))
                && !absent.iter().any(|words| text.contains(words))
        };
        let (mut last, deadline) = (String::new(), tokio::time::Instant::now() + SHOWN_WITHIN);
        while let Ok(content) = tokio::time::timeout_at(deadline, self.next()).await {
            last = content?;
            if is_wanted(&last) {
                break;
            }
        }
        ensure!(
            is_wanted(&last),
            "not shown: {present:?} without {absent:?}; last seen {last}"
        );
        Ok(last)
    }
}
