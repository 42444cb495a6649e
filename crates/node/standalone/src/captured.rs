//! Has captured attach the interface, and starts a daemon where none runs.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow, ensure};
use jiff::Timestamp;
use tokio::sync::watch;
use trawl_analyzer::managed::Link;
use trawl_api::StoreUse;
use trawl_config::pods::ObjectIdentity;
use trawl_control::{
    Attach, AttachmentStatus, CaptureReserve, Client, DEFAULT_SOCKET, InterfaceSpec, Source,
};
use trawl_coverage::{Kind, Problem, storage};
use trawl_recorder::request::tap_identity;
use trawl_tap::Tap;

use crate::Args;
use crate::directory::STATE;
use crate::health::{CHECK_INTERVAL, Part, Reports, saved_problems};
use crate::misses::MissRecord;
use crate::own_daemon::{ARCHIVE, ArchivePaths, OwnDaemon, is_absent, wait_for_daemon};
use crate::suricata_monitor::SuricataMonitor;

const STATUS_TIMEOUT: Duration = Duration::from_secs(10);

/// What the checks of Suricata, the policies and the disk need to know from the daemon.
#[derive(Clone, Copy, Default)]
pub struct TapFacts {
    pub packets: Option<u64>,
    /// Those that Suricata should read: all, or those for the feed that this program has started.
    pub packets_for_suricata: Option<u64>,
    pub has_feed: bool,
    /// `None` while the history still grows.
    pub history_reach: Option<Duration>,
    pub capture_reserve: Option<CaptureReserve>,
}

pub struct Captured {
    tap: Tap,
    facts: watch::Sender<TapFacts>,
    link: watch::Sender<Link>,
    /// The name of the feed that this program has started.
    feed: Option<String>,
    /// Since when the archive is seen to open.
    opening_since: Option<Instant>,
    requires_archive: bool,
    daemon: Option<OwnDaemon>,
}

impl Captured {
    pub async fn attach(
        args: &Args,
        tap: &ObjectIdentity,
        archive: StoreUse,
        flow_history: StoreUse,
    ) -> anyhow::Result<Self> {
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
            flows_on_disk: Some(flow_history != StoreUse::Off),
            flows_on_disk_optional: flow_history == StoreUse::Optional,
            never_record: Some(args.never_record.clone().unwrap_or_default()),
            ..Attach::new(
                tap_identity(tap),
                match args.mirror {
                    true => Source::MirrorInterface(interface),
                    false => Source::NodeInterface(interface),
                },
            )
        };
        let mut tap = Tap::new(client, request, args.max_silence).with_status_timeout(STATUS_TIMEOUT);
        tap.attach()
            .await
            .with_context(|| format!("cannot attach {}", args.interfaces.join("+")))?;
        tap.resume(&saved_problems(&args.output), None);
        Ok(Self {
            tap,
            facts: watch::Sender::default(),
            link: watch::Sender::default(),
            feed: None,
            opening_since: None,
            requires_archive: archive == StoreUse::Required,
            daemon,
        })
    }

    pub fn set_feed(&mut self, name: Option<String>) {
        self.feed = name;
    }

    pub fn socket(&self) -> &Path {
        self.tap.daemon().socket()
    }

    /// `None` when the daemon runs separately.
    pub fn own_archive(&self) -> Option<ArchivePaths> {
        self.daemon.as_ref().map(|daemon| daemon.archive.clone())
    }

    pub fn facts(&self) -> watch::Receiver<TapFacts> {
        self.facts.subscribe()
    }

    pub fn link(&self) -> watch::Receiver<Link> {
        self.link.subscribe()
    }

    /// Reports the problems of the tap, and attaches it again when the daemon restarts. Returns when our own has ended.
    /// `archive` is `None` unless a policy archives flows.
    pub async fn supervise(
        &mut self,
        archive: Option<&MissRecord>,
        suricata: &SuricataMonitor,
        reports: &Reports,
    ) -> anyhow::Error {
        if self.feed.is_none() {
            self.tap.note_external_suricata();
        }
        loop {
            self.tap.pause(CHECK_INTERVAL).await;
            if self.daemon.is_some() && !self.tap.is_attached() {
                return anyhow!("trawl-captured has ended");
            }
            self.tap.note_alert(suricata.last_alert());
            reports.set(Part::Daemon, self.poll(archive).await);
        }
    }

    async fn poll(&mut self, archive: Option<&MissRecord>) -> Vec<Problem> {
        let (polled, now) = (self.tap.poll().await, Timestamp::now());
        let mut problems = self.tap.link_problems(&polled, now);
        let status = polled.as_ref().ok().and_then(|status| status.attachment.as_ref());
        self.facts
            .send_replace(status.map(|own| self.facts_of(own, now)).unwrap_or_default());
        self.link.send_modify(|link| {
            link.attachment = status.cloned();
            link.packets = status.map_or(link.packets, |own| own.counters.packets);
            link.polled_at = polled.is_ok().then(Instant::now).or(link.polled_at);
        });
        let Some(own) = status else { return problems };
        problems.extend(storage::of_history(own.disk_problem(), own.gave_way()));
        let of_exclusion = own.exclusion.as_ref().and_then(|own| own.problem.as_deref());
        problems.extend(storage::of_exclusion(of_exclusion));
        if let Some(misses) = archive {
            let is_opening = own.archive.as_ref().is_some_and(|archive| !archive.is_open);
            self.opening_since = is_opening.then(|| self.opening_since.unwrap_or_else(Instant::now));
            let opening_for = self.opening_since.map_or(Duration::ZERO, |since| since.elapsed());
            problems.extend(misses.problems(own.archive.as_ref(), opening_for, now));
        }
        if self.requires_archive && own.archive.as_ref().is_some_and(|archive| archive.is_off) {
            problems.push(Problem::new(Kind::ArchiveFailing, "--archive-size is 0"));
        }
        if matches!(own.source, Source::MirrorInterface(_)) && own.feeds.is_empty() && self.feed.is_none() {
            let message = "with --mirror, Suricata gets packets only from a feed; add --suricata, or put its command after --";
            problems.push(Problem::new(Kind::AnalyzerDown, message));
        }
        problems
    }

    fn facts_of(&self, own: &AttachmentStatus, now: Timestamp) -> TapFacts {
        let of_full = own.history_reach_ns(now.as_nanosecond().try_into().unwrap_or_default());
        let by_time = self
            .tap
            .request()
            .history_ms
            .filter(|_| own.disk_history.is_none());
        TapFacts {
            packets: Some(own.counters.packets),
            packets_for_suricata: match &self.feed {
                Some(name) => (own.feeds.iter().find(|feed| feed.interface == *name))
                    .map(|feed| feed.packets + feed.dropped),
                None => Some(own.counters.packets),
            },
            has_feed: self.feed.is_some() || !own.feeds.is_empty(),
            capture_reserve: own.archive.as_ref().and_then(|archive| archive.capture_reserve),
            history_reach: [
                of_full.map(Duration::from_nanos),
                by_time.map(Duration::from_millis),
            ]
            .into_iter()
            .flatten()
            .min(),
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
        let socket = daemon.client.socket().display();
        tracing::info!("started a trawl-captured; its commands reach it with --socket {socket}");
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

/// The attachment of a tap. `None` if the daemon has none, or does not answer.
pub async fn find_attachment(daemon: &Client, tap: &ObjectIdentity) -> Option<AttachmentStatus> {
    let mut attachments = daemon.status().await.ok()?.attachments.into_iter();
    attachments.find(|attachment| attachment.tap.uid == tap.uid)
}
