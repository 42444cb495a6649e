//! Names the alert or drop of a record in `spec.forEvent`.

use trawl_api::{CaptureJobSpec, TriggerSnapshot};
use trawl_events::Observation;
use trawl_events::details::Details;
use trawl_events::event::{DroppedPacket, Event, EventKind, Peer};
use trawl_policy::{omit_description, trigger_snapshot};

/// Sets the field without what the API server would refuse. Returns a warning if that is the whole event.
pub fn name_in(spec: &mut CaptureJobSpec, record: &Observation) -> Result<(), String> {
    spec.for_event = snapshot(record).map(Box::new);
    for problem in spec.validate() {
        if let Some(event) = &mut spec.for_event
            && let Some(field) = problem.field.strip_prefix("spec.forEvent.")
        {
            omit_description(event, field);
        }
    }
    let mut fields = spec.validate().into_iter().map(|problem| problem.field);
    let Some(invalid) = fields.find(|field| field.starts_with("spec.forEvent")) else {
        return Ok(());
    };
    spec.for_event = None;
    Err(format!(
        "the file will not name the event, because the record gives no valid {invalid}"
    ))
}

fn snapshot(record: &Observation) -> Option<TriggerSnapshot> {
    let peer = |namespace| Peer {
        namespace,
        is_local: false,
    };
    let kind = match record.details.clone() {
        Details::Signature(signature) => EventKind::Alert {
            tap: record.tap.clone(),
            signature,
        },
        Details::ClusterFlow(flow) => EventKind::Drop(DroppedPacket {
            reason: flow.drop_reason?,
            source: peer(flow.source_namespace),
            destination: peer(flow.destination_namespace),
            is_egress: false,
        }),
        _ => Event::from_addressless(record)?.kind,
    };
    let mut snapshot = trigger_snapshot(&Event {
        id: u128::from_str_radix(&record.id, 16).ok()?,
        time: record.event_time,
        observed_at: record.observed_at,
        node: record.target.node.clone(),
        flow: record.flow.clone(),
        drill: None,
        kind,
    });
    if let Some(drop) = &mut snapshot.hubble {
        // A record does not say where the packet was dropped.
        drop.drop_point = None;
    }
    Some(snapshot)
}
