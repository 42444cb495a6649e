//! Turns a recording's spec into the request to captured.

use trawl_artifact::verdict::Verdict;
use trawl_artifact::{event_comment, trigger_packet};
use trawl_config::pods::{ObjectIdentity, RecordingSpec};
use trawl_control::validation::{self, MAX_COMMENT_BYTES, TOP_PRIORITY};
use trawl_control::{Capture, ChecksumAlgorithm, ClientError, EventFlow, TapIdentity};
use trawl_text::clean;

use crate::Failure;

/// Checks the bounds before anything is started: a mistake of the operator must not fill the disk.
pub(crate) fn check(spec: &RecordingSpec) -> Result<(), Failure> {
    validation::validate_capture(&request(spec, now_ns()))
        .map_err(|refusal| Failure::from(&ClientError::Refused(refusal)))
}

/// Longest lead of a manual capture, in milliseconds: as long as its reservation waits for it.
const MAX_LEAD_MS: u64 = validation::MAX_RESERVATION_MS;

/// How much earlier than its pre-trigger time the window begins, in milliseconds.
fn lead_ms(spec: &RecordingSpec, now_ns: u64) -> u64 {
    if spec.trigger_ns.is_some() {
        return (trigger_packet::EVENT_DELAY.as_millis() as u64).saturating_sub(spec.pre_trigger_ms);
    }
    let lead = spec
        .asked_ns
        .map_or(0, |asked| now_ns.saturating_sub(asked) / 1_000_000);
    lead.min(MAX_LEAD_MS)
        .min(validation::MAX_PRE_TRIGGER_MS.saturating_sub(spec.pre_trigger_ms))
}

/// The request to captured, sent at `now_ns`.
pub fn request(spec: &RecordingSpec, now_ns: u64) -> Capture {
    let mut comments = vec![
        format!(
            "trawl CaptureJob {}/{} uid {}",
            spec.job.namespace, spec.job.name, spec.job.uid
        ),
        format!(
            "trawl NetworkTap {}/{} uid {}",
            spec.tap.namespace, spec.tap.name, spec.tap.uid
        ),
        format!("trawl node {}", spec.node),
    ];
    comments.extend(
        spec.requester
            .as_ref()
            .map(|user| [event_comment::REQUESTER, user].concat()),
    );
    comments.extend(
        spec.trigger
            .iter()
            .map(|line| [event_comment::PREFIX, line].concat()),
    );
    comments.extend(
        spec.trigger_packet
            .iter()
            .map(|_| trigger_packet::NOT_FOUND.into()),
    );
    comments.extend(spec.event_ns().map(|_| Verdict::placeholder().to_comment()));
    let event = event_flow(spec);
    let is_late = spec
        .trigger_packet
        .as_ref()
        .is_some_and(|packet| packet.details.is_late);
    // Without the event's flow, the daemon would take the other flows from the start of that flow too.
    let shortened_ms = others_pre_trigger_ms(spec).filter(|_| event.is_none() && !is_late);
    Capture {
        tap: tap_identity(&spec.tap),
        filter: spec.filter.clone(),
        filter_tunnels: spec.filter_tunnels,
        drop_duplicates: spec.drop_duplicates,
        duration_ms: spec.duration_ms,
        max_size_bytes: spec.max_size_bytes,
        snaplen: spec.snaplen,
        // The clock that stamped the event or the period may be ahead of this machine's clock.
        trigger_ns: spec.trigger_ns.or(spec.start_ns).map(|time| time.min(now_ns)),
        pre_trigger_ms: shortened_ms.unwrap_or(spec.pre_trigger_ms + lead_ms(spec, now_ns)),
        comments: comments
            .iter()
            .map(|comment| clean(comment, MAX_COMMENT_BYTES))
            .collect(),
        checksum: ChecksumAlgorithm::Crc32,
        event: event.map(Box::new),
        tunnel_port: spec
            .trigger_packet
            .as_ref()
            .and_then(|packet| packet.details.tunnel_port),
        flow_starts: true,
        priority: Some(priority(spec)),
    }
}

fn others_pre_trigger_ms(spec: &RecordingSpec) -> Option<u64> {
    let own_ms = spec.trigger_packet.as_ref()?.details.others_pre_trigger_ms?;
    Some(own_ms.max(trigger_packet::EVENT_DELAY.as_millis() as u64)).filter(|ms| *ms < spec.pre_trigger_ms)
}

