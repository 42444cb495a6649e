//! The view as text.

use jiff::Timestamp;
use trawl_artifact::manifest::{LossBalance, Manifest};
use trawl_artifact::text::clean;
use trawl_artifact::verify::timestamp;

use crate::table::{bytes, or_dash, render};
use crate::timeline::{Slices, sparkline};
use crate::{View, flow};

/// Column of the values.
const VALUES_AT: usize = 13;
/// Longest text from the file that is shown, in bytes.
const MAX_TEXT: usize = 300;
/// Protocols that are shown.
const MAX_PROTOCOLS: usize = 6;
/// Prefix of the comments that Trawl writes.
const COMMENT_PREFIX: &str = "trawl ";

/// The whole text; with `ascii` for pipes.
pub fn text(view: &View, most: usize, ascii: bool) -> String {
    let mut lines = Vec::new();
    match &view.claim {
        Some(claim) => with_manifest(&mut lines, view, &claim.manifest),
        None => without_manifest(&mut lines, view),
    }
    file(&mut lines, view);
    losses(&mut lines, view);
    if let Some(annex) = &view.annex {
        field(&mut lines, "Switch", annex.mirror_loss.to_string());
        field(
            &mut lines,
            "",
            format!(
                "from the annex, which is not signed; PortMirror {}",
                annex.port_mirror
            ),
        );
    }
    protocols(&mut lines, view);
    timeline(&mut lines, view, ascii);
    flows(&mut lines, view, most);
    lines.join("\n")
}

/// Time of the event or of the request, in nanoseconds since the epoch.
pub fn trigger(view: &View) -> Option<u64> {
    let manifest = &view.claim.as_ref()?.manifest;
    let from = u64::try_from(manifest.requested_from.as_nanosecond()).ok()?;
    // The lead of an event lies before it, that of a request after it.
    let lead_ms = trawl_comment(view, "trigger").map_or(0, |_| manifest.bounds.lead_ms);
    from.checked_add(
        manifest
            .bounds
            .pre_trigger_ms
            .checked_add(lead_ms)?
            .checked_mul(1_000_000)?,
    )
}

fn field(lines: &mut Vec<String>, name: &str, value: impl AsRef<str>) {
    let value = clean(value.as_ref(), 2048);
    lines.push(format!("{name:<VALUES_AT$}{value}").trim_end().to_owned());
}

fn with_manifest(lines: &mut Vec<String>, view: &View, manifest: &Manifest) {
    let job = &manifest.job;
    field(
        lines,
        "Capture",
        format!("{}/{} (uid {})", job.namespace, job.name, job.uid),
    );
    field(lines, "Requester", or_dash(trawl_comment(view, "requester")));
    reasons(lines, view);
    field(
        lines,
        "Where",
        format!(
            "tap {}, node {}, interface {}, mode {}, stamps {}",
            manifest.tap.name, manifest.node, manifest.interface, manifest.mode, manifest.clock_source
        ),
    );
    field(lines, "Filter", filter(manifest));
    let asked = Timestamp::as_nanosecond(manifest.requested_from);
    let covered = Timestamp::as_nanosecond(manifest.covered_from);
    let late = match u64::try_from(covered - asked) {
        Ok(ns @ 1_000_000..) => format!("{} later: the history did not reach back further", span(ns)),
        _ => "the same".into(),
    };
    field(
        lines,
        "Window",
        format!(
            "requested from {} on, until {} after the trigger or {}",
            manifest.requested_from,
            span(manifest.bounds.duration_ms.saturating_mul(1_000_000)),
            bytes(manifest.bounds.max_size_bytes)
        ),
    );
    if manifest.covers_nothing() {
        return field(
            lines,
            "",
            "nothing is covered: the window was over before the history began",
        );
    }
    field(
        lines,
        "",
        format!("covered from {} ({late})", manifest.covered_from),
    );
    // A capture of the past ends later than its window.
    let until = manifest
        .full_at()
        .unwrap_or(manifest.ended_at)
        .min(manifest.requested_until());
    let lasted = until.as_nanosecond() - manifest.covered_from.as_nanosecond();
    field(
        lines,
        "",
        format!(
            "until {}, {} in all; stopped by {}, {}",
            until,
            span(u64::try_from(lasted).unwrap_or(0)),
            manifest.stop_reason,
            manifest.outcome
        ),
    );
    if let Some(disk) = &manifest.disk {
        let from_disk = format!(
            "{} packets until {}; lost there {}",
            disk.packets, disk.until, disk.lost
        );
        field(lines, "From disk", from_disk);
        disk.shortfalls()
            .for_each(|shortfall| field(lines, "", shortfall));
        for gap in &disk.gaps {
            field(lines, "", format!("gap from {} until {}", gap.from, gap.until));
        }
    }
}

