//! A chosen connection, and the passes over the file that produce its pieces and rows.

use std::ops::ControlFlow;

use jiff::Timestamp;
use trawl_artifact::alert_match::AlertMatch;
use trawl_artifact::verify::timestamp;
use trawl_filter::decode::Payload;
use trawl_proof::Placement;
use trawl_view::flow::{Endpoint, FlowKey, format_endpoint};

use crate::capture::each_packet;
use crate::connections::{Accepted, Bounds, Connections};
use crate::highlight::{Highlight, Marker};
use crate::http::Http;
use crate::layout::Layout;
use crate::packet::{ICMP, ICMP6, TCP};
use crate::piece::Sink;
use crate::readable::ReadableBodies;
use crate::rule::Contents;
use crate::tcp::Reassembler;
use crate::{Capture, Content, Error, Format, Note, Origin, Piece, Row, Side};

#[derive(Debug)]
pub struct Transcript {
    pub flow: FlowKey,
    pub(crate) client: Endpoint,
    /// Which of the `connections` with these addresses and ports this one is, from 1.
    pub connection: u64,
    pub connections: u64,
    /// A fragmented datagram counts once.
    pub packets: u64,
    pub trigger: Option<Trigger>,
    pub warnings: Vec<String>,
    /// Why the file could not be read to its end.
    pub damage: Option<String>,
    /// Whether this is a TCP connection whose end the file lacks.
    pub is_open: bool,
    /// Whether an alert or another trigger is about this flow.
    pub(crate) has_event: bool,
    pub(crate) start_ns: Option<u64>,
    pub(crate) has_handshake: bool,
    pub(crate) bounds: Bounds,
    /// The packet numbers of SYNs that arrived during the previous connection and are of this one, and of SYNs that arrived
    /// during this connection and are of the next one.
    pub(crate) early_syns: Vec<u64>,
    pub(crate) next_syns: Vec<u64>,
    /// What the file says of its alert, if this is the connection of that alert.
    pub(crate) alert: Option<AlertMatch>,
    pub(crate) contents: Contents,
    pub(crate) highlight: Option<Highlight>,
    /// Why nothing is highlighted, or how the highlight was chosen.
    pub(crate) highlight_remark: Option<String>,
    pub(crate) filter: Connections,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trigger {
    pub packet: u64,
    /// Whether the packet is merely the last packet before the event.
    pub is_by_time: bool,
}

impl Transcript {
    pub fn endpoint(&self, side: Side) -> String {
        format_endpoint(match side {
            Side::Client => self.client,
            Side::Server => self.flow.peer(self.client),
        })
    }

    pub fn start(&self) -> Option<Timestamp> {
        timestamp(self.start_ns?)
    }

    /// The number of a packet, and its time since the first of the connection.
    pub fn place(&self, origin: Origin) -> String {
        let since = origin
            .time_ns
            .zip(self.start_ns)
            .map(|(time, start)| format!(", {:+.3} s", (i128::from(time) - i128::from(start)) as f64 / 1e9));
        format!("packet {}{}", origin.packet, since.unwrap_or_default())
    }

    /// `None` for a connection that no event is about.
    pub fn describe_trigger(&self) -> Option<String> {
        match self.trigger {
            Some(Trigger {
                packet,
                is_by_time: false,
            }) => Some(format!("packet {packet}")),
            Some(Trigger { packet, .. }) => Some(format!("packet {packet}, the last before the event")),
            None => self.has_event.then(|| "not identified in this connection".into()),
        }
    }

    /// Passes rows to `sink` until it breaks.
    pub fn rows(
        &self,
        capture: &dyn Capture,
        format: Format,
        sink: &mut dyn FnMut(Row) -> ControlFlow<()>,
    ) -> Result<(), Error> {
        let mut layout = Layout::new(format.is_hex, &self.contents, sink);
        let mut bodies = ReadableBodies::new(&self.contents);
        let mut show = |piece: Piece<'_>| match format.is_hex {
            true => layout.push(piece),
            false => bodies.push(piece, &mut |piece| layout.push(piece)),
        };
        if self
            .pieces(capture, format.decodes_http, &mut show)?
            .is_continue()
        {
            let _ = layout.end_line();
        }
        Ok(())
    }

