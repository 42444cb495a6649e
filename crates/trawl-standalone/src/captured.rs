//! Has captured attach the interface, and starts a daemon where none runs.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow, ensure};
use jiff::Timestamp;
use tokio::time::{sleep, timeout};
use trawl_config::pods::ObjectIdentity;
use trawl_control::{Attach, Attachment, AttachmentStatus, Client, DEFAULT_SOCKET, InterfaceSpec, Source};
use trawl_recorder::request::tap_identity;

use crate::archive_warnings::StatusWarnings;
use crate::directory::STATE;
use crate::own_daemon::{ARCHIVE, ArchivePaths, OwnDaemon, is_absent, wait_for_daemon};
use crate::{Args, PolicyNeeds};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const REACH_WARNING_INTERVAL: Duration = Duration::from_secs(600);

pub struct Captured {
    client: Client,
    request: Attach,
    attachment: Attachment,
    /// The longest of the armed policies.
    pre_trigger: Duration,
    warned_of_reach_at: Option<Instant>,
    /// `None` unless a policy archives flows.
    archive_warnings: Option<StatusWarnings>,
    daemon: Option<OwnDaemon>,
}

impl Captured {
    pub async fn attach(args: &Args, tap: &ObjectIdentity, needs: PolicyNeeds) -> anyhow::Result<Self> {
        let pre_trigger = needs.pre_trigger;
        let (first, additional) = args.interfaces.split_first().context("--interface is required")?;
        let (client, daemon) = find_or_start_daemon(args).await?;
        // The verdict of a capture must find the packets that the daemon has matched.
        trawl_filter::decode::configure_ports(&args.tunnel_ports);
        let interface = InterfaceSpec {
            interface: first.clone(),
            promiscuous: true,
        };
        let request = Attach {
            additional_interfaces: additional.to_vec(),
            history_bytes: args.history,
            history_ms: args.history_time.map(|time| time.as_millis() as u64),
            history_from_memory: true,
            ..Attach::new(
                tap_identity(tap),
                match args.mirror {
                    true => Source::MirrorInterface(interface),
                    false => Source::NodeInterface(interface),
                },
            )
        };
        let attachment = client
            .attach(request.clone())
            .await
            .with_context(|| format!("cannot attach {}", args.interfaces.join("+")))?;
        if args.history_time.is_some_and(|time| time < pre_trigger)
            && attachment.status().disk_history.is_none()
        {
            tracing::warn!(
                "--history-time is shorter than the preTrigger of a policy, {pre_trigger:?}; captures begin late until you raise it"
            );
        }
        Ok(Self {
            client,
            request,
            attachment,
            pre_trigger,
            warned_of_reach_at: None,
            archive_warnings: needs.archives_flows.then(StatusWarnings::default),
            daemon,
        })
    }

    pub fn socket(&self) -> &Path {
        self.client.socket()
    }

    /// `None` when the daemon runs separately.
    pub fn own_archive(&self) -> Option<ArchivePaths> {
        self.daemon.as_ref().map(|daemon| daemon.archive.clone())
    }

    /// Reports problems of the interface, and attaches it again when the daemon restarts. Returns when our own has ended.
    pub async fn supervise(&mut self) -> anyhow::Error {
        let mut reported = None;
        loop {
            let mut refusal = None;
            if timeout(CHECK_INTERVAL, self.attachment.closed()).await.is_ok() {
                if self.daemon.is_some() {
                    return anyhow!("trawl-captured has ended");
                }
                match self.client.attach(self.request.clone()).await {
                    Ok(attachment) => self.attachment = attachment,
                    Err(error) => {
                        refusal = Some(format!("{error}; retrying"));
                        sleep(CHECK_INTERVAL).await;
                    }
                }
            }
            let problem = refusal.or(self.check().await.err().map(|error| error.to_string()));
            match &problem {
                _ if problem == reported => {}
                Some(problem) if self.request.additional_interfaces.is_empty() => {
                    tracing::warn!(problem, "no packets arrive");
                }
                Some(problem) => tracing::warn!(problem, "packets are missing"),
                None => tracing::info!("the interface works again"),
            }
            reported = problem;
        }
    }

    async fn check(&mut self) -> anyhow::Result<()> {
        let mut attachments = self.client.status().await?.attachments.into_iter();
        let own = attachments
            .find(|other| other.tap == self.request.tap)
            .context("the interface is not attached; retrying")?;
        self.warn_of_short_reach(&own);
        if let Some(warnings) = &mut self.archive_warnings {
            for warning in warnings.update(own.archive.as_ref(), Instant::now()) {
                tracing::warn!("{warning}");
            }
        }
        own.problem.map_or(Ok(()), |problem| Err(anyhow!(problem)))?;
        ensure!(own.link_up, "the link is down");
        let is_taken = matches!(own.source, Source::MirrorInterface(_));
        ensure!(
            !is_taken || !own.feeds.is_empty(),
            "with --mirror, Suricata gets packets only from a feed; put its command after --"
        );
        Ok(())
    }

    fn warn_of_short_reach(&mut self, own: &AttachmentStatus) {
        let now_ns = Timestamp::now().as_nanosecond().try_into().unwrap_or_default();
        let reach = own.history_reach_ns(now_ns).map(Duration::from_nanos);
        if let Some(reach) = reach.filter(|reach| *reach < self.pre_trigger)
            && self
                .warned_of_reach_at
                .is_none_or(|at| at.elapsed() >= REACH_WARNING_INTERVAL)
        {
            self.warned_of_reach_at = Some(Instant::now());
            let is_limited_by_time = own
                .history
                .as_ref()
                .and_then(|history| history.max_age_ms)
                .is_some_and(|ms| reach >= Duration::from_millis(ms));
            let flag = if is_limited_by_time {
                "--history-time"
            } else {
                "--history"
            };
            tracing::warn!(
                "the history reaches {reach:.1?} back, and the preTrigger of a policy is {:?}; captures begin late until you raise {flag}",
                self.pre_trigger
            );
        }
    }

    /// Stops our own daemon. Another one keeps the history for a restart.
    pub async fn stop(self) {
        if let Some(daemon) = self.daemon {
            daemon.stop().await;
        }
    }
}

async fn find_or_start_daemon(args: &Args) -> anyhow::Result<(Client, Option<OwnDaemon>)> {
    let client = Client::new(args.socket.as_deref().unwrap_or(DEFAULT_SOCKET.as_ref()));
    let state = args.output.join(STATE);
    if args.socket.is_none() && is_absent(&client).await {
        ensure!(
            rustix::process::geteuid().is_root(),
            "no trawl-captured listens at {DEFAULT_SOCKET}; start it, or run this as root"
        );
        let daemon = OwnDaemon::start(&state, ArchivePaths::default(), &args.tunnel_ports).await?;
        return Ok((daemon.client.clone(), Some(daemon)));
    }
    if !args.tunnel_ports.is_empty() {
        tracing::warn!(
            "--tunnel-port does not change a trawl-captured that runs separately; start it with the same flag"
        );
    }
    if state.join(ARCHIVE).exists() {
        tracing::warn!(
            directory = %state.join(ARCHIVE).display(),
            "the archive of an earlier run is neither exported nor expired, unless it is the --archive-dir of a trawl-captured"
        );
    }
    wait_for_daemon(&client).await;
    Ok((client, None))
}
