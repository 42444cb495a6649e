//! Turns the alerts of a hunt into a bounded number of hits, and says what its Suricata has left out.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::IpAddr;

use jiff::Timestamp;
use sha2::{Digest, Sha256};
use trawl_events::values::Protocol;
use trawl_events::{AlertPayload, Format, Normalized, Normalizer, Observation, Origin};
use trawl_search::hunt::{Hit, SensorHunt};

use super::messages::Messages;
use super::rules::Selection;
use super::totals::{AlertTotals, FollowsGap};

/// A beacon of one host must leave room for the other hosts, and a noisy rule for the other rules.
const MAX_OF_HOST_PAIR: u32 = 10;
const MAX_OF_RULE: u32 = 200;
const MAX_HITS: usize = 1000;
const MAX_WITH_FIRST_OF_RULE: usize = 2000;
/// Most lines of one kind in a report.
const MAX_LINES: usize = 200;
/// An archive keeps at least so much of a message.
const MESSAGE_BYTES: usize = 64;

/// The same for the alerts of one rule on one flow in one hour, whichever store or run they come from. Rules that are
/// written for one hunt often have the same sid, so the message counts too.
pub fn stable_id(record: &Observation) -> Option<String> {
    let alert = record.alert()?;
    let flow = record.flow.as_ref().map(|flow| {
        let mut ends = [flow.source, flow.destination].map(|end| end.to_string());
        ends.sort();
        let protocol = flow.known_protocol().map_or(0, Protocol::number);
        format!("{protocol} {}", ends.join(" "))
    });
    let time = alert.flow_start.filter(|_| alert.late.is_some());
    let key = format!(
        "{}\n{}\n{}\n{}\n{}\n{}",
        record.tap.name.as_str(),
        record.target.node.as_str(),
        flow.unwrap_or_default(),
        alert.rule_id,
        time.unwrap_or(record.event_time).as_second().div_euclid(3600),
        trawl_api::clean(alert.message.as_str(), MESSAGE_BYTES),
    );
    Some(
        Sha256::digest(key)
            .iter()
            .take(16)
            .map(|byte| format!("{byte:02x}"))
            .collect(),
    )
}

/// A hit as a report has it.
pub fn listed(mut observation: Observation, is_known: bool) -> Hit {
    if let Some(mut alert) = observation.alert().map(Cow::into_owned) {
        (alert.rule, alert.rule_truncated, alert.references, alert.metadata) = (None, None, None, None);
        observation.set_alert(alert);
    }
    Hit {
        observation,
        is_known,
    }
}

pub struct Hits {
    normalizer: Normalizer,
    wanted: HashSet<u32>,
    ids: HashSet<String>,
    of_rule: HashMap<u32, u32>,
    of_host_pair: HashMap<(u32, Option<[IpAddr; 2]>), u32>,
    /// The alerts beyond the limits, by rule.
    omitted: BTreeMap<u32, u64>,
    pub totals: AlertTotals,
}

impl Hits {
    pub fn new(origin: Origin, rules: &Selection) -> Self {
        Self {
            normalizer: Normalizer::new(origin),
            wanted: rules.wanted_sids(),
            ids: HashSet::new(),
            of_rule: HashMap::new(),
            of_host_pair: HashMap::new(),
            omitted: BTreeMap::new(),
            totals: AlertTotals::default(),
        }
    }

    /// Takes a line of eve.json. Returns its hit, unless that is a repeat, `is_ignored`, or beyond the limits.
    pub fn add(
        &mut self,
        line: &[u8],
        follows_gap: impl FollowsGap,
        is_ignored: impl Fn(&Observation) -> bool,
    ) -> Option<(Observation, AlertPayload)> {
        let mut result = self
            .normalizer
            .normalize(&mut Format::Eve, line, Timestamp::now());
        self.totals.add(line, &mut result, follows_gap);
        let Normalized::Observation(mut record) = result
            .inspect_err(|cause| self.totals.add_rejected(line, cause))
            .ok()?
        else {
            return None;
        };
        let alert = record
            .alert()
            .filter(|alert| self.wanted.contains(&alert.rule_id));
        let (mut alert, id) = (alert?.into_owned(), stable_id(&record)?);
        if self.ids.contains(&id) || is_ignored(&record) || !self.take_room(alert.rule_id, &record) {
            return None;
        }
        self.ids.insert(id.clone());
        // The time of an alert at a timeout differs from run to run.
        if let Some(start) = alert.flow_start.filter(|_| alert.late.is_some()) {
            record.event_time = start;
        }
        (record.id, record.duplication, alert.found_later) = (id, None, Some(true));
        record.set_alert(alert);
        Some((record, self.normalizer.take_payload()))
    }

    fn take_room(&mut self, rule: u32, record: &Observation) -> bool {
        let hosts = record.flow.as_ref().map(|flow| {
            let [one, other] = [flow.source.ip.get(), flow.destination.ip.get()];
            [one.min(other), one.max(other)]
        });
        let has_room = match self.of_rule.get(&rule) {
            None => self.ids.len() < MAX_WITH_FIRST_OF_RULE,
            Some(of_rule) => {
                let of_hosts = self.of_host_pair.get(&(rule, hosts)).copied().unwrap_or(0);
                self.ids.len() < MAX_HITS && *of_rule < MAX_OF_RULE && of_hosts < MAX_OF_HOST_PAIR
            }
        };
        if has_room {
            *self.of_rule.entry(rule).or_default() += 1;
            *self.of_host_pair.entry((rule, hosts)).or_default() += 1;
        } else {
            *self.omitted.entry(rule).or_default() += 1;
        }
        has_room
    }

