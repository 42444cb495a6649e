//! The archived alerts that the command line selects.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use trawl_api::GoDuration;
use trawl_config::pods::ObjectIdentity;
use trawl_control::{
    ArchiveLoss, ArchiveLossCause, ArchiveStatus, Client, ClientError, ListArchive, ListedEvent,
};
use trawl_policy::archive::ArchivedEvent;
use trawl_policy::fingerprint;
use trawl_recorder::request::tap_identity;
use trawl_search::filter::{Id, IdPrefix};

use super::job;
use crate::ExportArgs;

#[derive(Clone)]
pub struct ListedAlert {
    pub tap: ObjectIdentity,
    pub event: ArchivedEvent,
}

#[derive(Default)]
pub struct Listing {
    /// By time and ID.
    pub alerts: BTreeMap<(u64, String), ListedAlert>,
    /// The IDs of the alerts whose packets were archived.
    with_packets: BTreeSet<String>,
    /// Blocks and descriptions that may hide further alerts.
    pub unreadable: u64,
}

impl Listing {
    pub async fn read_tap(
        &mut self,
        daemon: &Client,
        tap: &ObjectIdentity,
        id: Option<IdPrefix>,
        since: Option<Timestamp>,
    ) -> Result<(), ClientError> {
        let mut next = Some(0);
        while let Some(cursor) = next {
            let request = ListArchive {
                tap: tap_identity(tap),
                fingerprint: id
                    .and_then(IdPrefix::whole)
                    .map(|id| fingerprint(&id.to_string())),
                since_ns: since_ns(since),
                until_ns: None,
                cursor,
            };
            let page = daemon.list_archive(request).await?;
            page.events.iter().for_each(|event| self.add(tap, event, id));
            self.unreadable += page.unreadable;
            next = page.next;
        }
        Ok(())
    }

    /// An alert that several policies have archived gets the longest retention.
    fn add(&mut self, tap: &ObjectIdentity, listed: &ListedEvent, wanted: Option<IdPrefix>) {
        let alert = serde_json::from_str::<ArchivedEvent>(&listed.description).ok();
        // Any client of the daemon can store a description, and the ID becomes a file name.
        let Some((id, alert)) = alert.and_then(|alert| Some((alert.id.parse::<Id>().ok()?, alert))) else {
            self.unreadable += 1;
            return;
        };
        if wanted.is_some_and(|prefix| !prefix.matches(id)) {
            return;
        }
        if listed.has_packets {
            self.with_packets.insert(alert.id.clone());
        }
        let retention = |alert: &ArchivedEvent| {
            alert
                .retention
                .as_ref()
                .map_or(trawl_api::limits::RETENTION.max, GoDuration::get)
        };
        let key = (listed.time_ns, alert.id.clone());
        if self
            .alerts
            .get(&key)
            .is_none_or(|other| retention(&other.event) < retention(&alert))
        {
            self.alerts.insert(
                key,
                ListedAlert {
                    tap: tap.clone(),
                    event: alert,
                },
            );
        }
    }

    /// The alerts whose packets were archived, the oldest first.
    pub fn with_packets(&self) -> impl Iterator<Item = &ArchivedEvent> {
        let alerts = self.alerts.values().map(|listed| &listed.event);
        alerts.filter(|alert| self.with_packets.contains(&alert.id))
    }

    /// A line for each alert, which begins with its ID.
    pub fn lines(&self) -> impl Iterator<Item = String> {
        self.alerts.values().map(|ListedAlert { event: alert, .. }| {
            let flow = job::flow(alert).map_or_else(|| "no addresses".into(), |flow| flow.to_string());
            let rule = alert.trigger.suricata.as_ref().map(|rule| {
                let message = rule.message.as_deref().unwrap_or_default();
                format!("rule {} severity {} {message:?}", rule.rule_id, rule.severity)
            });
            let mark = if self.with_packets.contains(&alert.id) {
                ""
            } else {
                "  (packets missing)"
            };
            format!(
                "{}  {:.6}  {flow}  {}{mark}",
                alert.id,
                alert.trigger.event_time.0,
                rule.unwrap_or_default()
            )
        })
    }

    /// Whether the loss may have cost selected alerts, or a part of their flows.
    pub fn is_affected_by(&self, loss: &ArchiveLoss, args: &ExportArgs) -> bool {
        let Some(((time_ns, _), alert)) = self.alerts.first_key_value().filter(|_| args.id.is_some()) else {
            return loss.period.until_ns > since_ns(args.since);
        };
        let rules = loss.rule.zip(alert.event.trigger.suricata.as_ref());
        loss.cause == ArchiveLossCause::Damaged
            && rules.is_none_or(|(lost, own)| lost.id == own.rule_id)
            && (loss.period.from_ns..loss.period.until_ns).contains(time_ns)
    }
}

fn since_ns(since: Option<Timestamp>) -> u64 {
    since
        .and_then(|time| time.as_nanosecond().try_into().ok())
        .unwrap_or(0)
}

/// The tap need not be attached.
pub async fn archive_status(daemon: &Client, tap: &ObjectIdentity) -> Result<ArchiveStatus, ClientError> {
    let no_events = ListArchive {
        tap: tap_identity(tap),
        fingerprint: None,
        since_ns: u64::MAX,
        until_ns: None,
        cursor: 0,
    };
    Ok(daemon.list_archive(no_events).await?.status)
}

pub fn not_found(taps: &[ObjectIdentity], args: &ExportArgs) -> String {
    let selection = args.id.map_or_else(
        || format!("since {:.0}", args.since.unwrap_or_default()),
        |id| id.to_string(),
    );
    format!(
        "the archive of {} has no alert {selection}; it has only the alerts of archiving policies that it could store, until they expire or give way",
        Vec::from_iter(taps.iter().map(|tap| tap.name.as_str())).join(" and ")
    )
}
