//! Decides which severe alerts get a message of their own, and sums up the others.
//!
//! The program that decides on alerts keeps an [`AlertDigest`] and publishes it. The sender takes its new messages.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use trawl_events::event::{Event, EventKind};
use trawl_text::clean;

use crate::message::{Message, MessageKind, line};

/// The ConfigMap in which the worker publishes its digest, under the key [`DIGEST_FILE`]. The operator creates it while a
/// receiver has the topic `alerts`. No role for people may read it.
pub const ALERTS_CONFIG_MAP: &str = "trawl-severe-alerts";
pub const DIGEST_FILE: &str = "digest.json";

/// A host is new again for a rule after so long without an alert.
const FORGOTTEN_AFTER: SignedDuration = SignedDuration::from_hours(24);
/// In this period, a rule gets so many messages of their own, and so do all rules together. A rule without one in the
/// period has a higher limit, so that a storm does not hide it.
const STORM_PERIOD: SignedDuration = SignedDuration::from_mins(10);
const MAX_OF_RULE: usize = 10;
const MAX_OF_ALL: usize = 30;
const MAX_WITH_FIRST_OF_RULE: usize = 60;
/// How long a summary waits for further alerts: if it has new hosts, and if it has only repeats.
const NEW_HOSTS_DELAY: SignedDuration = SignedDuration::from_mins(1);
const REPEATS_DELAY: SignedDuration = SignedDuration::from_hours(1);
const SUMMARY_INTERVAL: SignedDuration = SignedDuration::from_mins(5);

/// With these limits the digest fits into a ConfigMap, and a summary into a message of Discord.
const MAX_RULES: usize = 200;
const MAX_HOSTS: usize = 4096;
const MAX_MESSAGES: usize = 100;
const MAX_LISTED_RULES: usize = 4;
const MAX_LISTED_HOSTS: usize = 4;
const MAX_RULE_BYTES: usize = 160;

