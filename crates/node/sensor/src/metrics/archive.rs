//! Metrics of the archive of alert flows. They are absent where nothing is archived or wanted.

use std::fmt;

use jiff::Timestamp;
use trawl_policy::archive::ArchiveOutcome;
use trawl_serve::metrics::encoding::NoLabelSet;
use trawl_serve::metrics::metrics::MetricType;
use trawl_tap::ArchiveState;

use super::Exporter;
use crate::interface::InterfaceState;

impl Exporter<'_, '_> {
    pub(super) fn archive(&mut self, state: &ArchiveState, interface: &InterfaceState) -> fmt::Result {
        let Some(status) = state.status(interface.archive(), false, Timestamp::now()) else {
            return Ok(());
        };
        let help = "Events whose flows were to be archived, by what was stored";
        self.family("archive_requests", help, MetricType::Counter, |e| {
            for outcome in ArchiveOutcome::ALL {
                let count = state.delivery.outcomes.get(outcome).unwrap_or(&0);
                e.encode_family(&[("outcome", outcome.as_str())])?
                    .encode_counter::<NoLabelSet, _, f64>(count, None)?;
            }
            Ok(())
        })?;
        let is_healthy = status.problem.is_none() && status.events.is_some();
        let lost = status
            .events
            .map(|_| status.losses.iter().map(|loss| loss.events).sum());
        let oldest = status.oldest_event_time.map(|time| time.0.as_second());
        for (name, help, value) in [
            (
                "archive_healthy",
                "1 if the archive works and has missed no recent event",
                Some(i64::from(is_healthy)),
            ),
            (
                "archive_bytes",
                "Disk space of the archive, for all taps of the node",
                status.bytes,
            ),
            (
                "archive_limit_bytes",
                "Size limit of the archive",
                status.limit_bytes,
            ),
            (
                "archive_events",
                "Events of the tap whose flows are archived",
                status.events,
            ),
            (
                "archive_lost_events",
                "Events whose flows have left the archive before their retention",
                lost,
            ),
            (
                "archive_oldest_timestamp_seconds",
                "Time of the oldest archived event",
                oldest,
            ),
        ] {
            if let Some(value) = value {
                self.gauge(name, help, value as f64)?;
            }
        }
        Ok(())
    }
}
