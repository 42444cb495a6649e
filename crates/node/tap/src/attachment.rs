//! Keeps the interfaces of a tap attached, and polls the capture daemon for their status.

#[cfg(test)]
mod tests;

use std::time::Duration;

use jiff::Timestamp;
use tokio::time::{sleep, timeout};
use trawl_api::StoreUse;
use trawl_control::{Attach, Attachment, AttachmentStatus, Client, ClientError};
use trawl_coverage::{DEFAULT_MAX_SILENCE, LinkMonitor, Problem};

/// A restarted daemon is not available at once.
const RESTART_DELAY: Duration = Duration::from_millis(200);
/// Describes a [`TapStatus`] without an attachment.
pub const DETACHED: &str = "trawl-captured has detached the interface; attaching it again";

/// The daemon's answer to a poll.
#[derive(Clone, Debug)]
pub struct TapStatus {
    pub daemon_started_ns: u64,
    /// `None` when the daemon does not have the tap. The next poll attaches it.
    pub attachment: Option<AttachmentStatus>,
}

/// A tap at the capture daemon. Its owner repeats [`Self::poll`], [`Self::link_problems`] and [`Self::pause`].
///
/// When it is dropped, the daemon keeps the interfaces and their history for a while, for the next process.
#[derive(Debug)]
pub struct Tap {
    daemon: Client,
    status_client: Client,
    request: Attach,
    /// Whether the daemon has an earlier version of the request.
    is_changed: bool,
    /// The daemon keeps the interfaces attached while this connection is open.
    connection: Option<Attachment>,
    link: LinkMonitor,
}

impl Tap {
    /// Sends nothing yet.
    pub fn new(daemon: Client, request: Attach, max_silence: Option<Duration>) -> Self {
        Self {
            status_client: daemon.clone(),
            daemon,
            request,
            is_changed: false,
            connection: None,
            link: LinkMonitor::new(max_silence.unwrap_or(DEFAULT_MAX_SILENCE)),
        }
    }

    /// Gives polls another timeout than attaching, which may take seconds on a healthy daemon.
    #[must_use]
    pub fn with_status_timeout(mut self, limit: Duration) -> Self {
        self.status_client = self.status_client.with_answer_timeout(limit);
        self
    }

    pub fn daemon(&self) -> &Client {
        &self.daemon
    }

    pub fn request(&self) -> &Attach {
        &self.request
    }

    pub fn is_attached(&self) -> bool {
        self.connection.is_some()
    }

    /// Takes effect with the next poll.
    pub fn set_flows_on_disk(&mut self, wanted: StoreUse) {
        let new = (Some(wanted != StoreUse::Off), wanted == StoreUse::Optional);
        self.is_changed |= (self.request.flows_on_disk, self.request.flows_on_disk_optional) != new;
        (self.request.flows_on_disk, self.request.flows_on_disk_optional) = new;
    }

    /// Continues the problems of the link that an earlier process has reported.
    pub fn resume(&mut self, earlier: &[Problem], last_packet: Option<Timestamp>) {
        self.link.resume(earlier, last_packet);
    }

    /// See [`LinkMonitor::note_alert`].
    pub fn note_alert(&mut self, time: Option<Timestamp>) {
        self.link.note_alert(time);
    }

    /// See [`LinkMonitor::note_external_suricata`].
    pub fn note_external_suricata(&mut self) {
        self.link.note_external_suricata();
    }

    /// Does nothing while the tap is attached with this request: the daemon itself reopens an interface that has a problem.
    ///
    /// # Errors
    /// The daemon refuses the request, or does not answer.
    pub async fn attach(&mut self) -> Result<(), ClientError> {
        if self.connection.is_none() || self.is_changed {
            self.connection = Some(self.daemon.attach(self.request.clone()).await?);
            self.is_changed = false;
        }
        Ok(())
    }

    /// Attaches the tap if necessary, and reads its status.
    ///
    /// # Errors
    /// The daemon refuses a request, or does not answer. The tap stays attached, so that a slow daemon keeps its history.
    pub async fn poll(&mut self) -> Result<TapStatus, ClientError> {
        self.attach().await?;
        let daemon = self.status_client.status().await?;
        let mut attachments = daemon.attachments.into_iter();
        let attachment = attachments.find(|other| other.tap.uid == self.request.tap.uid);
        if attachment.is_none() {
            self.connection = None;
        }
        Ok(TapStatus {
            daemon_started_ns: daemon.started_at_ns,
            attachment,
        })
    }

    /// Judges the link by this poll and the earlier ones.
    pub fn link_problems(&mut self, polled: &Result<TapStatus, ClientError>, now: Timestamp) -> Vec<Problem> {
        match polled {
            Ok(status) => self.link.observe(status.attachment.as_ref().ok_or(DETACHED), now),
            Err(error) => self
                .link
                .observe(Err(&trawl_api::clean(&error.to_string(), 400)), now),
        }
    }

    /// Waits for `interval`, or until the daemon closes the connection.
    pub async fn pause(&mut self, interval: Duration) {
        let Some(connection) = &mut self.connection else {
            return sleep(interval).await;
        };
        if let Ok(error) = timeout(interval, connection.closed()).await {
            tracing::warn!(%error, "trawl-captured closed the attachment");
            self.connection = None;
            sleep(RESTART_DELAY).await;
        }
    }

    /// Detaches the interfaces at once, which ends their captures and frees their history.
    pub async fn detach(self) {
        drop(self.connection);
        if let Err(error) = self.daemon.detach(self.request.tap).await {
            tracing::warn!(%error, "cannot detach the interface; trawl-captured detaches it after a timeout");
        }
    }
}
