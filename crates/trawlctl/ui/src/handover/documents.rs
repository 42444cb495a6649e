//! The unsigned files of a handover archive.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::CaptureJob;
use trawl_client::Platform;
use trawl_client::handover::{Member, Part};
use trawl_client::search::describe::{summary, visible};
use trawl_client::search::json_line;
use trawl_events::Observation;
use trawl_search::filter::Id;
use trawl_text::counted;
use trawl_view::Caveats;

use super::contents::Contents;
use super::request::Request;
use crate::download::Downloaded;
use crate::html::capitalized;
use crate::ledger::Records;
use crate::pages::report;
use trawl_search::timeline::Entry;

/// All that was gathered for a handover.
pub struct Incident<'a> {
    pub request: &'a Request,
    pub platform: Platform,
    /// The records that the sender has named.
    pub records: Vec<Record>,
    pub captures: Vec<Capture>,
    pub timelines: Vec<String>,
    /// By time and ID.
    observations: BTreeMap<(Timestamp, String), Observation>,
    /// The IDs of the records that the exclusion has matched, each with the number of records that it stands for.
    excluded: BTreeMap<String, u64>,
    warnings: Vec<String>,
}

pub struct Record {
    pub observation: Observation,
    /// The place of its capture in [`Incident::captures`].
    pub capture: usize,
}

pub struct Capture {
    pub job: CaptureJob,
    pub files: Downloaded,
    pub audit: Records,
    /// What the file lacks, although it does not say so.
    pub warnings: Vec<String>,
}

impl<'a> Incident<'a> {
    pub fn new(request: &'a Request, platform: Platform) -> Self {
        Self {
            request,
            platform,
            records: Vec::new(),
            captures: Vec::new(),
            timelines: Vec::new(),
            observations: BTreeMap::new(),
            excluded: BTreeMap::new(),
            warnings: Vec::new(),
        }
    }

    /// Returns the place of the capture. One capture may serve several records.
    pub fn add_capture(&mut self, capture: Capture) -> usize {
        let name = capture.job.name_any();
        let known = self
            .captures
            .iter()
            .position(|known| known.job.name_any() == name);
        known.unwrap_or_else(|| {
            self.captures.push(capture);
            self.captures.len() - 1
        })
    }

    /// Returns `false` for a record that is left out.
    pub fn add_observation(&mut self, record: &Observation) -> bool {
        if (self.request.exclusion.as_ref()).is_some_and(|exclusion| exclusion.matches(record)) {
            self.excluded.entry(record.id.clone()).or_insert(1);
            return false;
        }
        let key = (record.event_time, record.id.clone());
        self.observations.insert(key, record.clone());
        true
    }

    /// The same for a row of a timeline, which goes with its first record.
    pub fn add_entry(&mut self, entry: &Entry) -> bool {
        let is_kept = self.add_observation(&entry.observation);
        if !is_kept {
            self.excluded.insert(entry.observation.id.clone(), entry.count);
            self.warn(
                entry
                    .sweep
                    .map(|sweep| format!("the timeline lacks a {sweep}, whose first flow is left out")),
            );
        }
        is_kept
    }

    pub fn warn(&mut self, warnings: impl IntoIterator<Item = String>) {
        for warning in warnings {
            if !self.warnings.contains(&warning) {
                self.warnings.push(warning);
            }
        }
    }

    /// What the archive lacks. A sentence about one of several captures names its file.
    fn caveats(&self) -> Caveats {
        let mut all = Caveats::default();
        for (place, capture) in self.captures.iter().enumerate() {
            let named = |sentence: String| match self.captures.len() {
                1 => sentence,
                _ => format!("in {}, {sentence}", Part::Capture.of(place)),
            };
            let Caveats { warnings, notes } = capture.files.view.caveats();
            (all.warnings).extend(capture.warnings.iter().cloned().chain(warnings).map(named));
            all.notes.extend(notes.into_iter().map(named));
        }
        all.warnings.extend(self.warnings.iter().cloned());
        all
    }

