//! Stores the records of an import, and counts them for its report.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use trawl_client::Failure;
use trawl_client::search::describe::visible;
use trawl_client::search::files::{Report, extend};
use trawl_events::Observation;
use trawl_events::details::ObservationType;
use trawl_events::observation::Endpoint;
use trawl_search_sqlite::Writer;

pub struct Database {
    writer: Writer,
    directory: PathBuf,
    counts: [u64; ObservationType::ALL.len()],
    /// The records that the sender of a handover has made, by the ends of their flow.
    originals: HashMap<[Endpoint; 2], Vec<(Event, String)>>,
    is_adding_originals: bool,
    pub report: Report,
}

/// The type, the microsecond and the rule of a record.
struct Event(ObservationType, i64, Option<u32>);

impl Event {
    fn of(record: &Observation) -> Self {
        let rule = record.alert().map(|alert| alert.rule_id);
        Self(record.shown_type(), record.event_time.as_microsecond(), rule)
    }

    /// Whether two analyzers have recorded the same event of a flow. They can differ on the start of a connection.
    fn is_same(&self, Self(type_, micros, rule): &Self) -> bool {
        let tolerance = if *type_ == ObservationType::Connection {
            1_000_000
        } else {
            0
        };
        (self.0, self.2) == (*type_, *rule) && self.1.abs_diff(*micros) <= tolerance
    }
}

impl Database {
    /// The first records of a handover are its originals, up to [`Self::end_originals`].
    pub fn create(directory: &Path, is_handover: bool) -> Result<Self, Failure> {
        Ok(Self {
            writer: Writer::open(directory).map_err(|error| failure(directory, &error))?,
            directory: directory.into(),
            counts: Default::default(),
            originals: HashMap::new(),
            is_adding_originals: is_handover,
            report: Report {
                captured: is_handover.then(Default::default),
                ..Report::default()
            },
        })
    }

    /// From now on, a record that repeats an original is left out, so that the recipient sees the sender's IDs.
    pub fn end_originals(&mut self) {
        self.is_adding_originals = false;
    }

    pub fn add(&mut self, record: &Observation) -> Result<(), Failure> {
        if self.is_repeat(record) {
            return Ok(());
        }
        self.writer.add(record);
        extend(&mut self.report.span, record.event_time);
        self.counts[record.observation_type as usize] += 1;
        if self.writer.is_full() {
            self.commit()?;
        }
        Ok(())
    }

    /// Also notes the originals, and which of their flows are in the capture.
    fn is_repeat(&mut self, record: &Observation) -> bool {
        let (Some(captured), Some(flow)) = (&mut self.report.captured, &record.flow) else {
            return false;
        };
        let ends = [
            flow.source.min(flow.destination),
            flow.source.max(flow.destination),
        ];
        if self.is_adding_originals {
            self.originals
                .entry(ends)
                .or_default()
                .push((Event::of(record), record.id.clone()));
            return false;
        }
        let of_flow = self.originals.get(&ends).map_or(&[][..], Vec::as_slice);
        captured.extend(of_flow.iter().map(|(_, id)| id.clone()));
        of_flow.iter().any(|(event, _)| event.is_same(&Event::of(record)))
    }

    pub fn is_empty(&self) -> bool {
        self.report.span.is_none()
    }

    fn commit(&mut self) -> Result<(), Failure> {
        self.writer
            .commit(b"", Timestamp::now())
            .map_err(|error| failure(&self.directory, &error))
    }

    pub fn finish(mut self) -> Result<Report, Failure> {
        self.commit()?;
        let name = |type_| {
            if type_ == ObservationType::Signature {
                "alert"
            } else {
                ObservationType::as_str(type_)
            }
        };
        let counts = ObservationType::ALL
            .iter()
            .zip(self.counts)
            .filter(|(_, count)| *count > 0);
        self.report.records = counts
            .map(|(type_, count)| (name(*type_).into(), count))
            .collect();
        Ok(self.report)
    }
}

fn failure(directory: &Path, error: &dyn std::fmt::Display) -> Failure {
    Failure::new(visible(&format!(
        "cannot store the records in {}: {error}",
        directory.display()
    )))
    .hint("make space there, or set XDG_CACHE_HOME to another directory")
}
