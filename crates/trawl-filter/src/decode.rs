//! The one decoder of encapsulations: it finds the packets of a frame, from the outside in.
//!
//! An analyzer reports the innermost addresses, whatever surrounds them. Filters, the index of the history, the hash of
//! feeds and the view of a file must find the same addresses, or a capture misses its flow. So all of them use [`Packets`].
//! It knows what Suricata and Zeek decode with their default ports. Every header that it skips moves it forward within the
//! frame, so it ends on any input.

mod header;
mod link;
mod packet;
mod problem;
#[cfg(test)]
mod tests;
mod tunnel;

use header::{Header, Next};
pub(crate) use packet::FragmentId;
pub use packet::Packet;
pub(crate) use packet::ip_address;
pub use problem::{Problem, problem};
pub(crate) use tunnel::{may_carry_packet, resembles_tunnel, udp_tunnel};

use crate::view::{ARP, GRE, IP4, IP6, Layers, Transport};

/// Most IP headers of one frame that are decoded. Tags and other headers between them do not count.
pub const MAX_DEPTH: usize = 16;

/// The packets of a frame, the outermost first.
#[derive(Clone, Debug)]
pub struct Packets<'a> {
    frame: &'a [u8],
    /// What comes next, and its offset.
    pending: Option<(Next, usize)>,
    /// Offset of the last Ethernet header.
    link: Option<usize>,
    depth: usize,
    /// Why decoding ended early.
    problem: Option<Problem>,
}

impl<'a> Packets<'a> {
    /// The packets of an Ethernet frame, which may be truncated.
    #[must_use]
    #[inline]
    pub fn of(frame: &'a [u8]) -> Self {
        Self::starting_with(Header::Ethernet, frame)
    }

    /// The packets of bytes that begin with an IP header.
    #[must_use]
    pub fn of_ip(packet: &'a [u8]) -> Self {
        Self::starting_with(Header::Ip, packet)
    }

    #[inline]
    fn starting_with(header: Header, frame: &'a [u8]) -> Self {
        Self {
            frame,
            pending: Some((Next::Header(header), 0)),
            link: None,
            depth: 0,
            problem: None,
        }
    }

    /// The innermost IP packet, which is the one that analyzers report.
    #[must_use]
    #[inline]
    pub fn innermost_ip(self) -> Option<Packet<'a>> {
        self.filter(Packet::is_ip).last()
    }

    /// Why the packets ended before the frame did, once the last one was taken.
    #[must_use]
    pub fn problem(&self) -> Option<Problem> {
        self.problem
    }
}

impl<'a> Iterator for Packets<'a> {
    type Item = Packet<'a>;

    #[inline]
    fn next(&mut self) -> Option<Packet<'a>> {
        let (mut next, mut at) = self.pending.take()?;
        if self.depth == MAX_DEPTH {
            self.problem = Some(Problem::TooDeep);
            return None;
        }
        let (mut own_link, mut carrier, mut payload) = (None, None, None);
        loop {
            let header = match next {
                Next::Header(header) => header,
                Next::EtherType(ethertype) => {
                    payload = Some((ethertype, at));
                    match Header::of(ethertype) {
                        Some(header) => header,
                        None => break,
                    }
                }
                Next::Unknown => break,
                Next::Malformed => {
                    self.problem = Some(Problem::Malformed);
                    break;
                }
            };
            let skipped = self.frame.get(at..).and_then(|bytes| header.skip(bytes));
            let Some(step) = skipped.filter(|step| at + step.length <= self.frame.len()) else {
                self.problem = Some(Problem::Truncated);
                break;
            };
            match header {
                Header::Ethernet => (self.link, own_link) = (Some(at), own_link.or(Some(at))),
                Header::Vlan => {}
                // Filters judge a mirrored frame as if it had arrived by itself, so its carrier does not count.
                Header::Erspan1 | Header::Erspan2 | Header::Erspan3 if self.is_outermost_tunnel(at) => {
                    self.depth = 0;
                }
                _ => carrier = carrier.or(Some(header)),
            }
            (next, at) = (step.next, at + step.length);
        }
        let (ethertype, payload) = payload?;
        if own_link.is_none() && !matches!(ethertype, IP4 | IP6) && !ARP.contains(&ethertype) {
            return None;
        }
        let packet = Packet {
            frame: self.frame,
            layers: Layers::from_payload(self.frame, ethertype, payload, 0),
            own_link,
            link: self.link,
            carrier,
        };
        self.depth += 1;
        self.pending = tunnel::of(&packet).map(|(header, at)| (Next::Header(header), at));
        Some(packet)
    }
}

impl Packets<'_> {
    /// Whether the header at this offset directly follows the GRE header of the first packet.
    #[cold]
    fn is_outermost_tunnel(&self, at: usize) -> bool {
        outer_gre(self.frame).is_some_and(|(_, end)| end == at)
    }
}

/// What the GRE header of a frame with at most two tags carries, and where that begins.
fn outer_gre(frame: &[u8]) -> Option<(Next, usize)> {
    let Transport { protocol: GRE, at } = Layers::of(frame)?.transport(frame)? else {
        return None;
    };
    let gre = Header::Gre.skip(frame.get(at..)?)?;
    Some((gre.next, at + gre.length))
}

/// The Ethernet frame that a switch has mirrored with ERSPAN; `None` when the frame carries none.
#[must_use]
pub fn mirrored_frame(frame: &[u8]) -> Option<&[u8]> {
    let (Next::Header(header @ (Header::Erspan1 | Header::Erspan2 | Header::Erspan3)), at) =
        outer_gre(frame)?
    else {
        return None;
    };
    let erspan = header.skip(frame.get(at..)?)?;
    frame
        .get(at + erspan.length..)
        .filter(|_| erspan.next == Next::Header(Header::Ethernet))
}
