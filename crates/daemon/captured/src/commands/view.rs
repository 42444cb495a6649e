//! Formats the status of attachments: a screen for terminals, lines for pipes, JSON objects for programs.

use std::fmt::Write;

use serde::Serialize;
use trawl_control::{
    ArchiveStatus, AttachmentStatus, Counters, DiskHistoryStatus, FlowsOnDiskStatus, HistoryStatus,
    QueueStatus,
};

use crate::attachment::interfaces;
use crate::commands::check;
use crate::quantity::{format_bit_rate, format_bytes, format_seconds};

/// One attachment at one time.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Row {
    /// Nanoseconds since the epoch.
    time_ns: u64,
    interface: String,
    /// Absent in the first reading, because rates need two.
    packets_per_second: Option<u64>,
    bits_per_second: Option<u64>,
    /// How far back the history is complete, in seconds; absent while it is unknown.
    history_seconds: Option<f64>,
    #[serde(flatten)]
    status: AttachmentStatus,
}

/// What arrives in a second.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rate {
    pub packets: f64,
    pub bits: f64,
}

impl Row {
    pub fn new(time_ns: u64, status: &AttachmentStatus, rate: Option<Rate>) -> Self {
        let seconds = status
            .history_from_ns()
            .map(|from_ns| time_ns.saturating_sub(from_ns) as f64 / 1e9);
        Self {
            time_ns,
            interface: interfaces::label(status),
            packets_per_second: rate.map(|rate| rate.packets.round() as u64),
            bits_per_second: rate.map(|rate| rate.bits.round() as u64),
            history_seconds: seconds,
            status: status.clone(),
        }
    }

    fn rate(&self) -> String {
        match (self.packets_per_second, self.bits_per_second) {
            (Some(p), Some(b)) => format!("{p} packets/s  {}", format_bit_rate(b as f64)),
            _ => "counting".into(),
        }
    }

    fn lost(&self) -> String {
        let c = &self.status.counters;
        format!("ring {}, nic {}", ring_losses(c), measured(c.dropped_nic))
    }

    fn history(&self) -> String {
        match (self.history_seconds, &self.status.history) {
            (Some(seconds), Some(h)) => format!(
                "{} ({} packets in {}{}{})",
                format_seconds((seconds * 1e9) as u64),
                h.packets,
                format_bytes(h.budget_bytes),
                self.status
                    .disk_history
                    .as_ref()
                    .map(disk_history)
                    .unwrap_or_default(),
                self.status
                    .flows_on_disk
                    .as_ref()
                    .map(|disk| flows_on_disk(disk, self.time_ns))
                    .unwrap_or_default()
            ),
            _ => "unknown".into(),
        }
    }
}

fn disk_history(disk: &DiskHistoryStatus) -> String {
    let (size, problem) = (
        size(disk.bytes, disk.budget_bytes, disk.expected_reach_seconds),
        problem(disk.problem.as_deref()),
    );
    format!("; on disk {size}, lost {}{problem}", disk.lost)
}

fn size(bytes: u64, budget_bytes: u64, reach_seconds: Option<u64>) -> String {
    format!(
        "{} of {}{}",
        format_bytes(bytes),
        format_bytes(budget_bytes),
        trawl_disk::describe_expected_reach(reach_seconds)
    )
}

fn problem(problem: Option<&str>) -> String {
    problem
        .map(|text| format!(", PROBLEM: {text}"))
        .unwrap_or_default()
}

fn flows_on_disk(disk: &FlowsOnDiskStatus, now_ns: u64) -> String {
    let reach = disk
        .from_ns
        .map_or("none".into(), |ns| format_seconds(now_ns.saturating_sub(ns)));
    let (size, problem) = (
        size(disk.bytes, disk.budget_bytes, disk.expected_reach_seconds),
        problem(disk.problem.as_deref()),
    );
    format!("; flow starts on disk {reach} in {size}{problem}")
}

