use std::sync::Arc;

use trawl_control::ChecksumAlgorithm;
use trawl_control::OmissionCause::*;
use trawl_filter::Filter;
use trawl_pcapng::write::WrittenPacket;

use super::*;
use crate::past::Limits;
use crate::past::reading::Reading;
use crate::ring::flow_history::{Chunk, Record, Snapshot};
use crate::ring::queue::Frame;

const SECOND_NS: u64 = 1_000_000_000;

/// Its second, and its kind: `o` is of the event's flow, `O` marks its bulk, and `x` is of another flow.
type Sent = (u64, char);
type Stated = (OmissionCause, u64, u64);

fn chunk(frames: &[Sent]) -> Arc<Chunk> {
    let mut chunk = Chunk::default();
    for (second, kind) in frames {
        chunk.push(&Record {
            hash: 0,
            frame: Frame {
                bytes: &[u8::from(*kind != 'x'); 200],
                wire_length: 200,
                stamp_ns: second * SECOND_NS,
                unfinished_checksum: false,
            },
            marks_bulk: *kind == 'O',
        });
    }
    Arc::new(chunk)
}

fn snapshot(queues: &[Arc<Chunk>], sure_from: u64) -> Snapshot {
    Snapshot {
        queues: Vec::from_iter(queues.iter().map(|chunk| vec![Arc::downgrade(chunk)])),
        from_ns: 0,
        sure_from_ns: sure_from * SECOND_NS,
    }
}

/// Reads seconds 10 to 30, for an event whose other flows begin at second 20. Returns the seconds of the packets.
fn read(snapshot: &Snapshot, is_event: bool, packets: u64) -> Option<(Vec<u64>, Vec<Stated>)> {
    let spec = CaptureSpec {
        filter: Filter::Everything,
        filter_text: String::new(),
        trigger_ns: None,
        pre_trigger_ns: 0,
        duration_ns: 0,
        max_size: 0,
        snaplen: 0,
        drop_duplicates: false,
        comments: vec![],
        interface: String::new(),
        application: String::new(),
        speed: None,
        checksum: ChecksumAlgorithm::Crc32,
        event: None,
        flow_starts: true,
    };
    let past = EventPast {
        flow: trawl_filter::compile("ether[0] = 1").unwrap(),
        vlans: vec![],
        others_from_ns: 20 * SECOND_NS,
        until_ns: u64::MAX,
    };
    let mut collector = Collector::new(
        &spec,
        is_event.then_some(&past),
        10 * SECOND_NS..30 * SECOND_NS,
        packets * 250,
    );
    let reading = Reading {
        wants_only_starts: true,
        memory: Some(Snapshot {
            queues: snapshot.queues.clone(),
            ..*snapshot
        }),
        ..Reading::default()
    };
    let (recorded, _) = reading.read(10 * SECOND_NS..30 * SECOND_NS, &mut collector, Limits::default());
    let part = collector.finish(&recorded)?;
    let seconds = WrittenPacket::each(&part.encoded.blocks).map(|packet| packet.timestamp_ns / SECOND_NS);
    let stated = part
        .omissions
        .iter()
        .map(|one| (one.cause, one.from_ns / SECOND_NS, one.until_ns / SECOND_NS));
    Some((seconds.collect(), stated.collect()))
}

#[test]
fn queues_are_merged_and_a_slow_flow_is_whole() {
    let queues = [
        chunk(&[(9, 'o'), (11, 'o'), (15, 'x'), (25, 'o')]),
        chunk(&[(12, 'o'), (22, 'x'), (30, 'o')]),
    ];
    assert_eq!(
        read(&snapshot(&queues, 0), true, 9),
        Some((vec![11, 12, 22, 25], vec![(OnlyOtherFlowStarts, 20, 30)]))
    );
}

#[test]
fn bulk_of_the_flow_and_an_unsure_time_are_stated() {
    let queues = [chunk(&[(11, 'o'), (14, 'O'), (15, 'O'), (25, 'o')])];
    let stated = vec![
        (OnlyFlowStarts, 10, 12),
        (OnlyFlowStarts, 14, 16),
        (OnlyOtherFlowStarts, 20, 30),
    ];
    assert_eq!(
        read(&snapshot(&queues, 12), true, 9),
        Some((vec![11, 25], stated))
    );
}

#[test]
fn other_flows_give_way_first_and_then_the_end_of_the_own() {
    let queues = [chunk(&[(11, 'o'), (21, 'x'), (22, 'x'), (23, 'o'), (24, 'o')])];
    let stated = vec![(NoRoomForOtherFlows, 20, 21), (OnlyOtherFlowStarts, 21, 30)];
    assert_eq!(
        read(&snapshot(&queues, 0), true, 4),
        Some((vec![11, 22, 23, 24], stated))
    );
    let (seconds, stated) = read(&snapshot(&queues, 0), true, 2).unwrap();
    assert_eq!((seconds, stated[1]), (vec![11, 23], (OnlyFlowStarts, 24, 30)));
}

#[test]
fn manual_capture_keeps_the_newest_and_claims_no_whole_flow() {
    let queues = [chunk(&[(11, 'o'), (21, 'x'), (22, 'x')])];
    assert_eq!(
        read(&snapshot(&queues, 0), false, 2),
        Some((vec![21, 22], vec![(OnlyFlowStarts, 11, 30)]))
    );
    assert_eq!(
        read(&snapshot(&[chunk(&[(5, 'x'), (12, 'O')])], 0), false, 2),
        None
    );
}

#[test]
fn chunk_that_gives_way_during_the_read_leaves_nothing_sure() {
    let mut queues = vec![chunk(&[(11, 'o')]), chunk(&[(12, 'o')])];
    let snapshot = snapshot(&queues, 0);
    queues.pop();
    assert_eq!(
        read(&snapshot, true, 9),
        Some((vec![11], vec![(OnlyFlowStarts, 10, 30)]))
    );
}

#[test]
fn flow_history_that_begins_after_the_period_adds_nothing() {
    let queues = [chunk(&[(41, 'o')])];
    let later = Snapshot {
        from_ns: 40 * SECOND_NS,
        ..snapshot(&queues, 40)
    };
    assert_eq!(
        [true, false].map(|is_event| read(&later, is_event, 9)),
        [None, None]
    );
}

#[test]
fn time_of_a_hole_is_not_called_whole() {
    let queues = [chunk(&[(11, 'o'), (24, 'O')])];
    let stated = vec![
        (OnlyFlowStarts, 24, 25),
        (OnlyOtherFlowStarts, 20, 24),
        (OnlyOtherFlowStarts, 25, 30),
    ];
    assert_eq!(read(&snapshot(&queues, 0), true, 9), Some((vec![11], stated)));
}