/// One or more alerts of a rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RuleAlerts {
    pub rule_id: u32,
    /// The message of the rule.
    pub rule: String,
    pub count: u64,
    /// The number of hosts that had no recent alert of this rule, and the last of them.
    pub new_host_count: u64,
    pub new_hosts: Vec<IpAddr>,
    /// These four are of the last alert with a new host, or else of the last alert.
    pub event_id: String,
    pub event_time: Timestamp,
    pub source: String,
    pub destination: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct AlertDigest {
    /// When its program last looked for due summaries.
    pub time: Timestamp,
    /// The last messages. Each is later than the one before it.
    pub messages: Vec<Message>,
    rules: Vec<RuleHistory>,
    last_summary: Timestamp,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct RuleHistory {
    tap: String,
    rule_id: u32,
    /// With the second of their last alert.
    hosts: BTreeMap<IpAddr, i64>,
    /// The times of its own messages in the storm period.
    announced: Vec<Timestamp>,
    /// What waits for the next summary, and since when.
    summed: Option<(Timestamp, RuleAlerts)>,
}

impl RuleAlerts {
    fn add(&mut self, later: Self) {
        let mut new_hosts = [&self.new_hosts[..], &later.new_hosts].concat();
        new_hosts.drain(..new_hosts.len().saturating_sub(MAX_LISTED_HOSTS));
        let (count, new_host_count) = (
            self.count + later.count,
            self.new_host_count + later.new_host_count,
        );
        if later.new_host_count > 0 || self.new_host_count == 0 {
            *self = later;
        }
        (self.count, self.new_host_count, self.new_hosts) = (count, new_host_count, new_hosts);
    }

    /// The new hosts in words.
    pub(crate) fn hosts(&self) -> String {
        let listed = Vec::from_iter(self.new_hosts.iter().map(IpAddr::to_string)).join(", ");
        match self.new_host_count.saturating_sub(self.new_hosts.len() as u64) {
            _ if listed.is_empty() => "none".into(),
            0 => listed,
            more => format!("{listed} and {more} more"),
        }
    }
}

impl AlertDigest {
    /// Takes an alert of severity 1, and ignores every other event.
    pub fn add(&mut self, event: &Event, now: Timestamp) {
        let (EventKind::Alert { tap, signature }, Some(flow), None) =
            (&event.kind, &event.flow, &event.drill)
        else {
            return;
        };
        if signature.severity.get() != 1 {
            return;
        }
        let of_all: usize = self.rules.iter().map(|rule| rule.announced.len()).sum();
        let history = self.history_of(tap.name.as_str(), signature.rule_id, now);
        let mut new_hosts = vec![flow.source.ip.get(), flow.destination.ip.get()];
        new_hosts.retain(|host| history.hosts.insert(*host, now.as_second()).is_none());
        let alerts = RuleAlerts {
            rule_id: signature.rule_id,
            rule: clean(&line(signature.message.as_str()), MAX_RULE_BYTES),
            count: 1,
            new_host_count: new_hosts.len() as u64,
            new_hosts,
            event_id: format!("{:032x}", event.id),
            event_time: event.time,
            source: flow.source.to_string(),
            destination: flow.destination.to_string(),
        };
        let has_room = match history.announced.len() {
            0 => of_all < MAX_WITH_FIRST_OF_RULE,
            of_rule => of_rule < MAX_OF_RULE && of_all < MAX_OF_ALL,
        };
        if alerts.new_host_count > 0 && has_room {
            history.announced.push(now);
            self.announce(tap.name.as_str(), alerts, event.is_found_later(), now);
        } else if let Some((_, summed)) = &mut history.summed {
            summed.add(alerts);
        } else {
            history.summed = Some((now, alerts));
        }
        self.limit_hosts();
    }

    /// Adds the summaries that are due, and forgets what is old. Call it every few seconds.
    pub fn advance(&mut self, now: Timestamp) {
        self.time = now;
        // A time in the future is from before the clock was set back, and must not delay a message.
        let has_passed = |since: Timestamp, period| now.duration_since(since).abs() >= period;
        let is_due = self
            .rules
            .iter()
            .filter_map(|rule| rule.summed.as_ref())
            .any(|(since, alerts)| {
                has_passed(
                    *since,
                    if alerts.new_host_count > 0 {
                        NEW_HOSTS_DELAY
                    } else {
                        REPEATS_DELAY
                    },
                )
            });
        if is_due && has_passed(self.last_summary, SUMMARY_INTERVAL) {
            self.last_summary = now;
            for tap in BTreeSet::from_iter(self.rules.iter().map(|rule| rule.tap.clone())) {
                self.summarize(&tap, now);
            }
        }
        let oldest_second = now.as_second() - FORGOTTEN_AFTER.as_secs();
        self.rules.retain_mut(|rule| {
            rule.announced.retain(|time| !has_passed(*time, STORM_PERIOD));
            rule.hosts.retain(|_, second| *second > oldest_second);
            !rule.hosts.is_empty() || rule.summed.is_some()
        });
    }

    /// The time of the last message.
    pub fn last_message(&self) -> Option<Timestamp> {
        self.messages.last().map(|message| message.time)
    }

    /// The number of alerts that wait for a summary.
    pub fn waiting(&self) -> u64 {
        self.rules
            .iter()
            .filter_map(|rule| rule.summed.as_ref())
            .map(|(_, alerts)| alerts.count)
            .sum()
    }

    fn history_of(&mut self, tap: &str, rule_id: u32, now: Timestamp) -> &mut RuleHistory {
        if let Some(place) = self
            .rules
            .iter()
            .position(|rule| rule.rule_id == rule_id && rule.tap == tap)
        {
            return &mut self.rules[place];
        }
        if self.rules.len() >= MAX_RULES {
            let is_idle = |rule: &RuleHistory| rule.summed.is_none() && rule.announced.is_empty();
            if !self.rules.iter().any(is_idle) {
                // Forgetting a rule must not lose its alerts.
                for tap in BTreeSet::from_iter(self.rules.iter().map(|rule| rule.tap.clone())) {
                    self.summarize(&tap, now);
                }
            }
            let place = self.rules.iter().position(is_idle);
            self.rules.remove(place.unwrap_or(0));
        }
        let place = self.rules.len();
        self.rules.push(RuleHistory {
            tap: tap.into(),
            rule_id,
            ..RuleHistory::default()
        });
        &mut self.rules[place]
    }

    /// Forgets the older half of the hosts of the rule that has the most.
    fn limit_hosts(&mut self) {
        if self.rules.iter().map(|rule| rule.hosts.len()).sum::<usize>() > MAX_HOSTS
            && let Some(largest) = self.rules.iter_mut().max_by_key(|rule| rule.hosts.len())
        {
            let mut hosts = Vec::from_iter(std::mem::take(&mut largest.hosts));
            hosts.sort_by_key(|(_, second)| *second);
            largest.hosts = hosts.drain(hosts.len() / 2..).collect();
        }
    }

    fn announce(&mut self, tap: &str, alerts: RuleAlerts, is_found_later: bool, now: Timestamp) {
        let mark = if is_found_later { ", found later" } else { "" };
        self.publish(Message {
            id: alerts.event_id.clone(),
            kind: MessageKind::SevereAlert,
            time: now,
            tap: Some(tap.into()),
            summary: format!("Severe alert{mark}: {}", alerts.rule),
            detail: format!(
                "New for this rule: {}, at {:.0}",
                alerts.hosts(),
                alerts.event_time
            ),
            commands: Vec::new(),
            capture: None,
            alerts: Some(vec![alerts]),
            blind_since: None,
        });
    }

    fn summarize(&mut self, tap: &str, now: Timestamp) {
        let of_tap = self.rules.iter_mut().filter(|rule| rule.tap == tap);
        let (starts, mut rules): (Vec<_>, Vec<_>) = of_tap.filter_map(|rule| rule.summed.take()).unzip();
        let Some(since) = starts.into_iter().min() else {
            return;
        };
        let count: u64 = rules.iter().map(|rule| rule.count).sum();
        let new_hosts: u64 = rules.iter().map(|rule| rule.new_host_count).sum();
        let detail = format!(
            "Since {since:.0}. Rules: {}. New hosts: {new_hosts}.",
            rules.len()
        );
        // A rule with few alerts says more than the one that causes the storm.
        rules.sort_by_key(|rule| (Reverse(rule.new_host_count > 0), rule.count));
        rules.truncate(MAX_LISTED_RULES);
        self.publish(Message {
            id: format!("{tap}/{}/summary", rules[0].event_id),
            kind: MessageKind::AlertSummary,
            time: now,
            tap: Some(tap.into()),
            summary: format!(
                "{count} further severe alert{}",
                if count == 1 { "" } else { "s" }
            ),
            detail,
            commands: Vec::new(),
            capture: None,
            alerts: Some(rules),
            blind_since: None,
        });
    }

    fn publish(&mut self, mut message: Message) {
        if let Some(last) = self.last_message() {
            message.time = message
                .time
                .max(last.checked_add(SignedDuration::from_nanos(1)).unwrap_or(last));
        }
        self.messages.push(message);
        if self.messages.len() > MAX_MESSAGES {
            self.messages.remove(0);
        }
    }
}
