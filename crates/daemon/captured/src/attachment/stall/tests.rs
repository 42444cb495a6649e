use super::*;

/// The findings of one check for each pair of offered and received frames.
fn check_all(detector: &mut StallDetector, counts: &[(u64, u64)]) -> Vec<Finding> {
    let check = |&(offered, received)| detector.check(FrameCounts { offered, received });
    counts.iter().map(check).collect()
}

#[test]
fn ring_without_arriving_frames_is_stalled_after_three_checks() {
    let mut detector = StallDetector::default();
    let counts = [
        (0, 0),
        (100, 100),
        (200, 100),
        (300, 100),
        (400, 100),
        (500, 100),
        (600, 600),
    ];
    let (fine, suspect) = (Finding::Fine, Finding::Suspect);
    assert_eq!(
        check_all(&mut detector, &counts),
        [fine, fine, fine, suspect, suspect, Finding::Stalled, fine]
    );
}

#[test]
fn silence_and_a_few_stray_frames_are_no_stall() {
    let mut detector = StallDetector::default();
    let counts: Vec<_> = (0..20).map(|i| (100 + i.min(9), 7)).collect();
    assert!(
        check_all(&mut detector, &counts)
            .iter()
            .all(|f| *f == Finding::Fine)
    );
}

#[test]
fn frames_counted_late_by_the_interface_are_no_stall() {
    let mut detector = StallDetector::default();
    let is_fine = |findings: Vec<Finding>| findings.iter().all(|f| *f == Finding::Fine);
    // The count of the interface was read a moment before that of the ring, or lags behind it.
    let counts = [(0, 0), (19_000, 20_000), (19_900, 20_000), (20_000, 20_000)];
    assert!(is_fine(check_all(&mut detector, &counts[..2])));
    check_all(&mut detector, &counts[2..]);
    assert!(is_fine(check_all(&mut detector, &[(20_000, 20_000); 20])));

    // Afterwards only frames that no ring receives, a pause frame now and then.
    check_all(&mut detector, &[(39_000, 40_000)]);
    let strays: Vec<_> = (0..20).map(|i| (40_000 + i / 3, 40_000)).collect();
    assert!(is_fine(check_all(&mut detector, &strays)));
}

#[test]
fn counters_that_restart_are_no_stall() {
    let mut detector = StallDetector::default();
    let findings = check_all(&mut detector, &[(1000, 5), (3, 5), (5, 5), (8, 5)]);
    assert!(findings.iter().all(|f| *f == Finding::Fine));
}

#[test]
fn received_packets_are_found_by_the_whole_interface_name() {
    let table =
        "Inter-|   Receive\n face |bytes packets\n    lo:  10 1 0 0\n  eth0: 900 12 0 0 0\n eth01:5 3 0\n";
    assert_eq!(received_packets(table, "eth0"), Some(12));
    assert_eq!(received_packets(table, "eth01"), Some(3));
    assert_eq!(received_packets(table, "eth"), None);
}
