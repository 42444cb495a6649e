//! Turns the description of an archived flow back into its event.

use serde_json::json;
use trawl_api::{FlowSnapshot, HubbleSnapshot, SuricataSnapshot};
use trawl_events::details::Signature;
use trawl_events::event::{DroppedPacket, Event, EventKind, Peer};
use trawl_events::observation::{Endpoint, Flow, Tap};
use trawl_events::values::Address;

use super::ArchivedEvent;

impl ArchivedEvent {
    /// The event has no host, pod or text of a rule. `None` if the description is invalid.
    pub fn event(&self, tap: &Tap, node: &str) -> Option<Event> {
        let trigger = &self.trigger;
        let mut flow = match &trigger.flow {
            Some(snapshot) => Some(flow(snapshot)?),
            None => None,
        };
        let kind = match &trigger.suricata {
            Some(alert) => {
                let mut signature = signature(alert, self.ipv4_mapped)?;
                signature.found_later = self.found_later.then_some(true);
                if let Some(flow) = &mut flow {
                    flow.vlan = signature.vlan.first().copied();
                }
                let tap = tap.clone();
                EventKind::Alert { tap, signature }
            }
            None => EventKind::Drop(dropped_packet(trigger.hubble.as_ref()?)),
        };
        Some(Event {
            id: u128::from_str_radix(&self.id, 16).ok()?,
            time: trigger.event_time.0,
            observed_at: trigger.observed_at.0,
            node: node.into(),
            flow,
            drill: None,
            kind,
        })
    }
}

fn flow(snapshot: &FlowSnapshot) -> Option<Flow> {
    let end = |address: &Option<String>, port: Option<i32>| {
        let port = port.and_then(|port| port.try_into().ok());
        Some(Endpoint::new(Address::parse(address.as_ref()?).ok()?, port))
    };
    let source = end(&snapshot.source_ip, snapshot.source_port)?;
    let destination = end(&snapshot.destination_ip, snapshot.destination_port)?;
    Some(Flow {
        protocol: snapshot
            .protocol
            .as_ref()
            .map(|name| name.to_ascii_lowercase().into()),
        community_id: snapshot.community_id.as_deref().map(Into::into),
        ..Flow::new(source, destination, None)
    })
}

fn signature(alert: &SuricataSnapshot, is_mapped: bool) -> Option<Signature> {
    let signature = json!({
        "rule_id": alert.rule_id, "revision": alert.revision, "severity": alert.severity,
        "category": alert.category.as_deref().unwrap_or_default(), "message": alert.message.as_deref().unwrap_or_default(),
        "packet_digest": alert.packet_digest, "flow_start": alert.flow_start.as_ref().map(|time| time.0), "late": alert.late,
        "vlan": alert.vlans, "tunnel_port": alert.tunnel_port, "unverified_ip": alert.unverified_ip,
        "ipv4_mapped": is_mapped.then_some(true),
    });
    serde_json::from_value(signature).ok()
}

fn dropped_packet(snapshot: &HubbleSnapshot) -> DroppedPacket {
    let peer = |namespace: &Option<String>| Peer {
        namespace: namespace.as_deref().map(Into::into),
        is_local: false,
    };
    DroppedPacket {
        reason: snapshot.drop_reason.as_str().into(),
        source: peer(&snapshot.source_namespace),
        destination: peer(&snapshot.destination_namespace),
        is_egress: false,
    }
}

#[cfg(test)]
mod tests {
    use trawl_events::Observation;

    use super::*;
    use crate::trigger_snapshot;

    #[test]
    fn observation_of_an_archived_alert_names_the_same_event() {
        let mut alert = trawl_fixtures::observations::alert(7, "2026-03-01T12:00:00.123456Z");
        let more = json!({"vlan": [5, 6], "late": true, "flow_start": "2026-03-01T11:00:00.5Z", "tunnel_port": 4789,
            "packet_digest": "0123456789abcdef", "unverified_ip": "192.0.2.9"});
        let details = alert["details"]["signature"].as_object_mut().unwrap();
        details.extend(more.as_object().unwrap().clone());
        details.remove("rule");
        let alert: Observation = serde_json::from_value(alert).unwrap();
        let event = Event::from_observation(alert.clone()).unwrap();
        for flow in [event.flow.clone(), None] {
            let mut event = Event {
                flow,
                ..event.clone()
            };
            if let (None, EventKind::Alert { signature, .. }) = (&event.flow, &mut event.kind) {
                (
                    signature.late,
                    signature.flow_start,
                    signature.tunnel_port,
                    signature.unverified_ip,
                ) = (None, None, None, None);
            }
            let archived = ArchivedEvent {
                id: alert.id.clone(),
                trigger: trigger_snapshot(&event),
                ipv4_mapped: false,
                found_later: false,
                retention: None,
            };
            let found = archived
                .event(&alert.tap, "node")
                .unwrap()
                .observation("namespace", "mirror0")
                .unwrap();
            let again = Event::from_addressless(&found)
                .or(Event::from_observation(found))
                .unwrap();
            assert_eq!(trigger_snapshot(&again), archived.trigger);
        }
    }
}
