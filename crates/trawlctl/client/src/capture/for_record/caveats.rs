//! Says why a capture may differ from its flow although the history has all of it.

use jiff::{SignedDuration, Timestamp};
use trawl_api::ByteSize;
use trawl_events::observation::Flow;
use trawl_policy::selects_by_ports;
use trawl_view::table::{age, bytes};

use super::{FlowSize, FlowTimes};

/// After this time a client may well have used its port again.
const PORT_REUSE_TIME: SignedDuration = SignedDuration::from_hours(1);
/// A client does not pick a port below this one at random.
const FIRST_UNPRIVILEGED_PORT: u16 = 1024;

/// A capture runs until now, and its filter cannot tell two flows with the same addresses and ports apart.
pub fn other_packets(flow: &Flow, times: &FlowTimes, now: Timestamp) -> Option<String> {
    const LATER_FLOWS: &str =
        "the capture runs until now, so it includes later flows with the same addresses and ports";
    let (source, destination) = (flow.source.port, flow.destination.port);
    // The source of an alert on a response is the server.
    let mut ports = source.into_iter().chain(destination);
    if !selects_by_ports(flow) {
        let protocol = flow
            .known_protocol()
            .map(|protocol| format!("{} ", protocol.name()));
        Some(format!(
            "the flow has no ports to select it by, so the capture includes all {}packets between the two hosts until now",
            protocol.unwrap_or_default()
        ))
    } else if source == destination || ports.all(|port| port.get() < FIRST_UNPRIVILEGED_PORT) {
        Some(format!(
            "the ports of the flow seem to be fixed, and {LATER_FLOWS}"
        ))
    } else {
        let last = times.span.last;
        (now.duration_since(last) > PORT_REUSE_TIME)
            .then(|| format!("the flow was last seen {} ago, and {LATER_FLOWS}", age(last, now)))
    }
}

pub fn too_large(size: Option<FlowSize>, limit: &ByteSize) -> Option<String> {
    let least = size?.least;
    (least > limit.bytes()).then(|| {
        format!(
            "the flow has at least {}, and the capture ends at its size limit of {}",
            bytes(least),
            bytes(limit.bytes())
        )
    })
}
