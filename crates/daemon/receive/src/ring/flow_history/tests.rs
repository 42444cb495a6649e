use super::retained::RetainedFlows;
use super::*;
use crate::ring::queue::Frame;

const BUDGET: u64 = 1 << 20;
const OPEN_FLOW: u64 = 7;
const STEP_NS: u64 = 10_000_000_000;

/// A history that continues on disk, so that its long tier takes only open flows.
fn history(max_age: Option<Duration>) -> FlowHistory {
    let history = FlowHistory::new(BUDGET, max_age);
    history.state.lock().continues_on_disk = true;
    history
}

/// Adds a chunk of ten frames for each of these stamps. Its first frame belongs to the open flow.
fn fill(history: &FlowHistory, queue: usize, stamps: impl Iterator<Item = u64>) {
    for stamp_ns in stamps {
        let mut chunk = Chunk::default();
        for hash in OPEN_FLOW..OPEN_FLOW + 10 {
            chunk.push(&Record {
                hash,
                frame: Frame {
                    bytes: &[hash as u8; 1000],
                    wire_length: 1000,
                    stamp_ns,
                    unfinished_checksum: false,
                },
                marks_bulk: false,
            });
        }
        history.add(queue, chunk);
        history.complete_until(queue, stamp_ns + 1);
        history.retain_open_flows(queue, |hash| hash == OPEN_FLOW);
    }
}

/// Stamps that are so far apart that the sieve lets the open flow pass.
fn slowly(steps: std::ops::Range<u64>) -> impl Iterator<Item = u64> {
    steps.map(|step| step * STEP_NS)
}

fn stamps(history: &FlowHistory, hash: u64) -> Vec<u64> {
    let mut stamps = Vec::new();
    for chunk in history.snapshot(0, u64::MAX, Duration::ZERO).queues.concat() {
        for record in chunk
            .upgrade()
            .unwrap()
            .records()
            .filter(|record| record.hash == hash)
        {
            assert!(record.marks_bulk || record.frame.bytes == [hash as u8; 1000]);
            stamps.push(record.frame.stamp_ns);
        }
    }
    stamps
}

#[test]
fn chunk_in_reused_memory_has_only_its_own_frames() {
    let history = history(None);
    let (queue, mut chunk, mut reused) = (history.add_queue(1), Chunk::default(), 0);
    for stamp_ns in 1..5000 {
        let hash = OPEN_FLOW + stamp_ns % 100;
        let frame = Frame {
            bytes: &[hash as u8; 1000],
            wire_length: 1000,
            stamp_ns,
            unfinished_checksum: false,
        };
        chunk.push(&Record {
            hash,
            frame,
            marks_bulk: false,
        });
        if chunk.is_full() || stamp_ns == 4999 {
            history.add(queue, chunk);
            chunk = history.retain_open_flows(queue, |hash| hash == OPEN_FLOW);
            reused += usize::from(chunk.size() > Chunk::default().size());
        }
    }
    assert!(reused > 50, "{reused}");
    assert_eq!(
        stamps(&history, OPEN_FLOW),
        Vec::from_iter((100..5000).step_by(100))
    );
}

#[test]
fn open_flows_stay_longest_and_the_status_says_how_long() {
    let history = history(None);
    fill(&history, history.add_queue(1), slowly(1..1000));
    let status = history.status().unwrap();
    let [first, first_open] = [status.from_ns, status.open_flows_from_ns].map(|ns| ns.div_ceil(STEP_NS));
    assert!(
        (BUDGET / 10 * 9..=BUDGET).contains(&status.used_bytes),
        "{status:?}"
    );
    assert!(
        stamps(&history, OPEN_FLOW + 1)
            .into_iter()
            .eq(slowly(first..1000))
    );
    assert!(
        stamps(&history, OPEN_FLOW)
            .into_iter()
            .eq(slowly(first_open..1000))
    );
    assert!(1000 - first_open > 3 * (1000 - first), "{status:?}");
}

