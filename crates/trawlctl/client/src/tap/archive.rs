//! The status of an archive of alert flows, in words.

use jiff::Timestamp;
use trawl_api::FlowArchive;
use trawl_coverage::storage::describe_loss;
use trawl_disk::describe_expected_reach;
use trawl_view::table::{age, bytes, or_dash};

use crate::Platform;
use crate::resource::Description;

pub fn describe(description: &mut Description, archive: &FlowArchive, platform: Platform, now: Timestamp) {
    let [used, limit] = [archive.bytes, archive.limit_bytes]
        .map(|count| or_dash(count.map(|count| bytes(count.unsigned_abs()))));
    let expected = describe_expected_reach(archive.expected_reach_seconds);
    let host = if platform.is_cluster() {
        "the node"
    } else {
        "this machine"
    };
    description
        .field("Reach", reach(archive, now))
        .field(
            "Size",
            format!("{used} of {limit}, for all taps of {host}{expected}"),
        )
        .field("Encrypted", archive.encrypted.unwrap_or(false));
    for loss in archive.losses.iter().map(describe_loss) {
        description.field("Lost", loss);
    }
}

pub fn reach(archive: &FlowArchive, now: Timestamp) -> String {
    let stored = match (archive.events, &archive.oldest_event_time) {
        (Some(0), _) => "empty".into(),
        (Some(count), Some(oldest)) => format!("{}, back to {} ago", events(count), age(oldest.0, now)),
        _ => "unknown".into(),
    };
    match archive.missed_events {
        0 => stored,
        count => format!(
            "{stored}; the packets of {} were not archived since the sensor started",
            events(count)
        ),
    }
}

fn events(count: i64) -> String {
    format!("{count} event{}", if count == 1 { "" } else { "s" })
}
