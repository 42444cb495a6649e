//! Keeps the headers of a file's frames for the proof, in bounded memory.

use trawl_filter::Fragment;
use trawl_filter::decode::{Packets, unknown_tunnel_port};
use trawl_pcapng::Packet;
use trawl_proof::{Decoder, Frame};

use crate::link;

const MAX_MEMORY: usize = 256 << 20;
/// A frame is cut to this length, unless that changes what its headers say.
const HEAD_BYTES: usize = 256;
/// What a frame takes beside its bytes, here and as a hole in the proof.
const FRAME_OVERHEAD: usize = 128;
/// What the proof may keep of a fragment's datagram.
const FRAGMENT_OVERHEAD: usize = 1024;
const TCP: u8 = 6;
/// A TCP header up to its flags.
const TCP_HEAD_BYTES: usize = 14;

#[derive(Default)]
pub(crate) struct FrameHeaders {
    /// Each with its stamp and its length on the wire.
    frames: Vec<(u64, u32, Box<[u8]>)>,
    memory: usize,
    /// Whether a snaplen has cut a frame before the flags of a TCP header.
    pub has_cut_header: bool,
    /// The UDP port of a tunnel that is not decoded.
    pub unknown_tunnel: Option<u16>,
}

impl FrameHeaders {
    pub fn add(&mut self, packet: &Packet) {
        let (Some(stamp_ns), Some(frame), false) = (
            packet.time_ns,
            link::to_ethernet(packet.link_type, &packet.data),
            self.is_full(),
        ) else {
            return;
        };
        let frame: &[u8] = &frame.bytes;
        let (mut fragments, mut is_later_fragment) = (0, false);
        Fragment::visit(frame, |fragment| {
            fragments += 1;
            is_later_fragment |= !fragment.is_first;
        });
        let is_cut = packet.data.len() < packet.wire_length as usize;
        self.has_cut_header |= is_cut && !is_later_fragment && !has_tcp_header(frame);
        self.unknown_tunnel = self.unknown_tunnel.or_else(|| unknown_tunnel_port(frame));
        let is_enough = |head: &&[u8]| fragments == 0 && segment(head) == segment(frame);
        let kept = frame.get(..HEAD_BYTES).filter(is_enough).unwrap_or(frame);
        self.memory += kept.len() + FRAME_OVERHEAD + fragments * FRAGMENT_OVERHEAD;
        // Another link type has a header of another length.
        let cut_bytes = packet.wire_length.saturating_sub(packet.data.len() as u32);
        self.frames.push((
            stamp_ns,
            cut_bytes.saturating_add(frame.len() as u32),
            kept.into(),
        ));
    }

    /// Whether further frames are ignored.
    pub fn is_full(&self) -> bool {
        self.memory > MAX_MEMORY
    }

    pub fn iter(&self) -> impl Iterator<Item = Frame<'_>> {
        self.frames.iter().map(|(stamp_ns, wire_length, bytes)| Frame {
            wire_length: *wire_length,
            stamp_ns: *stamp_ns,
            bytes,
        })
    }

    pub fn has_segment(&self) -> bool {
        let mut decoder = Decoder::default();
        self.iter().any(|frame| decoder.add(frame).is_some())
    }
}

fn segment(bytes: &[u8]) -> Option<trawl_proof::Segment> {
    Decoder::default().add(Frame::whole(0, bytes))
}

fn has_tcp_header(frame: &[u8]) -> bool {
    Packets::of(frame).any(|packet| {
        packet.protocol() == Some(TCP)
            && packet
                .payload()
                .is_some_and(|tcp| tcp.bytes.len() >= TCP_HEAD_BYTES)
    })
}
