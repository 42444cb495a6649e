//! `trawlctl policy test`: what policies would have made of recorded events, by the engine of the worker.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use jiff::Timestamp;
use serde_json::json;
use trawl_events::category::known_category;
use trawl_events::event::{Event, EventKind};
use trawl_events::hubble::{self, Message};
use trawl_events::{Format, Normalized, Normalizer, Observation, Origin, Rejection};
use trawl_lifecycle::policy::{Engine, Outcome, Policy, ResolvedTap, file};

use crate::cli::DryRunArgs;
use crate::{Failure, output};

const MAX_LINE_BYTES: u64 = 1 << 20;
/// All events count as those of one tap with this name.
const TAP: &str = "recorded";
const OUT_OF_ORDER: &str = "out of order";

struct DryRun<'a> {
    args: &'a DryRunArgs,
    engine: Engine,
    normalizer: Normalizer,
    /// Of the line that is read.
    number: u64,
    /// The time of the newest event, which is the clock of the hourly limit.
    now: Timestamp,
    /// Outcomes and other results by name.
    totals: BTreeMap<&'static str, u64>,
}

pub fn run(args: &DryRunArgs) -> Result<(), Failure> {
    let mut run = DryRun {
        args,
        engine: load(&args.filename)?,
        normalizer: Normalizer::new(Origin::local(TAP, TAP)),
        number: 0,
        now: Timestamp::UNIX_EPOCH,
        totals: BTreeMap::new(),
    };
    let unreadable = |error: io::Error| {
        Failure::usage(format!(
            "--events: cannot read {}: {error}",
            args.events.display()
        ))
    };
    let mut lines = open(&args.events).map_err(unreadable)?;
    let mut line = Vec::new();
    while (&mut lines)
        .take(MAX_LINE_BYTES)
        .read_until(b'\n', &mut line)
        .map_err(unreadable)?
        > 0
    {
        run.number += 1;
        if line.len() as u64 == MAX_LINE_BYTES && !line.ends_with(b"\n") {
            lines.skip_until(b'\n').map_err(unreadable)?;
            run.note("Malformed", "longer than 1 MiB")?;
        } else if !line.trim_ascii().is_empty() {
            run.read(line.trim_ascii())?;
        }
        line.clear();
    }
    let totals: String = run
        .totals
        .iter()
        .map(|(name, count)| format!(", {name} {count}"))
        .collect();
    eprintln!("lines {}{totals}", run.number);
    if run.totals.contains_key(OUT_OF_ORDER) {
        eprintln!(
            "warning: events that are out of order count as arriving late, which changes thresholds and hourly limit; sort them by time"
        );
    }
    if Outcome::NAMES.iter().any(|name| run.totals.contains_key(name)) {
        return Ok(());
    }
    Err(Failure::new("no line is an event for these policies").hint("SuricataAlert needs Suricata's eve.json, and HubbleDrop the output of: hubble observe --type drop -o jsonpb"))
}

fn open(path: &Path) -> io::Result<Box<dyn BufRead>> {
    Ok(match path == Path::new("-") {
        true => Box::new(io::stdin().lock()),
        false => Box::new(BufReader::new(File::open(path)?)),
    })
}

fn load(path: &Path) -> Result<Engine, Failure> {
    let invalid = |problem: String| Failure::usage(format!("{}: {problem}", path.display()));
    let documents = crate::lint::manifests::read(path)?.map_err(invalid)?;
    let mut policies = file::policies(documents, &ResolvedTap::on_node(TAP, TAP)).map_err(invalid)?;
    for Policy { reference, spec, .. } in &mut policies {
        let name = &reference.name;
        if !std::mem::replace(&mut spec.armed, true) {
            eprintln!("policy {name} is not armed; this is what it would do if it were");
        }
        let categories = spec
            .trigger
            .suricata_alert
            .iter()
            .flat_map(|alerts| &alerts.categories);
        for unknown in categories.filter(|category| known_category(category).is_none()) {
            eprintln!("warning: policy {name}: Suricata ships with no category {unknown:?}");
        }
    }
    let mut engine = Engine::default();
    engine.set_policies(policies);
    Ok(engine)
}

impl DryRun<'_> {
    fn read(&mut self, line: &[u8]) -> Result<(), Failure> {
        if let Ok(observation) = serde_json::from_slice::<Observation>(line) {
            let tap = self.normalizer.origin.tap.clone();
            return self.process(Ok(Event::from_observation(Observation { tap, ..observation })));
        }
        let event = match hubble::parse_line(line) {
            Some(Ok(Message::Drop(event))) => Ok(Some(*event)),
            Some(Ok(Message::Lost(count))) => {
                return self.note("Gap", &format!("Hubble lost {count} events"));
            }
            Some(Err(rejection)) => Err(rejection),
            None => self
                .normalizer
                .normalize(&mut Format::Eve, line, Timestamp::now())
                .map(|record| match record {
                    Normalized::Observation(observation) => Event::from_observation(observation),
                    _ => None,
                }),
        };
        self.process(event)
    }

    fn process(&mut self, event: Result<Option<Event>, Rejection>) -> Result<(), Failure> {
        match event {
            Ok(Some(event)) => self.decide(event),
            // The log of a sensor has its own messages too.
            Ok(None) | Err(Rejection::Unsupported | Rejection::Field("event_type")) => {
                *self.totals.entry("neither alert nor drop").or_default() += 1;
                Ok(())
            }
            Err(rejection) => self.note("Malformed", &rejection.to_string()),
        }
    }

    fn decide(&mut self, mut event: Event) -> Result<(), Failure> {
        if self.now.duration_since(event.time).as_mins() > 0 {
            *self.totals.entry(OUT_OF_ORDER).or_default() += 1;
        }
        self.now = self.now.max(event.time);
        event.observed_at = self.now;
        let Some(outcomes) = self.engine.evaluate_all(&event, self.now) else {
            return self.note("Repeated", "the event of an earlier line");
        };
        for (policy, outcome) in outcomes {
            *self.totals.entry(outcome.name()).or_default() += 1;
            self.print(&event, &policy, &outcome)?;
        }
        Ok(())
    }

    fn print(&self, event: &Event, policy: &Policy, outcome: &Outcome) -> Result<(), Failure> {
        let job = match outcome {
            Outcome::Created(job) => Some(&job.spec),
            _ if self.args.captures => return Ok(()),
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
        let (number, name, policy) = (self.number, outcome.name(), &policy.reference.name);
        if self.args.output.is_some() {
            let record = json!({
                "line": number, "time": event.time, "event": cause, "flow": event.flow, "policy": policy,
                "outcome": name, "reason": outcome.to_string(), "filter": job.and_then(|job| job.filter.as_ref()),
            });
            return output::line(&record.to_string());
        }
        let flow = event
            .flow
            .as_ref()
            .map_or_else(|| "no addresses".into(), ToString::to_string);
        let filter = job
            .map(|job| format!(", filter: {}", job.filter.as_deref().unwrap_or("none")))
            .unwrap_or_default();
        output::line(&format!(
            "{number:>6}  {name:<11}  {:.3}  {cause}  {flow}  {policy}: {outcome}{filter}",
            event.time
        ))
    }

    fn note(&mut self, name: &'static str, reason: &str) -> Result<(), Failure> {
        *self.totals.entry(name).or_default() += 1;
        match (self.args.captures, self.args.output) {
            (true, _) => Ok(()),
            (_, Some(_)) => {
                output::line(&json!({"line": self.number, "outcome": name, "reason": reason}).to_string())
            }
            (_, None) => output::line(&format!("{:>6}  {name:<11}  {reason}", self.number)),
        }
    }
}