/// `None` without a filter for the flow, which must not cost the capture.
fn event_flow(spec: &RecordingSpec) -> Option<EventFlow> {
    let packet = spec.trigger_ns.and(spec.trigger_packet.as_ref())?;
    let filter = format!(
        "({}) or ({})",
        packet.filter,
        packet.details.reverse_filter.as_ref()?
    );
    crate::trigger_packet::compile(&filter, true, packet)?;
    Some(EventFlow {
        capture: spec.job.name.clone(),
        filter,
        // The tags of a flow in a tunnel may be inside it.
        vlans: match packet.details.tunnel_port {
            Some(_) => Vec::new(),
            None => packet.details.vlans.clone(),
        },
        others_pre_trigger_ms: others_pre_trigger_ms(spec),
    })
}

/// An alert has its severity. A person's request ranks with the most severe alerts, and a dropped packet after them.
fn priority(spec: &RecordingSpec) -> u8 {
    let severity = spec
        .trigger_packet
        .as_ref()
        .and_then(|packet| packet.details.severity);
    spec.trigger_ns
        .map_or(TOP_PRIORITY, |_| severity.unwrap_or(TOP_PRIORITY + 1))
}

/// A tap as captured knows it.
pub fn tap_identity(tap: &ObjectIdentity) -> TapIdentity {
    TapIdentity {
        namespace: tap.namespace.clone(),
        name: tap.name.clone(),
        uid: tap.uid.clone(),
    }
}

/// Nanoseconds since the epoch.
pub fn now_ns() -> u64 {
    u64::try_from(jiff::Timestamp::now().as_nanosecond()).unwrap_or(0)
}

/// The context that the export of an archived flow is to have.
pub fn context(job: &RecordingSpec) -> Option<trawl_control::ContextRequest> {
    let details = &job.trigger_packet.as_ref()?.details;
    let mut hosts = details.context_hosts.clone();
    hosts.dedup();
    let time_ns = trawl_control::context_time_ns(job.event_ns()?, details.is_late, details.flow_start_ns);
    (!hosts.is_empty()).then_some(trawl_control::ContextRequest { hosts, time_ns })
}

/// The filter of the flows that this context leaves out.
pub(crate) fn context_exclusion(job: &RecordingSpec) -> Option<String> {
    job.trigger_packet.as_ref()?.details.context_exclusion.clone()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec() -> RecordingSpec {
        let identity = serde_json::json!({"namespace": "n", "name": "x", "uid": "u"});
        let spec = serde_json::json!({
            "job": identity, "tap": identity, "node": "node-1", "durationMs": 1000, "maxSizeBytes": 1 << 20,
            "snaplen": 0,
        });
        serde_json::from_value(spec).unwrap()
    }

    #[test]
    fn trigger_in_the_future_counts_as_now() {
        let mut spec = spec();
        for (event, wanted) in [(999, 999), (1_001, 1_000)] {
            spec.trigger_ns = Some(event);
            assert_eq!(request(&spec, 1_000).trigger_ns, Some(wanted));
        }
    }

    #[test]
    fn past_period_has_no_lead_and_no_verdict() {
        let mut spec = spec();
        spec.start_ns = Some(500);
        let request = request(&spec, 1_000);
        assert_eq!((request.trigger_ns, request.pre_trigger_ms), (Some(500), 0));
        assert_eq!(request.comments.len(), 3, "{:?}", request.comments);
    }

    #[test]
    fn manual_capture_for_an_alert_opens_its_tunnel() {
        let mut spec = spec();
        let mut packet = trawl_config::pods::TriggerPacket {
            filter: "port 80".into(),
            digest: None,
            details: trawl_config::pods::FlowDetails::default(),
        };
        packet.details.tunnel_port = Some(10_800);
        spec.trigger_packet = Some(packet);
        assert_eq!(request(&spec, 1_000).tunnel_port, Some(10_800));
    }

    #[test]
    fn requested_capture_begins_with_the_request() {
        let mut spec = spec();
        const MS: u64 = 1_000_000;
        let window = |spec: &RecordingSpec, now| {
            let request = request(spec, now);
            (request.trigger_ns, request.pre_trigger_ms)
        };
        assert_eq!(window(&spec, 5 * MS), (None, 0), "not known when");
        spec.asked_ns = Some(2 * MS);
        assert_eq!(window(&spec, 5 * MS), (None, 3));
        assert_eq!(window(&spec, 5 * MS - 1), (None, 2), "rounded towards the start");
        assert_eq!(window(&spec, MS), (None, 0), "clocks differ");
        spec.pre_trigger_ms = 10;
        assert_eq!(window(&spec, 5 * MS), (None, 13));
        assert_eq!(
            window(&spec, 60_002 * MS),
            (None, 60_010),
            "a pod that takes a minute"
        );
        assert_eq!(window(&spec, 600_000 * MS), (None, 10 + MAX_LEAD_MS));
        spec.pre_trigger_ms = validation::MAX_PRE_TRIGGER_MS;
        assert_eq!(window(&spec, 60_000 * MS), (None, validation::MAX_PRE_TRIGGER_MS));
    }
}
