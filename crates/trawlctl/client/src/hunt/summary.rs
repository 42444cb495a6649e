//! Words what a hunt has covered, so that an empty answer says what was searched.

use std::collections::BTreeMap;

use jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::NetworkTap;
use trawl_search::hunt::{Covered, Hit, Indicator, IndicatorAnswer, Kind, RuleAnswer, Scope, SensorHunt};
use trawl_text::counted;
use trawl_view::table::bytes;

use super::list::List;
use crate::Failure;
use crate::search::completeness::{self, SearchOutcome};
use crate::search::describe::visible;
use crate::search::files::{Files, WITHOUT_ALERTS};

#[derive(Debug, Default, serde::Serialize)]
pub struct Summary {
    /// What was searched, in whole sentences.
    pub covered: Vec<String>,
    /// What can hide a hit although all was searched.
    pub warnings: Vec<String>,
    /// What was not searched. These make the hunt fail.
    pub problems: Vec<String>,
}

/// The hits of all sensors, the oldest first.
pub fn hits(answer: &RuleAnswer) -> Vec<&Hit> {
    let mut hits = Vec::from_iter(answer.sensors.iter().flat_map(|sensor| &sensor.hits));
    hits.sort_by_key(|hit| hit.observation.event_time);
    hits
}

fn sensor_name(tap: &str, node: &str) -> String {
    match (tap, node) {
        ("", _) => format!("Hubble on {node}"),
        (_, "") => tap.into(),
        _ => format!("{tap}/{node}"),
    }
}

impl Summary {
    pub fn of_indicators(
        list: &List,
        answer: &IndicatorAnswer,
        outcome: &SearchOutcome<'_>,
        files: Option<&Files>,
    ) -> Self {
        let mut covered = vec![format!(
            "Searched {} for {}, read from {}.",
            counted(answer.records, "record"),
            counted(list.indicators.len() as u64, "indicator"),
            list.format
        )];
        covered.extend(answer.sensors.iter().map(|sensor| {
            let name = files.map_or_else(|| sensor_name(&sensor.tap, &sensor.node), Files::name);
            format!("{name}: records from {:.0} to {:.0}.", sensor.first, sensor.last)
        }));
        covered.extend(
            files
                .iter()
                .flat_map(|files| &files.report.notes)
                .map(|note| format!("{note}.")),
        );
        let mut unmatched = BTreeMap::<Kind, u64>::new();
        for kind in list
            .indicators
            .iter()
            .map(Indicator::kind)
            .filter(|kind| !answer.kinds.contains(kind))
        {
            *unmatched.entry(kind).or_default() += 1;
        }
        let unmatched = unmatched
            .into_iter()
            .filter(|_| answer.records > 0)
            .map(|(kind, count)| {
                format!(
                    "{} cannot match, because no searched record has {}",
                    counted(count, "indicator"),
                    kind.noun()
                )
            });
        let mut problems = answer.problems.clone();
        problems.extend(
            answer
                .coverage
                .damage
                .iter()
                .map(|damage| damage.as_str().to_owned()),
        );
        problems.extend(silent_sensors(
            answer,
            &Scope::of(outcome.filter),
            outcome.taps.unwrap_or_default(),
        ));
        if problems.is_empty() {
            let sensors = answer.sensors.iter().map(|sensor| (&*sensor.tap, &*sensor.node));
            problems = Scope::of(outcome.filter).unknown_names(&Vec::from_iter(sensors));
        }
        if answer.records == 0 && problems.is_empty() {
            problems.push("no record of this period is stored".into());
        }
        Self {
            covered,
            warnings: list
                .unused()
                .chain(unmatched)
                .chain(completeness::warnings_of(files, outcome))
                .filter(|warning| !warning.contains(WITHOUT_ALERTS))
                .collect(),
            problems,
        }
        .visible()
    }