/// A counter; `-` when it was not measured, which is not zero.
fn measured(count: Option<u64>) -> String {
    count.map_or("-".into(), |n| n.to_string())
}

/// One line for each attachment.
pub(crate) fn lines(rows: &[Row]) -> String {
    let mut text = String::new();
    if rows.is_empty() {
        text.push_str("nothing is attached\n");
    }
    for row in rows {
        let _ = write!(
            text,
            "{}  {}  {}  {}  lost: {}  history {}",
            time_of_day(row.time_ns),
            row.interface,
            row.status.mode.as_str(),
            row.rate(),
            row.lost(),
            row.history()
        );
        if let Some(problem) = &row.status.problem {
            let _ = write!(text, "  PROBLEM: {problem}");
        }
        text.push('\n');
    }
    text
}

/// The whole status, for a terminal that is redrawn.
pub(crate) fn screen(rows: &[Row]) -> String {
    let mut text = String::from("trawl-captured watch   (Ctrl-C ends)\n");
    if rows.is_empty() {
        text.push_str("\nThe daemon has no interface attached. Use --interface to watch one without it.\n");
    }
    for row in rows {
        write_row(&mut text, row);
    }
    text
}

fn write_row(text: &mut String, row: &Row) {
    let s = &row.status;
    let proved = if s.mode_proved { "" } else { ", no frame yet" };
    let _ = writeln!(
        text,
        "\n{}  {}{proved}  tap {}",
        row.interface,
        s.mode.as_str(),
        s.tap.name
    );
    if let Some(problem) = &s.problem {
        let _ = writeln!(text, "  PROBLEM   {problem}");
    }
    let _ = writeln!(text, "  now       {}", row.rate());
    let _ = writeln!(
        text,
        "  in all    {} packets, {}; lost: {}",
        s.counters.packets,
        format_bytes(s.counters.bytes),
        row.lost()
    );
    let kinds = s.counters.nic_losses.named();
    if kinds.iter().any(|(_, frames)| frames.is_some()) {
        let kinds = kinds.map(|(kind, frames)| format!("{kind} {}", measured(frames)));
        let _ = writeln!(text, "  in NIC    lost: {}", kinds.join(", "));
    }
    let _ = writeln!(text, "  history   {}", row.history());
    if let Some(history) = &s.history {
        write_memory(text, history);
    }
    if let Some(archive) = s.archive.as_ref().filter(|archive| archive.bytes > 0) {
        write_archive(text, archive, row.time_ns);
    }
    for one in &s.interfaces {
        let (link, c) = (if one.link_up { "up" } else { "down" }, &one.counters);
        let _ = writeln!(
            text,
            "  {:<9} {link}, {}  {} packets; lost: ring {}, nic {}",
            one.name,
            one.mode.as_str(),
            c.packets,
            ring_losses(c),
            measured(c.dropped_nic)
        );
    }
    if let Some(cut) = s.counters.cut_in_kernel {
        let _ = writeln!(
            text,
            "  cut       {} of bulk that nothing wants, in the kernel",
            trawl_text::counted(cut, "packet")
        );
    }
    if let Some(traffic) = s.traffic.filter(|t| t.duplicates > 0 || t.erspan > 0) {
        let percent = |part: u64| part * 100 / traffic.frames.max(1);
        let (duplicates, erspan) = (percent(traffic.duplicates), percent(traffic.erspan));
        let _ = writeln!(
            text,
            "  traffic   {duplicates} % duplicates, {erspan} % in ERSPAN or TZSP, of {} sampled frames",
            traffic.frames
        );
    }
    if let Some(mirror) = s.mirror.filter(|m| m.cut_frames > 0 || m.one_way_connections > 0) {
        let _ = writeln!(
            text,
            "  mirror    {} of {} frames cut, {} of {} connections one-way, in the last minute",
            mirror.cut_frames, mirror.unicast_frames, mirror.one_way_connections, mirror.connections
        );
    }
    if s.active_captures > 0 {
        let _ = writeln!(text, "  captures  {} under way", s.active_captures);
    }
    if s.queues.len() > 1 || s.queues.iter().any(|q| q.rebinds > 0) {
        s.queues.iter().for_each(|queue| write_queue(text, queue));
    }
    for feed in &s.feeds {
        let problem = feed
            .problem
            .as_ref()
            .map(|p| format!("; {p}"))
            .unwrap_or_default();
        let tzsp = feed
            .tzsp_errors
            .map(|count| format!(", {count} tunnel errors"))
            .unwrap_or_default();
        let checksums = feed
            .wrong_checksums
            .map(|count| format!(", {count} wrong checksums"))
            .unwrap_or_default();
        let _ = writeln!(
            text,
            "  feed      {}: {} packets, {} dropped{tzsp}{checksums}{problem}",
            feed.interface, feed.packets, feed.dropped
        );
    }
    for refusal in &s.mode_refusals {
        let _ = writeln!(text, "  mode      {refusal}");
    }
    for verdict in s.nic.iter().filter(|v| v.needs_attention()) {
        let found = check::found_value(verdict);
        let _ = writeln!(
            text,
            "  NIC       {} {found}: {}",
            verdict.item, verdict.consequence
        );
    }
}