fn without_manifest(lines: &mut Vec<String>, view: &View) {
    let file = &view.measured.salvageable;
    let job = trawl_comment(view, "CaptureJob");
    field(lines, "Capture", job.unwrap_or_else(|| "not in the file".into()));
    field(lines, "Requester", or_dash(trawl_comment(view, "requester")));
    reasons(lines, view);
    let names: Vec<String> = file
        .interfaces
        .iter()
        .map(|interface| or_dash(interface.name.clone()))
        .collect();
    let tap = trawl_comment(view, "NetworkTap").map_or(String::new(), |tap| format!("tap {tap}, "));
    let node = trawl_comment(view, "node").map_or(String::new(), |node| format!("node {node}, "));
    field(
        lines,
        "Where",
        format!(
            "{tap}{node}interface {}",
            or_dash(Some(names.join(", ")).filter(|n| !n.is_empty()))
        ),
    );
    field(
        lines,
        "Manifest",
        "none: the request is unknown, and nothing is compared",
    );
}

/// Comments of the file and of packets that name the reason of the capture.
fn reasons(lines: &mut Vec<String>, view: &View) {
    let told = ["CaptureJob", "NetworkTap", "node", "requester"];
    let mut name = "Why";
    for comment in &view.measured.salvageable.comments {
        let ours = comment.strip_prefix(COMMENT_PREFIX);
        if ours.is_some_and(|ours| told.iter().any(|word| ours.starts_with(&format!("{word} ")))) {
            continue;
        }
        field(lines, name, clean(ours.unwrap_or(comment), MAX_TEXT));
        name = "";
    }
    for (time, comment) in &view.tally.comments {
        let at = time.and_then(timestamp);
        field(
            lines,
            name,
            format!("packet of {}: {}", or_dash(at), clean(comment, MAX_TEXT)),
        );
        name = "";
    }
    if name == "Why" {
        let words = match view.claim {
            Some(_) => "on request; no event",
            None => "not in the file",
        };
        field(lines, name, words);
    }
}

/// Value of `word` in the comments of Trawl.
fn trawl_comment(view: &View, word: &str) -> Option<String> {
    let comments = &view.measured.salvageable.comments;
    comments.iter().find_map(|comment| {
        let rest = comment
            .strip_prefix(COMMENT_PREFIX)?
            .strip_prefix(word)?
            .strip_prefix(' ')?;
        Some(clean(rest, MAX_TEXT))
    })
}

fn filter(manifest: &Manifest) -> String {
    let Some(filter) = &manifest.filter else {
        return "none: everything".into();
    };
    let Some(expansion) = &manifest.expansion else {
        return filter.clone();
    };
    let mut added = Vec::new();
    if expansion.vlan_tags > 0 {
        added.push(format!("up to {} VLAN tags", expansion.vlan_tags));
    }
    for (holds, words) in [
        (expansion.later_fragments, "later fragments"),
        (expansion.ip6_extension_headers, "IPv6 extension headers"),
        (expansion.tunnels, "tunnels"),
    ] {
        if holds {
            added.push(words.into());
        }
    }
    match added.is_empty() {
        true => filter.clone(),
        false => format!("{filter} (and {})", added.join(", ")),
    }
}

fn file(lines: &mut Vec<String>, view: &View) {
    let (count, measured) = (view.tally.count, &view.measured);
    let cut = match view.tally.cut {
        0 => String::new(),
        cut => format!(" ({cut} of them cut)"),
    };
    field(
        lines,
        "File",
        format!(
            "{} packets{cut}, {} on the wire; {} bytes ({}) in the file",
            count.packets,
            bytes(count.bytes),
            measured.size_bytes,
            bytes(measured.size_bytes)
        ),
    );
    field(lines, "SHA-256", &measured.sha256);
    if let Some(claim) = &view.claim {
        let agrees = match view.problems.is_empty() {
            true => "the file matches it",
            false => "THE FILE DIFFERS FROM IT",
        };
        let truncated = match claim.manifest.truncated {
            true => "; what was written was cut to its whole packets",
            false => "",
        };
        field(
            lines,
            "Manifest",
            format!(
                "{}: {agrees}{truncated}; {}",
                claim.path.display(),
                claim.signature
            ),
        );
    }
}

