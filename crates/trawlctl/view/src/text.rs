//! The view as text.

use trawl_artifact::verify::timestamp;

use crate::table::{duration_ns, or_dash, render, si};
use crate::timeline::{Slices, sparkline};
use crate::{Field, View};

/// Column of the values.
const VALUES_AT: usize = 13;
/// Protocols that are shown.
const MAX_PROTOCOLS: usize = 6;

/// The whole text; with `ascii` for pipes.
pub fn text(view: &View, most: usize, ascii: bool) -> String {
    let mut lines = Vec::new();
    for Field { name, values } in [view.request_fields(), view.file_fields(), view.loss_fields()].concat() {
        for (number, value) in values.iter().enumerate() {
            field(&mut lines, if number == 0 { name } else { "" }, value);
        }
    }
    protocols(&mut lines, view);
    timeline(&mut lines, view, ascii);
    flows(&mut lines, view, most);
    lines.join("\n")
}

fn field(lines: &mut Vec<String>, name: &str, value: impl AsRef<str>) {
    let value = value.as_ref();
    lines.push(format!("{name:<VALUES_AT$}{value}").trim_end().to_owned());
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
            duration_ns(slices.width_ns),
            duration_ns(slices.width_ns.saturating_mul(slices.counts.len() as u64))
        ),
    );
    let (most_packets, most_bits) = (most(&packets, 1.0), most(&sizes, 8.0));
    field(
        lines,
        "  packets",
        format!("|{}| most {}/s", line(packets), si(most_packets, "packets")),
    );
    field(
        lines,
        "  bits",
        format!("|{}| most {}/s", line(sizes), si(most_bits, "bit")),
    );
    trigger_mark(lines, view, &slices);
}

/// Marks the time of the event below the timeline.
fn trigger_mark(lines: &mut Vec<String>, view: &View, slices: &Slices) {
    let Some(at) = view.trigger_ns() else {
        return;
    };
    let moment = match view.trigger_packet_ns().and(view.measured.salvageable.span_ns) {
        Some(span) => format!(
            "{} before, {} after",
            duration_ns(at.saturating_sub(span.earliest)),
            duration_ns(span.latest.saturating_sub(at))
        ),
        None => or_dash(timestamp(at)),
    };
    match slices.slice_of(at) {
        Some(slice) => field(lines, "  trigger", format!(" {}^ {moment}", " ".repeat(slice))),
        None if at < slices.start_ns => field(
            lines,
            "  trigger",
            format!("<- {moment}, before the first packet"),
        ),
        None => field(lines, "  trigger", format!("-> {moment}, after the last packet")),
    }
}

fn flows(lines: &mut Vec<String>, view: &View, most: usize) {
    let table = view.flows(most);
    if table.rows.is_empty() {
        return;
    }
    lines.push(String::new());
    let head: Vec<_> = table.columns.iter().map(|name| name.to_uppercase()).collect();
    lines.push(render(
        &Vec::from_iter(head.iter().map(String::as_str)),
        &table.rows,
    ));
    lines.extend(table.notes);
}
