//! Follows the payload of a TCP or UDP flow, for the cut-offs.
//!
//! Counting bytes is not enough. Beyond its cut-off an analyzer still needs what completes the first bytes: their
//! retransmissions, and their acknowledgment, without which Suricata does not inspect them. So such a frame gets the offset
//! of the data that it concerns, and one lookup serves feeds with any cut-off.

use std::num::NonZeroU32;

use super::entry::CountedFrame;
use super::handshake::{Content, Handshake, Protocol};
use super::{ACK, Encryption, FIN, FlowMark, FlowPacket, RST, SYN};
use crate::Tcp;

/// After a longer jump of the sequence number, all real data would pass for retransmissions and never be cut.
const MAX_JUMP: u32 = 16 << 20;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stream {
    /// Payload of both directions, without retransmissions.
    bytes: u32,
    /// The offset at which encrypted bulk begins.
    bulk_from: Option<NonZeroU32>,
    senders: [Sender; 2],
}

/// The data of one direction.
#[derive(Clone, Copy, Debug, Default)]
struct Sender {
    /// The sequence numbers of its first byte that is not acknowledged, and behind its last byte.
    unacknowledged: u32,
    end: u32,
    /// The offset of that first byte in the flow, or less.
    offset: u32,
    has_numbers: bool,
    /// The other direction has yet to answer its FIN.
    is_closing: bool,
    handshake: Handshake,
}

/// How far a sequence number is ahead of another; 0 when it is not.
#[inline]
fn ahead(number: u32, of: u32) -> u32 {
    number.wrapping_sub(of).cast_signed().max(0).cast_unsigned()
}

impl Stream {
    /// Counts a frame, and puts its place in the flow into its mark.
    #[inline]
    pub fn add(&mut self, packet: &FlowPacket, counted: &CountedFrame, mark: &mut FlowMark) {
        if counted.offset == 0 {
            self.restart(counted.is_new_flow);
        }
        let Some(segment) = packet.segment else { return };
        let (direction, payload) = (usize::from(packet.direction & 1), segment.payload_bytes);
        [mark.own_offset, mark.payload_offset] = match segment.tcp {
            Some(tcp) => self.add_tcp(direction, tcp, payload, counted.is_one_way),
            None => [self.count(payload); 2],
        };
        let is_behind_handshake = |stream: &Self| {
            stream
                .bulk_from
                .is_some_and(|from| mark.payload_offset >= from.get())
        };
        let sender = &self.senders[direction];
        let overtakes_hello = sender.handshake == Handshake::Awaited
            && segment
                .tcp
                .is_some_and(|tcp| ahead(tcp.sequence, sender.unacknowledged) > 0);
        if payload > 0 && !overtakes_hello {
            self.inspect(
                direction,
                packet.content,
                is_behind_handshake(self),
                counted.is_one_way,
            );
        }
        let is_text = matches!(packet.content, Content::Text | Content::ShortText);
        mark.is_encrypted_bulk = is_behind_handshake(self) && !is_text;
        mark.encryption = match (self.senders[direction].handshake, self.bulk_from) {
            _ if is_text => Encryption::Absent,
            (_, Some(from)) if mark.own_offset >= from.get() => Encryption::Bulk,
            (_, Some(from)) if self.bytes >= from.get() => Encryption::ReachesBulk,
            (Handshake::Begun(_), _) => Encryption::BeforeBulk,
            _ => Encryption::Absent,
        };
    }

    fn restart(&mut self, is_new_flow: bool) {
        let old = std::mem::take(self);
        if !is_new_flow {
            for (sender, old) in self.senders.iter_mut().zip(old.senders) {
                sender.handshake = old.handshake;
            }
        }
    }

    /// Returns the offset of these new bytes.
    #[inline]
    fn count(&mut self, bytes: u32) -> u32 {
        let offset = self.bytes;
        self.bytes = offset.saturating_add(bytes);
        offset
    }

