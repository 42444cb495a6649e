//! `trawlctl policy test`: what policies would have made of recorded events, by the engine of the worker.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;

use jiff::Timestamp;
use serde::Serialize;
use serde_json::Value;
use trawl_api::GoDuration;
use trawl_events::category::known_category;
use trawl_events::event::{Event, EventKind};
use trawl_events::hubble::{self, Message};
use trawl_events::observation::Flow;
use trawl_events::{
    AddresslessAlert, Format, Normalized, Normalizer, Observation, Origin, Rejection, without_prefix,
};
use trawl_policy::{Engine, Outcome, Policy, ResolvedTap, archive, file};
use trawl_text::counted;

use crate::cli::DryRunArgs;
use crate::text_file::{self, Line};
use crate::{Failure, output};

/// All events count as those of one tap on one node, both with this name.
const TAP: &str = "recorded";
const OUT_OF_ORDER: &str = "out of order";

/// What became of one line.
#[derive(Debug, Serialize)]
pub struct Finding {
    pub line: u64,
    pub outcome: &'static str,
    pub reason: String,
    /// `None` for a line that reached no policy.
    #[serde(flatten)]
    pub decision: Option<Decision>,
}

/// An event before one policy.
#[derive(Debug, Serialize)]
pub struct Decision {
    pub time: Timestamp,
    pub event: String,
    pub flow: Option<Flow>,
    pub policy: String,
    /// Of the capture.
    pub filter: Option<String>,
    /// How long before the event the capture begins, where the start of its flow makes that longer than the policy's.
    #[serde(rename = "preTrigger", skip_serializing_if = "Option::is_none")]
    pub pre_trigger: Option<GoDuration>,
    /// Whether the policy would archive the flow.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub archived: bool,
    #[serde(skip)]
    pub is_captured: bool,
}

/// The counts of a whole run.
#[derive(Debug, Default)]
pub struct Totals {
    pub lines: u64,
    /// Outcomes and other results by name.
    counts: BTreeMap<&'static str, u64>,
}

/// Policies on one tap, all armed.
pub struct Policies {
    engine: Engine,
    /// What is surprising about them.
    pub notes: Vec<String>,
}

struct DryRun<'a> {
    report: &'a mut dyn FnMut(Finding) -> Result<(), Failure>,
    engine: Engine,
    normalizer: Normalizer,
    /// The time of the newest event, which is the clock of the hourly limit.
    now: Timestamp,
    totals: Totals,
}

pub fn run(args: &DryRunArgs) -> Result<(), Failure> {
    let invalid = |problem: String| Failure::usage(format!("{}: {problem}", args.filename.display()));
    let documents = crate::lint::manifests::read(&args.filename)?.map_err(invalid)?;
    let policies = Policies::new(documents).map_err(invalid)?;
    policies.notes.iter().for_each(|note| eprintln!("{note}"));
    let unreadable = |error: io::Error| {
        Failure::usage(format!(
            "--events: cannot read {}: {error}",
            args.events.display()
        ))
    };
    let events = open(&args.events).map_err(unreadable)?;
    let totals = policies.evaluate(events, unreadable, &mut |finding| match args.output {
        _ if args.captures && !finding.is_captured() => Ok(()),
        Some(_) => output::line(&serde_json::json!(finding).to_string()),
        None => output::line(&finding.text()),
    })?;
    eprintln!("{totals}");
    for warning in totals.warnings() {
        eprintln!("warning: {warning}");
    }
    totals.check()
}

fn open(path: &Path) -> io::Result<Box<dyn BufRead>> {
    Ok(match path == Path::new("-") {
        true => Box::new(io::stdin().lock()),
        false => Box::new(BufReader::new(File::open(path)?)),
    })
}

impl Policies {
    /// The policies among `documents`.
    pub fn new(documents: Vec<Value>) -> Result<Self, String> {
        let ignored = file::misspelled_kind(&documents);
        let mut policies = file::policies(documents, &ResolvedTap::on_node(TAP, TAP))?;
        let mut notes =
            Vec::from_iter(ignored.map(|problem| format!("warning: a document is ignored: {problem}")));
        for Policy { reference, spec, .. } in &mut policies {
            let name = &reference.name;
            if !std::mem::replace(&mut spec.armed, true) {
                notes.push(format!(
                    "policy {name} is not armed; this is what it would do if it were"
                ));
            }
            let categories = spec
                .trigger
                .suricata_alert
                .iter()
                .flat_map(|alerts| &alerts.categories);
            for unknown in categories.filter(|category| known_category(category).is_none()) {
                notes.push(format!(
                    "warning: policy {name}: Suricata ships with no category {unknown:?}"
                ));
            }
        }
        let mut engine = Engine::default();
        engine.set_policies(policies);
        Ok(Self { engine, notes })
    }