    /// Passes pieces to `sink`, and returns whether it broke.
    pub fn pieces(
        &self,
        capture: &dyn Capture,
        decodes_http: bool,
        sink: &mut Sink<'_>,
    ) -> Result<ControlFlow<()>, Error> {
        let mut marker = Marker::new(self.highlight.as_ref());
        if !decodes_http || self.flow.protocol != TCP {
            return self.reassemble(capture, &mut |piece| marker.push(piece, sink));
        }
        let mut http = Http::default();
        let state = self.reassemble(capture, &mut |piece| {
            marker.push(piece, &mut |piece| http.push(piece, sink))
        })?;
        Ok(if state.is_break() {
            state
        } else {
            http.finish(self.by_side(self.bounds.has_reset), sink)
        })
    }

    /// Orders the values of the lower and the higher endpoint by [`Side`].
    pub(crate) fn by_side<T>(&self, [low, high]: [T; 2]) -> [T; 2] {
        if self.client == self.flow.low {
            [low, high]
        } else {
            [high, low]
        }
    }

    pub(crate) fn reassemble(
        &self,
        capture: &dyn Capture,
        sink: &mut Sink<'_>,
    ) -> Result<ControlFlow<()>, Error> {
        let mut filter = self.filter.clone();
        let mut tcp = Reassembler::new(self.by_side(self.bounds.initial_numbers));
        let (mut left, mut state) = (self.packets, ControlFlow::Continue(()));
        each_packet(capture, &mut |packet| {
            let number = packet.frame.number;
            if let Some(accepted) = filter.accept(packet)
                && (filter.number == self.connection || self.early_syns.contains(&number))
                && !self.next_syns.contains(&number)
            {
                (left, state) = (left - 1, self.add(&accepted, &mut tcp, sink));
            }
            if left == 0 { ControlFlow::Break(()) } else { state }
        })?;
        Ok(if state.is_break() {
            state
        } else {
            tcp.finish(self.by_side(self.bounds.numbers_at_reset), sink)
        })
    }

    fn add(&self, accepted: &Accepted<'_>, tcp: &mut Reassembler, sink: &mut Sink<'_>) -> ControlFlow<()> {
        let packet = &accepted.packet;
        let origin = Origin {
            side: if packet.sender == self.client {
                Side::Client
            } else {
                Side::Server
            },
            packet: packet.frame.number,
            time_ns: packet.frame.time_ns,
            is_match: self.highlight == Some(Highlight::Packet(packet.frame.number)),
        };
        let Some(payload) = packet.payload() else {
            return sink(origin.with(Content::Note(Note::BadHeader)));
        };
        let problem = packet.frame.has_bad_fragments.then_some(Note::BadFragments);
        if let Some((segment, placement)) = accepted.tcp {
            let is_other_syn =
                segment.is_syn() && self.bounds.initial_numbers[segment.direction] != Some(segment.sequence);
            let is_stray = placement == Placement::Pending && !self.early_syns.contains(&origin.packet);
            return match placement {
                _ if segment.is_reset() => tcp.push_aside(origin, Note::Reset, payload.bytes, sink),
                // An answer that the client did not take.
                _ if is_other_syn && !is_stray && payload.length == 0 => ControlFlow::Continue(()),
                _ if is_other_syn => tcp.push_aside(origin, Note::StraySyn, payload.bytes, sink),
                Placement::Ignored => ControlFlow::Continue(()),
                Placement::Probe => tcp.push(
                    origin,
                    segment,
                    Payload {
                        bytes: &[],
                        length: 0,
                    },
                    problem,
                    sink,
                ),
                _ => tcp.push(origin, segment, payload, problem, sink),
            };
        }
        sink(origin.with(Content::Datagram))?;
        if let (ICMP | ICMP6, Some(&[type_, code, ..])) =
            (self.flow.protocol, packet.ip.payload().map(|icmp| icmp.bytes))
        {
            sink(origin.note(Note::Icmp { type_, code }))?;
        }
        sink(origin.with(Content::Data(payload.bytes)))?;
        let missing = (payload.length - payload.bytes.len()) as u64;
        let truncated = (missing > 0).then_some(Note::Truncated(missing));
        truncated
            .into_iter()
            .chain(problem)
            .try_for_each(|note| sink(origin.note(note)))
    }
}
