//! A compiled filter: the code, and the headers that are skipped for it.

use crate::addresses::AddressSet;
use crate::decode::{self, Packet, Packets, mirror};
use crate::disassembly;
use crate::fast_path::{FastPath, MIN_FRAME_BYTES, Usage};
use crate::index::KeyCondition;
use crate::interpreter::Code;
use crate::negations::Negations;
use crate::view::{ARP, FrameStart, FrameView, IP4, IP6, Layers, VLAN, be16};

/// Headers that are cut out of a frame before code runs on it, whether a mirrored frame takes its place, and
/// whether code also runs on the packets inside tunnels and other encapsulations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct SkippedLayers {
    pub(crate) tags: bool,
    pub(crate) extensions: bool,
    /// TZSP too.
    pub(crate) erspan: bool,
    pub(crate) tunnels: bool,
}

/// Accepts or refuses frames.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Program {
    main: Routine,
    /// Code for later fragments, when it differs.
    later: Option<Routine>,
    skipped: SkippedLayers,
    /// Whether IPv6 extension headers make a difference.
    needs_extensions: bool,
    pub(crate) key_condition: KeyCondition,
    /// A port of tunnels that the decoder does not know by itself.
    pub(crate) tunnel_port: Option<u16>,
    /// The carrier of a mirrored frame is judged too when it has one of these addresses, so that an alert on it gets its
    /// packet. If every carrier were judged, `udp` or `not host` would keep the whole mirror.
    pub(crate) carrier_addresses: AddressSet,
    pub(crate) negations: Option<Box<Negations>>,
}

/// Code for the interpreter, and its fast form where there is one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Routine {
    code: Code,
    fast_path: Option<FastPath>,
}

impl Routine {
    fn new(code: Code, skipped: SkippedLayers, excludes_later_fragments: bool) -> Self {
        let usage = Usage {
            cuts_tags: skipped.tags,
            excludes_later_fragments,
        };
        Self {
            fast_path: FastPath::of(&code, usage),
            code,
        }
    }
}

impl Program {
    pub(crate) fn new(main: Code, later: Option<Code>, skipped: SkippedLayers) -> Self {
        Self {
            needs_extensions: skipped.extensions || later.is_some(),
            main: Routine::new(main, skipped, later.is_some()),
            later: later.map(|code| Routine::new(code, skipped, false)),
            skipped,
            key_condition: KeyCondition::Always,
            tunnel_port: None,
            carrier_addresses: AddressSet::default(),
            negations: None,
        }
    }

    /// Whether a frame is kept. `wire_length` is its length on the wire, of which `frame` may be the beginning.
    #[must_use]
    #[inline]
    pub fn matches(&self, frame: &[u8], wire_length: u32) -> bool {
        match self.skipped.tunnels {
            true => self.matches_usual::<true>(frame, wire_length),
            false => self.matches_usual::<false>(frame, wire_length),
        }
    }

    /// Passes a frame with nothing but VLAN tags to skip straight to the fast path. Every call is the last thing that it
    /// does, so it saves no registers: that would take as long as a short filter.
    #[inline(never)]
    fn matches_usual<const TUNNELS: bool>(&self, frame: &[u8], wire_length: u32) -> bool {
        let (Some(start), Some(fast_path)) = (FrameStart::of(frame), &self.main.fast_path) else {
            return self.matches_mirrored(frame, wire_length);
        };
        let carries = |ip6| match TUNNELS {
            true => decode::resembles_tunnel(frame, &start, ip6, self.tunnel_port),
            false => mirror::resembles_carrier(frame, &start, ip6),
        };
        // Each arm has its own call, in which the EtherType is a constant. All kinds of tag have the same entry.
        let accepts = |ethertype| match self.skipped.tags || start.tags == 0 {
            true => fast_path.accepts(frame, start.tags, ethertype, wire_length),
            false => fast_path.accepts(frame, 0, VLAN[0], wire_length),
        };
        match start.payload {
            IP4 if !start.is_later_fragment() && !carries(false) => accepts(IP4),
            IP6 if !start.is_extended() && !carries(true) => accepts(IP6),
            IP4 | IP6 => self.matches_mirrored(frame, wire_length),
            other if !TUNNELS || other == ARP[0] => accepts(other),
            _ => self.matches_mirrored(frame, wire_length),
        }
    }

    /// Judges any frame: the mirrored one, if there is one. Not inlined, so that plain frames do not pay for it.
    #[inline(never)]
    fn matches_mirrored(&self, frame: &[u8], wire_length: u32) -> bool {
        let mirrored = self.skipped.erspan.then(|| decode::mirrored_frame(frame));
        match mirrored.flatten() {
            Some(mirrored) => {
                self.matches_itself(mirrored, wire_length) || self.accepts_carrier(frame, wire_length)
            }
            None => self.matches_itself(frame, wire_length),
        }
    }

    /// Whether the carrier of a mirrored frame is kept for its own headers.
    pub(crate) fn accepts_carrier(&self, frame: &[u8], wire_length: u32) -> bool {
        self.carrier_addresses.has_outer_address(frame)
            && Layers::of(frame).is_some_and(|layers| self.accepts_outer(frame, &layers, wire_length))
    }

    /// Whether a frame is kept, when it is not seen as a carrier.
    #[inline(never)]
    pub(crate) fn matches_itself(&self, frame: &[u8], wire_length: u32) -> bool {
        let matches = match FrameStart::of(frame) {
            Some(start) => self.judge(frame, &start, wire_length),
            None => self.matches_slowly(frame, wire_length),
        };
        let refuses = |negations: &Negations| {
            self.may_carry_packet(frame) && negations.refuses(frame, wire_length, self.tunnel_port)
        };
        matches && !self.negations.as_deref().is_some_and(refuses)
    }

