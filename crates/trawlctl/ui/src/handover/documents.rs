//! The unsigned texts of a handover archive.

use std::collections::{BTreeMap, BTreeSet};

use trawl_client::handover::Part;
use trawl_client::search::describe::{summary, visible};
use trawl_client::search::json_line;
use trawl_client::search::timeline::RecordTimeline;
use trawl_events::Observation;
use trawl_events::details::Details;
use trawl_search::answer::Context;
use trawl_view::Caveats;

use crate::html::capitalized;

/// The record with those of its flow and of the timeline, and the rules of their alerts.
pub fn of_records(context: &Context, timeline: Option<&RecordTimeline<'_>>) -> Vec<(Part, Vec<u8>)> {
    let related = context.related.iter().map(|related| &related.observation);
    let others = timeline
        .into_iter()
        .flat_map(|timeline| &timeline.answer.entries)
        .map(|entry| &entry.observation);
    let records = others.chain(related).chain([&context.observation]);
    let records = BTreeMap::from_iter(records.map(|record| ((record.event_time, &record.id), record)));
    let rules = BTreeSet::from_iter(records.values().filter_map(|record| rule(record)));
    let lines = String::from_iter(records.values().map(|record| json_line(record) + "\n"));
    vec![
        (Part::Records, lines.into()),
        (Part::Rules, String::from_iter(rules).into()),
    ]
}

fn rule(record: &Observation) -> Option<String> {
    let Details::Signature(alert) = &record.details else {
        return None;
    };
    let line = match &alert.rule {
        Some(text) if alert.rule_truncated == Some(true) => {
            format!("# Rule {} is cut: {}", alert.rule_id, text.as_str())
        }
        Some(text) => text.as_str().into(),
        None => format!("# The alert does not have the text of rule {}.", alert.rule_id),
    };
    Some(visible(&line) + "\n")
}

/// The end of the README.
pub fn readme_caveats(caveats: &Caveats) -> String {
    let paragraph = |line: String| format!("\n{}\n", capitalized(&visible(&line)));
    caveats.lines().map(paragraph).collect()
}

pub fn readme(record: &Observation, caveats: &Caveats) -> String {
    let flow = record
        .flow
        .as_ref()
        .map(|flow| visible(&format!(", {flow}")))
        .unwrap_or_default();
    let caveats = readme_caveats(caveats);
    format!(
        "{}\nRecord {} at {:.0}{flow}\n\n{}{caveats}",
        summary(record),
        visible(&record.id),
        record.event_time,
        include_str!("README.txt")
    )
}
