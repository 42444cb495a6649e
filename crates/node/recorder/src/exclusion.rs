//! Whether the `neverRecord` filter of a tap explains why the packets of an event are missing.

use jiff::Timestamp;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::trigger_flow::TriggerFlow;
use trawl_artifact::verdict::{Finding, Verdict};
use trawl_config::pods::FlowDetails;
use trawl_filter::Exclusion;

/// Tries the filter on made-up packets in the direction of the event, or in either.
pub(crate) fn excludes_flow(
    exclusion: &mut Exclusion,
    flow: TriggerFlow,
    vlans: &[u16],
    both_directions: bool,
) -> bool {
    let mut directions = [Some(flow), both_directions.then(|| flow.reversed())]
        .into_iter()
        .flatten();
    directions.any(|flow| {
        let frames = flow.frames(vlans);
        frames.is_some_and(|frames| {
            frames
                .iter()
                .all(|frame| exclusion.excludes(frame, frame.len() as u32))
        })
    })
}

/// Names the filter in the verdict, if it has kept out packets of the event or may have.
pub(crate) fn explain(
    verdict: Verdict,
    manifest: &Manifest,
    details: &FlowDetails,
    event: Timestamp,
) -> Verdict {
    // The window of an archived flow that has no packet may end before its late alert.
    let at_event = manifest
        .never_record
        .iter()
        .filter(|period| period.from <= event && (details.is_late || event <= period.until));
    let mut exclusions =
        Vec::from_iter(at_event.filter_map(|period| Exclusion::compile(&period.filter).ok()?));
    let mut excludes = |both_directions| {
        details.flow.is_some_and(|flow| {
            let mut exclusions = exclusions.iter_mut();
            exclusions.any(|exclusion| excludes_flow(exclusion, flow, &details.vlans, both_directions))
        })
    };
    // Any packet of its flow may have raised a late alert.
    let (lacks_event, lacks_direction) = (excludes(details.is_late), excludes(true));
    match verdict.finding {
        finding if lacks_event && finding != Finding::TriggerPacketFound => Verdict::new(
            Finding::NeverRecorded,
            "the tap does not record the event's packets, because they match its neverRecord filter",
        ),
        _ if lacks_direction => {
            verdict.with_remark("the tap's neverRecord filter leaves out a part of the flow")
        }
        Finding::FlowNotOnTap | Finding::NoPacketsObserved | Finding::TriggerPacketMissing
            if !exclusions.is_empty() =>
        {
            verdict.with_remark("the tap's neverRecord filter may have matched other headers of the packet")
        }
        _ => verdict,
    }
}

#[cfg(test)]
mod tests {
    use trawl_artifact::manifest::ExcludedPeriod;

    use super::*;

    #[test]
    fn filter_explains_only_the_packets_that_it_matches_at_the_time_of_the_event() {
        use Finding::{FlowFound, FlowNotOnTap, NeverRecorded, TriggerPacketFound};
        let at = |second| Timestamp::from_second(second).unwrap();
        for (filter, second, finding, expected, words) in [
            ("dst port 445", 15, FlowNotOnTap, NeverRecorded, "does not record"),
            ("dst port 445", 25, FlowNotOnTap, FlowNotOnTap, "as found"),
            ("src port 445", 15, FlowFound, NeverRecorded, "does not record"),
            (
                "src port 445",
                15,
                TriggerPacketFound,
                TriggerPacketFound,
                "a part of the flow",
            ),
            ("port 53", 15, FlowNotOnTap, FlowNotOnTap, "other headers"),
            ("port 53", 15, TriggerPacketFound, TriggerPacketFound, "as found"),
        ] {
            let mut manifest =
                trawl_fixtures::capture::manifest("ns", "job", "uid", &trawl_fixtures::capture::pcapng(0));
            manifest.never_record = vec![ExcludedPeriod {
                filter: filter.into(),
                from: at(10),
                until: at(20),
            }];
            let details = FlowDetails {
                flow: Some(TriggerFlow {
                    addresses: [[10, 0, 0, 1].into(), [10, 0, 0, 2].into()],
                    protocol: 6,
                    ports: Some([4000, 445]),
                }),
                is_late: finding == FlowFound,
                ..FlowDetails::default()
            };
            let verdict = explain(Verdict::new(finding, "as found"), &manifest, &details, at(second));
            assert_eq!(verdict.finding, expected, "{filter}: {verdict}");
            let is_changed = verdict.message != "as found";
            assert!(
                verdict.message.contains(words) && is_changed == (words != "as found"),
                "{filter}: {verdict}"
            );
        }
    }
}
