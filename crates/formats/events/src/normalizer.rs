//! Turns the lines of one analyzer into observations, and counts them.

use std::borrow::Cow;

use jiff::Timestamp;
use sha2::{Digest, Sha256};

use crate::details::{Details, ObservationType};
use crate::duplicates::DuplicateDetector;
use crate::eve::Protocols;
use crate::extra_logs::Retained;
use crate::observation::{
    Duplication, ID_DIGITS, Observation, SchemaVersion, Source, SourceKind, Tap, Target,
};
use crate::record::{Record, Rejection, Statistics};
use crate::{AlertPayload, Diagnostic, eve, zeek};

/// The format of one log file.
#[derive(Clone, Debug)]
pub enum Format {
    Eve,
    /// `columns` and their `types` are those of the header of a TSV file.
    Zeek {
        log: String,
        columns: Vec<String>,
        types: Vec<String>,
    },
}

impl Format {
    /// For a file of the log with this name, such as `conn`.
    pub fn zeek(log: &str) -> Self {
        Self::Zeek {
            log: log.into(),
            columns: Vec::new(),
            types: Vec::new(),
        }
    }

    /// Takes the header from the first bytes of a file whose lines are not read from the start.
    pub fn read_header(&mut self, head: &[u8]) {
        for line in String::from_utf8_lossy(head)
            .lines()
            .take_while(|line| line.starts_with('#'))
        {
            let _ = self.parse(line, &Retained::default(), &Protocols::default());
        }
    }

    fn parse(&mut self, line: &str, retained: &Retained, protocols: &Protocols) -> Result<Record, Rejection> {
        match self {
            Self::Eve => eve::parse(line, retained, protocols),
            Self::Zeek { log, columns, types } => zeek::parse(log, columns, types, line, retained),
        }
    }
}

/// What all observations of one analyzer have in common.
#[derive(Clone, Debug)]
pub struct Origin {
    pub source: Source,
    pub tap: Tap,
    pub target: Target,
}

impl Origin {
    /// Of a Suricata outside any cluster. The name of the tap is also its UID.
    pub fn local(tap: &str, node: &str) -> Self {
        Self {
            source: Source {
                kind: SourceKind::Suricata,
                version: None,
            },
            tap: Tap {
                namespace: "local".into(),
                name: tap.into(),
                uid: tap.into(),
            },
            target: Target {
                node: node.into(),
                interface: tap.into(),
            },
        }
    }
}

/// What became of the lines so far. Header lines are not counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Observations, statistics, capture losses and diagnostics.
    pub accepted: u64,
    pub unsupported: u64,
    pub malformed: u64,
    /// The malformed lines that are no sign of a changed log format, because traffic or a crash can cause them.
    pub damaged: u64,
    /// Observations that are marked as suspected duplicates.
    pub duplicates: u64,
    /// Observations, in the order of [`ObservationType::ALL`].
    pub by_type: [u64; ObservationType::ALL.len()],
    /// Alerts of severity 1 to 4, and all others.
    pub by_severity: [u64; 5],
}

/// A line that was not rejected.
#[derive(Clone, Debug, PartialEq)]
#[expect(
    clippy::large_enum_variant,
    reason = "nearly every line is an observation, and none is kept"
)]
pub enum Normalized {
    Observation(Observation),
    Statistics(Statistics),
    /// Of the TCP acknowledgements that Zeek saw since its previous such record, `gaps` were for data that it missed.
    CaptureLoss {
        gaps: u64,
        acks: u64,
    },
    Diagnostic(Diagnostic),
    /// A line of a header or footer, or a message of Zeek that only informs.
    Header,
}

/// Normalizes the logs of one analyzer.
pub struct Normalizer {
    pub origin: Origin,
    pub counters: Counters,
    duplicates: DuplicateDetector,
    retained: Retained,
    protocols: Protocols,
    payload: AlertPayload,
}

impl Normalizer {
    pub fn new(origin: Origin) -> Self {
        Self {
            origin,
            counters: Counters::default(),
            duplicates: DuplicateDetector::default(),
            retained: Retained::default(),
            protocols: Protocols::default(),
            payload: AlertPayload::default(),
        }
    }

    /// For the log of a Suricata on one machine, which no tap describes.
    pub fn with_protocols(origin: Origin) -> Self {
        let logs = ["ftp", "krb5", "quic", "rdp", "smb", "smtp", "ssh"];
        let retained = Retained {
            logs: Some(logs.map(String::from).into()),
            sensitive: false,
        };
        Self::new(origin).retaining(retained).adding_protocols()
    }

    /// Also reads the [`PROTOCOL_LOGS`](crate::PROTOCOL_LOGS) that are not retained yet, as the types that Zeek's have.
    #[must_use]
    pub fn adding_protocols(self) -> Self {
        Self {
            protocols: Protocols::without(&self.retained),
            ..self
        }
    }

