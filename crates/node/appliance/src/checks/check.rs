//! One line of the status.

use trawl_coverage::{Platform, Problem};

use crate::notes::Outcome;

/// The mildest comes first. Only `Problem` changes the exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Ok,
    Warning,
    Problem,
}

#[derive(Debug)]
pub struct Check {
    pub name: &'static str,
    /// What the appliance itself has found. It has no counters.
    pub outcome: Outcome,
    /// There is nothing to check, as on a sensor without taps.
    pub is_idle: bool,
    /// The line says nothing about a version, so it stays out of the baseline.
    pub is_advisory: bool,
    /// Changes neither the exit code nor the trial of a version. It has no counters.
    pub warning: Option<String>,
    pub findings: Vec<Finding>,
}

/// A problem of [`trawl_coverage`], with its meaning for the exit code and for updates.
#[derive(Debug)]
pub struct Finding {
    /// Such as `tap mirror`.
    pub object: String,
    pub problem: Problem,
    pub level: Level,
    /// Whether it speaks against a new version.
    pub fails_trial: bool,
}

impl Check {
    pub fn new(name: &'static str, outcome: Outcome) -> Self {
        Self {
            name,
            outcome,
            is_idle: false,
            is_advisory: false,
            warning: None,
            findings: Vec::new(),
        }
    }

    pub fn level(&self) -> Level {
        let own = match (&self.outcome, &self.warning) {
            (Err(_), _) => Level::Problem,
            (Ok(_), Some(_)) => Level::Warning,
            (Ok(_), None) => Level::Ok,
        };
        self.findings
            .iter()
            .map(|finding| finding.level)
            .fold(own, Level::max)
    }

    /// Whether the part was seen to work, whatever the traffic is.
    pub fn works(&self) -> bool {
        self.outcome.is_ok()
            && !self.is_idle
            && !self.is_advisory
            && !self.findings.iter().any(|finding| finding.fails_trial)
    }

    pub fn text(&self) -> String {
        let own = match &self.outcome {
            Ok(text) if text.is_empty() || self.level() == Level::Problem => None,
            Ok(text) | Err(text) => Some(text.clone()),
        };
        let findings = self
            .findings
            .iter()
            .map(|Finding { object, problem, .. }| match problem.accepted {
                true => format!("{object}: accepted: {problem}"),
                false => format!("{object}: {problem}; {}", Platform::Cluster.advice(problem)),
            });
        Vec::from_iter(findings.chain(self.warning.clone()).chain(own)).join("\n")
    }

    /// Ignores the messages of findings, which may have counters.
    pub fn is_same(&self, other: &Self) -> bool {
        let is_same = |(a, b): (&Finding, &Finding)| {
            a.object == b.object && a.level == b.level && a.problem.is_same(&b.problem)
        };
        (self.name, &self.outcome, self.findings.len()) == (other.name, &other.outcome, other.findings.len())
            && self.warning == other.warning
            && self.findings.iter().zip(&other.findings).all(is_same)
    }
}