    /// Adds the rules that did not run, and the alerts that are no hits. Returns the number of wanted rules that ran.
    pub fn explain(&self, rules: &Selection, messages: &Messages, report: &mut SensorHunt) -> u64 {
        let rejected = Vec::from_iter(messages.rejected.iter().map(|rule| rules.describe(rule)));
        let (wanted, supporting) = rules.counts();
        let loaded = self.totals.statistics.rules_loaded.unwrap_or(0);
        let unexplained = (wanted + supporting).saturating_sub(loaded + rejected.len() as u64);
        let ran = wanted
            .saturating_sub(unexplained + rejected.iter().filter(|(_, is_wanted)| *is_wanted).count() as u64);
        report
            .unloaded
            .extend(first_lines(rejected.into_iter().map(|(text, _)| text)));
        if unexplained > 0 {
            report.unloaded.push(format!(
                "Suricata skipped {unexplained} of the rules without a word, as it does for a feature that \"requires\" names"
            ));
        }
        if let malformed @ 1.. = self
            .normalizer
            .counters
            .malformed
            .saturating_sub(self.totals.alerts)
        {
            report.problems.push(format!(
                "lines of Suricata's log that cannot be read: {malformed}"
            ));
        }
        let unlisted = self.totals.unlisted.iter();
        report.problems.extend(first_lines(
            unlisted.map(|(cause, count)| format!("alerts that cannot be listed: {count}, of {cause}")),
        ));
        report.warnings.extend(first_lines(self.omitted.iter().map(|(rule, count)| {
            format!(
                "further alerts of rule {rule} that are not listed: {count}; a hunt keeps {MAX_OF_HOST_PAIR} hits of a rule for \
                 each pair of hosts, {MAX_OF_RULE} of a rule, and {MAX_HITS} in all"
            )
        })));
        ran
    }
}

/// Bounds the lines of one kind.
pub fn first_lines(mut lines: impl Iterator<Item = String>) -> Vec<String> {
    let mut first: Vec<String> = lines.by_ref().take(MAX_LINES).collect();
    if let more @ 1.. = lines.count() {
        first.push(format!("and {more} more of this kind"));
    }
    first
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::replay::rules::parse;

    fn hits() -> Hits {
        let rules =
            String::from_iter((1..=3).map(|sid| format!("alert ip any any -> any any (sid:{sid};)\n")));
        Hits::new(Origin::local("tap", "node"), &Selection::new(parse(&rules), &[]))
    }

    fn add(hits: &mut Hits, (sid, host, port): (u32, u32, u32), time: &str) -> Option<String> {
        let line = json!({"timestamp": format!("2026-03-01T{time}.000000+0000"), "flow_id": time.len(), "event_type": "alert",
            "src_ip": std::net::Ipv4Addr::from(0x0a00_0000 + host), "src_port": port, "dest_ip": "192.0.2.1", "dest_port": 80,
            "proto": "TCP", "alert": {"signature_id": sid, "signature": "a", "category": "", "severity": 1}});
        let (hit, _) = hits.add(line.to_string().as_bytes(), |_: &_, _, _| false, |_| false)?;
        assert_eq!(hit.alert().unwrap().found_later, Some(true));
        Some(hit.id)
    }

    #[test]
    fn flow_has_one_hit_of_a_rule_in_an_hour_with_the_same_id_in_every_run() {
        let (mut first, mut second) = (hits(), hits());
        let id = add(&mut first, (1, 1, 1000), "08:00:01").unwrap();
        assert_eq!(add(&mut first, (1, 1, 1000), "08:30:00"), None);
        assert_eq!(add(&mut second, (1, 1, 1000), "08:30:00"), Some(id.clone()));
        assert_ne!(add(&mut first, (1, 1, 1000), "09:00:00").unwrap(), id);
        assert_eq!(
            add(&mut first, (4, 1, 1000), "08:00:01"),
            None,
            "a supporting rule"
        );
    }

    #[test]
    fn storm_hides_neither_another_host_nor_another_rule() {
        let mut hits = hits();
        let mut count = |flows: &mut dyn Iterator<Item = (u32, u32, u32)>| {
            flows.filter_map(|flow| add(&mut hits, flow, "08:00:00")).count()
        };
        assert_eq!(count(&mut (1..=50).map(|port| (1, 1, port))), 10);
        assert_eq!(count(&mut (2..=500).map(|host| (1, host, 1))), 190);
        assert_eq!(count(&mut [(2, 1, 1)].into_iter()), 1);
        let mut report = SensorHunt::default();
        hits.explain(&Selection::default(), &Messages::default(), &mut report);
        assert!(report.warnings[0].starts_with("further alerts of rule 1 that are not listed: 349"));
    }
}
