//! The events behind a count of a policy or a tap: those that matched, and got no capture.

use kube::ResourceExt;
use maud::{Markup, PreEscaped, html};
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use trawl_api::CapturePolicy;
use trawl_client::search::describe::visible;
use trawl_events::Observation;
use trawl_events::details::ObservationType;
use trawl_search::Filter;
use trawl_search::answer::{PolicyOutcome, Records};
use trawl_search::filter::{MAX_VALUES, Position};

use super::search::record;
use crate::html::{self, encode, number, section};
use crate::search_form::{Input, SearchForm, SearchPage};

/// The outcomes that the page Now counts as missed.
const MISSED: [&str; 2] = ["RateLimited", "Failed"];

#[derive(Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MissedQuery {
    /// Empty for the policies of `tap`.
    policy: String,
    tap: String,
    /// Empty for [`MISSED`].
    outcome: String,
    #[serde(deserialize_with = "position")]
    before: Option<Position>,
}

fn position<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Position>, D::Error> {
    String::deserialize(input)?
        .parse()
        .map(Some)
        .map_err(D::Error::custom)
}

/// Goes through events from the newest, because searches cannot select by a decision.
pub struct Scan<'a> {
    query: &'a MissedQuery,
    policies: Vec<&'a CapturePolicy>,
    found: Vec<(Observation, PolicyOutcome)>,
    searched: usize,
    without_decision: usize,
    /// The oldest event so far.
    before: Option<Position>,
    is_complete: bool,
}

impl MissedQuery {
    pub fn of_tap(tap: &str) -> Self {
        Self {
            tap: tap.into(),
            ..Self::default()
        }
    }

    pub fn of_policy(policy: &str, outcome: &str) -> Self {
        Self {
            policy: policy.into(),
            outcome: outcome.into(),
            ..Self::default()
        }
    }

    pub fn link(&self) -> String {
        let before = self.before.map(|last| last.to_string()).unwrap_or_default();
        let all = [
            ("policy", &self.policy),
            ("tap", &self.tap),
            ("outcome", &self.outcome),
            ("before", &before),
        ];
        let given = all.into_iter().filter(|(_, value)| !value.is_empty());
        format!(
            "missed?{}",
            Vec::from_iter(given.map(|(name, value)| format!("{name}={}", encode(value)))).join("&")
        )
    }

    fn outcomes(&self) -> Vec<&str> {
        match self.outcome.as_str() {
            "" => MISSED.into(),
            one => vec![one],
        }
    }
}

impl<'a> Scan<'a> {
    /// `None` if the query names none of the policies.
    pub fn new(query: &'a MissedQuery, all: impl Iterator<Item = &'a CapturePolicy>) -> Option<Self> {
        let policies = Vec::from_iter(
            all.filter(|policy| policy.name_any() == query.policy || policy.spec.tap_ref.name == query.tap),
        );
        (!policies.is_empty()).then(|| Self {
            query,
            policies,
            found: Vec::new(),
            searched: 0,
            without_decision: 0,
            before: query.before,
            is_complete: false,
        })
    }

    /// The next search; `None` when all events were seen, or enough were found for a page.
    pub fn filter(&self) -> Option<Filter> {
        const ENOUGH: usize = 100;
        if self.is_complete || self.found.len() >= ENOUGH {
            return None;
        }
        let mut filter = Filter {
            before: self.before,
            types: vec![ObservationType::Signature, ObservationType::ClusterFlow],
            ..Filter::default()
        };
        let triggers = self
            .policies
            .iter()
            .map(|policy| policy.spec.trigger.suricata_alert.as_ref());
        // Drops have neither a tap nor a severity.
        if let Some(triggers) = Option::<Vec<_>>::from_iter(triggers) {
            filter.types.pop();
            filter.taps.extend(self.policies[0].spec.tap_ref.name.parse());
            if triggers.iter().all(|trigger| !trigger.severities.is_empty()) {
                let listed = |level: &u8| {
                    triggers
                        .iter()
                        .any(|trigger| trigger.severities.contains(&i32::from(*level)))
                };
                filter.severities.extend((1..=5).filter(listed));
            }
            if let [trigger] = triggers[..]
                && trigger.rule_ids.len() <= MAX_VALUES
            {
                filter.rules.clone_from(&trigger.rule_ids);
            }
        } else if self
            .policies
            .iter()
            .all(|policy| policy.spec.trigger.suricata_alert.is_none())
        {
            filter.types.remove(0);
        }
        Some(filter)
    }

