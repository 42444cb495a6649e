//! Finds the packet that caused the event in a capture file.

mod fragments;
mod probe;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::{self, BufReader, Seek};

use trawl_artifact::manifest::Manifest;
use trawl_artifact::shortfall::{Class, Shape};
use trawl_artifact::trigger_packet::{COMMENT, EVENT_DELAY, MatchedBy, NOT_FOUND, digest};
use trawl_artifact::verdict::{FlowContents, Search, TriggerMatch, Verdict};
use trawl_artifact::verify::timestamp;
use trawl_config::pods::{FlowDetails, RecordingSpec, TriggerPacket};
use trawl_filter::decode::{self, Packets, Problem};
use trawl_filter::{Filter, Options, Segment, mirrored_frame};
use trawl_pcapng::{Packet, PacketReader, comment};

use fragments::Fragments;
use probe::Rejected;

const ONLY_LATER: &str = "all packets came after the event, and may belong to a later connection";
const LOGGED_COPY: &str = "the copy in the alert, not a captured frame";
const TCP: u8 = 6;
/// How far from its event a packet is searched for, unless the alert is late.
const SEARCH_NS: u64 = 2_000_000_000;
/// Two stamps of one packet, by captured and by an analyzer with a socket of its own, differ by less than this.
const SAME_STAMP_NS: u64 = 100_000;
/// The fragments of a packet arrive within this time.
const FRAGMENT_DELAY_NS: u64 = 10_000_000;

/// Comments the trigger packet, and writes the verdict into the section header. The file keeps its size.
pub(crate) fn judge(
    mut file: &File,
    spec: &RecordingSpec,
    event_ns: u64,
    manifest: &Manifest,
) -> io::Result<Verdict> {
    file.rewind()?;
    let wanted = spec.trigger_packet.as_ref();
    let candidates = wanted
        .ok_or("the event names no flow")
        .and_then(|wanted| Ok((wanted, Candidates::find(file, wanted, event_ns)?)));
    let event = timestamp(event_ns).unwrap_or(manifest.started_at);
    // An analyzer on a veth feed stamps late, so the trigger of a very fast flow can be among the packets without room.
    let shortfalls = manifest.shortfalls();
    let around_event =
        event - EVENT_DELAY..=timestamp(event_ns.saturating_add(SAME_STAMP_NS)).unwrap_or(event);
    let has_losses = shortfalls.of_flow_during(around_event).iter().any(|found| {
        found.is_gap() || found.shape() == Shape::Counted || found.class() == Class::LossesUnknown
    });
    let has_logged_copy = shortfalls.iter().any(|found| found.shape() == Shape::LoggedCopy);
    let (trigger, mark) = match &candidates {
        Ok((
            _,
            Candidates {
                at_event: Some(end), ..
            },
        )) if has_logged_copy => {
            let comment = format!("{COMMENT}: {LOGGED_COPY}");
            (TriggerMatch::Exact, Some(Mark { end: *end, comment }))
        }
        Ok((wanted, candidates)) => candidates.best(wanted, spec.drop_duplicates, has_losses),
        Err(why) => (TriggerMatch::NotSearched(why), None),
    };
    let found = candidates.map(|(_, candidates)| candidates).unwrap_or_default();
    let details = wanted.map(|wanted| wanted.details.clone()).unwrap_or_default();
    let [forward, reverse] = probe::rejected(spec);
    let is_reverse_excluded = reverse == Rejected::All;
    // The archive offers the filter no packet of another flow.
    let has_filtered_flow =
        manifest.archive.is_some() && manifest.loss_balance.is_some_and(|balance| balance.filtered > 0);
    let search = Search {
        event,
        is_late: details.is_late,
        flow_start: details.flow_start_ns.and_then(timestamp),
        trigger,
        has_flow: Some(found.has_flow),
        is_excluded: forward == Rejected::All && (is_reverse_excluded || !details.is_late),
        contents: FlowContents {
            lacks_payload: details.severity.is_some() && found.has_flow && found.last_payload_ns.is_none(),
            ends_without_payload: details.severity.is_some() && found.ends_without_payload,
            lacks_handshake: details.severity.is_some() && found.is_tcp && !found.has_syn,
            last_payload: found.last_payload_ns.and_then(timestamp),
            wire_bytes: found.wire_bytes,
            is_cut: found.has_cut_packet,
            is_reverse_excluded: is_reverse_excluded && !found.has_reverse,
            is_partly_excluded: forward != Rejected::None
                || reverse == Rejected::Some
                || (has_filtered_flow && !is_reverse_excluded),
        },
    };
    let mut verdict = search.judge_content(manifest);
    let is_trigger = trigger != TriggerMatch::ByTime || verdict.finding.is_captured() != Some(false);
    let has_mark = mark.is_some();
    if let Some(Mark { end, comment }) = mark.filter(|_| is_trigger) {
        comment::move_to_packet(file, NOT_FOUND, end, &comment)?;
    }
    // A file from the archive claims to be the event's flow, and only addresses and ports tie these packets to it.
    if manifest.archive.is_some() && found.has_flow && found.wire_bytes == 0 && !has_mark {
        verdict = verdict.with_remark(ONLY_LATER);
    }
    let verdict = crate::exclusion::explain(verdict, manifest, &details, event);
    // A dropped packet has no rule.
    let needs_other_flows = details
        .severity
        .map_or(Some(false), |_| details.needs_other_flows);
    let verdict = verdict.with_caveats(manifest, needs_other_flows);
    comment::replace(file, &Verdict::placeholder().to_comment(), &verdict.to_comment())?;
    Ok(verdict)
}

