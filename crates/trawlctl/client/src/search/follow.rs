//! `--follow`: prints what is stored, and then what arrives. Silence must mean that nothing arrives, so every interruption
//! is reported.

use std::collections::{HashSet, VecDeque};
use std::ops::ControlFlow;
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::{Instant, sleep, sleep_until};
use trawl_events::Observation;
use trawl_search::Filter;
use trawl_search::answer::{BlindPeriod, Coverage, PacketIndex, Update};
use trawl_search::filter::Id;
use trawl_search::row::BLIND_LEASE;
use trawl_util::backoff;

use super::Updates;
use super::command::Session;
use super::completeness::{describe, describe_damage};
use super::describe::visible;
use super::packets::PacketJudge;
use super::print::Printer;
use crate::Failure;
use crate::download::TransferError;
use crate::output::{note, warn};

const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// How often the status of the taps and policies is read again.
const TAPS_INTERVAL: Duration = Duration::from_secs(60);
/// Ids that are remembered. The gateway repeats the last 30 s after each reconnect, at most 2000 records for each poll.
const REMEMBERED_IDS: usize = 200_000;
const REMEMBERED_PERIODS: usize = 2000;

/// Ends when the reader of standard output has gone, or with an error that a retry does not cure.
pub async fn run(
    session: &Session<'_>,
    filter: &Filter,
    limit: usize,
    printer: &mut Printer,
) -> Result<(), Failure> {
    // The cursor is taken before the stored records, so that none falls between the two.
    let mut stream = Stream::open(session, filter, None).await?;
    let records = session.client.records(filter, limit).await?;
    session.check_taps(filter, &records.coverage).await?;
    let mut seen = RecentIds::new(REMEMBERED_IDS);
    for record in records.observations.iter().rev() {
        seen.insert(record);
    }
    if session.print(&records, printer).await?.is_break() {
        return Ok(());
    }
    let printed = session.print_warnings(filter, &records).await;
    let mut damage = records.coverage.damage;
    let mut periods = RecentPeriods(records.coverage.blind_periods.into());
    let mut warnings = check_taps(session, filter, &periods, &printed).await;
    note("Following new records until Ctrl-C.");
    let mut next_check = Instant::now() + TAPS_INTERVAL;
    loop {
        if print(&stream.update, &mut seen, printer)?.is_break() {
            return Ok(());
        }
        for found in &stream.update.damage {
            if !damage.contains(found) {
                warn([describe_damage(found.as_str())]);
                damage.push(found.clone());
            }
        }
        warn(periods.update(&stream.update.blind_periods));
        if Instant::now() >= next_check {
            let present = check_taps(session, filter, &periods, &warnings).await;
            if present.is_empty() && !warnings.is_empty() {
                note("The warnings about taps, sensors and policies no longer apply.");
            }
            warnings = present;
            next_check = Instant::now() + TAPS_INTERVAL;
        }
        match stream.updates.next().await {
            Ok(Some(update)) => stream.update = update,
            ended => stream = stream.reopen(session, filter, ended.err()).await?,
        }
    }
}

fn print(update: &Update, seen: &mut RecentIds, printer: &mut Printer) -> Result<ControlFlow<()>, Failure> {
    if update.skipped > 0 {
        note(&format!(
            "warning: {} records were skipped, because too many arrived at once or they are invalid; narrow the search",
            update.skipped
        ));
    }
    // An alert arrives before its outcomes do.
    let judge = PacketJudge {
        files: None,
        index: &PacketIndex::new(),
        taps: None,
        captures: None,
        now: Timestamp::now(),
    };
    printer.print(
        update.observations.iter().filter(|record| seen.insert(record)),
        &judge,
    )
}

/// Reports the problems of sensors and policies that are not in `known`, and returns all.
async fn check_taps(
    session: &Session<'_>,
    filter: &Filter,
    periods: &RecentPeriods,
    known: &[String],
) -> Vec<String> {
    let complete = Coverage {
        stored_since: Some(Timestamp::MIN),
        blind_periods: periods.ongoing(Timestamp::now()),
        ..Coverage::default()
    };
    let warnings = session.warnings(filter, &complete, false).await;
    warn(warnings.iter().filter(|warning| !known.contains(warning)));
    warnings
}

/// An answer of the gateway, with its latest update.
struct Stream {
    updates: Updates,
    update: Update,
    opened_at: Instant,
}

