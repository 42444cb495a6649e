//! Losses of the NIC in the balance of a window.

use super::*;

/// The balance of the packets before number 6000, in a history with these losses of the NIC.
fn totals_with(losses: &[(Range<u64>, Option<u64>)]) -> Totals {
    let mut host = Host::new();
    let ring = host.start(settings());
    let mut writer = Writer::new(
        &ring,
        RingAndNic {
            ring: true,
            nic: true,
        },
        RunLimits::new(&ring, 1, 64 << 20),
    );
    writer.start_at(stamp(0));
    (0..100).for_each(|number| push_at(&mut writer, number * 100, stamp(number * 100)));
    for (numbers, packets) in losses {
        writer.record_loss(Loss {
            stage: Stage::Nic,
            from_ns: stamp(numbers.start),
            until_ns: stamp(numbers.end),
            packets: *packets,
        });
    }
    writer.finish_at(stamp(10_000));
    read(&ring, "port 1", stamp(0)..stamp(6000)).1
}

#[test]
fn known_losses_survive_an_unknown_one_as_a_lower_bound() {
    let totals = totals_with(&[(100..200, Some(1_000_000)), (3000..4000, None)]);
    let later = RingAndNic {
        ring: Some(0),
        nic: Some(3),
    };
    assert_eq!(
        totals.lost_before_receiving(later),
        RingAndNic {
            ring: Some(0),
            nic: Some(1_000_003)
        }
    );
    assert!(totals.is_lower_bound(later));
    assert!(totals.part.to_string().contains("not all losses were counted"));
}

#[test]
fn losses_are_exact_only_when_both_parts_were_counted() {
    let totals = totals_with(&[(100..200, Some(5))]);
    assert!(
        !totals.part.has_uncounted_losses
            && !totals.is_lower_bound(RingAndNic {
                ring: Some(0),
                nic: Some(3)
            })
    );
    assert!(totals.is_lower_bound(RingAndNic {
        ring: Some(0),
        nic: None
    }));
    let unknown = totals_with(&[(100..200, None)]);
    assert_eq!(
        unknown.lost_before_receiving(RingAndNic::ZERO),
        RingAndNic {
            ring: Some(0),
            nic: None
        }
    );
}

#[test]
fn a_loss_that_shows_after_the_seam_is_counted_once() {
    let lost = |on_disk: &[_]| {
        let totals = totals_with(on_disk);
        // Memory has counted 43, of which 40 showed so soon that they may be from before the seam.
        let later = totals.not_on_disk(
            RingAndNic {
                ring: Some(0),
                nic: Some(43),
            },
            RingAndNic { ring: 0, nic: 40 },
        );
        totals.lost_before_receiving(later).nic
    };
    let early = || (100..200, Some(500));
    assert_eq!(lost(&[early(), (5000..7000, Some(40))]), Some(543));
    assert_eq!(lost(&[early()]), Some(543), "the disk does not have them yet");
    assert_eq!(lost(&[(100..7000, Some(540))]), Some(543), "merged into one");
}

#[test]
fn merged_losses_replace_none_that_may_not_be_on_disk_yet() {
    let many = Vec::from_iter((0..90).map(|at| (at * 70..at * 70 + 70, Some(1))));
    let later = RingAndNic {
        ring: Some(0),
        nic: Some(43),
    };
    assert_eq!(
        totals_with(&many).not_on_disk(later, RingAndNic { ring: 0, nic: 40 }),
        later
    );
}