/// Compiles a filter that also opens the tunnel of the event.
pub(crate) fn compile(text: &str, tunnels: bool, wanted: &TriggerPacket) -> Option<Filter> {
    let options = Options {
        tunnels,
        tunnel_port: wanted.details.tunnel_port,
        ..Options::default()
    };
    Some(trawl_filter::compile_with(text, &options).ok()?.filter)
}

/// The packet that gets a comment as the trigger.
struct Mark {
    /// The offset where its block ends.
    end: u64,
    /// How it was recognised.
    comment: String,
}

/// The packets of a file that may have caused an event, each as the offset where its block ends.
#[derive(Default)]
struct Candidates {
    /// Has the time of the event to the nanosecond, as the archive stamps the copy that an alert logged.
    at_event: Option<u64>,
    /// Has the headers that the alert logged.
    by_digest: Option<u64>,
    /// Belongs to the flow, and has the time of the event.
    by_stamp: Option<u64>,
    /// The last one of the flow before the event.
    by_time: Option<u64>,
    /// Whether snaplen has shortened `by_time`, whose digest may then differ from that in the alert.
    is_cut: bool,
    has_flow: bool,
    has_reverse: bool,
    /// These six are about the packets of the flow up to the event. Only a TCP segment can lack payload.
    last_payload_ns: Option<u64>,
    wire_bytes: u64,
    ends_without_payload: bool,
    is_tcp: bool,
    has_syn: bool,
    has_cut_packet: bool,
    /// Whether snaplen has cut a packet inside its headers, so that its flow is not known.
    has_cut_headers: bool,
    fragments: Fragments,
}