    /// What the exclusion has matched, summed over all captures.
    pub fn left_out(&self) -> Option<String> {
        let filter = self.request.exclusion.as_ref()?.text();
        let stated = self.captures.iter().filter_map(|capture| {
            let excluded = capture
                .files
                .view
                .manifest()?
                .context
                .as_ref()?
                .excluded
                .as_ref()?;
            (excluded.filter == filter).then_some(excluded.packets)
        });
        Some(match (stated.sum::<u64>(), self.excluded.values().sum::<u64>()) {
            (0, 0) => format!(
                "the sender asked to leave out the flows that match \"{filter}\", and no packet or row did"
            ),
            (packets, records) => format!(
                "the sender has left out the flows that match \"{filter}\": {} and {}",
                counted(packets, "packet"),
                counted(records, "record")
            ),
        })
    }

    fn readme(&self, caveats: &Caveats) -> String {
        let mut text = String::new();
        for Record {
            observation: record,
            capture,
        } in &self.records
        {
            let flow = record.flow.as_ref().map(|flow| visible(&format!(", {flow}")));
            text += &format!(
                "{}\nRecord {} at {:.0}{}, in {}\n\n",
                summary(record),
                visible(&record.id),
                record.event_time,
                flow.unwrap_or_default(),
                Part::Capture.of(*capture)
            );
        }
        for (place, capture) in self.captures.iter().enumerate() {
            text += &format!(
                "{} is the capture {}.\n",
                Part::Capture.of(place),
                capture.job.name_any()
            );
        }
        text.extend(
            self.left_out()
                .map(|sentence| format!("\n{}.\n", capitalized(&sentence))),
        );
        if !self.request.note.is_empty() {
            text += "\nThe sender's note:\n";
            text.extend(self.request.note.lines().map(|line| format!("  > {line}\n")));
        }
        format!(
            "{text}\n{}{}",
            include_str!("README.txt"),
            readme_caveats(caveats)
        )
    }

    /// Reads the captures for the report.
    pub fn into_contents(self) -> Contents {
        let mut caveats = self.caveats();
        let manifests = || {
            self.captures
                .iter()
                .filter_map(|capture| capture.files.view.manifest())
        };
        let keys =
            manifests().filter_map(|manifest| Some(format!("{}\n", manifest.signature.as_ref()?.public_key)));
        let records = || self.observations.values();
        let texts = [
            (Part::Readme, self.readme(&caveats)),
            (
                Part::Report,
                report::of_incident(&self, &caveats, Timestamp::now()).0,
            ),
            (
                Part::Timeline,
                Vec::from_iter(self.timelines.iter().map(|text| format!("{text}\n"))).join("\n"),
            ),
            (
                Part::Records,
                records().map(|record| json_line(record) + "\n").collect(),
            ),
            (
                Part::Rules,
                BTreeSet::from_iter(records().filter_map(rule))
                    .into_iter()
                    .collect(),
            ),
            (Part::PublicKey, BTreeSet::from_iter(keys).into_iter().collect()),
        ];
        let texts = texts.into_iter().filter(|(_, text)| !text.is_empty());
        let mut documents = Vec::from_iter(texts.map(|(part, text)| (Member::from(part), text.into_bytes())));
        let ids = self.records.iter().map(|record| record.observation.id.as_str());
        let hashes = manifests().filter_map(|manifest| manifest.sha256.get(..32));
        let id = ids
            .chain(hashes)
            .find_map(|digits| digits.parse().ok())
            .unwrap_or(Id(0));
        caveats.notes.extend(self.left_out());
        let mut captures = Vec::new();
        for (place, Capture { files, .. }) in self.captures.into_iter().enumerate() {
            documents.extend(files.annex.map(|annex| (Part::Annex.of(place), annex)));
            documents.push((Part::Manifest.of(place), files.manifest));
            captures.push(files.file);
        }
        Contents {
            id,
            documents,
            captures,
            caveats,
        }
    }
}

fn rule(record: &Observation) -> Option<String> {
    let alert = record.alert()?;
    let line = match &alert.rule {
        Some(text) if alert.rule_truncated == Some(true) => {
            format!("# Rule {} is cut: {}", alert.rule_id, text.as_str())
        }
        Some(text) => text.as_str().into(),
        None => format!("# The alert does not have the text of rule {}.", alert.rule_id),
    };
    Some(visible(&line) + "\n")
}

/// The end of the README.
pub fn readme_caveats(caveats: &Caveats) -> String {
    let paragraph = |line: String| format!("\n{}\n", capitalized(&visible(&line)));
    caveats.lines().map(paragraph).collect()
}
