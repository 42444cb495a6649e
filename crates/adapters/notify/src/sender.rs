//! Polls a source, and delivers the queue. Each receiver has its own backoff, and one request at a time.

use std::time::Duration;

use anyhow::{Context as _, Result};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use jiff::Timestamp;
use serde_json::Value;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use trawl_config::notifications::{MessageFormat, NotificationReceiver, Topic};
use trawl_util::{Backoff, backoff};

use crate::client::Client;
use crate::{AlertDigest, Message, Rejection, State, TapCoverage, format};

/// A backlog enters the queue in steps of so many captures, which gives the receivers time to take them.
pub const CAPTURES_PER_POLL: usize = 20;
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const SOURCE_TIMEOUT: Duration = Duration::from_secs(8);
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);
/// Alertmanager forgets its alerts when it restarts.
const REPEAT_INTERVAL: Duration = Duration::from_secs(15);

/// Takes the ID and the end of a capture.
pub type IsWanted<'a> = dyn Fn(&str, Timestamp) -> bool + Sync + 'a;

/// A cluster, or one machine.
pub trait Source {
    fn now(&self) -> Timestamp {
        Timestamp::now()
    }
    /// The stored state, if there is one.
    fn load(&self) -> impl Future<Output = Result<Option<Vec<u8>>>> + Send;
    fn save(&self, state: &State) -> impl Future<Output = Result<()>> + Send;
    /// The first wanted captures in the order of their ends, and then of their IDs.
    fn captures(&self, is_wanted: &IsWanted<'_>) -> impl Future<Output = Result<Vec<Message>>> + Send;
    /// The severe alerts. It is asked only while a receiver wants them.
    fn alerts(&self) -> impl Future<Output = Result<AlertDigest>> + Send;

    /// All taps. Each poll asks for them first.
    fn taps(&self, state: &State) -> impl Future<Output = Result<Vec<TapCoverage>>> + Send;
    fn measure(&self, _: Progress) {}
}

/// What has happened since the last poll.
#[derive(Clone, Copy, Debug, Default)]
pub struct Progress {
    pub delivered: u64,
    pub failed: u64,
    pub dropped: u64,
    pub is_healthy: bool,
}

/// When a receiver gets its next request.
struct Schedule<'a> {
    receiver: &'a NotificationReceiver,
    /// `None` during a request.
    ready_at: Option<Instant>,
    repeat_at: Instant,
    backoff: Backoff,
    /// The queue has not been empty since a failure, or since the start.
    is_behind: bool,
}

impl<'a> Schedule<'a> {
    fn new(receiver: &'a NotificationReceiver) -> Self {
        let now = Instant::now();
        Self {
            receiver,
            ready_at: Some(now),
            repeat_at: now,
            backoff: backoff(MIN_BACKOFF, MAX_BACKOFF),
            is_behind: true,
        }
    }

    /// The request that is due: the ID of its message if that is queued, and its body.
    fn start(&mut self, client: &Client, state: &State, now: Timestamp) -> Option<(Option<String>, Value)> {
        self.ready_at.filter(|at| *at <= Instant::now())?;
        let must_repeat = self.receiver.format == MessageFormat::Alertmanager
            && self.receiver.topics.contains(&Topic::Blindness)
            && self.repeat_at <= Instant::now()
            && state.firing().next().is_some();
        let next = state.next(&self.receiver.name);
        self.is_behind &= next.is_some();
        // A refused message may wait for a day, and must not hold up the repeats.
        let request =
            if let Some((message, _)) = next.filter(|(_, was_refused)| !(*was_refused && must_repeat)) {
                (
                    Some(message.id.clone()),
                    client.body(self.receiver, message, self.is_behind, now),
                )
            } else {
                if !must_repeat {
                    return None;
                }
                self.repeat_at = Instant::now() + REPEAT_INTERVAL;
                let alerts = state
                    .firing()
                    .flat_map(|message| format::alerts(message, client.installation(), false, now));
                (
                    None,
                    format::for_receiver(alerts.collect(), self.receiver, client.namespace.as_deref()),
                )
            };
        self.ready_at = None;
        Some(request)
    }

    fn finish(&mut self, result: &Result<(), Rejection>) {
        let Err(rejection) = result else {
            (self.ready_at, self.backoff) = (Some(Instant::now()), backoff(MIN_BACKOFF, MAX_BACKOFF));
            return;
        };
        let pause = self
            .backoff
            .next()
            .unwrap_or(MAX_BACKOFF)
            .max(rejection.retry_after);
        tracing::warn!(
            receiver = self.receiver.name,
            error = rejection.cause,
            "cannot deliver a notification; pausing for {pause:?}"
        );
        self.ready_at = Some(Instant::now() + pause);
        self.is_behind = true;
    }
}