fn write_archive(text: &mut String, archive: &ArchiveStatus, now_ns: u64) {
    let size = size(
        archive.bytes,
        archive.budget_bytes,
        archive.expected_reach_seconds,
    );
    let reach = archive
        .oldest_ns
        .map(|ns| format!(", the oldest {} ago", format_seconds(now_ns.saturating_sub(ns))));
    let _ = writeln!(
        text,
        "  archive   {} events{}; {size}",
        archive.events,
        reach.unwrap_or_default()
    );
    let problem = archive
        .problem
        .iter()
        .map(|problem| format!("PROBLEM: {problem}"));
    for line in problem.chain(archive.losses.iter().map(ToString::to_string)) {
        let _ = writeln!(text, "  archive   {line}");
    }
}

fn write_memory(text: &mut String, history: &HistoryStatus) {
    let parts = [
        ("history", history.used_bytes),
        ("receive buffers", history.receive_buffer_bytes),
        ("feed rings", history.feed_ring_bytes),
    ];
    let known = parts
        .iter()
        .filter_map(|(name, bytes)| Some(format!("{name} {}", format_bytes((*bytes)?))));
    let known = Vec::from_iter(known).join(", ");
    if !known.is_empty() {
        let _ = writeln!(text, "  memory    {known}");
    }
}

fn ring_losses(counters: &Counters) -> String {
    let lost = measured(counters.dropped_ring);
    match counters.shunted {
        Some(shunted @ 1..) => format!("{lost} ({shunted} shunted under overload)"),
        _ => lost,
    }
}

fn write_queue(text: &mut String, queue: &QueueStatus) {
    let c = &queue.counters;
    let _ = write!(
        text,
        "  queue {:<3} {}  {} packets, {}; lost: ring {}, nic {}",
        queue.queue,
        queue.mode.as_str(),
        c.packets,
        format_bytes(c.bytes),
        ring_losses(c),
        measured(c.dropped_nic)
    );
    if queue.rebinds > 0 {
        let _ = write!(text, "; reopened {} times", queue.rebinds);
    }
    text.push('\n');
}

/// Time of day in UTC.
fn time_of_day(time_ns: u64) -> String {
    let seconds = time_ns / 1_000_000_000 % 86_400;
    format!(
        "{:02}:{:02}:{:02}Z",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60
    )
}

#[cfg(test)]
mod tests {
    use trawl_control::{
        CaptureMode, Counters, InterfaceSpec, NicState, NicVerdict, Source, TapIdentity, TrafficSample,
    };

    use super::*;

    const NOW: u64 = 1_800_000_000_000_000_000;

