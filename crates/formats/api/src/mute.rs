//! Mutes: suppressions of a Suricata rule that have a reason and an end.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

use ipnet::IpNet;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use trawl_text::parse_network;

use crate::names::MUTED_BY_ANNOTATION;
use crate::{AnalyzerConfig, NetworkTap};

/// The key of the mutes in the ConfigMap of a tap. No node can have this name.
pub const MUTES_KEY: &str = "_mutes";

/// A rule that raises no alerts, for all hosts or for one network.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Mute {
    /// Signature ID of the rule.
    #[serde(rename = "ruleID")]
    pub rule_id: i64,
    /// An address or a CIDR block. Only alerts whose source or destination is in it are suppressed. Absent: all alerts of
    /// the rule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<String>,
    /// Why the rule is muted, as one line of text. Absent: no reason was given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// When the mute expires, by the clock of each sensor node. Absent: never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Time>,
}

impl Mute {
    /// Whether its end has come.
    #[must_use]
    pub fn is_expired(&self, now: Timestamp) -> bool {
        self.until.as_ref().is_some_and(|until| until.0 <= now)
    }

    /// Whether both mute the same rule for the same hosts.
    #[must_use]
    pub fn has_scope_of(&self, other: &Self) -> bool {
        let scope = |mute: &Self| (mute.rule_id, mute.network.as_deref().map(parse_network));
        scope(self) == scope(other)
    }

    /// `None` for an invalid mute, which hides nothing.
    fn scope(&self) -> Option<Scope> {
        let network = match &self.network {
            Some(text) => Some(parse_network(text)?),
            None => None,
        };
        let rule = u32::try_from(self.rule_id).ok().filter(|rule| *rule > 0)?;
        Some(Scope { rule, network })
    }
}

#[derive(Clone, Copy, Debug)]
struct Scope {
    rule: u32,
    network: Option<IpNet>,
}

/// Names the rule and the hosts.
impl fmt::Display for Mute {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts = self.network.as_deref().unwrap_or("all hosts");
        write!(f, "rule {} for {hosts}", self.rule_id)
    }
}

/// The users who have set the mutes of a tap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MuteAuthors(BTreeMap<String, String>);

impl MuteAuthors {
    /// With this, the names of all mutes fit into an annotation.
    const MAX_NAME_BYTES: usize = 253;

    /// Reads the annotation. A missing or invalid one gives no authors.
    #[must_use]
    pub fn parse(annotation: Option<&str>) -> Self {
        Self(
            annotation
                .and_then(|json| serde_json::from_str(json).ok())
                .unwrap_or_default(),
        )
    }

    /// The value of the annotation.
    #[must_use]
    pub fn to_annotation(&self) -> String {
        serde_json::json!(self.0).to_string()
    }

    /// `None` for a mute that was set while no webhook recorded that.
    #[must_use]
    pub fn of(&self, mute: &Mute) -> Option<&str> {
        self.0.get(&Self::key(mute)).map(String::as_str)
    }

    /// Records who has set a mute.
    pub fn insert(&mut self, mute: &Mute, user: &str) {
        let name = &user[..user.floor_char_boundary(Self::MAX_NAME_BYTES)];
        self.0.insert(Self::key(mute), name.into());
    }

    /// The rule, the network and the end of a mute. The end is part of it, so that a mute which was renewed under an
    /// earlier version does not keep its author.
    fn key(mute: &Mute) -> String {
        match &mute.until {
            Some(until) => format!("{mute} until {:.0}", until.0),
            None => mute.to_string(),
        }
    }
}

/// The mutes that have not expired.
#[derive(Clone, Debug, Default)]
pub struct Suppressions(Vec<Scope>);

impl Suppressions {
    /// The suppressions that are in force at `now`.
    #[must_use]
    pub fn of(mutes: &[Mute], now: Timestamp) -> Self {
        let active = mutes.iter().filter(|mute| !mute.is_expired(now));
        Self(active.filter_map(Mute::scope).collect())
    }

    /// Whether they hide an alert of this rule between these hosts.
    #[must_use]
    pub fn covers(&self, rule: u32, hosts: &[IpAddr]) -> bool {
        let has_host = |network: IpNet| hosts.iter().any(|host| network.contains(host));
        (self.0.iter()).any(|scope| scope.rule == rule && scope.network.is_none_or(has_host))
    }

