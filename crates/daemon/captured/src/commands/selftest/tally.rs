//! Compares the packets of a capture file with the frames that were sent, byte for byte.

use serde::Serialize;
use trawl_traffic::frame::identify;

use super::frames::{Frames, has_our_address};

const LLDP: [u8; 2] = [0x88, 0xcc];

/// What a capture file holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Tally {
    /// Frames that are as they were sent, each counted once.
    pub intact: u64,
    pub corrupted: u64,
    pub duplicates: u64,
    /// Frames that this step did not send, apart from LLDP.
    pub foreign: u64,
    /// The firmware of many NICs sends LLDP by itself.
    pub lldp: u64,
    /// How the first corrupted frame differs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_corruption: Option<String>,
    /// The size and tags of the first frame that was not found. Only when all frames were sent in order.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_missing: Option<String>,
}

impl Tally {
    pub fn packets(&self) -> u64 {
        self.intact + self.corrupted + self.duplicates + self.foreign + self.lldp
    }
}

/// Makes the [`Tally`] of one step.
pub(super) struct Comparison {
    frames: Frames,
    expected: Vec<u8>,
    /// For each number, whether it was found.
    found: Vec<bool>,
    tally: Tally,
}

impl Comparison {
    pub fn new(frames: Frames) -> Self {
        Self {
            found: vec![false; frames.count as usize],
            frames,
            expected: vec![],
            tally: Tally::default(),
        }
    }

    pub fn add(&mut self, packet: &[u8], wire_length: u32) {
        let identity = identify(packet);
        let is_sent = |stream, number| stream == self.frames.stream && number < self.frames.count;
        match identity {
            Some(found) if is_sent(found.stream, found.number) => {
                self.compare(found.number, packet, wire_length);
            }
            // It is late, and was missing from its own step.
            Some(found) if found.stream < self.frames.stream => self.tally.foreign += 1,
            _ if has_our_address(packet) => {
                self.corrupted(|| {
                    format!("a frame of {} bytes arrived without a valid number", packet.len())
                });
            }
            _ if packet.get(12..14) == Some(&LLDP) => self.tally.lldp += 1,
            _ => self.tally.foreign += 1,
        }
    }

    fn compare(&mut self, number: u64, packet: &[u8], wire_length: u32) {
        self.frames.write(number, &mut self.expected);
        let is_repeated = std::mem::replace(&mut self.found[number as usize], true);
        if packet == self.expected && wire_length as usize == packet.len() {
            self.tally.duplicates += u64::from(is_repeated);
            self.tally.intact += u64::from(!is_repeated);
            return;
        }
        let same = packet
            .iter()
            .zip(&self.expected)
            .take_while(|(a, b)| a == b)
            .count();
        let kind = self.frames.kind(number);
        self.corrupted(|| {
            format!("a frame of {kind}, arrived with {wire_length} bytes and differs from byte {same} on")
        });
    }

    fn corrupted(&mut self, describe: impl FnOnce() -> String) {
        self.tally.corrupted += 1;
        self.tally.first_corruption.get_or_insert_with(describe);
    }

    /// `sent_in_order` is how many frames were sent, if their numbers had no gaps.
    pub fn finish(self, sent_in_order: Option<u64>) -> Tally {
        let missing = sent_in_order.and_then(|sent| (0..sent).find(|number| !self.found[*number as usize]));
        Tally {
            first_missing: missing.map(|number| self.frames.kind(number).to_string()),
            ..self.tally
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frames() -> Frames {
        let mut frames = Frames::of_all_sizes(1500);
        frames.stream = 5;
        frames
    }

    fn frame(number: u64) -> Vec<u8> {
        let mut frame = vec![];
        frames().write(number, &mut frame);
        frame
    }

    fn tally(packets: &[Vec<u8>], sent: Option<u64>) -> Tally {
        let mut comparison = Comparison::new(frames());
        for packet in packets {
            comparison.add(packet, packet.len() as u32);
        }
        comparison.finish(sent)
    }

    #[test]
    fn no_changed_byte_passes_as_intact() {
        let sent = frame(400);
        assert_eq!(tally(std::slice::from_ref(&sent), None).intact, 1);
        for at in 0..sent.len() {
            let mut changed = sent.clone();
            changed[at] ^= 0x80;
            let tally = tally(&[changed], None);
            assert_eq!((tally.intact, tally.corrupted), (0, 1), "byte {at}");
        }
    }

    #[test]
    fn stripped_tag_and_changed_length_are_corruptions() {
        let tagged = frame(5);
        let stripped = [&tagged[..12], &tagged[16..]].concat();
        let found = tally(
            &[
                stripped,
                [frame(0), vec![0; 4]].concat(),
                frame(400)[..100].into(),
            ],
            None,
        );
        assert_eq!((found.intact, found.corrupted), (0, 3));
        assert_eq!(
            found.first_corruption.unwrap(),
            "a frame of 64 bytes, 802.1Q, arrived with 60 bytes and differs from byte 12 on"
        );
    }

    #[test]
    fn tells_duplicates_foreign_frames_and_gaps_apart() {
        let lldp = [&[1; 12][..], &LLDP, &[0; 46]].concat();
        let mut late = vec![];
        Frames::of_size(60, 1).write(0, &mut late);
        let packets = [frame(0), frame(0), frame(2), vec![0xff; 60], vec![], late, lldp];
        let expected = Tally {
            intact: 2,
            duplicates: 1,
            foreign: 3,
            lldp: 1,
            first_missing: Some("61 bytes, untagged".into()),
            ..Tally::default()
        };
        assert_eq!(tally(&packets, Some(3)), expected);
        assert_eq!(expected.packets(), 7);
    }
}