    /// Takes the answer to [`Self::filter`].
    pub fn add(&mut self, answer: Records) {
        let outcomes = self.query.outcomes();
        self.searched += answer.observations.len();
        self.before = answer.observations.last().map(Position::of).or(self.before);
        for event in answer.observations {
            let stored = answer
                .packets
                .get(&event.id)
                .filter(|stored| stored.matched.is_some());
            self.without_decision +=
                usize::from(stored.is_none() && event.shown_type() == ObservationType::Signature);
            let is_wanted = |found: &&PolicyOutcome| {
                outcomes.contains(&found.outcome.as_str())
                    && self
                        .policies
                        .iter()
                        .any(|policy| policy.name_any() == found.policy.as_str())
            };
            let wanted = stored
                .into_iter()
                .flat_map(|stored| &stored.uncaptured)
                .filter(is_wanted);
            self.found
                .extend(wanted.map(|found| (event.clone(), found.clone())));
        }
        self.is_complete = !answer.truncated;
    }

    pub fn content(&self) -> Markup {
        let names = Vec::from_iter(self.policies.iter().map(|policy| policy.name_any()));
        let rows = html! {
            @for (event, found) in &self.found {
                tr {
                    td { (html::time(event.event_time)) }
                    th.prose scope="row" { a href=(SearchForm::new(SearchPage::Record).with(Input::Id, &event.id).link()) { (record::title(event)) } }
                    td { (found.policy.as_str()) }
                    td.prose.wide { (found.outcome.as_str()) ": " (found.message.as_str()) }
                }
            }
        };
        let content = html! {
            p {
                "Events with the outcome " (self.query.outcomes().join(" or ")) " of " (names.join(", ")) ". "
                "Stored events of the present trigger that were searched: " (number(self.searched))
                @if let Some(newest) = self.query.before { ", before " (html::time(newest.time)) }
                @if let Some(oldest) = self.before.filter(|_| !self.is_complete) {
                    ", back to " (html::time(oldest.time)) ". "
                    a href=(MissedQuery { before: Some(oldest), ..self.query.clone() }.link()) { "Search older events" }
                } @else { "." }
                @if self.without_decision > 0 { " Alerts among them without a stored decision: " (number(self.without_decision)) "." }
            }
            @if self.found.is_empty() {
                p.muted { "None of them has that outcome. A policy also counts events that are no longer stored, and those of its earlier triggers." }
            } @else {
                (html::table("", "Events", &["Time", "Event", "Policy", "Why"], rows))
            }
        };
        PreEscaped(visible(&section("Events", content).0))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_fixtures::observations::alert;
    use trawl_testbed::reports::ago;

    use super::*;

    #[test]
    fn lists_only_the_outcome_of_the_policy_across_answers() {
        let policy: CapturePolicy =
            serde_json::from_value(trawl_fixtures::cases::sample("capturepolicy-suricata")).unwrap();
        let name = policy.name_any();
        let answer = |events: &[(u64, &str, &str)], truncated: bool| {
            let alerts = Vec::from_iter(
                events
                    .iter()
                    .map(|(number, ..)| alert((*number).into(), ago(number.cast_signed()))),
            );
            let packets = alerts
                .iter()
                .zip(events)
                .map(|(alert, (number, policy, outcome))| {
                    let outcome =
                        json!({"policy": policy, "outcome": outcome, "message": format!("<cause {number}>")});
                    (
                        alert["id"].as_str().unwrap().to_owned(),
                        json!({"matched": true, "uncaptured": [outcome]}),
                    )
                });
            let packets = serde_json::Map::from_iter(packets);
            let coverage = json!({"gaps": [], "unreadable": 0});
            serde_json::from_value(json!({"observations": alerts, "truncated": truncated, "packets": packets, "coverage": coverage})).unwrap()
        };
        let query = MissedQuery::of_policy(&name, "RateLimited");
        let mut scan = Scan::new(&query, [&policy].into_iter()).unwrap();
        scan.add(answer(
            &[
                (1, "other", "RateLimited"),
                (2, &name, "Cooldown"),
                (3, &name, "RateLimited"),
            ],
            true,
        ));
        assert!(scan.content().0.contains("Search older events"));
        assert_eq!(scan.filter().unwrap().before.unwrap().time, ago(3));
        scan.add(answer(&[(4, &name, "RateLimited")], false));
        let text = scan.content().0;
        assert_eq!(
            [1, 2, 3, 4].map(|number| text.matches(&format!("&lt;cause {number}")).count()),
            [0, 0, 1, 1]
        );
        assert!(scan.filter().is_none() && text.contains("searched: 4."), "{text}");
    }
}