    /// Reads `events` to their end, and passes each finding to `report`.
    pub fn evaluate(
        self,
        events: impl BufRead,
        unreadable: impl Fn(io::Error) -> Failure,
        report: &mut dyn FnMut(Finding) -> Result<(), Failure>,
    ) -> Result<Totals, Failure> {
        let mut run = DryRun {
            report,
            engine: self.engine,
            normalizer: Normalizer::new(Origin::local(TAP, TAP)),
            now: Timestamp::UNIX_EPOCH,
            totals: Totals::default(),
        };
        let (mut events, mut line) = (text_file::open(events).map_err(&unreadable)?, Vec::new());
        while let Some(read) = text_file::read_line(&mut events, &mut line).map_err(&unreadable)? {
            run.totals.lines += 1;
            match read {
                Line::TooLong => run.note("Malformed", "longer than 1 MiB")?,
                Line::Whole if line.trim_ascii().is_empty() => {}
                Line::Whole => run.read(without_prefix(line.trim_ascii()))?,
            }
        }
        Ok(run.totals)
    }
}

impl Finding {
    pub fn is_captured(&self) -> bool {
        self.decision
            .as_ref()
            .is_some_and(|decision| decision.is_captured)
    }

    fn text(&self) -> String {
        let Self {
            line,
            outcome,
            reason,
            ..
        } = self;
        let Some(
            decision @ Decision {
                time, event, policy, ..
            },
        ) = &self.decision
        else {
            return format!("{line:>6}  {outcome:<11}  {reason}");
        };
        let filter = match decision.is_captured {
            true => format!(", filter: {}", decision.filter.as_deref().unwrap_or("none")),
            false if decision.archived => "; its flow would be archived".into(),
            false => String::new(),
        };
        let flow = decision.flow_text();
        let begin = decision.pre_trigger.as_ref();
        let begin = begin.map_or_else(String::new, |time| {
            format!(", from the start of its flow {time} earlier")
        });
        format!("{line:>6}  {outcome:<11}  {time:.3}  {event}  {flow}  {policy}: {reason}{begin}{filter}")
    }
}

impl Decision {
    pub fn flow_text(&self) -> String {
        self.flow
            .as_ref()
            .map_or_else(|| "no addresses".into(), ToString::to_string)
    }
}

impl Totals {
    fn count(&mut self, name: &'static str) {
        *self.counts.entry(name).or_default() += 1;
    }

    /// Why the result may differ from what the policies did, and whether a limit was reached.
    pub fn warnings(&self) -> impl Iterator<Item = &'static str> {
        let warnings = [
            (
                OUT_OF_ORDER,
                "events that are out of order count as arriving late, which changes thresholds and hourly limit; sort them by time",
            ),
            (
                "RateLimited",
                "a limit was reached, so some matching events would start no capture",
            ),
            (
                "Duplicate",
                "Duplicate assumes that all events are of one node, and that no capture fails or reaches maxSize",
            ),
        ];
        warnings
            .into_iter()
            .filter_map(|(name, text)| self.counts.contains_key(name).then_some(text))
    }

    /// Fails if no event reached a policy.
    pub fn check(&self) -> Result<(), Failure> {
        if Outcome::NAMES.iter().any(|name| self.counts.contains_key(name)) {
            return Ok(());
        }
        Err(Failure::new("no line is an event for these policies").hint(
            "the file may contain no alert or drop yet. A SuricataAlert policy needs alerts in Suricata's eve.json or in the log \
             of a tap. A HubbleDrop policy needs the output of: hubble observe --type drop -o jsonpb",
        ))
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "lines {}", self.lines)?;
        self.counts
            .iter()
            .try_for_each(|(name, count)| write!(f, ", {name} {count}"))
    }
}

