//! Finds the packet that caused the event, and comments it.

use std::fs::File;
use std::io::{self, BufReader, Seek};

use trawl_artifact::trigger_packet::{COMMENT, digest};
use trawl_config::pods::TriggerPacket;
use trawl_filter::{Options, mirrored_frame};
use trawl_pcapng::{PacketReader, comment};

/// In the section header until the packet is found, whose comment then takes its bytes.
pub(crate) const NOT_FOUND: &str =
    "trawl trigger packet not found: it was filtered, lost, or not in the window";
const BY_DIGEST: &str = "matched by the headers in the alert";
const BY_TIME: &str = "the last of its flow before the event";
/// How long before its event a packet is searched for.
const BEFORE_NS: u64 = 2_000_000_000;
/// An analyzer with a socket of its own on the interface may stamp a packet before captured does.
const AFTER_NS: u64 = 1_000_000;

/// Returns whether the packet was found. `is_cut_short`: the file ends before its window does.
pub(crate) fn mark(
    mut file: &File,
    wanted: &TriggerPacket,
    event_ns: u64,
    is_cut_short: bool,
) -> io::Result<bool> {
    file.rewind()?;
    let Some((end, how)) = find(file, wanted, event_ns, is_cut_short) else {
        return Ok(false);
    };
    comment::move_to_packet(file, NOT_FOUND, end, &format!("{COMMENT}: {how}"))?;
    Ok(true)
}

/// Where the packet's block ends, and how it was recognised.
fn find(
    file: &File,
    wanted: &TriggerPacket,
    event_ns: u64,
    is_cut_short: bool,
) -> Option<(u64, &'static str)> {
    let options = Options {
        literal: false,
        tunnels: true,
    };
    let flow = trawl_filter::compile_with(&wanted.filter, &options).ok()?.filter;
    let mut packets = PacketReader::open(BufReader::new(file)).ok()?;
    let (mut by_digest, mut by_time) = (None, None);
    let mut reaches_event = !is_cut_short;
    while let Some(packet) = packets.next_packet().ok()? {
        let stamp_ns = packet.time_ns?;
        reaches_event |= stamp_ns >= event_ns;
        if stamp_ns > event_ns.saturating_add(AFTER_NS) {
            break;
        }
        if stamp_ns < event_ns.saturating_sub(BEFORE_NS) {
            continue;
        }
        let frame = mirrored_frame(&packet.data).unwrap_or(&packet.data);
        if wanted
            .digest
            .as_ref()
            .is_some_and(|wanted| *wanted == digest(frame))
        {
            by_digest = Some((packets.position(), BY_DIGEST));
        }
        // EVE has microseconds.
        if stamp_ns / 1000 <= event_ns / 1000 && flow.matches(&packet.data, packet.wire_length) {
            by_time = Some((packets.position(), BY_TIME));
        }
    }
    by_digest.or(by_time.filter(|_| reaches_event))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use etherparse::PacketBuilder;
    use trawl_pcapng::write::{self, FileHeader};

    use super::*;
    use crate::capture_file::measure;

    const MS: u64 = 1_000_000;

    /// Even numbers go to port 80.
    fn frame(number: u64) -> Vec<u8> {
        let builder = PacketBuilder::ethernet2([2; 6], [4; 6]).ipv4([10, 0, 0, 1], [10, 0, 0, 2], 9);
        let (mut frame, payload) = (Vec::new(), number.to_be_bytes().repeat(100));
        builder
            .udp(7, 80 + (number % 2) as u16)
            .write(&mut frame, &payload)
            .unwrap();
        frame
    }

    /// Marks a file with one packet a millisecond that was full after a second. Returns the comments by packet number.
    fn comments(queue: Option<u32>, named: Option<u64>, event_ms: u64) -> Vec<(u64, String)> {
        let comments = &["first".into(), NOT_FOUND.into()];
        let mut bytes = write::header(&FileHeader {
            comments,
            ..FileHeader::default()
        });
        for (number, frame) in (0..1000).map(|number| (number, frame(number))) {
            write::packet_head(&mut bytes, number * MS, frame.len(), frame.len() as u32, queue);
            bytes.extend(&frame);
            write::packet_tail(&mut bytes, frame.len(), queue);
        }
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(&bytes).unwrap();
        let wanted = TriggerPacket {
            filter: "dst port 80".into(),
            digest: named.map(|number| digest(&frame(number))),
        };
        let is_marked = mark(&file, &wanted, event_ms * MS, true).unwrap();

        let measured = measure(&mut file).unwrap().measured;
        assert_eq!(measured.size_bytes, bytes.len() as u64);
        assert_eq!(
            measured.contents.unwrap().comments,
            comments[..2 - usize::from(is_marked)]
        );
        file.rewind().unwrap();
        let mut packets = PacketReader::open(file).unwrap();
        let comment = |number| {
            let packet = packets.next_packet().unwrap().unwrap();
            assert_eq!(packet.data, frame(number));
            Some((number, packet.comment?.trim_end().into()))
        };
        (0..1000).filter_map(comment).collect()
    }

    #[test]
    fn marks_the_named_packet_although_later_ones_precede_the_event() {
        for (queue, number) in [(None, 0), (None, 900), (Some(3), 900)] {
            assert_eq!(
                comments(queue, Some(number), 951),
                [(number, format!("{COMMENT}: {BY_DIGEST}"))]
            );
        }
    }

    #[test]
    fn falls_back_to_the_last_packet_of_the_flow() {
        for named in [None, Some(5000)] {
            assert_eq!(
                comments(None, named, 951),
                [(950, format!("{COMMENT}: {BY_TIME}"))]
            );
        }
    }

    #[test]
    fn file_says_when_the_packet_is_missing() {
        assert_eq!(comments(None, None, 1500), []);
    }
}
