//! The archived alerts that the command line selects.

use std::collections::BTreeMap;

use trawl_api::GoDuration;
use trawl_config::pods::ObjectIdentity;
use trawl_control::{Client, ClientError, DaemonStatus, ListArchive, ListedEvent};
use trawl_policy::archive::ArchivedEvent;
use trawl_policy::fingerprint;
use trawl_recorder::request::tap_identity;

use super::job;
use crate::ExportArgs;
use crate::archive_warnings::describe_loss;
use crate::cli::alert_id;

#[derive(Default)]
pub struct Listing {
    /// By time and ID.
    pub alerts: BTreeMap<(u64, String), ArchivedEvent>,
    /// Blocks and descriptions that may hide further alerts.
    pub unreadable: u64,
}

impl Listing {
    pub async fn read(daemon: &Client, tap: &ObjectIdentity, args: &ExportArgs) -> Result<Self, ClientError> {
        let (mut listing, mut next) = (Self::default(), Some(0));
        while let Some(cursor) = next {
            let request = ListArchive {
                tap: tap_identity(tap),
                fingerprint: args.id.as_deref().map(fingerprint),
                since_ns: since_ns(args),
                cursor,
            };
            let page = daemon.list_archive(request).await?;
            page.events.iter().for_each(|event| listing.add(event));
            listing.unreadable += page.unreadable;
            next = page.next;
        }
        Ok(listing)
    }

    /// An alert that several policies have archived gets the longest retention.
    fn add(&mut self, listed: &ListedEvent) {
        let alert = serde_json::from_str::<ArchivedEvent>(&listed.description).ok();
        // Any client of the daemon can store a description, and the ID becomes a file name.
        let Some(alert) = alert.filter(|alert| alert_id(&alert.id).is_ok()) else {
            self.unreadable += 1;
            return;
        };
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
            .is_none_or(|other| retention(other) < retention(&alert))
        {
            self.alerts.insert(key, alert);
        }
    }

    /// A line for each alert, which begins with its ID.
    pub fn lines(&self) -> impl Iterator<Item = String> {
        self.alerts.values().map(|alert| {
            let flow = job::flow(alert).map(|flow| flow.to_string()).unwrap_or_default();
            let rule = alert.trigger.suricata.as_ref().map(|rule| {
                let message = rule.message.as_deref().unwrap_or_default();
                format!("rule {} severity {} {message:?}", rule.rule_id, rule.severity)
            });
            format!(
                "{}  {:.6}  {flow}  {}",
                alert.id,
                alert.trigger.event_time.0,
                rule.unwrap_or_default()
            )
        })
    }
}

pub fn since_ns(args: &ExportArgs) -> u64 {
    args.since
        .and_then(|time| time.as_nanosecond().try_into().ok())
        .unwrap_or(0)
}

/// Why selected alerts may be absent. The daemon knows that only of an attached tap.
pub fn status_warnings(status: &DaemonStatus, tap: &ObjectIdentity, since_ns: u64) -> Vec<String> {
    let own = status
        .attachments
        .iter()
        .find(|attachment| attachment.tap.uid == tap.uid);
    let Some(archive) = own.and_then(|own| own.archive.as_ref()) else {
        return vec![format!(
            "it is unknown whether flows gave way or were damaged, because trawl-standalone is not attached to {}",
            tap.name
        )];
    };
    let losses = archive
        .losses
        .iter()
        .filter(|loss| loss.period.until_ns >= since_ns);
    losses.map(describe_loss).chain(archive.problem.clone()).collect()
}

pub fn not_found(tap: &ObjectIdentity, args: &ExportArgs) -> String {
    let selection = args
        .id
        .clone()
        .unwrap_or_else(|| format!("since {:.0}", args.since.unwrap_or_default()));
    format!(
        "the archive of {} has no alert {selection}; it has only the alerts of policies with archiveFlows, until they expire or give way",
        tap.name
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn losses_of_a_detached_tap_are_unknown() {
        let status = DaemonStatus {
            daemon_version: String::new(),
            started_at_ns: 0,
            attachments: Vec::new(),
            features: Vec::new(),
        };
        let tap = ObjectIdentity {
            namespace: "n".into(),
            name: "eth0".into(),
            uid: "u".into(),
        };
        assert!(status_warnings(&status, &tap, 0)[0].contains("unknown whether flows gave way"));
    }
}
