//! Finds the alerts that the mutes of a tap hide.
//!
//! Suricata is not told of mutes. Each change would need a reload, and Suricata suppresses only one direction of a rule
//! with `<>`.

use trawl_api::Suppressions;
use trawl_events::details::Details;
use trawl_events::{AddresslessAlert, Observation};

/// Whether an observation is an alert that one of the mutes covers.
pub fn is_muted(mutes: &Suppressions, observation: &Observation) -> bool {
    let rule = match &observation.details {
        Details::Signature(alert)
            if alert.drill.is_some() || alert.generator_id.is_some_and(|id| id != 1) =>
        {
            None
        }
        Details::Signature(alert) => Some(alert.rule_id),
        _ => AddresslessAlert::of(observation).map(|alert| alert.signature_id),
    };
    let hosts =
        (observation.flow.as_ref()).map(|flow| [flow.source, flow.destination].map(|end| end.ip.get()));
    rule.is_some_and(|rule| mutes.covers(rule, hosts.as_ref().map_or(&[], |both| both)))
}
