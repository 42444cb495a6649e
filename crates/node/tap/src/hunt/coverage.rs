//! Decides what a hunt says about itself, so that "no hits" is never mistaken for "nothing there".

use std::io;

use jiff::Timestamp;
use trawl_analyzer::managed::hunt::{Exit, PipeEnd};
use trawl_analyzer::replay::hits::first_lines;
use trawl_analyzer::replay::rules::Selection;
use trawl_control::{ClientError, PastRead};
use trawl_inspection::gaps::Gaps;
use trawl_search::hunt::{BlindTime, Covered, SensorHunt};

use super::threads::{Fed, Log};

pub const NOTHING_STORED: &str = "it has stored no packet of this period";

pub struct Outcome {
    pub read: Result<PastRead, ClientError>,
    pub fed: io::Result<Fed>,
    pub log: io::Result<Log>,
    pub gaps: Gaps,
    pub until_ns: u64,
    pub version: String,
    pub max_memory_bytes: u64,
}

pub fn time(ns: u64) -> Timestamp {
    Timestamp::from_nanosecond(ns.into()).unwrap_or(Timestamp::MAX)
}

pub fn nanoseconds(time: Timestamp) -> u64 {
    u64::try_from(time.as_nanosecond().max(0)).unwrap_or(u64::MAX)
}

/// The error says why the hunt has not come to its end.
pub fn describe(outcome: Outcome, rules: &Selection, report: &mut SensorHunt) -> Result<(), String> {
    let log = outcome.log.map_err(|error| error.to_string())?;
    check_end(&log, outcome.max_memory_bytes)?;
    let read = outcome
        .read
        .map_err(|error| format!("the stored packets cannot be read: {error}"))?;
    let fed = outcome
        .fed
        .map_err(|error| format!("Suricata has not taken all packets: {error}"))?;
    report.problems.extend(
        read.problem
            .iter()
            .map(|problem| format!("a store cannot be read: {problem}")),
    );
    if fed.replayed.frames == 0 {
        return Err(NOTHING_STORED.into());
    }
    let totals = &log.hits.totals;
    if log.end.is_none() || totals.counter("/decoder/pkts") < Some(fed.replayed.frames) {
        return Err("Suricata has ended before the last packet".into());
    }
    let ran = log.hits.explain(rules, &log.messages, report);
    let quoted = |lines: &[String]| first_lines(lines.iter().map(|line| format!("Suricata: {line}")));
    report.problems.extend(quoted(&log.messages.errors));
    report.problems.extend(totals.limits_reached().map(|(setting, count)| {
        format!("Suricata left traffic uninspected at its limit {setting} ({count} times); give the tap's Suricata more memory")
    }));
    report.warnings.extend(quoted(&log.messages.warnings));
    if read.history_from_ns.is_none() {
        report.warnings.push(
            "the flow history has nothing of this period, so only archived flows were inspected".into(),
        );
    }
    for (count, what) in [
        (
            read.excluded,
            "stored packets that were left out, because neverRecord matches them now",
        ),
        (
            fed.replayed.wrong_checksums,
            "segments that were left out for a wrong checksum",
        ),
        (
            totals.partly_decompressed.len() as u64,
            "HTTP connections with a body that was only partly decompressed",
        ),
    ] {
        report
            .warnings
            .extend((count > 0).then(|| format!("{what}: {count}")));
    }
    report.covered = Some(Covered {
        suricata_version: outcome.version,
        rules: ran,
        supporting_rules: rules.counts().1,
        packets: fed.packets,
        bytes: fed.bytes,
        from: read.history_from_ns.map(time),
        until: time(outcome.until_ns),
        archive_from: read.archive_from_ns.map(time),
        cut_connections: outcome.gaps.connections,
        cut_bytes: outcome.gaps.bytes,
        blind: Vec::from_iter(read.blind_times().into_iter().map(|(period, cause)| BlindTime {
            from: time(period.start),
            until: time(period.end),
            cause,
        })),
    });
    Ok(())
}

/// A Suricata that fails also breaks the read and the feed, so this cause comes first.
fn check_end(log: &Log, max_memory_bytes: u64) -> Result<(), String> {
    match log.end {
        None | Some(PipeEnd::Exited(Exit::Code(0))) => Ok(()),
        Some(PipeEnd::Exited(exit)) => Err(format!(
            "Suricata {exit}: {}",
            log.messages.last_errors().join("; ")
        )),
        Some(PipeEnd::OwnMemory) => Err(format!(
            "it was stopped at its limit of {} MiB; hunt with fewer rules, or give the tap's Suricata more memory",
            max_memory_bytes >> 20
        )),
        Some(PipeEnd::ContainerMemory) => Err(
            "it was stopped because the live Suricata needed the memory; try again, or raise its limit"
                .into(),
        ),
    }
}
