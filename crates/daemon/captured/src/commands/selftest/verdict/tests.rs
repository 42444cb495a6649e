use super::*;

/// A step that sent 100 frames.
fn step(kind: StepKind, intact: u64, lost_ring: u64, lost_nic: Option<u64>) -> Step {
    Step {
        kind,
        frame_bytes: 60,
        planned: 100,
        sent: 100,
        packets_per_second: 1000,
        file: Tally {
            intact,
            ..Tally::default()
        },
        balance: LossBalance {
            written: intact,
            lost_ring: Some(lost_ring),
            lost_nic,
            ..LossBalance::default()
        },
    }
}

const SIZES: usize = 0;
const OVERLOAD: usize = 1;

/// Judges a good run after a change, and checks the verdict and the first finding.
#[track_caller]
fn expect(verdict: Verdict, message: &str, change: impl FnOnce(&mut Measurements)) {
    let mut measured = Measurements {
        steps: vec![
            step(StepKind::Sizes, 100, 0, Some(0)),
            step(StepKind::RingOverload, 60, 30, Some(10)),
        ],
        ..Measurements::default()
    };
    change(&mut measured);
    let findings = judge(&measured);
    assert_eq!(overall(&findings), verdict, "{findings:?}");
    let first = findings.first().map_or("", |finding| &finding.message);
    assert!(
        first.contains(message) && first.is_empty() == message.is_empty(),
        "{findings:?}"
    );
}

#[test]
fn passes_when_every_frame_is_written_or_counted() {
    expect(Verdict::Passed, "", |_| {});
    expect(Verdict::Passed, "", |m| {
        let balance = &mut m.steps[OVERLOAD].balance;
        (balance.lost_ring, balance.lost_history, balance.lost_writer) = (Some(10), 15, 5);
    });
}

#[test]
fn one_uncounted_frame_fails() {
    let message = "step 2 (ring overload): 40 of 100 frames are missing and 39 are counted as lost";
    expect(Verdict::Failed, message, |m| {
        m.steps[OVERLOAD].balance.lost_nic = Some(9);
    });
}

#[test]
fn loss_that_is_counted_twice_fails() {
    expect(Verdict::Failed, "more than was lost", |m| {
        m.steps[OVERLOAD].balance.lost_nic = Some(20);
    });
}

#[test]
fn foreign_frames_excuse_a_surplus_but_no_deficit() {
    for (lost_nic, verdict, message) in [
        (11, Verdict::Inconclusive, "another sender"),
        (10, Verdict::Passed, ""),
        (9, Verdict::Failed, "vanished"),
    ] {
        expect(verdict, message, |m| {
            let step = &mut m.steps[OVERLOAD];
            (step.file.foreign, step.balance.written, step.balance.lost_nic) = (1, 61, Some(lost_nic));
        });
    }
}

#[test]
fn unmeasured_loss_is_no_pass() {
    expect(Verdict::Inconclusive, "where nothing is measured", |m| {
        m.steps[OVERLOAD].balance.lost_nic = None;
    });
    expect(Verdict::Inconclusive, "are not measured", |m| {
        m.steps[OVERLOAD] = step(StepKind::RingOverload, 60, 40, None);
    });
}

#[test]
fn overload_without_loss_is_no_pass() {
    expect(Verdict::Inconclusive, "lost nothing", |m| {
        m.steps[OVERLOAD] = step(StepKind::RingOverload, 100, 0, Some(0));
    });
    expect(Verdict::Inconclusive, "lost nothing", |m| m.steps.clear());
}

#[test]
fn pass_says_when_the_nic_never_dropped() {
    expect(Verdict::Passed, "own loss counters are untested: no ring", |m| {
        m.steps[OVERLOAD] = step(StepKind::RingOverload, 60, 40, Some(0));
        m.nic_overload_skipped = Some("no ring".into());
    });
}

#[test]
fn wrong_file_fails_although_the_numbers_add_up() {
    expect(Verdict::Failed, "1 frames were corrupted; first, this", |m| {
        let file = &mut m.steps[SIZES].file;
        (file.intact, file.corrupted, file.first_corruption) = (99, 1, Some("this".into()));
    });
    expect(Verdict::Failed, "written twice", |m| {
        (m.steps[SIZES].file.duplicates, m.steps[SIZES].balance.written) = (1, 101);
    });
    expect(Verdict::Failed, "the capture reports 101", |m| {
        m.steps[SIZES].balance.written = 101;
    });
}

#[test]
fn size_that_never_arrives_fails_even_when_counted() {
    expect(Verdict::Failed, "the first has 9018 bytes", |m| {
        m.steps[SIZES] = step(StepKind::Sizes, 99, 0, Some(1));
        m.steps[SIZES].file.first_missing = Some("9018 bytes".into());
    });
}

#[test]
fn unfinished_test_is_no_pass_and_keeps_its_failures() {
    let stop = |m: &mut Measurements| m.stopped = Some("interrupted".into());
    expect(Verdict::Inconclusive, "ended early: interrupted", stop);
    expect(Verdict::Inconclusive, "not all sizes", |m| {
        m.steps[SIZES].planned = 200;
    });
    expect(Verdict::Failed, "vanished", |m| {
        stop(m);
        m.steps[OVERLOAD].balance.lost_ring = Some(0);
    });
}