impl DryRun<'_> {
    fn read(&mut self, line: &[u8]) -> Result<(), Failure> {
        if let Ok(observation) = serde_json::from_slice::<Observation>(line) {
            return self.observe(observation);
        }
        let event = match hubble::parse_line(line) {
            Some(Ok(Message::Drop(event))) => Ok(Some(*event)),
            Some(Ok(Message::Lost(count))) => {
                return self.note("Gap", &format!("Hubble lost {}", counted(count, "event")));
            }
            Some(Err(rejection)) => Err(rejection),
            None => match self
                .normalizer
                .normalize(&mut Format::Eve, line, Timestamp::now())
            {
                Ok(Normalized::Observation(observation)) => return self.observe(observation),
                other => other.map(|_| None),
            },
        };
        self.process(event)
    }

    fn observe(&mut self, observation: Observation) -> Result<(), Failure> {
        if let Some(AddresslessAlert { signature_id, .. }) = AddresslessAlert::of(&observation) {
            let reason = format!(
                "the alert of rule {signature_id} has no IP addresses, so it starts no capture, and can only be archived"
            );
            return self.note("Skipped", &reason);
        }
        let tap = self.normalizer.origin.tap.clone();
        self.process(Ok(Event::from_observation(Observation { tap, ..observation })))
    }

    fn process(&mut self, event: Result<Option<Event>, Rejection>) -> Result<(), Failure> {
        match event {
            Ok(Some(event)) => self.decide(event),
            // The log of a sensor has its own messages too.
            Ok(None) | Err(Rejection::Unsupported | Rejection::Field("event_type")) => {
                self.totals.count("neither alert nor drop");
                Ok(())
            }
            Err(rejection) => self.note("Malformed", &rejection.to_string()),
        }
    }

    fn decide(&mut self, mut event: Event) -> Result<(), Failure> {
        if self.now.duration_since(event.time).as_mins() > 0 {
            self.totals.count(OUT_OF_ORDER);
        }
        self.now = self.now.max(event.time);
        event.observed_at = self.now;
        // A job for a node without the tap would count as failed, and neither be joined nor start a cooldown.
        event.node = TAP.into();
        let Some(outcomes) = self.engine.evaluate_all(&event, self.now) else {
            return self.note("Repeated", "the event of an earlier line");
        };
        for (policy, outcome) in outcomes {
            if matches!(outcome, Outcome::Created(_)) {
                self.engine.history.remove_old_jobs(self.now);
            }
            let requests = archive::requests(&event, std::slice::from_ref(&policy), &self.engine.history);
            let archived = requests.iter().any(|request| request.flow.is_some());
            self.add(
                outcome.name(),
                outcome.to_string(),
                Some(decision(&event, &policy, &outcome, archived)),
            )?;
        }
        Ok(())
    }

    fn note(&mut self, name: &'static str, reason: &str) -> Result<(), Failure> {
        self.add(name, reason.into(), None)
    }

    fn add(
        &mut self,
        outcome: &'static str,
        reason: String,
        decision: Option<Decision>,
    ) -> Result<(), Failure> {
        self.totals.count(outcome);
        (self.report)(Finding {
            line: self.totals.lines,
            outcome,
            reason,
            decision,
        })
    }
}

fn decision(event: &Event, policy: &Policy, outcome: &Outcome, archived: bool) -> Decision {
    let job = match outcome {
        Outcome::Created(job) => Some(&job.spec),
        _ => None,
    };
    let cause = match &event.kind {
        EventKind::Alert { signature, .. } => {
            let category = signature.category.as_str();
            let category = known_category(category).map_or(category, |known| known.short_name);
            format!(
                "rule {}, severity {}, {category:?}",
                signature.rule_id,
                signature.severity.get()
            )
        }
        EventKind::Drop(packet) => packet.reason.as_str().into(),
    };
    Decision {
        time: event.time,
        event: cause,
        flow: event.flow.clone(),
        policy: policy.reference.name.clone(),
        filter: job.and_then(|job| job.filter.clone()),
        pre_trigger: job
            .and_then(|job| job.pre_trigger.clone())
            .filter(|time| time.get() > policy.spec.capture.effective_pre_trigger().get()),
        archived,
        is_captured: job.is_some(),
    }
}

#[cfg(test)]
mod tests {
    use trawl_fixtures::{cases, observations};

    use super::*;

    #[test]
    fn findings_say_whose_flows_would_be_archived() {
        let mut policy = cases::sample("capturepolicy-suricata");
        policy["spec"]["createJobs"] = false.into();
        let events = String::from_iter([1_u8, 4].map(|severity| {
            let mut alert = observations::alert(severity.into(), trawl_testbed::reports::ago(0));
            alert["details"]["signature"]["severity"] = severity.into();
            format!("{alert}\n")
        }));
        let mut found = Vec::new();
        let mut report = |finding: Finding| {
            found.push((finding.outcome, finding.text().ends_with("would be archived")));
            Ok(())
        };
        Policies::new(vec![policy])
            .unwrap()
            .evaluate(events.as_bytes(), |error| panic!("{error}"), &mut report)
            .unwrap();
        assert_eq!(found, [("ArchiveOnly", true), ("NotMatched", false)]);
    }

    #[test]
    fn packaged_policy_joins_probes_and_limits_a_noisy_rule() {
        let events = String::from_iter((1..).zip([1, 1, 2, 3, 4]).map(|(id, host)| {
            let mut alert = observations::alert(id, trawl_testbed::reports::ago(0));
            alert["details"]["signature"]["severity"] = 1.into();
            alert["flow"]["source"] = serde_json::json!({"ip": format!("192.0.2.{host}"), "port": id});
            format!("{alert}\n")
        }));
        let policies = Policies::new(vec![cases::sample("capturepolicy-suricata")]).unwrap();
        let totals = policies
            .evaluate(events.as_bytes(), |error| panic!("{error}"), &mut |_| Ok(()))
            .unwrap();
        assert_eq!(
            totals.to_string(),
            "lines 5, Created 3, Duplicate 1, RateLimited 1"
        );
        assert_eq!(totals.warnings().count(), 2);
    }
}