    /// The ID of each suppressed rule.
    pub fn rule_ids(&self) -> impl Iterator<Item = i64> {
        self.0.iter().map(|scope| scope.rule.into())
    }

    /// The `mutesDigest` of a sensor that applies them.
    #[must_use]
    pub fn digest(&self) -> Option<String> {
        (!self.0.is_empty()).then(|| trawl_text::short_digest(self.lines()))
    }

    /// What the digest covers. Sensors and clients of all versions must agree on this text.
    fn lines(&self) -> String {
        let line = |Scope { rule, network }: &Scope| match network {
            Some(network) => format!("suppress gen_id 1, sig_id {rule}, track by_either, ip {network}\n"),
            None => format!("suppress gen_id 1, sig_id {rule}\n"),
        };
        BTreeSet::from_iter(self.0.iter().map(line)).into_iter().collect()
    }
}

/// The rule that a line of threshold.config names. `None` for a line about all rules.
#[must_use]
pub fn rule_of_threshold(line: &str) -> Option<i64> {
    let id = line.split_once("sig_id")?.1.split(',').next()?;
    id.trim().parse().ok().filter(|id| *id > 0)
}

impl AnalyzerConfig {
    /// Whether it disables, mutes or limits the rule with this ID.
    #[must_use]
    pub fn names_rule(&self, id: i64) -> bool {
        self.disabled_rules.iter().flatten().any(|named| *named == id)
            || self.mutes.iter().flatten().any(|mute| mute.rule_id == id)
            || (self.thresholds.iter().flatten()).any(|line| rule_of_threshold(line) == Some(id))
    }
}

impl NetworkTap {
    /// Its mutes, expired or not.
    #[must_use]
    pub fn mutes(&self) -> &[Mute] {
        self.spec.analyzers.suricata.mutes.as_deref().unwrap_or_default()
    }

    /// Who has set them.
    #[must_use]
    pub fn mute_authors(&self) -> MuteAuthors {
        let annotations = self.metadata.annotations.as_ref();
        MuteAuthors::parse(
            annotations
                .and_then(|all| all.get(MUTED_BY_ANNOTATION))
                .map(String::as_str),
        )
    }

    /// The IDs that its settings name, and for which a sensor has reported that it has no rule.
    #[must_use]
    pub fn unknown_rules(&self) -> BTreeSet<i64> {
        let targets = self.status.iter().flat_map(|status| &status.targets);
        let analyzers = targets.flat_map(|target| &target.analyzers);
        let mut reported =
            BTreeSet::from_iter(analyzers.flat_map(|analyzer| &analyzer.unknown_rules).copied());
        reported.retain(|id| self.spec.analyzers.suricata.names_rule(*id));
        reported
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn lines(mutes: Value) -> String {
        let mutes: Vec<Mute> = serde_json::from_value(mutes).unwrap();
        Suppressions::of(&mutes, "2026-03-01T12:00:00Z".parse().unwrap()).lines()
    }

    #[test]
    fn mute_suppresses_until_the_second_of_its_end() {
        let mutes = json!([
            {"ruleID": 9, "until": "2026-03-01T12:00:00Z"},
            {"ruleID": 8, "until": "2026-03-01T12:00:01Z", "network": "10.1.2.3/8"},
            {"ruleID": 7},
            {"ruleID": 7, "reason": "again"},
        ]);
        assert_eq!(
            lines(mutes),
            "suppress gen_id 1, sig_id 7\nsuppress gen_id 1, sig_id 8, track by_either, ip 10.0.0.0/8\n"
        );
    }

    #[test]
    fn no_text_of_a_mute_adds_or_widens_a_line() {
        let text = "10.0.0.1\nsuppress gen_id 0, sig_id 0";
        let mutes = json!([
            {"ruleID": 7, "reason": text}, {"ruleID": 8, "network": text}, {"ruleID": 0}, {"ruleID": 1_i64 << 32},
        ]);
        assert_eq!(lines(mutes), "suppress gen_id 1, sig_id 7\n");
    }

    #[test]
    fn finds_the_rule_of_a_threshold() {
        assert_eq!(
            rule_of_threshold("suppress gen_id 1,sig_id  7 , track by_src"),
            Some(7)
        );
        assert_eq!(rule_of_threshold("suppress gen_id 0, sig_id 0"), None);
    }
}
