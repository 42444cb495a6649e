//! Applies a filter as the engine does, to the alerts and drops of an archive.

use trawl_events::details::Details;
use trawl_events::observation::Endpoint;
use trawl_events::{AddresslessAlert, Observation};

use super::{Filter, Network, Word, selects};

fn any_of<T>(values: &[T], matches: impl FnMut(&T) -> bool) -> bool {
    values.is_empty() || values.iter().any(matches)
}

impl Filter {
    /// Whether it selects an alert or a drop that names no host and no pod.
    pub fn matches_event(&self, record: &Observation) -> bool {
        let alert = match &record.details {
            Details::Signature(alert) => Some(alert),
            _ => None,
        };
        let addressless = AddresslessAlert::of(record);
        let rule_and_message = alert.map(|alert| (alert.rule_id, &alert.message)).or(addressless
            .as_ref()
            .map(|alert| (alert.signature_id, &alert.signature)));
        let has_text = |part: &Word| {
            rule_and_message.is_some_and(|(_, message)| {
                message
                    .as_str()
                    .to_lowercase()
                    .contains(&part.as_str().to_lowercase())
            })
        };
        let flow = record.flow.as_ref();
        let [source, destination] = [flow.map(|flow| flow.source), flow.map(|flow| flow.destination)];
        let is_in = |end: Option<Endpoint>, network: &Network| {
            end.is_some_and(|end| network.get().contains(&end.ip.get()))
        };
        let has_direction = |first, second| {
            any_of(&self.addresses, |network| is_in(first, network))
                && any_of(&self.peers, |network| is_in(second, network))
        };
        let has_port = |port: &u16| {
            [source, destination]
                .iter()
                .flatten()
                .any(|end| end.port.is_some_and(|own| own.get() == *port))
        };
        let community_id = flow.and_then(|flow| flow.community_id.as_ref());
        let excluded = &self.excluded;
        let is_excluded = rule_and_message.is_some_and(|(rule, _)| excluded.rules.contains(&rule))
            || excluded
                .addresses
                .iter()
                .any(|network| is_in(source, network) || is_in(destination, network))
            || excluded.ports.iter().any(has_port)
            || excluded.messages.iter().any(has_text);
        self.includes(record.observation_type)
            && self.since.is_none_or(|since| since <= record.event_time)
            && self.until.is_none_or(|until| record.event_time < until)
            && selects(&self.taps, record.tap.name.as_str())
            && selects(&self.nodes, record.target.node.as_str())
            && selects(&self.community_ids, community_id.map_or("", |id| id.as_str()))
            && any_of(&self.rules, |rule| {
                alert.is_some_and(|alert| alert.rule_id == *rule)
            })
            && any_of(&self.severities, |severity| {
                alert.is_some_and(|alert| [alert.severity.get(), alert.severity.level()].contains(severity))
            })
            && (has_direction(source, destination) || has_direction(destination, source))
            && any_of(&self.ports, has_port)
            && any_of(&self.messages, has_text)
            && !self.needs_engine()
            && !is_excluded
    }
}
