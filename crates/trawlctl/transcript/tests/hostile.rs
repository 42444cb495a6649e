//! Compares transcripts with `tshark -z follow`, on streams that are reordered, retransmitted and wrap around.

#[path = "support/wire.rs"]
mod wire;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::process::Command;

use proptest::collection::vec;
use proptest::prelude::*;
use trawl_fixtures::encapsulations::pcap;
use trawl_transcript::{Content, Selection, Transcript};
use wire::Connection;

/// tshark takes long to start, so each case has many connections.
const CONNECTIONS: usize = 50;
const FIRST_PORT: u16 = 40_000;

/// What one side sends before the next acknowledgment.
#[derive(Clone, Debug)]
struct Flight {
    side: usize,
    bytes: Vec<u8>,
    /// Start and length, in the order of arrival. They cover the bytes, and some overlap.
    segments: Vec<(usize, usize)>,
}

fn flight() -> impl Strategy<Value = Flight> {
    (
        0..2_usize,
        vec(any::<u8>(), 1..300),
        10..100_usize,
        vec((0..300_usize, 1..150_usize), 0..5),
    )
        .prop_flat_map(|(side, bytes, size, repeated)| {
            let total = bytes.len();
            let all = (0..total)
                .step_by(size)
                .map(|start| (start, size))
                .chain(repeated);
            let segments = all.map(|(start, length)| (start % total, length.min(total - start % total)));
            Just(Vec::from_iter(segments))
                .prop_shuffle()
                .prop_map(move |segments| Flight {
                    side,
                    bytes: bytes.clone(),
                    segments,
                })
        })
}

fn initial_sequence() -> impl Strategy<Value = u32> {
    prop_oneof![1 => any::<u32>(), 3 => u32::MAX - 300.., 1 => (1_u32 << 31) - 300..1 << 31]
}

fn frames(mut connection: Connection, flights: &[Flight]) -> Vec<Vec<u8>> {
    let mut frames = connection.handshake();
    for Flight {
        side,
        bytes,
        segments,
    } in flights
    {
        frames.extend(segments.iter().map(|&(start, length)| {
            connection.ahead(*side, start as i32, "A", &bytes[start..start + length])
        }));
        connection.send(*side, "A", bytes);
        frames.push(connection.send(1 - side, "A", b""));
    }
    // A retransmission of what was acknowledged long ago.
    frames.push(frames[3].clone());
    frames
}

/// The side and the bytes, in hex, of each turn.
#[derive(Debug, Default, PartialEq)]
struct Turns(Vec<(usize, String)>);

impl Turns {
    fn push(&mut self, side: usize, hex: &str) {
        match self.0.last_mut() {
            Some((last, text)) if *last == side => text.push_str(hex),
            _ => self.0.push((side, hex.into())),
        }
    }
}

/// By the client's port.
fn by_tshark(file: &[u8]) -> BTreeMap<u16, Turns> {
    let path = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&path, file).unwrap();
    let output = Command::new("tshark")
        .args(["-n", "-q", "-r"])
        .arg(path.path())
        .args((0..CONNECTIONS).map(|stream| format!("-zfollow,tcp,raw,{stream}")))
        .output()
        .expect("tshark is installed");
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    let streams = text.split("Node 0: 192.0.2.1:").skip(1).map(|stream| {
        let (mut lines, mut turns) = (stream.lines(), Turns::default());
        let port = lines.next().unwrap().parse().unwrap();
        for line in lines.skip(1).take_while(|line| !line.starts_with('=')) {
            turns.push(line.starts_with('\t').into(), line.trim());
        }
        (port, turns)
    });
    streams.collect()
}

fn by_trawl(file: &Vec<u8>, port: u16) -> Turns {
    let selection = Selection {
        flow: format!("tcp 192.0.2.1:{port} 198.51.100.1:80").parse().ok(),
        ..Selection::default()
    };
    let mut turns = Turns::default();
    let read = Transcript::find(file, &selection)
        .unwrap()
        .pieces(file, false, &mut |piece| {
            let Content::Data(bytes) = piece.content else {
                panic!("{piece:?}")
            };
            turns.push(piece.origin.side as usize, &hex::encode(bytes));
            ControlFlow::Continue(())
        });
    assert!(read.unwrap().is_continue());
    turns
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 6, max_shrink_iters: 0, ..ProptestConfig::default() })]

    #[test]
    fn agrees_with_tshark_and_with_what_was_sent(
        cases in vec(([initial_sequence(), initial_sequence()], vec(flight(), 1..6)), CONNECTIONS),
    ) {
        let cases = Vec::from_iter((FIRST_PORT..).zip(cases));
        let each = cases.iter().map(|&(port, (next, ref flights))| frames(Connection { port, next }, flights));
        let mut interleaved = Vec::from_iter(each.flat_map(|frames| frames.into_iter().enumerate()));
        interleaved.sort_by_key(|(index, _)| *index);
        let file = pcap(&Vec::from_iter(interleaved.into_iter().map(|(_, frame)| frame)));
        let tshark = by_tshark(&file);
        for (port, (next, flights)) in &cases {
            let (trawl, mut sent) = (by_trawl(&file, *port), Turns::default());
            flights.iter().for_each(|flight| sent.push(flight.side, &hex::encode(&flight.bytes)));
            prop_assert_eq!(&trawl, &sent, "{:?} {:?}", next, flights);
            prop_assert_eq!(&trawl, &tshark[port], "tshark differs: {:?} {:?}", next, flights);
        }
    }
}
