mod highlight;
mod http;
mod packets;
mod select;
mod tcp;
mod text;
#[path = "../tests/support/wire.rs"]
mod wire;

use std::ops::ControlFlow;

use trawl_pcapng::write::{self, FileHeader};

use crate::*;
use wire::{CLIENT, Connection, SERVER};

const TEXT: Format = Format {
    is_hex: false,
    decodes_http: true,
};

/// A connection whose client wraps its sequence numbers at once, and its handshake.
fn open() -> (Connection, Vec<Vec<u8>>) {
    let mut connection = Connection {
        port: 40_000,
        next: [u32::MAX - 2, 500],
    };
    let frames = connection.handshake();
    (connection, frames)
}

fn exchange(segments: &[(usize, &[u8])]) -> Vec<Vec<u8>> {
    let (mut connection, mut frames) = open();
    frames.extend(
        segments
            .iter()
            .map(|(side, bytes)| connection.send(*side, "A", bytes)),
    );
    frames
}

/// Packet n has the time n seconds. The one with the number `trigger` is marked.
fn pcapng(frames: &[Vec<u8>], trigger: u64, comments: &[String]) -> Vec<u8> {
    let mut file = write::header(&FileHeader {
        comments,
        ..FileHeader::default()
    });
    for (number, frame) in (1..).zip(frames) {
        let mut block = Vec::new();
        write::packet_head(
            &mut block,
            number * 1_000_000_000,
            frame.len(),
            frame.len() as u32,
            None,
        );
        block.extend(frame);
        block.resize(block.len().next_multiple_of(4), 0);
        if number == trigger {
            block.extend(b"\x01\0\x14\0trawl trigger packet\0\0\0\0");
        }
        let length = (block.len() as u32 + 4).to_le_bytes();
        block[4..8].copy_from_slice(&length);
        file.extend([&block, &length[..]].concat());
    }
    file
}

/// The rows in short, with the trigger packet highlighted to show which one was found.
fn render(file: &dyn Capture, selection: &Selection, format: Format) -> String {
    rows_of(&with_trigger_highlighted(file, selection), file, format)
}

fn with_trigger_highlighted(file: &dyn Capture, selection: &Selection) -> Transcript {
    let found = Transcript::find(file, selection).unwrap();
    let highlight = found
        .trigger
        .map(|trigger| crate::highlight::Highlight::Packet(trigger.packet));
    Transcript { highlight, ..found }
}

/// The highlight in brackets, the rule's contents in braces, and bars between rows.
fn rows_of(transcript: &Transcript, file: &dyn Capture, format: Format) -> String {
    let mut rows = Vec::new();
    let read = transcript.rows(file, format, &mut |row| {
        match row {
            Row::Turn(_) => {}
            Row::Note(_, Note::Body { number, .. }) => rows.push(format!("Body {number}")),
            Row::Note(_, Note::Binary(body)) => rows.push(body.to_string()),
            Row::Note(_, note) => rows.push(format!("{note:?}")),
            Row::Line(Line {
                side,
                mut text,
                matched,
                contents,
                is_aside,
                ..
            }) => {
                if let Some(range) = matched {
                    text.insert(range.end, ']');
                    for content in contents.iter().rev() {
                        text.insert(content.end, '}');
                        text.insert(content.start, '{');
                    }
                    text.insert(range.start, '[');
                }
                rows.push(format!(
                    "{}{text}",
                    if is_aside { '?' } else { ['>', '<'][side as usize] }
                ));
            }
        }
        ControlFlow::Continue(())
    });
    read.unwrap();
    rows.join("|")
}

fn marked(frames: &[Vec<u8>], trigger: u64) -> String {
    render(&pcapng(frames, trigger, &[]), &Selection::default(), TEXT)
}

fn shown(frames: &[Vec<u8>]) -> String {
    marked(frames, 0)
}

fn flow(text: &str) -> Selection {
    Selection {
        flow: Some(text.parse().unwrap()),
        ..Selection::default()
    }
}
