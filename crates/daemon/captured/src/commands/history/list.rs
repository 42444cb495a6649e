//! `trawl-captured history list`.

use std::fmt::Write;
use std::process::ExitCode;

use serde::Serialize;
use trawl_history::{RingOwner, Segment, Snapshot};

use crate::cli::history::ListArgs;
use crate::output;
use crate::quantity::{format_bytes, format_time};

/// A segment, or consecutive segments without a gap between them.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Row {
    #[serde(flatten)]
    owner: RingOwner,
    from_ns: u64,
    until_ns: u64,
    segments: u64,
    bytes: u64,
    packets: u64,
    lost: u64,
    cut_off: u64,
    /// Absent if the ring did not cut encrypted bulk.
    #[serde(skip_serializing_if = "Option::is_none")]
    encrypted: Option<u64>,
}

impl Row {
    fn new(owner: &RingOwner, segments: &[&Segment]) -> Self {
        let sum = |of: fn(&Segment) -> u64| segments.iter().copied().map(of).sum();
        Self {
            owner: owner.clone(),
            from_ns: segments.first().map_or(0, |oldest| oldest.period().start),
            until_ns: segments.last().map_or(0, |newest| newest.period().end),
            segments: segments.len() as u64,
            bytes: sum(|segment| segment.bytes),
            packets: sum(Segment::packets),
            lost: sum(Segment::lost),
            cut_off: sum(Segment::cut_off),
            encrypted: segments
                .iter()
                .copied()
                .filter_map(Segment::encrypted)
                .reduce(u64::saturating_add),
        }
    }
}

pub(super) fn run(args: &ListArgs) -> anyhow::Result<ExitCode> {
    let mut rows = Vec::new();
    for ring in super::rings(&args.ring)? {
        let snapshot = super::snapshot(&ring, &args.ring, &Snapshot::default())?;
        let segments: Vec<_> = snapshot.segments().collect();
        let runs = segments.chunk_by(|a, b| !args.segments && a.period().end == b.period().start);
        rows.extend(runs.map(|run| Row::new(&ring.owner, run)));
    }
    let text = match args.json {
        true => serde_json::to_string_pretty(&rows)? + "\n",
        false if rows.is_empty() => "the history is empty\n".into(),
        false => table(&rows),
    };
    output::print(text.as_bytes())
}

fn table(rows: &[Row]) -> String {
    let mut text = String::new();
    let has_encrypted = rows.iter().any(|row| row.encrypted.is_some());
    let mut line = |[
        interface,
        from,
        until,
        size,
        packets,
        lost,
        cut_off,
        encrypted,
        tap,
    ]: [&str; 9]| {
        let encrypted = match has_encrypted {
            true => format!("  {encrypted:>13}"),
            false => String::new(),
        };
        let _ = writeln!(
            text,
            "{interface:15}  {from:24}  {until:24}  {size:>10}  {packets:>12}  {lost:>8}  {cut_off:>10}{encrypted}  {tap}"
        );
    };
    line([
        "INTERFACE",
        "FROM",
        "UNTIL",
        "SIZE",
        "PACKETS",
        "LOST",
        "CUT OFF",
        "CUT ENCRYPTED",
        "TAP",
    ]);
    for row in rows {
        let [from, until] = [row.from_ns, row.until_ns].map(format_time);
        let [packets, lost, cut_off] = [row.packets, row.lost, row.cut_off].map(|count| count.to_string());
        line([
            &row.owner.interface,
            &from,
            &until,
            &format_bytes(row.bytes),
            &packets,
            &lost,
            &cut_off,
            &row.encrypted.map_or("-".into(), |count| count.to_string()),
            &super::tap_of(&row.owner),
        ]);
    }
    text
}
