//! Captures on a NIC whose counters lag.

use super::*;
use crate::ring::queue::NicReading;

/// Older than any window of these tests.
const STALE_NS: u64 = 3_600_000_000_000;

fn report(wire: &Wire, total: Option<u64>, age_ns: u64) {
    *wire.nic.lock() = Some(NicReading {
        total,
        age_ns,
        ..NicReading::default()
    });
}

/// A capture that has ended with ten packets, on NICs whose counters have not been refreshed since it began.
fn waiting_capture(nics: usize) -> (Engine, Vec<Arc<Wire>>, Capturing) {
    let first_ns = Arc::default();
    let wires: Vec<_> = (0..nics).map(|_| Wire::new(&first_ns)).collect();
    wires.iter().for_each(|wire| report(wire, Some(4), STALE_NS));
    let engine = Engine::start(opened(&wires), &wire::history(nics, 100)).unwrap();
    let capture = begin(&engine, spec(""));
    wires[0].send(10);
    blocking::until_true("they have arrived", || engine.counters().packets == 10);
    engine.cancel(capture.running.id, StopReason::Cancelled, None);
    blocking::until_true("they are written", || capture.running.written().packets == 10);
    (engine, wires, capture)
}

#[test]
fn capture_ends_after_the_counters_were_refreshed() {
    let (_engine, wires, capture) = waiting_capture(1);
    report(&wires[0], Some(34), 0);
    assert_eq!(capture.end().0.balance.lost_nic, Some(30));
}

#[test]
fn stopping_before_the_refresh_leaves_the_nic_unmeasured() {
    let (engine, _wires, capture) = waiting_capture(1);
    engine.stop("the daemon stops");
    let balance = capture.end().0.balance;
    assert_eq!((balance.lost_ring, balance.lost_nic), (Some(0), None));
}

#[test]
fn counters_that_are_never_refreshed_leave_the_nic_unmeasured() {
    let (_engine, _wires, capture) = waiting_capture(1);
    assert_eq!(capture.end().0.balance.lost_nic, None);
}

#[test]
fn one_unreadable_nic_of_two_leaves_the_sum_unmeasured() {
    let (_engine, wires, capture) = waiting_capture(2);
    report(&wires[0], Some(4), 0);
    report(&wires[1], None, 0);
    assert_eq!(capture.end().0.balance.lost_nic, None);
}
