//! Captures that begin before the complete history. The wire has two flows, which are both bulk.

use trawl_control::OmissionCause;

use super::*;
use crate::ring::flow_history::FlowHistory;

const FRAMES: u64 = 5000;

/// An engine whose complete history has the last tenth of the frames.
fn overrun_engine() -> (Engine, Arc<Wire>) {
    let (wire, mut history) = (Wire::new(&Arc::default()), wire::history(1, FRAMES / 10));
    history.flows = Arc::new(FlowHistory::new(1 << 20, None));
    let engine = Engine::start(opened(&[Arc::clone(&wire)]), &history).unwrap();
    wire.send(FRAMES);
    blocking::until_true("a full history", || {
        engine.counters().packets == FRAMES && engine.history().is_some_and(|history| history.is_full)
    });
    (engine, wire)
}

fn whole_past(wire: &Wire, flow_starts: bool) -> CaptureSpec {
    CaptureSpec {
        trigger_ns: Some(wire.stamp(FRAMES)),
        pre_trigger_ns: FRAMES * wire::STEP_NS,
        duration_ns: 1,
        flow_starts,
        ..spec("udp port 53")
    }
}

#[test]
fn start_of_a_flow_precedes_the_complete_history_and_the_seam_is_stated() {
    let (engine, wire) = overrun_engine();
    let capturing = begin(&engine, whole_past(&wire, true));
    let (covered_from_ns, omissions) = (
        capturing.running.covered_from_ns,
        capturing.running.notes().omissions,
    );
    let (_, packets) = capturing.end();
    let [only_starts] = &omissions[..] else {
        panic!("{omissions:?}")
    };
    assert_eq!(
        (only_starts.cause, only_starts.from_ns, covered_from_ns),
        (OmissionCause::OnlyFlowStarts, wire.stamp(0), wire.stamp(0))
    );
    let (start, rest): (Vec<_>, Vec<_>) = packets
        .iter()
        .partition(|packet| packet.stamp_ns < only_starts.until_ns);
    let flow = || (0..FRAMES).filter(|number| wire::port_of(*number) == 53);
    let bytes: usize = start.iter().map(|packet| packet.bytes.len()).sum();
    assert!((16_000..17_000).contains(&bytes), "{bytes}");
    assert!(
        start
            .iter()
            .map(|packet| packet.number())
            .take(100)
            .eq(flow().take(100))
    );
    assert!(
        rest.iter()
            .map(|packet| packet.number())
            .eq(flow().filter(|number| wire.stamp(*number) >= only_starts.until_ns))
    );
    assert!(rest.len() > 100);
}

#[test]
fn client_that_does_not_ask_gets_only_the_complete_history() {
    let (engine, wire) = overrun_engine();
    let capturing = begin(&engine, whole_past(&wire, false));
    assert!(capturing.running.notes().is_empty());
    assert!(capturing.end().1[0].number() > FRAMES / 2);
}
