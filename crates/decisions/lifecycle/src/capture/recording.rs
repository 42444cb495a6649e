//! What is recorded for a CaptureJob. A reservation is claimed only by an equal capture, so both come from here.

use std::net::IpAddr;
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use trawl_api::limits::MAX_RULE_LENGTH;
use trawl_api::names::REQUESTER_ANNOTATION;
use trawl_api::{CaptureJob, CaptureJobSpec, FlowSnapshot, GoDuration, TriggerSnapshot};
use trawl_config::installation::CaptureDefaults;
use trawl_config::pods::{FlowDetails, ObjectIdentity, RecordingSpec, TriggerFlow, TriggerPacket};
use trawl_policy::Protocol;

use super::trigger;

/// The recording of `job` on `tap`.
pub fn recording(job: &CaptureJob, tap: ObjectIdentity, defaults: CaptureDefaults) -> RecordingSpec {
    let (metadata, spec, event) = (&job.metadata, &job.spec, job.spec.trigger.as_ref());
    let named = event.or(spec.for_event.as_deref());
    RecordingSpec {
        job: ObjectIdentity {
            namespace: tap.namespace.clone(),
            name: metadata.name.clone().unwrap_or_default(),
            uid: metadata.uid.clone().unwrap_or_default(),
        },
        tap,
        node: spec.target_node.clone().unwrap_or_default(),
        filter: spec.filter.clone(),
        // Suricata names the flow inside a tunnel, and Hubble names pods, whose packets an overlay network carries in one.
        filter_tunnels: event.is_some() || spec.filter_tunnels.unwrap_or(defaults.filter_tunnels),
        drop_duplicates: defaults.drop_duplicates,
        duration_ms: spec.duration.as_millis(),
        max_size_bytes: spec.max_size.bytes(),
        snaplen: u32::try_from(spec.snaplen).unwrap_or(0),
        trigger_ns: event.and_then(|event| nanoseconds(event.event_time.0)),
        asked_ns: None,
        start_ns: spec.effective_start_time().and_then(|time| nanoseconds(time.0)),
        pre_trigger_ms: spec.pre_trigger.as_ref().map_or(0, GoDuration::as_millis),
        trigger: trigger::origin_line(job)
            .into_iter()
            .chain(named.into_iter().flat_map(trigger::lines))
            .collect(),
        trigger_packet: named.and_then(|named| trigger_packet(named, spec)),
        requester: metadata
            .annotations
            .as_ref()
            .and_then(|all| all.get(REQUESTER_ANNOTATION))
            .cloned(),
    }
}

/// Time from which packets belong to a manual request, in nanoseconds since the epoch. `None` for the job of an event
/// or of a past period.
///
/// The creation time has whole seconds, rounded down, and no packet from before the request may be in the file.
pub fn manual_request_ns(job: &CaptureJob, now: Timestamp) -> Option<u64> {
    let created = job.metadata.creation_timestamp.as_ref();
    let requested = created.map_or(now, |created| now.min(created.0 + Duration::from_secs(1)));
    nanoseconds(requested).filter(|_| job.spec.trigger.is_none() && job.spec.effective_start_time().is_none())
}

fn nanoseconds(time: Timestamp) -> Option<u64> {
    time.as_nanosecond().try_into().ok()
}

fn trigger_packet(event: &TriggerSnapshot, spec: &CaptureJobSpec) -> Option<TriggerPacket> {
    let others_pre_trigger = spec.trigger.as_ref().and(spec.other_flows_pre_trigger.as_ref());
    let no_flow = FlowSnapshot::default();
    let (flow, alert) = (event.flow.as_ref().unwrap_or(&no_flow), event.suricata.as_ref());
    let address = |text: &Option<String>| text.as_ref()?.parse::<IpAddr>().ok();
    let addresses = address(&flow.source_ip)
        .zip(address(&flow.destination_ip))
        .map(<[IpAddr; 2]>::from);
    if addresses.is_none() && !spec.is_from_archive() {
        return None;
    }
    let unverified = alert.and_then(|alert| address(&alert.unverified_ip));
    let protocol = flow.protocol.as_ref().and_then(|name| Protocol::parse(name).ok());
    let ports = ports(flow, protocol);
    let rule = alert.and_then(|alert| alert.rule.as_ref());
    let filter = |sides: [&str; 2]| {
        let hosts = sides.into_iter().zip(addresses.into_iter().flatten());
        let hosts = hosts
            .filter(|(_, address)| Some(*address) != unverified)
            .map(|(side, address)| match address {
                // An event names an IPv4 address also for IPv6 packets that have it in mapped form.
                IpAddr::V4(_) => format!("({side} host {address} or {side} host ::ffff:{address})"),
                IpAddr::V6(_) => format!("{side} host {address}"),
            });
        let ports = sides.into_iter().zip(ports.into_iter().flatten());
        let tests = hosts
            .chain(
                protocol
                    .filter(|protocol| protocol.is_transport())
                    .map(|protocol| protocol.to_string()),
            )
            .chain(ports.map(|(side, port)| format!("{side} port {port}")));
        Vec::from_iter(tests).join(" and ")
    };
    Some(TriggerPacket {
        filter: filter(["src", "dst"]),
        digest: alert.and_then(|alert| alert.packet_digest.clone()),
        details: FlowDetails {
            reverse_filter: Some(filter(["dst", "src"])),
            flow: protocol.zip(addresses).map(|(protocol, addresses)| TriggerFlow {
                addresses,
                protocol: protocol.number(),
                ports,
            }),
            archived: spec.is_from_archive().then(|| event.fingerprint.clone()),
            context_hosts: addresses
                .into_iter()
                .flatten()
                .filter(|address| spec.has_context() && Some(*address) != unverified)
                .collect(),
            context_exclusion: spec.effective_exclusion().map(Into::into),
            needs_other_flows: alert.and_then(|alert| alert.needs_other_flows),
            rule: rule.cloned(),
            // An observation cuts a rule before the first character that exceeds the limit.
            is_rule_truncated: rule.is_some_and(|text| text.len() + char::MAX.len_utf8() > MAX_RULE_LENGTH),
            is_late: alert.is_some_and(|alert| alert.late == Some(true)),
            flow_start_ns: alert.and_then(|alert| nanoseconds(alert.flow_start.as_ref()?.0)),
            event_ns: nanoseconds(event.event_time.0),
            others_pre_trigger_ms: others_pre_trigger.map(GoDuration::as_millis),
            tunnel_port: alert.and_then(|alert| alert.tunnel_port?.try_into().ok()),
            severity: alert.and_then(|alert| alert.severity.try_into().ok()),
            vlans: alert
                .iter()
                .flat_map(|alert| &alert.vlans)
                .filter_map(|id| u16::try_from(*id).ok())
                .collect(),
        },
    })
}

