//! Whether a repeated export replaces the earlier file. A flow grows while it is open, and loses parts when they give way.

use trawl_artifact::manifest::Manifest;
use trawl_artifact::omission::Omission;
use trawl_artifact::outcome::Outcome;

#[derive(Debug, PartialEq, Eq)]
pub enum Comparison {
    Better,
    Same,
    /// The new file lacks something of the earlier one, whatever else it has.
    Worse,
}

pub fn compare(new: &Manifest, earlier: &Manifest) -> Comparison {
    let is_new_gap = |gap: &Omission| {
        let is_known = |known: &Omission| {
            known.from <= gap.from && Some(known.until) >= Some(gap.until).min(earlier.last_packet)
        };
        Some(gap.from) < earlier.last_packet && !earlier.omissions.iter().any(is_known)
    };
    let lacks_packets = new.first_packet > earlier.first_packet
        || new.last_packet < earlier.last_packet
        || new.omissions.iter().any(is_new_gap);
    // A flow can go on after a silence or a reset. The end that the earlier file states was then wrong.
    let went_on = new.last_packet > earlier.last_packet;
    let (new, earlier) = (merits(new, went_on), merits(earlier, went_on));
    if lacks_packets || new.iter().zip(&earlier).any(|(new, earlier)| new < earlier) {
        Comparison::Worse
    } else if new == earlier {
        Comparison::Same
    } else {
        Comparison::Better
    }
}

/// More is better in each.
fn merits(manifest: &Manifest, ignores_end: bool) -> [u64; 4] {
    [
        manifest.packet_count,
        manifest.packet_count - manifest.truncated_packets,
        (ignores_end || manifest.archive.is_some_and(|part| part.flow_ended)).into(),
        (manifest.outcome != Outcome::Failed).into(),
    ]
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;
    use trawl_artifact::archive::ArchivePart;
    use trawl_fixtures::stored;

    use super::*;

    fn stored_manifest() -> Manifest {
        let root = tempfile::tempdir().unwrap();
        stored::copy("801334b0/standalone", root.path());
        let files = stored::files(root.path());
        let file = files
            .iter()
            .find(|file| file.to_string_lossy().ends_with("manifest.json"))
            .unwrap();
        Manifest::from_json(&std::fs::read(root.path().join(file)).unwrap()).unwrap()
    }

    #[test]
    fn flow_that_went_on_after_its_end_is_replaced() {
        let stored = stored_manifest();
        let export = |more_packets, flow_ended| {
            let until = stored.last_packet.unwrap() + Duration::from_secs(more_packets);
            Manifest {
                packet_count: stored.packet_count + more_packets,
                last_packet: Some(until),
                archive: Some(ArchivePart {
                    until,
                    flow_ended,
                    cut_bytes: 0,
                    ..ArchivePart::default()
                }),
                ..stored.clone()
            }
        };
        assert_eq!(compare(&export(1, false), &export(0, true)), Comparison::Better);
        assert_eq!(compare(&export(0, false), &export(0, true)), Comparison::Worse);
    }

    #[test]
    fn longer_file_is_worse_if_it_lacks_an_earlier_part() {
        let earlier = stored_manifest();
        let (first, last) = (earlier.first_packet.unwrap(), earlier.last_packet.unwrap());
        let end = last + Duration::from_secs(9);
        let longer = Manifest {
            packet_count: 99,
            last_packet: Some(end),
            ..earlier.clone()
        };
        let with_gap = |from| Manifest {
            omissions: serde_json::from_value(json!([{"cause": "NotArchived", "from": from, "until": end}]))
                .unwrap(),
            ..longer.clone()
        };
        assert_eq!(compare(&earlier, &earlier), Comparison::Same);
        assert_eq!(compare(&with_gap(last), &earlier), Comparison::Better);
        assert_eq!(compare(&earlier, &longer), Comparison::Worse);
        for worse in [
            with_gap(first),
            Manifest {
                first_packet: Some(last),
                ..longer.clone()
            },
            Manifest {
                truncated_packets: 99,
                ..longer.clone()
            },
            Manifest {
                outcome: Outcome::Failed,
                ..longer.clone()
            },
        ] {
            assert_eq!(compare(&worse, &earlier), Comparison::Worse);
        }
    }
}
