//! The frames of a step. A frame follows from its number, so the sender and the check of the file make the same bytes.

use std::fmt;

use trawl_traffic::frame::{Encapsulation, MARK_BYTES, Shape, Template};

/// Smallest Ethernet frame, without checksum.
pub(super) const MIN_FRAME: usize = 60;
pub(super) const ETHERNET_HEADER: usize = 14;
/// Ethernet, IPv4 and UDP.
const HEADERS: usize = 42;
/// Enough to reach every receive queue.
const FLOWS: u16 = 1024;
/// The source address of numbered frames.
const ADDRESS: [u8; 6] = [2, 0, 0, 0, 0, 1];
/// Distance between the copies of the number in a payload.
const STAMP_INTERVAL: usize = 64;
const VLAN: Encapsulation = Encapsulation::Vlan(100);
const QINQ: Encapsulation = Encapsulation::QinQ(200, 300);

/// The size and the tags of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FrameKind {
    pub size: usize,
    encapsulation: Encapsulation,
}

impl fmt::Display for FrameKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tags = match self.encapsulation {
            Encapsulation::Vlan(_) => "802.1Q",
            Encapsulation::QinQ(..) => "QinQ",
            _ => "untagged",
        };
        write!(f, "{} bytes, {tags}", self.size)
    }
}

/// Makes the frames with the numbers below `count`.
#[derive(Clone, Debug)]
pub(super) struct Frames {
    /// Tells them from the frames of other steps.
    pub stream: u16,
    pub count: u64,
    flows: u16,
    /// The frames take them in turn.
    kinds: Vec<FrameKind>,
    template: Option<(FrameKind, Template)>,
}

impl Frames {
    /// One frame of each size and each kind of tag that this MTU allows, the smallest first.
    pub fn of_all_sizes(mtu: u32) -> Self {
        let untagged = mtu as usize + ETHERNET_HEADER;
        // A packet socket lets a frame exceed the MTU only by an outer 802.1Q tag.
        let largest = [
            (Encapsulation::None, untagged),
            (VLAN, untagged + 4),
            (QINQ, untagged),
        ];
        let kinds = (MIN_FRAME..=untagged + 4).flat_map(|size| {
            largest.into_iter().filter_map(move |(encapsulation, largest)| {
                let fits = (MIN_FRAME + encapsulation.bytes()..=largest).contains(&size);
                fits.then_some(FrameKind { size, encapsulation })
            })
        });
        let kinds = Vec::from_iter(kinds);
        Self::new(kinds.len() as u64, kinds)
    }

    /// Untagged frames of one size, at least [`MIN_FRAME`].
    pub fn of_size(size: usize, count: u64) -> Self {
        let encapsulation = Encapsulation::None;
        Self::new(count, vec![FrameKind { size, encapsulation }])
    }

    fn new(count: u64, kinds: Vec<FrameKind>) -> Self {
        Self {
            stream: 0,
            count,
            flows: FLOWS,
            kinds,
            template: None,
        }
    }

    /// The same frames in one flow, which a NIC passes to one receive queue.
    pub fn in_one_flow(self) -> Self {
        Self { flows: 1, ..self }
    }

    pub fn kind(&self, number: u64) -> FrameKind {
        self.kinds[(number % self.kinds.len() as u64) as usize]
    }

    /// The size of the largest frame.
    pub fn largest(&self) -> usize {
        self.kinds.last().map_or(0, |kind| kind.size)
    }

    /// Replaces the contents of `frame`.
    pub fn write(&mut self, number: u64, frame: &mut Vec<u8>) {
        let kind = self.kind(number);
        let shape = Shape {
            stream: self.stream,
            flows: self.flows,
            needle_every: 0,
            encapsulation: kind.encapsulation,
        };
        self.template.take_if(|(of, _)| *of != kind);
        let (_, template) = self.template.get_or_insert_with(|| {
            let template = Template::new(shape, kind.size);
            (kind, template.expect("every size has room for the number"))
        });
        frame.clear();
        frame.extend_from_slice(template.number(number));
        // A switch does not forward a frame to the port that it came from. So if the cable leads to a switch by mistake,
        // the first frames do not arrive, and no flood follows.
        frame[..6].copy_from_slice(&ADDRESS);
        // Without these stamps, a part of another frame in a reused buffer would look right.
        let mut at = HEADERS + kind.encapsulation.bytes() + MARK_BYTES;
        while let Some(stamp) = frame.get_mut(at..at + 8) {
            stamp.copy_from_slice(&(number << 16 | at as u64).to_be_bytes());
            at += STAMP_INTERVAL;
        }
    }
}

/// Whether a frame has one of the addresses of our frames, or both.
pub(super) fn has_our_address(frame: &[u8]) -> bool {
    frame.chunks(6).take(2).any(|address| address == ADDRESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn covers_every_size_with_every_tag_up_to_the_mtu() {
        let frames = Frames::of_all_sizes(9000);
        let sizes = |encapsulation| {
            let kinds = frames
                .kinds
                .iter()
                .filter(|kind| kind.encapsulation == encapsulation);
            Vec::from_iter(kinds.map(|kind| kind.size))
        };
        assert_eq!(sizes(Encapsulation::None), Vec::from_iter(60..=9014));
        assert_eq!(sizes(VLAN), Vec::from_iter(64..=9018));
        assert_eq!(sizes(QINQ), Vec::from_iter(68..=9014));
        assert_eq!(
            (frames.count, frames.largest()),
            (frames.kinds.len() as u64, 9018)
        );
    }

    #[test]
    fn no_part_of_a_payload_occurs_in_another_place() {
        let (mut frames, mut frame) = (Frames::of_size(9000, 2), vec![]);
        let mut parts = std::collections::HashSet::new();
        for number in 0..2 {
            frames.write(number, &mut frame);
            assert_eq!(frame[..6], frame[6..12]);
            let (chunks, _) = frame.as_chunks::<128>();
            assert!(chunks.iter().all(|part| parts.insert(part.to_vec())));
        }
    }
}