    /// Returns the segment's own offset, and the one at which an analyzer needs it.
    #[inline]
    fn add_tcp(&mut self, direction: usize, tcp: Tcp, payload: u32, is_one_way: bool) -> [u32; 2] {
        let sequence = tcp.sequence.wrapping_add((tcp.flags & SYN != 0).into());
        self.senders[direction].begin_at(sequence);
        let own_offset = match payload {
            0 if is_one_way => self.bytes.max(self.senders[1 - direction].offset),
            0 => self.bytes,
            _ => self.add_data(direction, sequence, payload),
        };
        let mut offset = own_offset;
        self.senders[direction].is_closing |= tcp.flags & FIN != 0;
        let has_closed = self.senders[direction].is_closing;
        let peer = &mut self.senders[1 - direction];
        if tcp.flags & ACK != 0 {
            offset = offset.min(peer.acknowledge(tcp.acknowledgment, is_one_way));
        }
        // Where the peer's FIN is not seen, any empty segment after this side's FIN may answer it.
        let answers_fin = payload == 0 && (peer.is_closing || (is_one_way && has_closed));
        peer.is_closing &= !(answers_fin && has_closed);
        if answers_fin || tcp.flags & (SYN | FIN | RST) != 0 {
            offset = 0;
        }
        [own_offset, offset]
    }

    #[inline]
    fn add_data(&mut self, direction: usize, sequence: u32, payload: u32) -> u32 {
        let sender = &mut self.senders[direction];
        if sender.unacknowledged == sender.end {
            sender.offset = self.bytes;
        }
        let end = sequence.wrapping_add(payload);
        let is_repeated = ahead(sender.end, sequence) > 0 && ahead(end, sender.unacknowledged) > 0;
        let first_offset = sender
            .offset
            .saturating_add(ahead(sequence, sender.unacknowledged));
        let new = ahead(end, sender.end);
        if new <= MAX_JUMP {
            sender.end = sender.end.wrapping_add(new);
        }
        let offset = self.count(new.min(payload));
        if is_repeated {
            offset.min(first_offset)
        } else {
            offset
        }
    }

    /// Bulk begins only when every direction that the queue receives has begun the same handshake.
    #[inline]
    fn inspect(&mut self, direction: usize, content: Content, is_behind_handshake: bool, is_one_way: bool) {
        let peer = self.senders[1 - direction].handshake;
        let own = &mut self.senders[direction].handshake;
        match (*own, content) {
            // UDP has no SYN, so this is how a new connection on the same ports begins.
            (Handshake::Awaited, Content::Hello(protocol))
            | (Handshake::Begun(Protocol::Quic), Content::Hello(protocol @ Protocol::Quic)) => {
                (*own, self.bulk_from) = (Handshake::Begun(protocol), None);
            }
            (Handshake::Awaited, _) => (*own, self.bulk_from) = (Handshake::Refuted, None),
            (_, Content::Text) if is_behind_handshake => (*own, self.bulk_from) = (Handshake::Refuted, None),
            (Handshake::Begun(protocol), _) if self.bulk_from.is_none() && (is_one_way || peer == *own) => {
                let remaining = protocol.remaining_bytes(content);
                self.bulk_from = remaining.and_then(|bytes| NonZeroU32::new(self.bytes.checked_add(bytes)?));
            }
            _ => {}
        }
    }
}

impl Sender {
    #[inline]
    fn begin_at(&mut self, number: u32) {
        if !self.has_numbers {
            (self.unacknowledged, self.end, self.has_numbers) = (number, number, true);
        }
    }

    /// Returns the offset of the first byte that this number newly acknowledges, or `u32::MAX` when there is none.
    #[inline]
    fn acknowledge(&mut self, number: u32, is_one_way: bool) -> u32 {
        // The acknowledgments are then all that is known of its data.
        if is_one_way {
            self.begin_at(number);
            self.end = self.end.wrapping_add(ahead(number, self.end));
        }
        let bytes = ahead(number, self.unacknowledged).min(self.end.wrapping_sub(self.unacknowledged));
        let offset = self.offset;
        self.unacknowledged = self.unacknowledged.wrapping_add(bytes);
        self.offset = offset.saturating_add(bytes);
        if bytes > 0 { offset } else { u32::MAX }
    }
}