impl Candidates {
    /// The error says why the file cannot be searched.
    fn find(file: &File, wanted: &TriggerPacket, event_ns: u64) -> Result<Self, &'static str> {
        const UNREADABLE: &str = "its packets cannot be read";
        let compile = |text| compile(text, true, wanted).ok_or("no filter describes the flow of the event");
        let forward = compile(&wanted.filter)?;
        let reverse = wanted
            .details
            .reverse_filter
            .as_deref()
            .map(compile)
            .transpose()?;
        let test_flow = |packet: &Packet| {
            if wanted.filter.is_empty() {
                let fits = has_digest(&packet.data, wanted)
                    || decode::may_hide_addresses(&packet.data, packet.wire_length);
                return (fits, fits);
            }
            let matches = |filter: &Filter| filter.matches(&packet.data, packet.wire_length);
            let is_forward = matches(&forward);
            (is_forward || reverse.as_ref().is_some_and(matches), is_forward)
        };
        let mut packets = PacketReader::open(BufReader::new(file)).map_err(|_| UNREADABLE)?;
        let mut found = Self::default();
        while let Some(mut packet) = packets.next_packet().map_err(|_| UNREADABLE)? {
            // A context can have an earlier connection on the same ports.
            if packet.is_context() {
                continue;
            }
            let stamp_ns = packet.time_ns.ok_or(UNREADABLE)?;
            if stamp_ns == event_ns && (found.at_event.is_none() || has_digest(&packet.data, wanted)) {
                found.at_event = Some(packets.position());
            }
            let is_after_event = stamp_ns > event_ns.saturating_add(SAME_STAMP_NS);
            if found.by_digest.is_some() && stamp_ns > event_ns.saturating_add(FRAGMENT_DELAY_NS) {
                break;
            }
            let (mut is_of_flow, mut is_forward) = test_flow(&packet);
            let FlowDetails {
                vlans, tunnel_port, ..
            } = &wanted.details;
            let has_alert_vlan = decode::has_vlans(&packet.data, vlans);
            if !is_of_flow && let Some(inner) = inside_unknown_tunnel(&packet) {
                (is_of_flow, is_forward) = test_flow(&inner);
                packet = inner;
            }
            if !has_alert_vlan && decode::is_in_other_vlan(&packet.data, vlans, *tunnel_port) {
                continue;
            }
            let belongs =
                found
                    .fragments
                    .add(&packet.data, wanted.details.flow, is_of_flow && !is_after_event)
                    || (is_of_flow && is_on_one_packet(&wanted.details));
            if !is_after_event {
                (is_of_flow, is_forward) = (belongs, is_forward && belongs);
            } else if found.by_digest.is_some() {
                continue;
            }
            let is_near = stamp_ns.abs_diff(event_ns) <= SEARCH_NS;
            let end = Some(packets.position());
            found.has_flow |= is_of_flow;
            found.has_reverse |= is_of_flow && !is_forward;
            if is_of_flow && !is_after_event {
                found.add_before_event(&packet, is_forward, &wanted.details);
            }
            found.has_cut_headers |= is_near && !is_of_flow && has_cut_headers(&packet);
            if (is_of_flow && !is_after_event || is_near) && has_digest(&packet.data, wanted) {
                found.by_digest = end;
            }
            // EVE has microseconds.
            let is_before = stamp_ns / 1000 <= event_ns / 1000;
            let may_be_trigger = if wanted.details.is_late {
                is_of_flow
            } else {
                is_forward && is_near
            };
            if may_be_trigger && is_before {
                (found.by_time, found.is_cut) = (end, is_cut(&packet));
            }
            let has_event_time = !wanted.details.is_late && stamp_ns.abs_diff(event_ns) <= SAME_STAMP_NS;
            if is_forward && has_event_time && (is_before || found.by_stamp.is_none()) {
                found.by_stamp = end;
            }
        }
        Ok(found)
    }

    fn add_before_event(&mut self, packet: &Packet, is_forward: bool, details: &FlowDetails) {
        const SYN: u8 = 2;
        // To an alert on a tunnel, the TCP inside is payload. A fragment or a broken header is part of no connection.
        let is_connection =
            details.flow.is_some_and(|flow| flow.protocol == TCP) && !is_on_one_packet(details);
        let segment = Packets::of(&packet.data)
            .with_tunnel_port(details.tunnel_port)
            .innermost_ip()
            .filter(|_| is_connection)
            .and_then(|inner| Segment::of(&inner));
        let tcp = segment.and_then(|segment| segment.tcp);
        let empty = segment
            .filter(|segment| segment.payload_bytes == 0)
            .and_then(|segment| segment.tcp);
        self.last_payload_ns = packet
            .time_ns
            .filter(|_| empty.is_none())
            .or(self.last_payload_ns);
        self.wire_bytes += u64::from(packet.wire_length);
        if is_forward {
            self.ends_without_payload = empty.is_some();
        }
        self.is_tcp |= tcp.is_some();
        self.has_syn |= tcp.is_some_and(|tcp| tcp.flags & SYN != 0);
        let is_sliced = || decode::is_sliced(&packet.data, packet.wire_length);
        self.has_cut_packet |= is_cut(packet) || (!is_on_one_packet(details) && is_sliced());
    }

    /// Chooses the best candidate, and returns how well it fits.
    fn best(
        &self,
        wanted: &TriggerPacket,
        drops_duplicates: bool,
        has_losses: bool,
    ) -> (TriggerMatch, Option<Mark>) {
        let is_identified = self.by_digest.or(self.by_stamp).is_some();
        if wanted.filter.is_empty() && !self.has_flow {
            return (
                TriggerMatch::NotSearched("the alert has no addresses, so the frame was chosen by its time"),
                None,
            );
        }
        if self.fragments.has_lone_first() && !(is_identified && is_on_one_packet(&wanted.details)) {
            return (
                TriggerMatch::NotSearched("a packet of the flow lacks its later fragments"),
                None,
            );
        }
        // Otherwise the file would have a packet with the digest. A dropped duplicate can differ from its original.
        let digest_decides =
            wanted.digest.is_some() && !wanted.details.is_late && !self.is_cut && !drops_duplicates;
        match (self.by_digest, self.by_stamp, self.by_time) {
            (Some(end), ..) => (
                TriggerMatch::Exact,
                Some(Mark {
                    end,
                    comment: MatchedBy::Digest.to_comment(),
                }),
            ),
            // A neighbour of a lost packet has nearly the same time.
            (_, Some(end), _) if !(digest_decides && has_losses) => (
                TriggerMatch::ByStamp,
                Some(Mark {
                    end,
                    comment: MatchedBy::Time.to_comment(),
                }),
            ),
            (.., Some(end)) if !digest_decides => (
                TriggerMatch::ByTime,
                Some(Mark {
                    end,
                    comment: MatchedBy::Time.to_comment(),
                }),
            ),
            _ if self.has_cut_headers && !self.has_flow => {
                (TriggerMatch::NotSearched("snaplen has cut their headers"), None)
            }
            _ => (TriggerMatch::Missing, None),
        }
    }
}