fn losses(lines: &mut Vec<String>, view: &View) {
    let balance = view.claim.as_ref().map(|claim| &claim.manifest.loss_balance);
    match balance {
        Some(Some(balance)) => balanced(lines, balance),
        Some(None) => field(lines, "Losses", "not reported: the capture did not end normally"),
        None if view.statistics.is_empty() => field(lines, "Losses", "not in the file"),
        None => {
            for (number, words) in view.statistics.iter().enumerate() {
                let name = if number == 0 { "Losses" } else { "" };
                field(lines, name, clean(words.trim(), MAX_TEXT));
            }
        }
    }
}

fn balanced(lines: &mut Vec<String>, b: &LossBalance) {
    let measured = |count: Option<u64>| or_dash(count).replace('-', "not measured");
    let duplicates = b.duplicates.map(|n| format!(", duplicates dropped {n}"));
    field(
        lines,
        "Losses",
        format!(
            "seen {} = matched {} + filtered {} + lost in history {}; written {}{}",
            b.seen,
            b.matched,
            b.filtered,
            b.lost_history,
            b.written,
            duplicates.unwrap_or_default()
        ),
    );
    field(
        lines,
        "",
        format!(
            "lost before it was seen: receive ring {}, NIC {}; lost while writing {}",
            measured(b.lost_ring),
            measured(b.lost_nic),
            b.lost_writer
        ),
    );
    if b.lost_ring.is_none() || b.lost_nic.is_none() {
        field(
            lines,
            "",
            "not measured: nothing counts there, so packets may have been lost without a trace",
        );
    }
}

fn protocols(lines: &mut Vec<String>, view: &View) {
    let all = view.tally.by_protocol();
    let share = |bytes: u64| match view.tally.count.bytes {
        0 => 0.0,
        total => bytes as f64 * 100.0 / total as f64,
    };
    let mut words: Vec<String> = all
        .iter()
        .take(MAX_PROTOCOLS)
        .map(|(word, count)| format!("{word} {} ({:.1} %)", count.packets, share(count.bytes)))
        .collect();
    if all.len() > MAX_PROTOCOLS {
        let rest: u64 = all[MAX_PROTOCOLS..].iter().map(|(_, count)| count.packets).sum();
        words.push(format!("{} more {rest}", all.len() - MAX_PROTOCOLS));
    }
    let words = if words.is_empty() {
        "no packets".into()
    } else {
        words.join(", ")
    };
    field(lines, "Protocols", words);
}

fn timeline(lines: &mut Vec<String>, view: &View, ascii: bool) {
    let Some(slices) = view.tally.timeline.slices() else {
        return;
    };
    let line = |values: Vec<u64>| sparkline(&values, ascii);
    let (packets, sizes): (Vec<u64>, Vec<u64>) = slices
        .counts
        .iter()
        .map(|count| (count.packets, count.bytes))
        .unzip();
    let width = slices.width_ns as f64 / 1e9;
    let most = |values: &[u64], unit: f64| values.iter().max().map_or(0.0, |m| *m as f64 * unit / width);
    lines.push(String::new());
    field(
        lines,
        "Timeline",
        format!(
            "from {}, {} a letter, {} in all",
            or_dash(timestamp(slices.start_ns)),
            span(slices.width_ns),
            span(slices.width_ns * slices.counts.len() as u64)
        ),
    );
    let (most_packets, most_bits) = (most(&packets, 1.0), most(&sizes, 8.0));
    raw(
        lines,
        "  packets",
        format!("|{}| most {}/s", line(packets), si(most_packets, "packets")),
    );
    raw(
        lines,
        "  bits",
        format!("|{}| most {}/s", line(sizes), si(most_bits, "bit")),
    );
    trigger_mark(lines, view, &slices);
}