#[test]
fn kept_flow_that_turns_loud_gets_marks_and_then_breaks_the_claim_of_the_long_tier() {
    let history = history(None);
    let queue = history.add_queue(1);
    let unbroken_from_ns = || history.pin(0, 1).unbroken_from_ns;
    let is_marked = || {
        let mut chunks = history.pin(0, u64::MAX).chunks.into_iter();
        chunks.any(|(_, chunk)| chunk.records().any(|record| record.marks_bulk))
    };
    let mut stamp_ns = 1;
    while !is_marked() {
        assert!(stamp_ns < 200 && unbroken_from_ns() == 1);
        fill(&history, queue, stamp_ns..stamp_ns + 1);
        stamp_ns += 1;
    }
    fill(&history, queue, stamp_ns..1000);
    assert_eq!(stamps(&history, OPEN_FLOW)[0], 1);
    assert_eq!(unbroken_from_ns(), history.status().unwrap().from_ns);
}

#[test]
fn busy_queue_takes_the_memory_of_a_silent_one() {
    let history = FlowHistory::new(BUDGET, None);
    let [silent, busy] = [1, 1].map(|opened_ns| history.add_queue(opened_ns));
    fill(&history, silent, slowly(1..100));
    fill(&history, busy, slowly(100..1000));
    assert!(stamps(&history, OPEN_FLOW)[0] > 100 * STEP_NS);
    assert!(history.status().unwrap().used_bytes <= BUDGET);
}

#[test]
fn pays_for_the_buffers_of_a_disk_only_while_that_works() {
    for (mib, on_disk_mib) in [(128, 64), (1024, 896), (16, 8)] {
        let history = FlowHistory::new(mib << 20, None);
        for (is_on_disk, expected) in [(true, on_disk_mib), (false, mib)] {
            history.fit(u64::MAX, 0, is_on_disk);
            assert_eq!(history.status().unwrap().budget_bytes, expected << 20);
        }
    }
}

#[test]
fn gives_memory_back_when_the_process_needs_it() {
    let history = FlowHistory::new(BUDGET, None);
    fill(&history, history.add_queue(1), 1..1000);
    assert!(!history.fit(500 << 20, 300 << 20, false));
    assert!(history.fit(300 << 20, (300 << 20) + BUDGET / 2, false));
    assert!(history.status().unwrap().used_bytes <= BUDGET / 2);
    assert!(history.fit(100 << 20, 300 << 20, false));
    let status = history.status().unwrap();
    assert_eq!(
        (status.used_bytes, status.budget_bytes, status.open_flows_from_ns),
        (0, 0, 1000)
    );
}

#[test]
fn age_limit_and_a_clock_step_discard_open_flows_too() {
    let history = FlowHistory::new(BUDGET, Some(Duration::from_nanos(10)));
    let queue = history.add_queue(1);
    fill(&history, queue, 1..50);
    assert!(stamps(&history, OPEN_FLOW).into_iter().eq(40..50));
    history.reset(queue, 5);
    let status = history.status().unwrap();
    assert_eq!((status.used_bytes, status.from_ns), (0, 5));
}

#[test]
fn period_is_not_sure_before_a_loss_or_while_a_queue_lags() {
    let history = FlowHistory::new(BUDGET, None);
    let [first, second] = [1, 1].map(|opened_ns| history.add_queue(opened_ns));
    let sure_from_ns = || history.snapshot(0, 20, Duration::ZERO).sure_from_ns;
    fill(&history, first, 1..30);
    assert_eq!(sure_from_ns(), 20);
    fill(&history, second, 29..30);
    assert_eq!(sure_from_ns(), 1);
    history.note_loss(Loss {
        stage: trawl_history::Stage::ReceiveRing,
        from_ns: 8,
        until_ns: 9,
        packets: Some(1),
    });
    assert_eq!(sure_from_ns(), 9);
}

#[test]
fn flow_that_was_open_is_retained_until_its_frames_are_gone() {
    let mut retained = RetainedFlows::new(BUDGET);
    assert!(!retained.has(OPEN_FLOW));
    retained.insert(OPEN_FLOW, 10);
    (5..=10).for_each(|ns| retained.forget_before(ns));
    assert!(retained.has(OPEN_FLOW));
    for ns in [30, 40] {
        retained.insert(u64::MAX, ns);
        retained.forget_before(ns);
    }
    assert!(!retained.has(OPEN_FLOW));
}