    #[inline(always)]
    fn may_carry_packet(&self, frame: &[u8]) -> bool {
        FrameStart::of(frame)
            .is_none_or(|start| decode::may_carry_packet(frame, &start, self.tunnel_port.as_slice()))
    }

    #[inline(always)]
    fn judge(&self, frame: &[u8], start: &FrameStart<'_>, wire_length: u32) -> bool {
        if let Some(fast_path) = &self.main.fast_path
            && !self.needs_layers(start)
        {
            let (cut, ethertype) = if self.skipped.tags {
                (start.tags, start.payload)
            } else {
                (0, start.outermost)
            };
            return fast_path.accepts(frame, cut, ethertype, wire_length)
                || (self.skipped.tunnels && !start.is_tcp() && self.matches_inside(frame, wire_length));
        }
        self.matches_slowly(frame, wire_length)
    }

    /// Whether the frame has extension headers or is a later fragment, and the filter distinguishes that.
    #[inline]
    fn needs_layers(&self, start: &FrameStart<'_>) -> bool {
        match start.payload {
            IP4 => self.later.is_some() && start.is_later_fragment(),
            IP6 => self.needs_extensions && start.is_extended(),
            _ => false,
        }
    }

    #[inline(never)]
    fn matches_slowly(&self, frame: &[u8], wire_length: u32) -> bool {
        let Some(layers) = Layers::of(frame) else {
            return self.main.code.accepts(frame, wire_length);
        };
        self.accepts_outer(frame, &layers, wire_length)
            || (self.skipped.tunnels && self.matches_inside(frame, wire_length))
    }

    #[inline(never)]
    fn matches_inside(&self, frame: &[u8], wire_length: u32) -> bool {
        self.may_carry_packet(frame)
            && Packets::of(frame)
                .with_tunnel_port(self.tunnel_port)
                .any(|packet| self.accepts_inner(&packet, wire_length))
    }

    /// Whether a packet is accepted that the first headers of its frame do not show.
    pub(crate) fn accepts_inner(&self, packet: &Packet<'_>, wire_length: u32) -> bool {
        if let Some(start) = packet.own_link
            && let Some(layers) = Layers::of(&packet.frame[start..])
        {
            if start > 0 && self.accepts_outer(&packet.frame[start..], &layers, wire_length) {
                return true;
            }
            if start + layers.payload == packet.layers.payload {
                return false;
            }
        }
        packet
            .link
            .is_some_and(|link| self.accepts_bare(packet, link, wire_length))
    }

    /// Whether a packet is accepted as if it followed the Ethernet header at `link` directly.
    pub(crate) fn accepts_bare(&self, packet: &Packet<'_>, link: usize, wire_length: u32) -> bool {
        let frame = &packet.frame[link..];
        let layers = Layers::from_payload(frame, packet.ethertype(), packet.layers.payload - link, 0);
        let routine = self.routine_for(&layers);
        // A filter that tests tags still sees those of the packet's own Ethernet header.
        let shows_tags = !self.skipped.tags && packet.own_link.is_some();
        let tags = shows_tags
            .then(|| Layers::of(frame))
            .flatten()
            .map_or(0, |outer| outer.tags);
        let view = FrameView::inner(frame, &layers, 4 * tags, self.skipped.extensions);
        routine.code.accepts(&view, wire_length)
    }

    /// Whether a frame is accepted by its own headers, tunnels apart.
    pub(crate) fn accepts_outer(&self, frame: &[u8], layers: &Layers, wire_length: u32) -> bool {
        let routine = self.routine_for(layers);
        let cut = if self.skipped.tags { 4 * layers.tags } else { 0 };
        let extended = self.skipped.extensions && layers.extensions.is_some();
        if let Some(fast_path) = routine.fast_path.as_ref().filter(|_| !extended)
            && frame.len() >= MIN_FRAME_BYTES + cut
            && let Some(ethertype) = be16(frame, 12 + cut)
        {
            return fast_path.accepts(frame, cut, ethertype, wire_length);
        }
        if cut == 0 && !extended {
            return routine.code.accepts(frame, wire_length);
        }
        let view = FrameView::of(frame, layers, self.skipped.tags, self.skipped.extensions);
        routine.code.accepts(&view, wire_length)
    }

    fn routine_for(&self, layers: &Layers) -> &Routine {
        match &self.later {
            Some(later) if layers.later_fragment => later,
            _ => &self.main,
        }
    }

    #[cfg(test)]
    pub(crate) fn has_fast_path(&self) -> bool {
        self.later
            .iter()
            .chain([&self.main])
            .all(|routine| routine.fast_path.is_some())
    }

    pub(crate) fn skipped_layers(&self) -> SkippedLayers {
        self.skipped
    }

    /// The code for all frames but later fragments.
    pub(crate) fn code(&self) -> &Code {
        &self.main.code
    }

    /// The code in the form of `tcpdump -d`, one line for each instruction.
    #[must_use]
    pub fn disassembly(&self) -> Vec<String> {
        disassembly::disassemble(&self.main.code)
    }

    /// The same for later fragments, when their code differs.
    #[must_use]
    pub fn later_fragments_disassembly(&self) -> Option<Vec<String>> {
        self.later
            .as_ref()
            .map(|later| disassembly::disassemble(&later.code))
    }
}