/// A snapshot leaves out the port 0. Two zeros also stand for ports that the analyzer could not read.
fn ports(flow: &FlowSnapshot, protocol: Option<Protocol>) -> Option<[u16; 2]> {
    let port = |port: Option<i32>| u16::try_from(port.unwrap_or(0)).ok();
    let has_ports = matches!(protocol?, Protocol::Tcp | Protocol::Udp | Protocol::Sctp);
    Some([port(flow.source_port)?, port(flow.destination_port)?])
        .filter(|ports| has_ports && *ports != [0, 0])
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::capture::fixture::Fixture;

    fn packet(flow: Value, alert: Value) -> TriggerPacket {
        let time = "2026-01-02T03:04:05Z";
        let event = json!({"source": "SuricataAlert", "fingerprint": "", "eventTime": time, "observedAt": time,
            "flow": flow, "suricata": alert});
        let packet = trigger_packet(&serde_json::from_value(event).unwrap(), &Fixture::new().spec).unwrap();
        for filter in [&packet.filter, packet.details.reverse_filter.as_ref().unwrap()] {
            trawl_filter::compile(filter).unwrap();
        }
        packet
    }

    #[test]
    fn looks_inside_tunnels_unless_a_manual_capture_declines() {
        let with = |mut fixture: Fixture, tunnels| {
            fixture.spec.filter_tunnels = tunnels;
            fixture
        };
        for (fixture, expected) in [
            (Fixture::policy(), true),
            (with(Fixture::policy(), Some(false)), true),
            (Fixture::new(), true),
            (with(Fixture::new(), Some(false)), false),
            (with(Fixture::new(), Some(true)), true),
        ] {
            let tap = serde_json::from_value(json!({"namespace": "n", "name": "t", "uid": "u"})).unwrap();
            let spec = recording(
                &CaptureJob::new("j", fixture.spec),
                tap,
                CaptureDefaults::default(),
            );
            assert_eq!(spec.filter_tunnels, expected);
        }
    }

    #[test]
    fn search_leaves_out_an_address_from_an_http_header() {
        let flow = json!({"sourceIP": "10.0.0.1", "sourcePort": 5, "destinationIP": "10.0.0.2", "destinationPort": 80,
            "protocol": "TCP"});
        let alert = json!({"ruleID": 1, "severity": 1, "unverifiedIP": "10.0.0.1", "late": true,
            "flowStart": "1970-01-01T00:00:01Z"});
        let packet = packet(flow, alert);
        assert_eq!(
            json!(packet),
            json!({"filter": packet.filter}),
            "a runner of 0.4.0 accepts it"
        );
        let packet: FlowDetails = serde_json::from_value(json!(packet.details)).unwrap();
        assert_eq!(
            packet.reverse_filter.unwrap(),
            "(src host 10.0.0.2 or src host ::ffff:10.0.0.2) and tcp and dst port 5 and src port 80"
        );
        assert_eq!(
            (packet.is_late, packet.flow_start_ns),
            (true, Some(1_000_000_000))
        );
    }

    #[test]
    fn recording_has_the_rule_and_knows_when_it_is_cut() {
        let flow = json!({"sourceIP": "10.0.0.1", "destinationIP": "10.0.0.2"});
        for (rule, is_cut) in [("alert ip".to_owned(), false), ("€".repeat(1365), true)] {
            let details = packet(flow.clone(), json!({"ruleID": 1, "severity": 1, "rule": rule})).details;
            assert_eq!((details.rule, details.is_rule_truncated), (Some(rule), is_cut));
        }
    }

    #[test]
    fn search_tests_no_ports_of_protocols_that_have_none() {
        for (protocol, word) in [("IPv6-ICMP", " and icmp6"), ("ESP", " and proto 50")] {
            let flow = json!({"sourceIP": "fd00::1", "sourcePort": 0, "destinationIP": "fd00::2", "destinationPort": 0,
                "protocol": protocol});
            let expected = format!("src host fd00::1 and dst host fd00::2{word}");
            assert_eq!(packet(flow, Value::Null).filter, expected);
        }
    }

    #[test]
    fn single_absent_port_is_port_0() {
        for (port, expected) in [(Some(80), Some([0, 80])), (None, None)] {
            let flow = json!({"sourceIP": "10.0.0.1", "destinationIP": "10.0.0.2", "destinationPort": port,
                "protocol": "TCP"});
            let details = packet(flow, json!({"ruleID": 1, "severity": 1})).details;
            assert_eq!(details.flow.unwrap().ports, expected);
        }
    }
}