    pub fn of_rules(answer: &RuleAnswer) -> Self {
        let mut summary = Self::default();
        if answer.sensors.is_empty() {
            summary
                .problems
                .push("there is no such sensor; trawlctl tap list names the taps".into());
        } else {
            summary.problems.clone_from(&answer.problems);
        }
        for sensor in &answer.sensors {
            summary.add_sensor(sensor);
        }
        summary.visible()
    }

    fn add_sensor(&mut self, sensor: &SensorHunt) {
        let name = sensor_name(&sensor.tap, &sensor.node);
        let named = |text: &String| format!("{name}: {text}");
        if let Some(covered) = &sensor.covered {
            self.covered.extend(sentences(covered).iter().map(named));
            self.warnings.extend(covered.blind.iter().map(|blind| {
                format!(
                    "{name}: from {:.0} to {:.0}, {}",
                    blind.from, blind.until, blind.cause
                )
            }));
        }
        self.warnings.extend(sensor.warnings.iter().map(named));
        self.problems.extend(sensor.problems.iter().map(named));
        self.problems.extend(
            sensor
                .unloaded
                .iter()
                .map(|rule| format!("{name} did not load {rule}")),
        );
        if sensor.covered.is_none() && sensor.problems.is_empty() {
            self.problems
                .push(format!("{name} has not said what it has covered"));
        }
    }

    fn visible(mut self) -> Self {
        for line in self
            .covered
            .iter_mut()
            .chain(&mut self.warnings)
            .chain(&mut self.problems)
        {
            *line = visible(line);
        }
        self
    }

    /// `None` if all was searched.
    pub fn failure(problems: &[String]) -> Option<Failure> {
        (!problems.is_empty())
            .then(|| Failure::new("the hunt is incomplete, so hits may be missing").hint(problems.join("\n")))
    }
}

fn sentences(covered: &Covered) -> Vec<String> {
    let supporting = match covered.supporting_rules {
        0 => String::new(),
        count => format!(", and {count} more that they depend on,"),
    };
    let period = covered
        .from
        .map(|from| format!(" from {from:.0} to {:.0}", covered.until));
    let archive = covered
        .archive_from
        .map(|from| format!(", with the archived flows back to {from:.0}"));
    let mut all = vec![format!(
        "Suricata {} ran {}{supporting} over {} ({}){}{}.",
        covered.suricata_version,
        counted(covered.rules, "rule"),
        counted(covered.packets, "packet"),
        bytes(covered.bytes),
        period.unwrap_or_default(),
        archive.unwrap_or_default(),
    )];
    if covered.cut_connections > 0 {
        all.push(format!(
            "{} of {} are not stored, so no rule saw them.",
            bytes(covered.cut_bytes),
            counted(covered.cut_connections, "TCP connection"),
        ));
    }
    all
}

/// The sensors of the scope that have no record in its period.
fn silent_sensors(answer: &IndicatorAnswer, scope: &Scope, taps: &[NetworkTap]) -> Vec<String> {
    let existed = |tap: &&NetworkTap| {
        tap.creation_timestamp().map(|time| time.0) < Some(scope.until.unwrap_or(Timestamp::MAX))
    };
    let mut silent = Vec::new();
    for tap in taps
        .iter()
        .filter(existed)
        .filter(|tap| scope.has_tap(&tap.name_any()))
    {
        let targets = tap.status.iter().flat_map(|status| &status.targets);
        let mut nodes = Vec::from_iter(targets.map(|target| target.node_name.as_str()));
        nodes.extend((nodes.is_empty() && scope.nodes.is_empty()).then_some(""));
        for node in nodes.into_iter().filter(|node| scope.has_node(node)) {
            let mut sensors = answer.sensors.iter();
            if !sensors.any(|sensor| sensor.tap == tap.name_any() && (node.is_empty() || sensor.node == node))
            {
                silent.push(format!(
                    "{} has no record in this period",
                    sensor_name(&tap.name_any(), node)
                ));
            }
        }
    }
    silent
}
