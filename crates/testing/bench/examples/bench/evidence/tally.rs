//! Compares stored frames with the frames that were sent.

use std::collections::{BTreeSet, HashMap};

use serde_json::Value;

use super::incidents::{Incident, Kind, number_of_frame};

/// What a contender has of one incident.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredFlow {
    pub has_match: bool,
    pub is_whole: bool,
    /// Files that lack frames and do not say so.
    pub false_claims: usize,
    /// For the first step of an intrusion: whether one file has the marked frames of all steps.
    pub has_all_steps: bool,
}

/// What a file says about its flow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claim {
    Nothing,
    /// No gap, but the flow had neither closed nor become idle.
    CompleteSoFar,
    Complete,
}

impl Claim {
    pub fn of_manifest(manifest: &Value) -> Self {
        let time = |field: &str| manifest[field].as_str()?.parse::<jiff::Timestamp>().ok();
        let losses =
            ["lostWriter", "lostHistory", "lostRing", "lostNic"].map(|stage| &manifest["lossBalance"][stage]);
        let admits_gap = !manifest["omissions"][0].is_null()
            || manifest["truncated"] == true
            || time("coveredFrom") > time("requestedFrom")
            || manifest["archive"]["cutBytes"].as_u64() > Some(0)
            || losses.iter().any(|count| count.as_u64() > Some(0));
        match manifest["archive"]["flowEnded"].as_bool() {
            _ if admits_gap => Self::Nothing,
            // No incident pauses for as long as Suricata waits, so an idle one has sent all its frames.
            Some(false) if manifest["archive"]["unfollowed"] == "Idle" => Self::Complete,
            Some(false) => Self::CompleteSoFar,
            _ => Self::Complete,
        }
    }
}

pub struct Tally<'a> {
    incidents: &'a [Incident],
    /// The place of each sent frame in its incident.
    places: HashMap<&'a [u8], usize>,
    /// The places that the current file has, by incident.
    found: HashMap<usize, BTreeSet<usize>>,
    /// The incidents whose matching bytes it has.
    matched: BTreeSet<usize>,
    pub flows: Vec<StoredFlow>,
}

impl<'a> Tally<'a> {
    pub fn new(incidents: &'a [Incident]) -> Self {
        let frames = incidents
            .iter()
            .flat_map(|incident| incident.frames.iter().enumerate());
        Self {
            incidents,
            places: frames
                .map(|(place, (_, frame))| (frame.as_slice(), place))
                .collect(),
            found: HashMap::new(),
            matched: BTreeSet::new(),
            flows: vec![StoredFlow::default(); incidents.len()],
        }
    }

    pub fn add_frame(&mut self, frame: &[u8]) {
        let Some(number) = number_of_frame(frame).filter(|number| *number < self.flows.len()) else {
            return;
        };
        let (incident, place) = (&self.incidents[number], self.places.get(frame));
        self.found.entry(number).or_default().extend(place);
        let matches = match place {
            Some(place) => *place == incident.matching,
            // pcap-log rebuilds frames from its TCP segments.
            None => String::from_utf8_lossy(frame).contains(&incident.kind.marker()),
        };
        self.matched.extend(matches.then_some(number));
    }

    /// Judges the frames since the last call.
    pub fn end_file(&mut self, claim: Claim) {
        let matched = std::mem::take(&mut self.matched);
        for &number in &matched {
            let mut steps = number..number + Kind::INTRUSION.len();
            self.flows[number].has_match = true;
            self.flows[number].has_all_steps |= self.incidents[number].kind == Kind::INTRUSION[0]
                && steps.all(|step| matched.contains(&step));
        }
        for (number, places) in self.found.drain() {
            let (incident, flow) = (&self.incidents[number], &mut self.flows[number]);
            let claimed = match claim {
                Claim::Nothing => 0,
                Claim::CompleteSoFar => 1 + incident.matching.max(*places.last().unwrap_or(&0)),
                Claim::Complete => incident.frames.len(),
            };
            flow.is_whole |= places.len() == incident.frames.len();
            flow.false_claims += usize::from(places.len() < claimed);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn missing_frame_is_noticed_and_must_be_admitted() {
        let incidents = [Incident::new(Kind::TenthDatagram, 0, 30.0)];
        let [ended, open] =
            [true, false].map(|ended| json!({"archive": {"flowEnded": ended, "cutBytes": 0}}));
        let [idle, unclosed] =
            ["Idle", "Unclosed"].map(|why| json!({"archive": {"flowEnded": false, "unfollowed": why}}));
        let with_gap = json!({"omissions": [{}]});
        for (missing, manifest, has_match, false_claims) in [
            (None, &ended, true, 0),
            (Some(13), &ended, true, 1),
            (Some(13), &open, true, 0),
            (Some(13), &idle, true, 1),
            (Some(13), &unclosed, true, 0),
            (Some(0), &open, true, 1),
            (Some(9), &with_gap, false, 0),
        ] {
            let mut tally = Tally::new(&incidents);
            for place in (0..14).filter(|place| Some(*place) != missing) {
                tally.add_frame(&incidents[0].frames[place].1);
            }
            tally.end_file(Claim::of_manifest(manifest));
            assert_eq!(
                tally.flows,
                [StoredFlow {
                    has_match,
                    is_whole: missing.is_none(),
                    false_claims,
                    has_all_steps: false,
                }]
            );
        }
    }

    #[test]
    fn intrusion_counts_only_with_all_steps_in_one_file() {
        let incidents = Vec::from_iter(
            (0..)
                .zip(Kind::INTRUSION)
                .map(|(number, kind)| Incident::new(kind, number, 30.0)),
        );
        let mut tally = Tally::new(&incidents);
        for (steps, has_all) in [(0..3, false), (1..4, false), (0..4, true)] {
            incidents[steps]
                .iter()
                .for_each(|step| tally.add_frame(&step.frames[step.matching].1));
            tally.end_file(Claim::Nothing);
            assert_eq!(tally.flows[0].has_all_steps, has_all);
        }
    }

    #[test]
    fn each_kind_has_distinct_frames_and_one_marker() {
        for kind in Kind::with_rule().chain(Kind::INTRUSION) {
            let incidents = [Incident::new(kind, 0, 30.0)];
            let Incident { frames, matching, .. } = &incidents[0];
            let marked = (0..frames.len())
                .filter(|at| String::from_utf8_lossy(&frames[*at].1).contains(&kind.marker()));
            assert_eq!(Vec::from_iter(marked), [*matching]);
            assert_eq!(Tally::new(&incidents).places.len(), frames.len());
        }
    }
}
