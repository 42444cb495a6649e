//! The statistics block at the end of a file: the loss balance as numbers and as a comment.

use std::collections::BTreeSet;
use std::ops::Range;

use trawl_control::{DiskPart, LossBalance, Omission};
use trawl_history::RingAndNic;
use trawl_pcapng::write::{self, InterfaceStatistics};

/// Which loss counters are measured. Fixed when a capture starts, because the choice determines the length of the block.
pub(crate) type MeasuredLosses = RingAndNic<bool>;

/// Builds the block. The length depends only on `measured` and on whether there is a part from disk, since the room for the
/// block is reserved when the capture starts.
pub(crate) fn block(
    measured: MeasuredLosses,
    window_ns: Range<u64>,
    balance: &LossBalance,
    disk: Option<&DiskPart>,
    omissions: &[Omission],
    clock: &str,
) -> Vec<u8> {
    let interface_dropped = balance.lost_nic.filter(|_| measured.nic);
    let os_dropped = balance.lost_ring.filter(|_| measured.ring);
    // A counter that became unavailable is omitted, since 0 would be wrong. The comment is padded by as many bytes.
    let absent = |wanted: bool, count: Option<u64>| usize::from(wanted && count.is_none()) * OPTION_BYTES;
    let room = absent(measured.nic, interface_dropped) + absent(measured.ring, os_dropped);
    let length = comment_of(&LONGEST, "").len() + CLOCK_BYTES + room;
    let note = disk.map(|disk| format!("; {disk}")).unwrap_or_default();
    let length = length + disk.map_or(0, |_| DISK_NOTE_BYTES);
    // Real counts leave far more room than the omissions need.
    let comment = comment_of(balance, clock) + &note + &omissions_note(omissions);
    let comment = format!("{comment:length$.length$}");
    write::interface_statistics(&InterfaceStatistics {
        comment: &comment,
        start_ns: window_ns.start,
        end_ns: window_ns.end,
        received: balance.seen.saturating_add(balance.lost_ring.unwrap_or(0)),
        accepted: balance.matched,
        delivered: balance.written,
        interface_dropped,
        os_dropped,
    })
}

/// Length of the block in bytes.
pub(crate) fn length(measured: MeasuredLosses) -> u64 {
    block(measured, 0..0, &LONGEST, None, &[], "").len() as u64
}

/// What a part from disk adds to the block.
pub(crate) const DISK_NOTE_BYTES: usize = 240;

/// Bytes of a counter in the block: code, length and value.
const OPTION_BYTES: usize = 12;

const LONGEST: LossBalance = LossBalance {
    seen: u64::MAX,
    matched: u64::MAX,
    filtered: u64::MAX,
    written: u64::MAX,
    duplicates: Some(u64::MAX),
    lost_writer: u64::MAX,
    lost_history: u64::MAX,
    lost_ring: Some(u64::MAX),
    lost_nic: Some(u64::MAX),
};

/// Maximum length of the name of a clock.
const CLOCK_BYTES: usize = 32;

fn comment_of(balance: &LossBalance, clock: &str) -> String {
    debug_assert!(clock.len() <= CLOCK_BYTES);
    format!("{balance}; stamps: {clock:.CLOCK_BYTES$}")
}

/// Lists the causes of the omissions. To a reader without the manifest, a balance without losses would suggest a complete file.
fn omissions_note(omissions: &[Omission]) -> String {
    let causes = BTreeSet::from_iter(omissions.iter().map(|omission| omission.cause.as_str()));
    match causes.is_empty() {
        true => String::new(),
        false => format!("; may lack more: {}", Vec::from_iter(causes).join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use trawl_control::OmissionCause::{self, BulkCut, NotRecorded};
    use trawl_history::archive::Gap;

    use super::*;

    fn omitted<const N: usize>(causes: [OmissionCause; N]) -> Vec<Omission> {
        let gaps = causes.into_iter().zip((0..).step_by(10));
        crate::gaps::omissions(gaps.map(|(cause, ns)| Gap::new(cause, ns..ns + 1)).collect())
    }

    #[test]
    fn the_comment_names_each_cause_of_an_omission_once() {
        let measured = MeasuredLosses {
            ring: true,
            nic: true,
        };
        let omissions = omitted([BulkCut, NotRecorded, BulkCut]);
        let written = block(
            measured,
            1..2,
            &LossBalance::default(),
            None,
            &omissions,
            "kernel-realtime",
        );
        assert!(String::from_utf8_lossy(&written).contains("; may lack more: BulkCut, NotRecorded "));
        assert_eq!(written.len() as u64, length(measured));
    }

    #[test]
    fn the_block_has_the_announced_length_for_all_values() {
        for (ring, nic) in [(true, true), (true, false), (false, false)] {
            let measured = MeasuredLosses { ring, nic };
            let mut balance = LONGEST;
            balance.lost_ring = Some(0);
            balance.seen = 0;
            let announced = length(measured);
            let written =
                |b: &LossBalance| block(measured, 1..2, b, None, &[], "kernel-realtime").len() as u64;
            assert_eq!(written(&balance), announced);
            balance.lost_nic = None;
            balance.lost_ring = None;
            assert_eq!(written(&balance), announced);
            let gap = trawl_control::Period {
                from_ns: 0,
                until_ns: u64::MAX,
            };
            let disk = DiskPart {
                packets: u64::MAX,
                lost: u64::MAX,
                cut_off: u64::MAX,
                encrypted: Some(u64::MAX),
                cut_off_bytes: Some(u64::MAX),
                gaps: vec![gap; DiskPart::MAX_GAPS],
                has_uncounted_losses: true,
                ..DiskPart::default()
            };
            let longest = block(
                measured,
                1..2,
                &LONGEST,
                Some(&disk),
                &omitted([BulkCut]),
                &"c".repeat(CLOCK_BYTES),
            );
            assert_eq!(longest.len(), announced as usize + DISK_NOTE_BYTES);
        }
    }
}
