//! A chosen connection, and the passes over the file that produce its pieces and rows.

use std::ops::ControlFlow;

use jiff::Timestamp;
use trawl_artifact::alert_match::AlertMatch;
use trawl_artifact::verify::timestamp;
use trawl_view::flow::{Endpoint, FlowKey, format_endpoint};

use crate::capture::each_packet;
use crate::connections::Connections;
use crate::highlight::{Highlight, Marker};
use crate::http::Http;
use crate::layout::Layout;
use crate::packet::{ICMP, ICMP6, Packet, RST, TCP};
use crate::piece::Sink;
use crate::readable::ReadableBodies;
use crate::rule::Contents;
use crate::tcp::Reassembler;
use crate::{Capture, Content, Error, Format, Note, Origin, Piece, Row, Side};

#[derive(Debug)]
pub struct Transcript {
    pub flow: FlowKey,
    pub(crate) client: Endpoint,
    /// Which of the `connections` with these addresses and ports it is, from 1.
    pub connection: u64,
    pub connections: u64,
    /// A fragmented datagram counts once.
    pub packets: u64,
    pub trigger: Option<Trigger>,
    pub warnings: Vec<String>,
    /// Why the file could not be read to its end.
    pub damage: Option<String>,
    /// Whether it is a TCP connection whose end the file lacks.
    pub is_open: bool,
    pub(crate) start_ns: Option<u64>,
    pub(crate) has_handshake: bool,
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
    /// Whether it is merely the last packet before the event.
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

    pub fn describe_trigger(&self) -> String {
        match self.trigger {
            Some(Trigger {
                packet,
                is_by_time: false,
            }) => format!("packet {packet}"),
            Some(Trigger { packet, .. }) => format!("packet {packet}, the last before the event"),
            None => "not identified in this connection".into(),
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
            http.finish(sink)
        })
    }

    pub(crate) fn reassemble(
        &self,
        capture: &dyn Capture,
        sink: &mut Sink<'_>,
    ) -> Result<ControlFlow<()>, Error> {
        let (mut filter, mut tcp) = (self.filter.clone(), Reassembler::default());
        let (mut left, mut state) = (self.packets, ControlFlow::Continue(()));
        each_packet(capture, &mut |packet| {
            if let Some(packet) = filter.accept(packet)
                && filter.number == self.connection
            {
                (left, state) = (left - 1, self.add(&packet, filter.is_stray_syn, &mut tcp, sink));
            }
            if left == 0 { ControlFlow::Break(()) } else { state }
        })?;
        Ok(if state.is_break() { state } else { tcp.finish(sink) })
    }

    fn add(
        &self,
        packet: &Packet<'_>,
        is_stray_syn: bool,
        tcp: &mut Reassembler,
        sink: &mut Sink<'_>,
    ) -> ControlFlow<()> {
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
        if let Some(header) = packet.tcp() {
            if is_stray_syn || header.flags & RST != 0 {
                let note = if is_stray_syn { Note::StraySyn } else { Note::Reset };
                return tcp.push_aside(origin, note, payload.bytes, sink);
            }
            return tcp.push(origin, header, payload, problem, sink);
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