/// The packet in a tunnel on a port that this process does not know, as an Ethernet frame. The daemon may have that port
/// from `--tunnel-port`. The alert does not name it if a feed has unwrapped the frame for the analyzer.
fn inside_unknown_tunnel(packet: &Packet) -> Option<Packet> {
    let port = decode::unknown_tunnel_port(&packet.data)?;
    let known = Packets::of(&packet.data);
    let inner = known.clone().with_tunnel_port(Some(port)).nth(known.count())?;
    let data = match inner.ethernet() {
        Some(frame) => frame.to_vec(),
        None => inner.to_frame(),
    };
    let cut_bytes = packet.wire_length.saturating_sub(packet.data.len() as u32);
    Some(Packet {
        wire_length: cut_bytes + data.len() as u32,
        data,
        comment: None,
        ..*packet
    })
}

/// Whether the event is an alert for which Suricata had neither ports nor a flow.
fn is_on_one_packet(details: &FlowDetails) -> bool {
    details.severity.is_some()
        && details.flow_start_ns.is_none()
        && details.flow.is_none_or(|flow| flow.ports.is_none())
}

fn is_cut(packet: &Packet) -> bool {
    packet.data.len() < packet.wire_length as usize
}

fn has_cut_headers(packet: &Packet) -> bool {
    is_cut(packet) && decode::problem(&packet.data, packet.wire_length) == Some(Problem::Truncated)
}

/// Of a packet in a tunnel, Suricata logs only the inner one. A feed may have put that into a frame of its own.
fn has_digest(frame: &[u8], wanted: &TriggerPacket) -> bool {
    let mut packets = Packets::of(frame).with_tunnel_port(wanted.details.tunnel_port);
    let Some(wanted) = wanted.digest.as_deref() else {
        return false;
    };
    digest(mirrored_frame(frame).unwrap_or(frame)) == wanted
        || packets.any(|packet| {
            digest(packet.network()) == wanted
                || digest(&packet.to_frame()) == wanted
                || packet.ethernet().is_some_and(|inner| digest(inner) == wanted)
        })
}