/// Runs until `stop` resolves. Delivery goes on while the state cannot be stored, as on a full disk.
pub async fn run(client: &Client, source: &impl Source, stop: impl Future<Output = ()>) {
    let mut stop = std::pin::pin!(stop);
    let mut state = tokio::select! {
        state = load(client, source) => state,
        () = &mut stop => return,
    };
    let mut saved = State::default();
    tokio::select! {
        () = deliver(client, source, &mut state, &mut saved) => {}
        () = stop => {}
    }
    if let Err(error) = save(source, &state, &mut saved).await {
        warn(&error);
    }
}

async fn deliver(client: &Client, source: &impl Source, state: &mut State, saved: &mut State) {
    let mut schedules = Vec::from_iter(client.config.receivers.iter().map(Schedule::new));
    let (mut requests, mut progress) = (FuturesUnordered::new(), Progress::default());
    let (mut poll_at, mut warn_at) = (Instant::now(), Instant::now());
    loop {
        let mut finished = Vec::new();
        tokio::select! {
            () = sleep_until(poll_at) => {
                let polled = poll_requests_during(poll(client, source, state), &mut requests, &mut finished).await;
                progress.dropped = state.take_drops();
                let result = poll_requests_during(save(source, state, saved), &mut requests, &mut finished).await.and(polled);
                progress.is_healthy = result.is_ok() && state.problems(source.now()).is_empty();
                source.measure(std::mem::take(&mut progress));
                if let Err(error) = result && warn_at <= Instant::now() {
                    warn(&error);
                    warn_at = Instant::now() + MAX_BACKOFF;
                }
                poll_at = Instant::now() + POLL_INTERVAL;
            }
            Some(attempt) = requests.next() => finished.push(attempt),
        }
        for Attempt { index, id, result } in finished {
            schedules[index].finish(&result);
            state.record(
                &schedules[index].receiver.name,
                id.as_deref(),
                &result,
                source.now(),
            );
            progress.delivered += u64::from(result.is_ok() && id.is_some());
            progress.failed += u64::from(result.is_err());
        }
        for (index, schedule) in schedules.iter_mut().enumerate() {
            if let Some((id, body)) = schedule.start(client, state, source.now()) {
                let response = client.post(schedule.receiver, body);
                requests.push(async move {
                    Attempt {
                        index,
                        id,
                        result: response.await,
                    }
                });
            }
        }
    }
}

struct Attempt {
    /// Of the receiver.
    index: usize,
    id: Option<String>,
    result: Result<(), Rejection>,
}

/// Keeps the requests going during `work`. A response that is read too late counts as a timeout, and its message repeats.
async fn poll_requests_during<T>(
    work: impl Future<Output = T>,
    requests: &mut FuturesUnordered<impl Future<Output = Attempt>>,
    finished: &mut Vec<Attempt>,
) -> T {
    let mut work = std::pin::pin!(work);
    loop {
        tokio::select! {
            output = &mut work => return output,
            Some(attempt) = requests.next() => finished.push(attempt),
        }
    }
}

async fn load(client: &Client, source: &impl Source) -> State {
    loop {
        match with_timeout("cannot read the queue", source.load()).await {
            Ok(stored) => return State::resume(stored.as_deref(), &client.config, source.now()),
            Err(error) => warn(&error),
        }
        source.measure(Progress::default());
        sleep(SOURCE_TIMEOUT).await;
    }
}

async fn poll(client: &Client, source: &impl Source, state: &mut State) -> Result<()> {
    let taps = with_timeout("cannot read the taps", source.taps(state)).await;
    let mut updated = taps.map(|taps| state.update_taps(&taps, &client.config, source.now()));
    if client.config.wants(Topic::Alerts) {
        let digest = with_timeout("cannot read the severe alerts", source.alerts()).await;
        updated = updated.and(digest.map(|digest| state.add_alerts(&digest, &client.config, source.now())));
    }
    const UNREADABLE: &str = "cannot read the captures";
    let new = with_timeout(UNREADABLE, source.captures(&|id, ended| state.is_new(id, ended))).await?;
    for message in new {
        state.add_capture(message, &client.config, source.now());
    }
    for receiver in &client.config.receivers {
        if state.can_catch_up(&receiver.name) {
            let is_owed = |id: &str, ended| state.is_owed(&receiver.name, id, ended);
            let owed = with_timeout(UNREADABLE, source.captures(&is_owed)).await?;
            state.catch_up(receiver, owed, source.now());
        }
    }
    updated.map(|()| state.finish_poll(source.now()))
}

async fn save(source: &impl Source, state: &State, saved: &mut State) -> Result<()> {
    if state != saved {
        with_timeout("cannot store the queue", source.save(state)).await?;
        saved.clone_from(state);
    }
    Ok(())
}

async fn with_timeout<T>(failure: &'static str, work: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(SOURCE_TIMEOUT, work)
        .await
        .context(failure)?
        .context(failure)
}

fn warn(error: &anyhow::Error) {
    tracing::warn!(
        error = format!("{error:#}"),
        "notifications may be late or repeated"
    );
}
