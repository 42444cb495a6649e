//! Decides which warnings about the archive are due, so that a storm of alerts gives few of them.

use std::time::{Duration, Instant};

use trawl_artifact::verify::timestamp;
use trawl_control::{ArchiveLoss, ArchiveStatus};
use trawl_policy::archive::ArchiveOutcome;
use trawl_recorder::archive::{ArchiveDelivery, NO_ARCHIVE};

const INTERVAL: Duration = Duration::from_secs(60);
/// In a full archive, flows give way all the time.
const LOSS_INTERVAL: Duration = Duration::from_secs(600);

#[derive(Default)]
struct RateLimit(Option<Instant>);

impl RateLimit {
    fn allows(&mut self, now: Instant, interval: Duration) -> bool {
        let is_due = self.0.is_none_or(|last| now >= last + interval);
        if is_due {
            self.0 = Some(now);
        }
        is_due
    }
}

/// Reports the first miss at once, and later ones as a sum each minute.
#[derive(Default)]
pub struct MissWarnings {
    reported: ArchiveDelivery,
    limit: RateLimit,
}

impl MissWarnings {
    pub fn update(&mut self, delivery: &ArchiveDelivery, now: Instant) -> Option<String> {
        if delivery.missed() == self.reported.missed() || !self.limit.allows(now, INTERVAL) {
            return None;
        }
        let warning = self.describe(delivery, 0);
        self.reported = delivery.clone();
        warning
    }

    /// The misses that are not reported yet, including the requests without an outcome.
    pub fn finish(self, delivery: &ArchiveDelivery) -> Option<String> {
        self.describe(delivery, delivery.pending)
    }

    fn describe(&self, delivery: &ArchiveDelivery, unconfirmed: u64) -> Option<String> {
        let new = |outcome| {
            let count = |delivery: &ArchiveDelivery| *delivery.outcomes.get(&outcome).unwrap_or(&0);
            count(delivery) - count(&self.reported)
        };
        let without_flow = delivery.without_flow - self.reported.without_flow;
        let causes = [
            (without_flow, "without usable addresses or protocol"),
            (
                new(ArchiveOutcome::Missing) - without_flow,
                "not in the history (unless trawl-captured has just started, check the interface, or raise --history)",
            ),
            (
                new(ArchiveOutcome::NotStored),
                "not stored (check the disk and trawl-captured)",
            ),
            (unconfirmed, "not confirmed before the shutdown"),
        ];
        let causes = causes.iter().filter(|(count, _)| *count > 0);
        let causes = Vec::from_iter(causes.map(|(count, cause)| format!("{count} {cause}")));
        (!causes.is_empty()).then(|| format!("flows of alerts were not archived: {}", causes.join(", ")))
    }
}

/// Reports the problem of the archive while it lasts, and the flows that have left it early.
#[derive(Default)]
pub struct StatusWarnings {
    problem_limit: RateLimit,
    reported_losses: Vec<ArchiveLoss>,
    loss_limit: RateLimit,
}

impl StatusWarnings {
    /// `status` is `None` for a daemon without an archive.
    pub fn update(&mut self, status: Option<&ArchiveStatus>, now: Instant) -> Vec<String> {
        let problem = status.map_or(Some(NO_ARCHIVE), |status| status.problem.as_deref());
        let problem = problem.filter(|_| self.problem_limit.allows(now, INTERVAL));
        let mut warnings =
            Vec::from_iter(problem.map(|problem| format!("the archive has a problem: {problem}")));
        let losses = status.map_or(&[][..], |status| &status.losses);
        let new = Vec::from_iter(losses.iter().filter(|loss| !self.reported_losses.contains(loss)));
        if !new.is_empty() && self.loss_limit.allows(now, LOSS_INTERVAL) {
            warnings.extend(new.into_iter().map(describe_loss));
            self.reported_losses = losses.to_vec();
        }
        warnings
    }
}

pub fn describe_loss(loss: &ArchiveLoss) -> String {
    let [from, until] =
        [loss.period.from_ns, loss.period.until_ns].map(|ns| timestamp(ns).unwrap_or_default());
    format!("{loss} (alerts from {from:.0} to {until:.0})")
}

#[cfg(test)]
mod tests {
    use trawl_control::{ArchiveLossCause, Period};

    use super::*;

    #[test]
    fn alert_without_a_flow_is_not_blamed_on_the_history() {
        let delivery = ArchiveDelivery {
            outcomes: [(ArchiveOutcome::Missing, 1)].into(),
            without_flow: 1,
            ..ArchiveDelivery::default()
        };
        let warning = MissWarnings::default().finish(&delivery).unwrap();
        assert!(warning.ends_with(": 1 without usable addresses or protocol"));
    }

    #[test]
    fn every_miss_is_reported_once_in_few_warnings() {
        let (mut misses, mut delivery, start) = (
            MissWarnings::default(),
            ArchiveDelivery::default(),
            Instant::now(),
        );
        assert_eq!(misses.update(&delivery, start), None);
        let mut warnings = Vec::from_iter((0..100).filter_map(|second| {
            delivery.outcomes.insert(ArchiveOutcome::NotStored, second + 1);
            misses.update(&delivery, start + Duration::from_secs(second))
        }));
        delivery.pending = 2;
        warnings.extend(misses.finish(&delivery));
        let numbers = warnings
            .iter()
            .flat_map(|text| text.split(' '))
            .filter_map(|word| word.parse::<u64>().ok());
        assert_eq!(Vec::from_iter(numbers), [1, 60, 39, 2]);
    }

    #[test]
    fn growing_loss_is_repeated_rarely_and_a_constant_one_never() {
        let (mut warnings, start) = (StatusWarnings::default(), Instant::now());
        let warned = (0..2000).filter(|second: &u64| {
            let loss = ArchiveLoss {
                cause: ArchiveLossCause::Evicted,
                rule: None,
                period: Period {
                    from_ns: 0,
                    until_ns: 1,
                },
                events: 100.min(*second),
            };
            let status = ArchiveStatus {
                losses: vec![loss],
                ..ArchiveStatus::default()
            };
            !warnings
                .update(Some(&status), start + Duration::from_secs(*second))
                .is_empty()
        });
        assert_eq!(Vec::from_iter(warned), [0, 600]);
    }

    #[test]
    fn daemon_without_an_archive_is_a_problem() {
        let (mut warnings, now) = (StatusWarnings::default(), Instant::now());
        assert!(warnings.update(None, now)[0].contains(NO_ARCHIVE));
        assert!(warnings.update(None, now).is_empty());
    }
}