    /// The time of a record that only [`Self::adding_protocols`] reads. It is far faster than [`Self::normalize`].
    pub fn time_of_protocol_record(&self, line: &[u8]) -> Option<Timestamp> {
        self.protocols.time_of(line)
    }

    /// Chooses the further logs that become observations.
    #[must_use]
    pub fn retaining(self, retained: Retained) -> Self {
        Self { retained, ..self }
    }

    /// Normalizes a line, without its newline, that was read at `now`. Invalid UTF-8 becomes U+FFFD.
    ///
    /// # Errors
    /// The record is unsupported or malformed.
    pub fn normalize(
        &mut self,
        format: &mut Format,
        line: &[u8],
        now: Timestamp,
    ) -> Result<Normalized, Rejection> {
        self.payload = AlertPayload::default();
        // The strict check is several times faster.
        let text = str::from_utf8(line).map_or_else(|_| String::from_utf8_lossy(line), Cow::Borrowed);
        let result = format
            .parse(&text, &self.retained, &self.protocols)
            .and_then(|record| self.wrap(record, line, now));
        self.count(&result);
        // Suricata has written invalid JSON for odd values in traffic, such as NaN. Zeek's JSON is always valid.
        if matches!((&result, &format), (Err(Rejection::Syntax), Format::Eve)) {
            let whole = eve::after_torn_record(&text);
            self.counters.damaged += u64::from(whole.is_some() || eve::begins_record(line));
            if let Some(whole) = whole {
                return self.normalize(format, whole.as_bytes(), now);
            }
        }
        result
    }

    /// The payload of the last line, if that was an alert.
    pub fn take_payload(&mut self) -> AlertPayload {
        std::mem::take(&mut self.payload)
    }

    /// Counts a line that is too long to be read, or that has no end.
    pub fn count_incomplete(&mut self) {
        self.counters.malformed += 1;
        self.counters.damaged += 1;
    }

    /// The id of a line's observation; also all that is logged of a rejected line.
    pub fn id(&self, line: &[u8]) -> String {
        let Origin { tap, target, .. } = &self.origin;
        let mut hash = Sha256::new();
        for part in [
            tap.uid.as_str().as_bytes(),
            b"\n",
            target.node.as_str().as_bytes(),
            b"\n",
            line,
        ] {
            hash.update(part);
        }
        let first = hash
            .finalize()
            .iter()
            .take(ID_DIGITS / 2)
            .fold(0, |n, byte| n << 8 | u128::from(*byte));
        format!("{first:0ID_DIGITS$x}")
    }

    fn wrap(&mut self, record: Record, line: &[u8], now: Timestamp) -> Result<Normalized, Rejection> {
        let (event_time, flow, details) = match record {
            Record::Event { time, flow, details } => (time.unwrap_or(now), flow, details),
            Record::Alert {
                time,
                flow,
                details,
                payload,
            } => {
                self.payload = payload;
                (time, flow, details)
            }
            Record::Statistics(statistics) => return Ok(Normalized::Statistics(statistics)),
            Record::CaptureLoss { gaps, acks } => return Ok(Normalized::CaptureLoss { gaps, acks }),
            Record::Diagnostic(diagnostic) => return Ok(Normalized::Diagnostic(diagnostic)),
            Record::Header => return Ok(Normalized::Header),
        };
        let Origin { source, tap, target } = self.origin.clone();
        let mut observation = Observation {
            schema_version: SchemaVersion::V1Alpha1,
            id: self.id(line),
            event_time,
            observed_at: now,
            source,
            tap,
            target,
            observation_type: details.observation_type(),
            details,
            flow,
            duplication: None,
        };
        observation.validate()?;
        observation.duplication = self
            .duplicates
            .is_duplicate(&observation)
            .then_some(Duplication::Suspected);
        Ok(Normalized::Observation(observation))
    }

    fn count(&mut self, result: &Result<Normalized, Rejection>) {
        let counters = &mut self.counters;
        match result {
            Ok(Normalized::Observation(observation)) if observation.is_drill() => {}
            Ok(Normalized::Observation(observation)) => {
                counters.accepted += 1;
                counters.duplicates += u64::from(observation.duplication.is_some());
                counters.by_type[observation.observation_type as usize] += 1;
                if let Details::Signature(alert) = &observation.details {
                    counters.by_severity[usize::from(alert.severity.get().min(5) - 1)] += 1;
                }
            }
            Ok(Normalized::Statistics(_) | Normalized::CaptureLoss { .. } | Normalized::Diagnostic(_)) => {
                counters.accepted += 1;
            }
            Ok(Normalized::Header) => {}
            Err(Rejection::Unsupported) => counters.unsupported += 1,
            Err(_) => counters.malformed += 1,
        }
    }
}
