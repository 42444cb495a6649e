//! Prints every value in the segments of a ring or an archive. Built into a release, this writes its `decoded.txt`.

use std::path::Path;

use serde::Serialize;

use crate::archive::FlowPart;
use crate::envelope::Kind;
use crate::pages::Pages;
use crate::segment::SegmentName;
use crate::{EncryptionKey, Packet, Segment, block};

/// One line for each value, in the order of the files.
pub fn lines(store: &Path) -> Vec<String> {
    // The flow history lies in its archive, and has its key.
    let key = (store.ancestors().take(2)).find_map(|path| EncryptionKey::read(&path.join("test.key")).ok());
    let is_archive = store.join("archive.json").exists();
    let mut entries = Vec::from_iter(store.read_dir().unwrap().map(|entry| entry.unwrap().path()));
    entries.sort();
    let mut lines = Vec::new();
    for directory in entries.iter().filter(|entry| entry.is_dir()) {
        for name in SegmentName::list(directory).unwrap() {
            lines.push(line("segment", &(name.sequence, name.salt, name.key_id)));
            let segment = Segment::load(directory, name, key.as_slice()).unwrap();
            add_segment(&mut lines, &segment, is_archive);
        }
    }
    lines
}

fn add_segment(lines: &mut Vec<String>, segment: &Segment, is_archive: bool) {
    if segment.index.is_none() {
        lines.push(line(
            "summary",
            &(&segment.summary, segment.summary.contents.extension),
        ));
    }
    let (file, mut buffer) = (segment.open(false).unwrap(), Pages::default());
    for entry in segment.read_index(&file).unwrap() {
        let header = &entry.header;
        lines.push(line("block", &(&*entry, header.contents.extension)));
        if header.length == 0 {
            continue;
        }
        let payload = file.read(Kind::Packets, entry.offset, header.length, &mut buffer);
        let payload = payload.unwrap().expect("a valid block");
        if is_archive {
            for part in FlowPart::decode(payload, 0).expect("valid parts") {
                lines.push(line("part", &part));
                if !part.claims.is_empty() {
                    lines.push(line("claims", &(&part.claims, part.claimed_from_ns)));
                }
                lines.extend(part.records.packets().map(|packet| packet_line(packet, false)));
            }
        } else {
            let records = block::records(header.contents.extension.has_sections, payload);
            lines.extend(records.map(|(packet, marks_bulk)| packet_line(packet, marks_bulk)));
        }
    }
}

fn packet_line(packet: Packet<'_>, marks_bulk: bool) -> String {
    line(
        if marks_bulk { "bulk" } else { "packet" },
        &(
            packet.stamp_ns,
            packet.wire_length,
            packet.queue,
            hex::encode(packet.bytes),
        ),
    )
}

/// JSON text names the fields in the order in which postcard stores them. A `serde_json::Value` would ignore that order.
fn line(kind: &str, value: &impl Serialize) -> String {
    format!("{kind} {}", serde_json::to_string(value).unwrap())
}