/// Marks the time of the event below the timeline.
fn trigger_mark(lines: &mut Vec<String>, view: &View, slices: &Slices) {
    let mut comments = view.tally.comments.iter();
    let packet = comments
        .find(|(_, text)| text.starts_with(trawl_artifact::trigger_packet::COMMENT))
        .and_then(|(at, _)| *at);
    let Some(at) = packet.or_else(|| trigger(view)) else {
        return;
    };
    let moment = match packet.and(view.measured.salvageable.span_ns) {
        Some((first, last)) => format!(
            "{} before, {} after",
            span(at.saturating_sub(first)),
            span(last.saturating_sub(at))
        ),
        None => or_dash(timestamp(at)),
    };
    match slices.slice_of(at) {
        Some(slice) => raw(lines, "  trigger", format!(" {}^ {moment}", " ".repeat(slice))),
        None if at < slices.start_ns => raw(
            lines,
            "  trigger",
            format!("<- {moment}, before the first packet"),
        ),
        None => raw(lines, "  trigger", format!("-> {moment}, after the last packet")),
    }
}

/// A line whose spaces are kept.
fn raw(lines: &mut Vec<String>, name: &str, value: String) {
    lines.push(format!("{name:<VALUES_AT$}{value}").trim_end().to_owned());
}

fn flows(lines: &mut Vec<String>, view: &View, most: usize) {
    let (top, others) = view.tally.flows.largest(most);
    if top.is_empty() {
        return;
    }
    // The verifier reads no pcap files.
    let first = view.measured.salvageable.first_packet_ns;
    let start = first.or_else(|| Some(view.tally.timeline.slices()?.start_ns));
    let seconds = |ns: Option<u64>| {
        let since = ns
            .zip(start)
            .map(|(ns, start)| i128::from(ns) - i128::from(start));
        or_dash(since.map(|ns| format!("{:+.3}s", ns as f64 / 1e9)))
    };
    let rows: Vec<Vec<String>> = top
        .iter()
        .map(|found| {
            vec![
                found.key.protocol_name().into_owned(),
                flow::format_endpoint(found.initiator),
                flow::format_endpoint(found.key.peer(found.initiator)),
                found.count.packets.to_string(),
                bytes(found.count.bytes),
                seconds(found.first_ns),
                seconds(found.last_ns),
            ]
        })
        .collect();
    lines.push(String::new());
    let head = [
        "PROTO",
        "FIRST SENDER",
        "OTHER END",
        "PACKETS",
        "BYTES",
        "FIRST",
        "LAST",
    ];
    lines.push(render(&head, &rows));
    let number = view.tally.flows.number();
    if others.packets > 0 {
        let rest = number.map_or("too many to count".to_owned(), |n| format!("{}", n - top.len()));
        lines.push(format!(
            "other flows ({rest}): {} packets, {}",
            others.packets,
            bytes(others.bytes)
        ));
    }
    if view.tally.flows.uncertain() > 0 {
        lines.push(format!(
            "more flows than are kept: a flow above may have up to {} more than is shown",
            bytes(view.tally.flows.uncertain())
        ));
    }
}

/// A duration with three digits.
fn span(ns: u64) -> String {
    match ns {
        0..1_000_000 => format!("{:.0}us", ns as f64 / 1e3),
        1_000_000..1_000_000_000 => format!("{}ms", ns / 1_000_000),
        1_000_000_000..120_000_000_000 => format!("{:.1}s", ns as f64 / 1e9),
        _ => format!("{}m{}s", ns / 60_000_000_000, ns / 1_000_000_000 % 60),
    }
}

/// A number with a decimal prefix and its unit.
fn si(value: f64, what: &str) -> String {
    let mut value = value;
    for prefix in ["", "k", "M"] {
        if value < 1000.0 {
            let digits = usize::from(!prefix.is_empty());
            return format!("{value:.digits$} {prefix}{what}");
        }
        value /= 1000.0;
    }
    format!("{value:.1} G{what}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_short() {
        for (ns, words) in [
            (999, "1us"),
            (128_000_000, "128ms"),
            (1_500_000_000, "1.5s"),
            (3_661_000_000_000, "61m1s"),
        ] {
            assert_eq!(span(ns), words);
        }
        for (value, words) in [
            (0.0, "0 bit"),
            (999.0, "999 bit"),
            (1500.0, "1.5 kbit"),
            (2.5e9, "2.5 Gbit"),
        ] {
            assert_eq!(si(value, "bit"), words);
        }
    }
}
