//! Reads the lines of Suricata's EVE, and those of `trawlctl search -o json`. Each line that gives no record is counted.

use std::collections::BTreeMap;
use std::io::{self, BufRead, Read};

use jiff::Timestamp;
use trawl_client::Failure;
use trawl_client::progress::Meter;
use trawl_client::search::files::{FROM_LOG, TAP};
use trawl_client::text_file::{self, Line};
use trawl_events::{Format, Normalized, Normalizer, Observation, Origin, Rejection, Retained};
use trawl_text::counted;

use super::database::Database;
use super::inputs::{Inputs, KINDS};
use crate::analyze::first_lines;

/// The numbers of the lines that a warning names.
const NAMED_LINES: usize = 5;
const TOO_LONG: &str = "longer than 1 MiB";
const TORN: &str = "a record that is cut off";
const ZEROS: &str = "zeros in the place of an unknown number of records";
const NOT_JSON: &str = "not one JSON object";

/// What a log lacks.
#[derive(Default)]
pub struct Losses {
    /// For each cause, the number of lines and the first of them.
    skipped: BTreeMap<String, (u64, Vec<u64>)>,
    /// Why the log could not be read to its end.
    damage: Option<String>,
    /// The highest count in Suricata's statistics.
    dropped_packets: u64,
    has_statistics: bool,
    /// Whether the log begins as the output of `jq` does.
    is_indented_or_array: bool,
}

impl Losses {
    fn skip(&mut self, line: u64, cause: String) {
        let (count, first) = self.skipped.entry(cause).or_default();
        *count += 1;
        // Records that end with a CR alone share the number of their line.
        if first.len() < NAMED_LINES && first.last() != Some(&line) {
            first.push(line);
        }
    }

    pub fn warnings(&self, name: &str) -> Vec<String> {
        let skipped = self.skipped.iter().map(|(cause, (count, first))| {
            let lines = Vec::from_iter(first.iter().map(u64::to_string)).join(", ");
            let more = if *count > first.len() as u64 { ", ..." } else { "" };
            format!(
                "skipped {} of {name} ({cause}): line {lines}{more}",
                counted(*count, "line")
            )
        });
        let damage = self.damage.iter().map(|damage| format!("{name} {damage}"));
        let drops = (self.dropped_packets > 0).then(|| {
            format!(
                "the statistics in {name} count {} that Suricata did not see",
                counted(self.dropped_packets, "dropped packet")
            )
        });
        damage.chain(skipped).chain(drops).collect()
    }
}

pub fn import_all(inputs: &Inputs, database: &mut Database) -> Result<(), Failure> {
    let meter = Meter::new("importing", inputs.logs.iter().map(|log| log.size).sum());
    let (mut warnings, mut has_statistics, mut advice) = (Vec::new(), false, KINDS);
    for log in &inputs.logs {
        let losses = import(
            meter.count(log.reader()),
            Origin::local(TAP, FROM_LOG),
            database,
            |_, _| {},
        )?;
        warnings.extend(losses.warnings(&log.name));
        has_statistics |= losses.has_statistics;
        if losses.is_indented_or_array {
            advice = "it needs one record on each line: jq -c 'if type == \"array\" then .[] else . end' FILE | trawlctl alerts --file -";
        }
    }
    let warnings = first_lines(warnings.into_iter());
    if database.is_empty() && !has_statistics && inputs.captures.is_empty() {
        let name = inputs
            .only_file
            .as_ref()
            .map_or("the directory".into(), |path| path.display().to_string());
        let cause = if warnings.is_empty() {
            "it is empty".into()
        } else {
            warnings.join("; ")
        };
        return Err(super::inputs::nothing_found(name, &cause).hint(advice));
    }
    database.report.warnings.extend(warnings);
    if !inputs.logs.is_empty() && !inputs.is_handover {
        database
            .report
            .notes
            .push("a log has only the alerts and the types of records that its writer was set up for".into());
    }
    Ok(())
}

/// `inspect` sees each line with its result before that is stored.
pub fn import(
    log: impl Read,
    origin: Origin,
    database: &mut Database,
    mut inspect: impl FnMut(&[u8], &mut Result<Normalized, Rejection>),
) -> Result<Losses, Failure> {
    let (mut losses, mut line, now) = (Losses::default(), Vec::new(), Timestamp::now());
    let mut text = match text_file::open(log) {
        Ok(text) => text,
        Err(error) => {
            return Ok(Losses {
                damage: Some(format!("cannot be read: {error}")),
                ..losses
            });
        }
    };
    let mut normalizer = Normalizer::with_protocols(origin).retaining(Retained {
        logs: Some(vec!["*".into()]),
        sensitive: false,
    });
    for number in 1.. {
        let read = skip_hole(&mut text).and_then(|has_hole| {
            if has_hole && number > 1 {
                losses.skip(number, ZEROS.into());
            }
            text_file::read_line(&mut text, &mut line)
        });
        match read {
            Ok(Some(Line::Whole)) => {}
            Ok(Some(Line::TooLong)) => {
                losses.skip(number, TOO_LONG.into());
                continue;
            }
            Ok(None) => break,
            Err(error) => {
                losses.damage = Some(format!("cannot be read from line {number} on: {error}"));
                break;
            }
        }
        // A CR alone can end a line too.
        let ends = memchr::memchr_iter(b'\r', &line).chain([line.len()]);
        let parts = ends.scan(0, |start, end| {
            Some(line[std::mem::replace(start, end)..end].trim_ascii())
        });
        for line in parts.filter(|line| !line.is_empty()) {
            losses.is_indented_or_array |=
                number == 1 && (line == b"{" || line == b"[" || line.starts_with(b"[{"));
            let (malformed, damaged) = (normalizer.counters.malformed, normalizer.counters.damaged);
            let mut result = normalizer.normalize(&mut Format::Eve, line, now);
            if matches!(result, Err(Rejection::Field("timestamp")))
                && let Some(record) = observation(line)
            {
                database.add(&record)?;
                continue;
            }
            inspect(line, &mut result);
            let counters = &normalizer.counters;
            // A torn record can also precede a whole one on the same line.
            let is_torn = counters.malformed > malformed && counters.damaged > damaged;
            if is_torn {
                losses.skip(number, TORN.into());
            }
            match result {
                Ok(Normalized::Observation(record)) => database.add(&record)?,
                Ok(Normalized::Statistics(statistics)) => {
                    losses.has_statistics = true;
                    losses.dropped_packets = losses.dropped_packets.max(statistics.drops.unwrap_or(0));
                }
                Ok(_) => {}
                Err(Rejection::Syntax) if is_torn => {}
                Err(Rejection::Syntax) => losses.skip(number, NOT_JSON.into()),
                Err(rejection) => losses.skip(number, rejection.to_string()),
            }
        }
    }
    Ok(losses)
}

/// Skips zeros. A log that logrotate has truncated under its writer begins with them, and a crash can leave some.
/// Returns whether there were any.
fn skip_hole(text: &mut impl BufRead) -> io::Result<bool> {
    let mut has_hole = false;
    while let zeros @ 1.. = text.fill_buf()?.iter().take_while(|byte| **byte == 0).count() {
        text.consume(zeros);
        has_hole = true;
    }
    Ok(has_hole)
}

fn observation(line: &[u8]) -> Option<Observation> {
    let record: Observation = serde_json::from_slice(trawl_events::without_prefix(line)).ok()?;
    record.validate().is_ok().then_some(record)
}
