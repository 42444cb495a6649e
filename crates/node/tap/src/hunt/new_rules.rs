//! Hunts with the rules that an update has added or changed.

mod state;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use trawl_analyzer::managed::LoadedContent;
use trawl_analyzer::replay::rules::Selection;
use trawl_search::hunt::SensorHunt;
use trawl_text::shift;
use trawl_util::{Flush, replace_file};

use super::run::{self, Order, Progress};
use super::{Hunter, threads};
use state::State;

const FILE: &str = "new-rules.json";
/// The daemon, this program and Suricata each work in this part of the time.
const DUTY: f64 = 0.05;
const TIME_LIMIT: Duration = Duration::from_secs(24 * 3600);
const RETRY_INTERVAL: Duration = Duration::from_secs(600);
/// An interrupted hunt goes on from this much earlier, so that it sees the starts of the flows that were open.
const OVERLAP: SignedDuration = SignedDuration::from_mins(10);
const SAVE_INTERVAL: Duration = Duration::from_secs(300);
const MAX_STATUS_BYTES: usize = 512;

pub struct NewRules {
    file: PathBuf,
    state: State,
    /// The content whose rules the state has.
    read: Option<LoadedContent>,
    due: Instant,
    /// Of a hunt that was dropped before its end.
    interrupted: Option<Progress>,
}

impl NewRules {
    /// Without a readable state, the next rules count as the first.
    pub fn open(hunter: &Hunter) -> Self {
        let file = hunter.state_directory.join(FILE);
        let state = std::fs::read(&file)
            .ok()
            .and_then(|json| serde_json::from_slice(&json).ok());
        let own = Self {
            file,
            state: state.unwrap_or_default(),
            read: None,
            due: Instant::now(),
            interrupted: None,
        };
        own.publish(hunter);
        own
    }

    /// Takes one step: reads new content, or hunts. It may be dropped at any time.
    pub async fn follow(&mut self, hunter: &Hunter) {
        if let Some(progress) = self.interrupted.take() {
            self.note_position(&progress);
        }
        let (mut reports, read) = (hunter.analyzer.subscribe(), self.read.clone());
        let update = async {
            let report = reports
                .wait_for(|report| report.loaded.is_some() && report.loaded != read)
                .await;
            report.ok().and_then(|report| report.loaded.clone())
        };
        let (due, has_work) = (self.due, self.read.is_some() && self.state.has_work());
        let updated = tokio::select! {
            biased;
            content = update => content,
            () = async { sleep_until(due).await; self.hunt(hunter).await }, if has_work => None,
        };
        if let Some(content) = updated {
            self.read_rules(hunter, content).await;
        }
        self.save();
        self.publish(hunter);
    }

    async fn read_rules(&mut self, hunter: &Hunter, content: LoadedContent) {
        let (suricata, test_rules) = (hunter.suricata.clone(), hunter.test_rules);
        let read = threads::spawn(move || {
            let mut rules = BTreeSet::new();
            suricata.each_rule(|file, rule| {
                rules.extend((rule.can_alert() && Some(file) != test_rules).then(|| rule.fingerprint()));
            })?;
            Ok((rules, suricata.hunts_new_rules()))
        });
        match read.await {
            Ok((rules, is_on)) => self
                .state
                .add_content(rules, content.is_complete, is_on, Timestamp::now()),
            Err(error) => {
                self.state.status = Some(format!("the rules cannot be read: {error}"));
                self.publish(hunter);
                return sleep(RETRY_INTERVAL).await;
            }
        }
        self.read = Some(content);
    }

    async fn hunt(&mut self, hunter: &Hunter) {
        let (wanted, since) = self.state.begin(Timestamp::now());
        self.publish(hunter);
        let order = Order {
            choose: Box::new(move |suricata| {
                let (mut new, mut others) = (Vec::new(), Vec::new());
                suricata.each_rule(|_, rule| match wanted.contains(&rule.fingerprint()) {
                    true => new.push(rule),
                    false => others.extend(rule.may_support().then_some(rule)),
                })?;
                Ok(Selection::new(new, &others))
            }),
            since,
            until: None,
            is_automatic: true,
            duty: DUTY,
            time_limit: TIME_LIMIT,
        };
        let progress = Progress::new(watch::Sender::new(SensorHunt::default()));
        self.interrupted = Some(progress.clone());
        let save = async {
            loop {
                sleep(SAVE_INTERVAL).await;
                self.note_position(&progress);
                self.save();
            }
        };
        tokio::select! {
            () = run::run(hunter, order, &progress) => {}
            () = save => {}
        }
        self.note_position(&progress);
        let report = progress.report.borrow().clone();
        for problem in report.problems.iter().chain(&report.unloaded) {
            tracing::warn!(problem, "the hunt with new rules is incomplete");
        }
        for warning in &report.warnings {
            tracing::warn!(warning, "the hunt with new rules has a warning");
        }
        if self.state.end(&report, Timestamp::now()) {
            self.due = Instant::now() + RETRY_INTERVAL;
        }
        self.interrupted = None;
        tracing::info!(outcome = self.state.status, "hunted with new rules");
    }

    fn note_position(&mut self, progress: &Progress) {
        if let Some(time) = progress.reached() {
            self.state.advance(shift(time, -OVERLAP));
        }
    }

    fn save(&self) {
        let json = serde_json::to_vec(&self.state).expect("all keys are strings");
        if let Err(error) = replace_file(&self.file, &json, 0o600, Flush::Nothing) {
            tracing::warn!(%error, "cannot store which rules are known; a restart may repeat or skip their hunt");
        }
    }

    fn publish(&self, hunter: &Hunter) {
        let status = self
            .state
            .status
            .as_deref()
            .map(|text| trawl_api::clean(text, MAX_STATUS_BYTES));
        hunter
            .analyzer
            .send_modify(|report| report.status.new_rule_hunt = status);
    }
}