    fn status() -> AttachmentStatus {
        AttachmentStatus {
            max_silence_ms: None,
            never_record: None,
            exclusion: None,
            tap: TapIdentity {
                namespace: "trawl-system".into(),
                name: "north".into(),
                uid: "u".into(),
            },
            source: Source::MirrorInterface(InterfaceSpec {
                interface: "mirror0".into(),
                promiscuous: true,
            }),
            ifindex: 3,
            mode: CaptureMode::ZeroCopy,
            mode_proved: true,
            mode_refusals: vec![],
            link_up: true,
            attached_at_ns: 1,
            last_packet_ns: None,
            counters: Counters {
                packets: 5000,
                bytes: 1 << 20,
                dropped_ring: Some(7),
                ..Counters::default()
            },
            active_captures: 0,
            problem: None,
            closed: false,
            queues: vec![],
            history: Some(HistoryStatus {
                packets: 4000,
                budget_bytes: 64 << 20,
                complete_from_ns: NOW - 2_500_000_000,
                ..HistoryStatus::default()
            }),
            traffic: None,
            mirror: None,
            nic: vec![],
            feeds: vec![],
            reservations: None,
            interfaces: vec![],
            disk_history: None,
            flows_on_disk: None,
            archive: None,
        }
    }

    #[test]
    fn line_shows_rates_losses_history_and_dash_for_unmeasured() {
        let line = lines(&[Row::new(
            NOW,
            &status(),
            Some(Rate {
                packets: 1234.4,
                bits: 9.5e6,
            }),
        )]);
        assert_eq!(
            line,
            "08:00:00Z  mirror0  zero-copy  1234 packets/s  9.5 Mbit/s  lost: ring 7, nic -  \
             history 2.5 s (4000 packets in 64.0 MiB)\n"
        );
    }

    #[test]
    fn screen_shows_problems_and_only_wrong_nic_settings() {
        let verdict = |item: &str, state| NicVerdict {
            item: item.into(),
            found: Some("on".into()),
            wanted: Some("off".into()),
            state,
            consequence: format!("{item} matters."),
        };
        let mut broken = status();
        broken.problem = Some("link of mirror0 is down".into());
        broken.nic = vec![verdict("gro", NicState::Wrong), verdict("lro", NicState::Good)];
        broken.traffic = Some(TrafficSample {
            frames: 2000,
            duplicates: 980,
            erspan: 0,
        });
        let text = screen(&[Row::new(NOW, &broken, None)]);
        assert!(text.contains("PROBLEM   link of mirror0 is down"), "{text}");
        assert!(text.contains("gro on (right: off): gro matters."), "{text}");
        assert!(!text.contains("lro"), "{text}");
        assert!(
            text.contains("traffic   49 % duplicates, 0 % in ERSPAN"),
            "{text}"
        );
        assert!(text.contains("counting"), "{text}");
    }

    #[test]
    fn screen_shows_nic_losses_by_kind_and_why_they_are_unmeasured() {
        let mut status = status();
        status.counters.nic_losses.full_ring = Some(5);
        status.nic = vec![NicVerdict {
            item: NicVerdict::LOSSES.into(),
            found: None,
            wanted: None,
            state: NicState::Unknown,
            consequence: "the reason".into(),
        }];
        let text = screen(&[Row::new(NOW, &status, None)]);
        assert!(text.contains("lost: full ring 5, oversize -, CRC -"), "{text}");
        assert!(text.contains("losses not known: the reason"), "{text}");
    }

    #[test]
    fn a_row_as_json_holds_the_rates_beside_the_status() {
        let row = serde_json::to_value(Row::new(
            NOW,
            &status(),
            Some(Rate {
                packets: 10.0,
                bits: 80.0,
            }),
        ))
        .unwrap();
        assert_eq!(row["packetsPerSecond"], 10);
        assert_eq!(row["historySeconds"], 2.5);
        assert_eq!(row["counters"]["packets"], 5000);
        assert_eq!(row["counters"]["droppedNic"], serde_json::Value::Null);
    }
}