impl Stream {
    async fn open(
        session: &Session<'_>,
        filter: &Filter,
        cursor: Option<u64>,
    ) -> Result<Self, TransferError> {
        let opened_at = Instant::now();
        let mut updates = session.client.follow(filter, cursor).await?;
        let update = updates.next().await?;
        let update = update
            .ok_or_else(|| TransferError::retryable("the gateway ended its answer without an update"))?;
        Ok(Self {
            updates,
            update,
            opened_at,
        })
    }

    /// Continues at the cursor. Without an `error` the gateway has ended the answer, as it does every few minutes.
    async fn reopen(
        self,
        session: &Session<'_>,
        filter: &Filter,
        mut error: Option<TransferError>,
    ) -> Result<Self, Failure> {
        let (cursor, earliest) = (Some(self.update.cursor), self.opened_at + MIN_BACKOFF);
        drop(self);
        sleep_until(earliest).await;
        let mut delays = backoff(MIN_BACKOFF, MAX_BACKOFF);
        loop {
            match &error {
                None => {}
                Some(TransferError::Final(failure)) => return Err(failure.clone()),
                Some(TransferError::Retryable { failure, wait }) => {
                    let wait = delays.next().max(*wait).unwrap_or(MAX_BACKOFF);
                    note(&format!("warning: not live: {failure}; retrying in {wait:?}"));
                    sleep(wait).await;
                }
            }
            match Self::open(session, filter, cursor).await {
                Ok(stream) => {
                    if error.is_some() {
                        note("Live again; the records that arrived meanwhile follow.");
                    }
                    return Ok(stream);
                }
                Err(next) => error = Some(next),
            }
        }
    }
}

/// The last known state of blind periods.
struct RecentPeriods(VecDeque<BlindPeriod>);

impl RecentPeriods {
    /// Returns a warning for each period that has newly ended.
    fn update(&mut self, periods: &[BlindPeriod]) -> Vec<String> {
        let mut warnings = Vec::new();
        for period in periods {
            if !period.ongoing && !self.0.contains(period) {
                warnings.push(visible(&describe(std::slice::from_ref(period))));
            }
            self.0
                .retain(|known| (known.from, known.problem()) != (period.from, period.problem()));
            self.0.push_front(period.clone());
        }
        self.0.truncate(REMEMBERED_PERIODS);
        warnings
    }

    fn ongoing(&self, now: Timestamp) -> Vec<BlindPeriod> {
        let lasts = |period: &&BlindPeriod| period.ongoing && now.duration_since(period.to) < BLIND_LEASE;
        self.0.iter().filter(lasts).cloned().collect()
    }
}

/// The ids that were printed last.
struct RecentIds {
    capacity: usize,
    order: VecDeque<Id>,
    ids: HashSet<Id>,
}

impl RecentIds {
    fn new(capacity: usize) -> Self {
        Self {
            capacity,
            order: VecDeque::new(),
            ids: HashSet::new(),
        }
    }

    /// Whether the record is new.
    fn insert(&mut self, record: &Observation) -> bool {
        let Ok(id) = record.id.parse() else { return true };
        if !self.ids.insert(id) {
            return false;
        }
        self.order.push_back(id);
        if self.order.len() > self.capacity
            && let Some(oldest) = self.order.pop_front()
        {
            self.ids.remove(&oldest);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use trawl_fixtures::observations::alert;

    use super::*;
    use trawl_testbed::reports::{ago, blind};

    #[test]
    fn end_of_a_blind_period_is_reported_once() {
        let mut periods = RecentPeriods(VecDeque::new());
        assert!(periods.update(&[blind("LinkDown", 60, 0)]).is_empty());
        assert_eq!(
            [0, -600].map(|seconds| periods.ongoing(ago(seconds)).len()),
            [1, 0]
        );
        assert_eq!(
            [(); 2].map(|()| periods.update(&[blind("LinkDown", 60, 5)]).len()),
            [1, 0]
        );
        assert_eq!(periods.ongoing(ago(0)), []);
    }

    #[test]
    fn remembers_only_the_latest_ids() {
        let mut seen = RecentIds::new(2);
        let new =
            [1, 2, 1, 3, 2, 3, 1].map(|id| seen.insert(&serde_json::from_value(alert(id, ago(0))).unwrap()));
        assert_eq!(new, [true, true, false, true, false, false, true]);
        assert_eq!((seen.ids.len(), seen.order.len()), (2, 2));
    }
}
