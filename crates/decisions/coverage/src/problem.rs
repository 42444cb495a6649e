//! One problem, and its start.

use std::cmp::Reverse;
use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use trawl_api::{AnalyzerName, AnalyzerStatus};
use trawl_text::{MAX_MESSAGE_BYTES, clean};

use crate::{Area, Kind, Severity};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    pub kind: Kind,
    /// Absent for a whole tap, for a policy, and on one machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The analyzer or the policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// What was found.
    pub message: String,
    /// Absent when it is not known.
    pub since: Option<Timestamp>,
    /// See [`accept`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accepted: bool,
}

impl Problem {
    pub fn new(kind: Kind, message: impl AsRef<str>) -> Self {
        Self {
            kind,
            node: None,
            subject: None,
            message: clean(message.as_ref(), MAX_MESSAGE_BYTES),
            since: None,
            accepted: false,
        }
    }

    #[must_use]
    pub fn about(self, subject: &str) -> Self {
        Self {
            subject: Some(clean(subject, 253)),
            ..self
        }
    }

    #[must_use]
    pub fn on_node(self, node: &str) -> Self {
        Self {
            node: Some(clean(node, 253)),
            ..self
        }
    }

    #[must_use]
    pub fn since(self, since: impl Into<Option<Timestamp>>) -> Self {
        Self {
            since: since.into(),
            ..self
        }
    }

    pub fn is_of_analyzer(&self, name: AnalyzerName) -> bool {
        self.kind.area() == Area::Analyzer && self.subject.as_deref() == Some(name.as_str())
    }

    /// Whether it says that the home networks fit no traffic. Most rules cannot fire then, so no site can accept it.
    /// Released statuses give it no kind of its own.
    fn is_wrong_home_networks(&self) -> bool {
        self.kind == Kind::AnalyzerWarning && self.message.starts_with(AnalyzerStatus::NO_HOME_TRAFFIC)
    }

    /// Alerts do not depend on Zeek.
    pub fn severity(&self) -> Severity {
        match self.is_of_analyzer(AnalyzerName::Zeek) {
            _ if self.accepted => Severity::Accepted,
            true => self.kind.severity().min(Severity::Degraded),
            false => self.kind.severity(),
        }
    }

    /// Its place in the order of [`sort`].
    pub fn rank(&self) -> impl Ord + use<> {
        (Reverse(self.severity()), self.kind)
    }

    /// Whether it is more than a warning.
    pub fn degrades(&self) -> bool {
        self.severity() > Severity::Warning
    }

    /// Whether searches must warn of it.
    pub fn hides_traffic(&self) -> bool {
        self.kind.hides_traffic() && !self.accepted
    }

    /// Whether both are the same problem, perhaps at different times.
    pub fn is_same(&self, other: &Self) -> bool {
        (self.kind, &self.node, &self.subject) == (other.kind, &other.node, &other.subject)
    }
}

/// Such as `sensor-1/Suricata: NoRules since 2026-08-29T02:10:00Z: no rules are loaded`.
impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.node, &self.subject) {
            (Some(node), Some(subject)) => write!(f, "{node}/{subject}: ")?,
            (Some(place), None) | (None, Some(place)) => write!(f, "{place}: ")?,
            (None, None) => {}
        }
        match self.since {
            Some(since) => write!(f, "{} since {since:.0}: {}", self.kind, self.message),
            None => write!(f, "{}: {}", self.kind, self.message),
        }
    }
}

/// Puts the gravest first, and among equals a cause before its effects.
pub fn sort(problems: &mut [Problem]) {
    problems.sort_by_key(Problem::rank);
}

/// Marks the problems whose kinds the site has accepted. They stay listed, and change no state.
pub fn accept(problems: &mut [Problem], kinds: &[String]) {
    let has = |kind: Kind| kinds.iter().any(|name| name == kind.as_str());
    for problem in problems {
        let is_listed =
            has(problem.kind) || problem.kind == Kind::MostlyBroadcasts && has(Kind::BroadcastsOnly);
        problem.accepted = is_listed && !problem.is_wrong_home_networks();
    }
}

/// `None` if there is no problem, or all are accepted.
pub fn worst<'a>(problems: impl IntoIterator<Item = &'a Problem>) -> Option<Severity> {
    let worst = problems.into_iter().map(Problem::severity).max();
    worst.filter(|severity| *severity != Severity::Accepted)
}

/// Remembers when each lasting problem was first found.
#[derive(Clone, Debug, Default)]
pub struct Tracker(Vec<Problem>);

impl Tracker {
    /// Replaces the problems. Returns them sorted, each with its start.
    pub fn update(&mut self, mut found: Vec<Problem>, now: Timestamp) -> &[Problem] {
        for problem in &mut found {
            let known = self
                .0
                .iter()
                .find(|known| known.is_same(problem))
                .and_then(|known| known.since);
            problem.since = [known, problem.since, Some(now)].into_iter().flatten().min();
        }
        sort(&mut found);
        self.0 = found;
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_home_networks_are_never_accepted() {
        let mut problems = ["restarted", AnalyzerStatus::NO_HOME_TRAFFIC]
            .map(|text| Problem::new(Kind::AnalyzerWarning, text));
        accept(&mut problems, &["AnalyzerWarning".into()]);
        assert_eq!(
            problems.map(|problem| problem.severity()),
            [Severity::Accepted, Severity::Warning]
        );
    }
}
