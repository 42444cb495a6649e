//! Any bytes as a capture file, and as the segments of one TCP connection: no panic, only printable text, and a stream in
//! which each byte is the first that was sent for its place.
#![no_main]

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use libfuzzer_sys::fuzz_target;
use trawl_pcapng::write::{self, FileHeader};
use trawl_transcript::{Content, Error, Format, Note, Row, Selection, Transcript};

const FIN: u8 = 0x01;
const SYN: u8 = 0x02;
const RST: u8 = 0x04;
const FIRST_SEQUENCE: u32 = u32::MAX - 100;

fn show(file: &Vec<u8>) {
    let mut selection = Selection::default();
    if let Err(Error::SeveralFlows(flows)) = Transcript::find(file, &selection) {
        selection.flow = Some(flows[0]);
    }
    let Ok(transcript) = Transcript::find(file, &selection) else {
        return;
    };
    for is_hex in [false, true] {
        let page = transcript.page(
            file,
            Format {
                is_hex,
                decodes_http: true,
            },
            Some(1),
        );
        for row in page.expect("its packets were read before").rows {
            if let Row::Line(line) = row {
                assert!(
                    !line
                        .text
                        .contains(|c: char| c.is_control() && c != '\t' || c == '\u{202e}')
                );
                assert!(
                    line.matched
                        .into_iter()
                        .chain(line.contents)
                        .all(|part| line.text.get(part).is_some())
                );
            }
        }
    }
}

fn append(file: &mut Vec<u8>, side: u8, offset: i32, flags: u8, payload: &[u8]) {
    let sequence = FIRST_SEQUENCE.wrapping_add_signed(offset).to_be_bytes();
    let frame = [
        &[0; 12][..],
        &[8, 0, 0x45, 0],
        &(40 + payload.len() as u16).to_be_bytes(),
        &[0, 0, 0, 0, 64, 6, 0, 0],
        &[10, 0, 0, side, 10, 0, 0, 1 - side, 1, side, 1, 1 - side],
        &sequence,
        &sequence,
        &[0x50, flags, 0, 0, 0, 0, 0, 0],
        payload,
    ]
    .concat();
    write::packet_head(file, 0, frame.len(), frame.len() as u32, None);
    file.extend(&frame);
    write::packet_tail(file, frame.len(), None);
}

/// Each segment is its flags with the side as the top bit, its distance from the previous one, its length and its payload.
fn reassemble(mut bytes: &[u8]) {
    // The bytes are also the options of the alert's rule, and its URL.
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(64)])
        .replace(|c: char| c.is_control() || "\"\\".contains(c), "|");
    let comments = [
        "trawl trigger flow TCP 10.0.0.0:256 -> 10.0.0.1:257".into(),
        format!(
            r#"trawl match {{"rule":"(content:\"{text}\";)","direction":"to_server","transaction":{{"http":{{"url":"{text}"}}}}}}"#
        ),
    ];
    let header = write::header(&FileHeader {
        comments: &comments,
        ..FileHeader::default()
    });
    let (mut file, mut ends, mut sent) = (header, [0; 2], BTreeMap::new());
    let mut fins = BTreeSet::new();
    append(&mut file, 0, -1, SYN, &[]);
    append(&mut file, 1, -1, SYN, &[]);
    while let [flags, distance, length, rest @ ..] = bytes {
        let payload;
        (payload, bytes) = rest.split_at(rest.len().min((*length).into()));
        let side = usize::from(flags >> 7);
        let start = ends[side] + i32::from(*distance as i8);
        ends[side] = start + payload.len() as i32;
        // One byte in the place of a FIN can be a keep-alive probe, which is no part of the stream.
        if payload.len() == 1 && fins.contains(&(side, start)) {
            continue;
        }
        fins.extend((flags & FIN != 0).then_some((side, ends[side])));
        append(&mut file, side as u8, start, flags & !SYN, payload);
        for (at, byte) in (start..)
            .zip(payload)
            .filter(|(at, _)| *at >= 0 && flags & RST == 0)
        {
            sent.entry((side, at)).or_insert(*byte);
        }
    }
    let mut next = [0; 2];
    let read = Transcript::find(&file, &Selection::default())
        .unwrap()
        .pieces(&file, false, &mut |piece| {
            let side = piece.origin.side as usize;
            match piece.content {
                Content::Data(bytes) => {
                    for byte in bytes {
                        assert_eq!(sent.remove(&(side, next[side])), Some(*byte));
                        next[side] += 1;
                    }
                }
                Content::Note(Note::Gap(count)) => next[side] += count as i32,
                _ => {}
            }
            ControlFlow::Continue(())
        });
    assert!(read.is_ok() && sent.is_empty());
    show(&file);
}

fuzz_target!(|bytes: &[u8]| {
    // Compressed files can expand without end, and `capture_reader` covers them.
    match bytes.first() {
        Some(0x0a | 0xd4) => show(&bytes.to_vec()),
        _ => reassemble(bytes),
    }
});
